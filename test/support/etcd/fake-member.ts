import { readFile } from 'node:fs/promises';
import { ServerCredentials } from '@grpc/grpc-js';
import type { ClusterPki } from './cluster-layout.ts';
import { type FakeEtcd, type Message, startFakeEtcd } from './fake-etcd.ts';

export interface ListedMember {
  /** The member ID, decimal. */
  ID: string;
  name?: string;
  clientURLs?: readonly string[];
  isLearner?: boolean;
}

export interface FakeMemberOptions {
  /** The ID of the fake member itself, decimal; 1 by default. */
  id?: string;
  members: readonly ListedMember[];
  pki?: ClusterPki | undefined;
  applied?: number;
}

const CLUSTER_ID = '77';

/** Starts a fake member with an arbitrary member list. It responds to Status, MemberList and Authenticate. */
export async function startFakeMember(options: FakeMemberOptions): Promise<FakeEtcd> {
  const { id = '1', members, pki, applied = 9 } = options;
  const header = { cluster_id: CLUSTER_ID, member_id: id, revision: '5', raft_term: '2' };
  const status: Message = {
    header,
    version: '3.6.16',
    dbSize: '20480',
    leader: id,
    raftTerm: '2',
    raftIndex: String(applied),
    raftAppliedIndex: String(applied),
  };
  const unary = {
    'Maintenance/Status': () => status,
    'Cluster/MemberList': () => ({ header, members }),
    'Auth/Authenticate': () => ({ header, token: 'a-token' }),
  };
  return startFakeEtcd({ unary }, pki && (await readTlsCredentials(pki)));
}

async function readTlsCredentials({ ca, server }: ClusterPki): Promise<ServerCredentials> {
  const pair = { private_key: await readFile(server.key), cert_chain: await readFile(server.cert) };
  return ServerCredentials.createSsl(await readFile(ca), [pair], true);
}
