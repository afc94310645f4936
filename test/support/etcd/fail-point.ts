import type { Member } from './member.ts';

/** The message that a member logs when it dies at a fail point. */
export const FAIL_POINT_MESSAGE = 'as the test wants it';

/** Makes a member of a cluster with `failPoints` die when it next comes to a point (`gofail:` in etcd's source). */
export const enableFailPoint = (member: Member, point: string): Promise<void> =>
  send(member, point, { method: 'PUT', body: `panic("${FAIL_POINT_MESSAGE}")` });

/** Makes a member wait at a fail point. */
export const delayAtFailPoint = (member: Member, point: string, ms: number): Promise<void> =>
  send(member, point, { method: 'PUT', body: `sleep(${ms})` });

/** Disables the fail point again. */
export const disableFailPoint = (member: Member, point: string): Promise<void> =>
  send(member, point, { method: 'DELETE' });

async function send({ name, failUrl }: Member, point: string, init: RequestInit): Promise<void> {
  const response = await fetch(`${failUrl}/${point}`, init);
  if (!response.ok) throw new Error(`${point} of ${name}: ${response.status} ${await response.text()}`);
}
