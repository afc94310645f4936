import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pino } from 'pino';
import { RunView } from '../../../src/run/view.ts';
import { formatLogLine, Screen } from '../../../src/util/screen.ts';

function createView(isInteractive: boolean) {
  const output: string[] = [];
  const screen = new Screen((text) => output.push(text), isInteractive, 80);
  const view = new RunView(screen, (text) => text.replaceAll('hunter22', '***'));
  return { view, log: view.wrapLog(pino({ level: 'silent' })), output };
}

test('in a terminal, progress overwrites one line that fits, and the result replaces it', ({ mock }) => {
  mock.timers.enable({ apis: ['setInterval'] });
  const { view, log, output } = createView(true);
  {
    using _step = view.trackStep('defragment');
    log.info({ member: `hunter22\n${'m'.repeat(100)}` }, 'member defragmenting');
    mock.timers.tick(500);
    view.showStep('defragment', { status: 'done', reason: 'all members', durationMs: 2500 });
  }
  mock.timers.tick(60_000);
  const [header, status = '', result, ...more] = output.join('').split('\r\u001B[K');
  assert.equal(header, 'STEP        STATUS   DETAILS\n');
  assert.match(status, /^defragment {2}running .* s, member defragmenting: \*\*\*<U\+000A>m+$/);
  assert.equal(status.length, 79);
  assert.deepEqual([result, more], ['defragment  done     all members (2.5 s)\n', []]);
});

test('outside of a terminal, progress is a plain line every five seconds', ({ mock }) => {
  mock.timers.enable({ apis: ['setInterval'] });
  const { view, log, output } = createView(false);
  using _step = view.trackStep('backup');
  log.info({ percent: 40, bytes: 2 ** 30, megabytesPerSecond: 85 }, 'backup progress');
  mock.timers.tick(10_000);
  assert.match(output.join(''), /^STEP.*\n(backup +running +[\d.]+ s, 40 %, 1\.0 GiB, 85 MB\/s\n){2}$/);
});

test('a log line as text has the time, the level, the message and its fields', () => {
  const line = {
    level: 'warn',
    time: '2026-11-22T02:17:00.123Z',
    msg: 'lock lost',
    key: 'k',
    reason: 'a\nb',
  };
  assert.equal(formatLogLine(line), '2026-11-22 02:17:00 WARN lock lost: a<U+000A>b (key=k)');
});
