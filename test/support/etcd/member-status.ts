import { type GatewayResponse, callGateway } from './gateway.ts';
import type { Access } from './etcdctl.ts';

/** A member's own Status response. Sizes are bytes, and IDs are hexadecimal as etcdctl prints them. */
export interface MemberStatus {
  clusterId: string;
  memberId: string;
  /** The ID of the leader, or `0` if there is none. */
  leaderId: string;
  isLearner: boolean;
  version: string;
  dbSize: number;
  dbSizeInUse: number;
  revision: number;
  raftIndex: number;
  raftAppliedIndex: number;
  raftTerm: number;
  errors: string[];
}

/**
 * Reads the status from the member itself, which needs no quorum unless a password is in use. Default timeout: 10 s.
 */
export async function readStatus(
  clientUrl: string,
  access: Access,
  timeoutMs?: number,
): Promise<MemberStatus> {
  const body = await callGateway(clientUrl, access, 'maintenance/status', { timeoutMs });
  const header: GatewayResponse = Object(body.header);
  return {
    clusterId: hex(header.cluster_id),
    memberId: hex(header.member_id),
    leaderId: hex(body.leader),
    isLearner: body.isLearner === true,
    version: String(body.version),
    dbSize: Number(body.dbSize ?? 0),
    dbSizeInUse: Number(body.dbSizeInUse ?? 0),
    revision: Number(header.revision ?? 0),
    raftIndex: Number(body.raftIndex ?? 0),
    raftAppliedIndex: Number(body.raftAppliedIndex ?? 0),
    raftTerm: Number(body.raftTerm ?? 0),
    errors: Array.isArray(body.errors) ? body.errors.map(String) : [],
  };
}

function hex(decimal: unknown): string {
  return typeof decimal === 'string' ? BigInt(decimal).toString(16) : '0';
}
