import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { openPage } from '../../support/tools/chromium.ts';
import { fakeHundredNights, fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';
import type { Manifest } from '../../../src/backup/manifest.ts';
import { createStore, pluck, run } from './helpers.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const page = stack.use(await openPage());
const now = Date.now();

/** Measures the page in the browser. */
const MEASURE = `JSON.stringify({
  page: getComputedStyle(document.body).backgroundColor,
  text: getComputedStyle(document.body).color,
  line: getComputedStyle(document.querySelector('svg .line') ?? document.body).stroke,
  svgs: [...document.querySelectorAll('svg')].map((svg) => svg.getBoundingClientRect()),
  bars: document.querySelectorAll('svg .bar').length,
  bands: document.querySelectorAll('svg .band').length,
  stretches: document.querySelector('svg .band')?.getAttribute('d').split('M').length - 1,
  gaps: document.querySelectorAll('svg')[0]?.querySelectorAll('.gap').length,
  runs: document.querySelector('.size .line')?.getAttribute('d').split('M').length - 1,
  outside: [...document.querySelectorAll('svg')].flatMap((svg) => {
    const box = svg.getBoundingClientRect();
    return [...svg.querySelectorAll('circle, .bar, .band, text')].filter((shape) => {
      const { left, right, top, bottom } = shape.getBoundingClientRect();
      return left < box.left - 1 || right > box.right + 1 || top < box.top - 1 || bottom > box.bottom + 1;
    }).map((shape) => shape.outerHTML);
  }),
  invalid: [...document.querySelectorAll('svg *')].filter((one) => /NaN|undefined|Infinity/.test(one.outerHTML)).length,
  rows: document.querySelectorAll('tbody tr').length,
  overflows: document.documentElement.scrollWidth > document.documentElement.clientWidth,
})`;

/** Opens the history page of these backups, which must log nothing and send no request. Returns its measurements. */
async function measurePage(manifests: Manifest[], scheme: 'light' | 'dark', width = 1200) {
  await using store = await createStore();
  await putFakeBackups(store.folder, manifests);
  const url = pathToFileURL(join(store.path, 'history.html'));
  await writeFile(url, (await run(['history', '--last', '100', '-o', 'html'], store.env)).stdout);
  await page.send('Emulation.setDeviceMetricsOverride', {
    width,
    height: 900,
    deviceScaleFactor: 1,
    mobile: false,
  });
  await page.send('Emulation.setEmulatedMedia', {
    features: [{ name: 'prefers-color-scheme', value: scheme }],
  });
  await page.navigate(url.href);
  const { result } = await page.send('Runtime.evaluate', { expression: MEASURE });
  for (const event of ['Log.entryAdded', 'Runtime.consoleAPICalled', 'Runtime.exceptionThrown'])
    assert.deepEqual(page.events(event), [], event);
  assert.deepEqual(pluck(page.events('Network.requestWillBeSent'), 'documentURL'), [url.href]);
  const found = JSON.parse(Object(result).value);
  assert.deepEqual([found.outside, found.invalid], [[], 0]);
  return found;
}

/** The brightness of a CSS color, from 0 to 255. */
const brightness = (color: string): number =>
  (color.match(/[\d.]+/g) ?? []).slice(0, 3).reduce((sum, part) => sum + Number(part), 0) / 3;

for (const scheme of ['light', 'dark'] as const)
  test(`the history page shows a hundred runs in ${scheme}, and sends no request`, async () => {
    const seen = await measurePage(fakeHundredNights(now), scheme);
    assert.deepEqual([seen.svgs.length, seen.bars, seen.gaps, seen.rows], [5, 94, 4, 100]);
    for (const { width, height } of seen.svgs) assert.ok(width > 900 && height > 180, `${width}x${height}`);
    assert.equal(seen.bands, 2 * 8, 'seven resources and all others, live and history');
    assert.equal(seen.runs, 7, 'the line starts again after each gap and each restart');
    assert.equal(seen.stretches, 11, 'the bands also start again after a backup without usage data');
    const [ground, text] = [brightness(seen.page), brightness(seen.text)];
    assert.ok(scheme === 'light' ? ground > 240 && text < 60 : ground < 40 && text > 200, seen.page);
    assert.ok(Math.abs(brightness(seen.line) - ground) > 60, `${seen.line} on ${seen.page}`);
  });

test('the history page shows a single run, also on a phone', async () => {
  const one = [fakeManifest({ at: now - DAY_MS, database: { inUse: 100 * MIB, quota: 2048 * MIB } })];
  const seen = await measurePage(one, 'light', 390);
  assert.equal(seen.svgs.length, 3, 'no plot of revisions per day, which takes two backups');
  assert.deepEqual([seen.bars, seen.rows, seen.overflows], [0, 1, false]);
});

test('the history page has no plot if the store is empty, or if all runs are dated in the future', async () => {
  const empty = await measurePage([], 'dark');
  const future = await measurePage([fakeManifest({ at: now + 9 * DAY_MS })], 'light');
  assert.deepEqual([empty.svgs, future.svgs, future.rows], [[], [], 1]);
  assert.ok(brightness(empty.page) < 40);
});
