import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseStatusAlarms } from '../../../../src/etcd/client/alarms.ts';
import type { Alarm } from '../../../../src/etcd/types.ts';
import { fakeMember } from '../../../support/etcd/cluster-status.ts';

/** As Status formats them: 3.6 with a trailing space, 3.7 without. Newer protobuf may double spaces. */
const rows: [text: string, alarms: Alarm[]][] = [
  ['memberID:10501334649042878790 alarm:NOSPACE ', [{ memberId: '91bc3c398fb3c146', type: 'NOSPACE' }]],
  ['memberID:10501334649042878790  alarm:CORRUPT', [{ memberId: '91bc3c398fb3c146', type: 'CORRUPT' }]],
  ['alarm:CORRUPT ', [{ memberId: '0', type: 'CORRUPT' }]],
  ['etcdserver: no leader', []],
];

for (const [text, alarms] of rows) {
  test(`the status error ${JSON.stringify(text)} is parsed as ${alarms.length} alarms`, () => {
    const { status } = fakeMember('m0');
    assert.ok(status);
    assert.deepEqual(parseStatusAlarms({ ...status, errors: [text] }), alarms);
  });
}
