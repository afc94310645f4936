import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { generateIdentity } from 'age-encryption';
import { createEnvironmentRedactor } from '../../../src/cli/output.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { listPublicValues, ConfigurationError } from '../../../src/config/environment.ts';
import { parseHoldReason } from '../../../src/config/parsers.ts';
import { parseDuration, parseSize } from '../../../src/config/quantities.ts';
import { loadStoreSettings, loadRecoverySettings } from '../../../src/config/settings.ts';
import { listCodes } from '../../../src/errors.ts';
import { readKubeconfig } from '../../../src/kubernetes/files.ts';
import {
  listProblems,
  listVariables,
  assertRefused,
  assertWarned,
  withValues,
  DIRECTORY,
  writeScratchFile,
} from './support.ts';

function testRefusals(parse: (text: string) => unknown, texts: readonly string[]): void {
  test(`${parse.name} refuses invalid values`, (t) => {
    const messages = new Set<string>();
    for (const text of texts)
      assert.throws(
        () => parse(text),
        (error: Error) => error.name === 'Error' && !!messages.add(error.message),
        text,
      );
    t.assert.snapshot([...messages].join('\n'));
  });
}

describe('parseDuration', () => {
  const good: readonly (readonly [string, number])[] = [
    ['0', 0],
    ['+0', 0],
    ['0s', 0],
    ['90s', 90_000],
    ['10m', 600_000],
    ['1h30m', 5_400_000],
    ['1.5h', 5_400_000],
    ['.5s', 500],
    ['1.s', 1000],
    ['+5s', 5000],
    ['500ms', 500],
    ['1s500ms', 1500],
    ['30m1h', 5_400_000],
    ['0.27m', 16_200],
    ['0.07h', 252_000],
    ['1.1s', 1100],
    ['1000000ns', 1],
    ['1000us', 1],
    ['1000\u00b5s', 1],
    ['1000\u03bcs', 1],
    ['1ns', 1],
    ['1.0001ms', 2],
    ['1d', 86_400_000],
    ['5S', 5000],
    ['10 s', 10_000],
    [' 1h 30m ', 5_400_000],
    ['90 seconds', 90_000],
    ['10min', 600_000],
    ['2 Hours', 7_200_000],
  ];
  for (const [text, ms] of good) test(`${text} is ${ms} ms`, () => assert.equal(parseDuration(text), ms));

  const malformed = ['10', '1h30', '.', '.s', '5mins 3', '-1s', '-0', '1, 5s', '1e3s', '1..5s', 's', 'x'];
  testRefusals(parseDuration, [...malformed, '5M', '1w', '1 constructor']);
});

describe('parseSize', () => {
  const good: readonly (readonly [string, number])[] = [
    ['0', 0],
    ['2147483648', 2_147_483_648],
    ['100Mi', 104_857_600],
    ['2Gi', 2_147_483_648],
    ['1.5Gi', 1_610_612_736],
    ['500M', 500_000_000],
    ['1k', 1000],
    ['1Ki', 1024],
    ['3T', 3_000_000_000_000],
    ['2Ti', 2_199_023_255_552],
    ['1P', 1_000_000_000_000_000],
    ['7Pi', 7_881_299_347_898_368],
    ['1e9', 1_000_000_000],
    ['1E9', 1_000_000_000],
    ['1.5e3', 1500],
    ['1500e-2', 15],
    ['.5Ki', 512],
    ['5.', 5],
    ['+5', 5],
    ['1.0', 1],
    ['8GiB', 8_589_934_592],
    ['8 gib', 8_589_934_592],
    ['1 Gi', 1_073_741_824],
    ['1gi', 1_073_741_824],
    ['8 GB', 8_000_000_000],
    ['1KB', 1000],
    ['100 B', 100],
    ['100 bytes', 100],
    ['9007199254740991', Number.MAX_SAFE_INTEGER],
  ];
  for (const [text, bytes] of good)
    test(`the size ${text} is ${bytes} bytes`, () => assert.equal(parseSize(text), bytes));

  const bad = ['-1', '1.5', '1.1Gi', '15e-1', '1m', '1000m', '1u', '1n', '1K', '1g', '1 iB', '.'];
  const tooLarge = ['9007199254740992', '8Pi', '1E', '1Ei', '1e16', '1e999'];
  testRefusals(parseSize, [...bad, ...tooLarge, 'Gi', '1e', '0x10', '1_000', '1,000', ' 1']);
});

describe('parseHoldReason', () => {
  for (const reason of ['before 1.37', 'vor dem Umzug nach Köln', 'x'.repeat(200)])
    test(`parseHoldReason takes ${reason.slice(0, 30)}`, () => assert.equal(parseHoldReason(reason), reason));

  testRefusals(parseHoldReason, [' ', 'false', 'TRUE', '1', 'two\nlines', 'red \u001b[31m', 'x'.repeat(201)]);
});

/** What people type, what it means, and the variable. */
const SPELLINGS: readonly (readonly [variable: string, given: string, documented: string])[] = [
  ['DRY_RUN', 'True', 'true'],
  ['BACKUP_CHECK_STRUCTURE', 'FALSE', 'false'],
  ['LOG_LEVEL', 'DEBUG', 'debug'],
  ['LOG_LEVEL', 'warning', 'warn'],
  ['BACKUP_COMPRESSION', 'ZSTD', 'zstd'],
  ['BACKUP_COMPRESSION', 'None', 'none'],
  ['QUOTA_BYTES', '8GiB', '8Gi'],
  ['QUOTA_BYTES', '8 GB', '8G'],
  ['DEFRAG_MIN_DB_SIZE', '200 MiB', '200Mi'],
  ['LOCK_TTL', '10 s', '10s'],
  ['BACKUP_TIMEOUT', '1d', '24h'],
  ['DEFRAG_MIN_FRAGMENTATION', '35%', '0.35'],
  ['DEFRAG_QUOTA_USAGE', '90 %', '0.9'],
  ['DEFRAG_QUOTA_USAGE', '100%', '1'],
  ['COMPACTION_RETENTION', '5000 ', '5000'],
  ['BACKUP_KEEP_LAST', '14\r', '14'],
  ['CLUSTER_NAME', 'prod\n', 'prod'],
  ['CLUSTER_NAME', "'prod'", 'prod'],
  ['BACKUP_TIMEOUT', '"10m"', '10m'],
  ['BACKUP_TIMEOUT', '""', ''],
  ['BACKUP_STORE', '/srv/my backups', 'file:///srv/my%20backups'],
  ['BACKUP_STORE', 'file:/srv/backups', 'file:///srv/backups'],
  ['BACKUP_STORE', '"file:///srv/backups"', 'file:///srv/backups'],
  ['METRICS_TEXTFILE', ' "/textfile/etcd.prom"', '/textfile/etcd.prom'],
  ['HEARTBEAT_URL', '"https://hc.example/id"', 'https://hc.example/id'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379 https://b:2379', 'https://a:2379,https://b:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379,\n  https://b:2379\n', 'https://a:2379,https://b:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379;https://b:2379;', 'https://a:2379,https://b:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379,', 'https://a:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a,https://[::1]/', 'https://a:2379,https://[::1]:2379'],
  [
    'ETCDCTL_ENDPOINTS',
    '10.0.0.1 etcd.example.com localhost:1',
    '10.0.0.1:2379,etcd.example.com:2379,localhost:1',
  ],
  ['ETCDCTL_ENDPOINTS', 'localhost', 'localhost:2379'],
  ['ETCDCTL_ENDPOINTS', '"https://a:2379"', 'https://a:2379'],
];

for (const [variable, given, documented] of SPELLINGS) {
  test(`${variable}=${JSON.stringify(given)} means ${documented}`, () => {
    assert.deepEqual(loadConfig({ [variable]: given }), loadConfig({ [variable]: documented }));
  });
}

describe('a store in S3', () => {
  const AWS = { AWS_REGION: 'eu-central-1', AWS_EC2_METADATA_DISABLED: 'true' };
  const loadStore = (BACKUP_STORE: string) => loadStoreSettings({ ...AWS, BACKUP_STORE }).store;

  test('whitespace, quotes and the case of the scheme do not change an s3:// store', () => {
    for (const given of [
      's3://bucket/etcd ',
      '"s3://bucket/etcd"',
      'S3://bucket/etcd',
      's3://bucket/etcd/\n',
    ])
      assert.deepEqual(loadStore(given), loadStore('s3://bucket/etcd'), given);
  });

  test('an s3:// store has a blank at the end of its prefix only if it is written as %20', () => {
    const store = loadStore('s3://bucket/etcd%20');
    assert.equal(store.kind === 's3' && store.prefix, 'etcd ');
  });

  test('an s3:// store has its settings in upper or lower case', () => {
    assert.deepEqual(
      loadStore('s3://bucket/etcd?forcePathStyle=True&serverSideEncryption=aes256&storageClass=standard_ia'),
      loadStore('s3://bucket/etcd?forcePathStyle=true&serverSideEncryption=AES256&storageClass=STANDARD_IA'),
    );
  });
});

describe('a password', () => {
  test('a password is taken as it is, and a warning names quotes around it', () => {
    assert.equal(
      loadConfig({ ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: ' pw ' }).etcd.credentials?.password,
      ' pw ',
    );
    for (const password of ['"pw"', "'pw'", '8 GB', 'True']) {
      const { etcd, warnings } = loadConfig({ ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: password });
      assert.equal(etcd.credentials?.password, password);
      assert.equal(listCodes(warnings).includes('config-suspicious'), /["']/.test(password));
    }
  });

  test('a password is redacted in every form of an address', () => {
    for (const HEARTBEAT_URL of ['"https://hc.example/?t=s3cr-t"', " 'https://hc.example/?t=s3cr-t'\n"]) {
      assert.equal(createEnvironmentRedactor({ HEARTBEAT_URL }).text('GET /?t=s3cr-t: 404'), 'GET ***: 404');
    }
  });
});

test('the location of the backups is public, however it was written', () => {
  for (const BACKUP_STORE of ['/srv/backups/', '"file:///srv/backups"', 'file:/srv/backups ']) {
    assert.deepEqual(
      listPublicValues({ CLUSTER_NAME: ' prod', BACKUP_STORE }),
      new Set(['prod', '/srv/backups/prod']),
    );
  }
  assert.deepEqual(
    listPublicValues({ CLUSTER_NAME: 'prod', BACKUP_STORE: 'S3://backups/etcd/?forcePathStyle=true' }),
    new Set(['prod', 's3://backups/etcd/prod']),
  );
});

// Public keys of identities that nobody kept.
const ONE = 'age154qjz39c0fsy74msf7mvpjk4aerewhgx2z6sz2pc4c8s5vv3m38sdjfx3p';
const TWO = 'age10crxpdf6shgwv5lt5ylv6ehrxvjdejgrgyywzw4u9tmdupku3f8q3c3k9h';
/** Has the form of a secret key, but is not valid. */
const SECRET = 'AGE-SECRET-KEY-1VQ2MM0ATRH67NXNP8Y7SUWNPL0VTHEA4U7LFGXM9LNNTM6GH05SXYDC56Q';

const loadRecipients = (text: string): readonly string[] =>
  loadConfig({ BACKUP_AGE_RECIPIENTS: text }).backup.recipients;

describe('BACKUP_AGE_RECIPIENTS', () => {
  test('BACKUP_AGE_RECIPIENTS is one public key or several, each once, with spaces or without', () => {
    assert.deepEqual(loadRecipients(ONE), [ONE]);
    assert.deepEqual(loadRecipients(`${ONE},${TWO}`), [ONE, TWO]);
    assert.deepEqual(loadRecipients(` ${TWO} , ${ONE},${TWO}\n`), [TWO, ONE]);
    assert.deepEqual(loadRecipients(`${ONE}\n${TWO};`), [ONE, TWO]);
  });

  test('a recipient with a wrong, missing or swapped letter is refused', () => {
    const letters = 'qpzry9x8gf2tvdw0s3jn54khce6mua7l';
    for (let at = 4; at < ONE.length; at += 1) {
      const here = ONE.charAt(at);
      const next = ONE.charAt(at + 1);
      const other = letters.charAt((letters.indexOf(here) + 1) % letters.length);
      const wrong = [
        `${ONE.slice(0, at)}${other}${ONE.slice(at + 1)}`,
        `${ONE.slice(0, at)}${ONE.slice(at + 1)}`,
        ...(here === next || next === '' ? [] : [`${ONE.slice(0, at)}${next}${here}${ONE.slice(at + 2)}`]),
      ];
      for (const text of wrong)
        assert.deepEqual(listVariables({ BACKUP_AGE_RECIPIENTS: text }), ['BACKUP_AGE_RECIPIENTS'], text);
    }
  });

  test('every invalid recipient is reported with its position and the reason', (t) => {
    const mistyped = `${ONE.slice(0, 20)}${TWO.slice(20)}`;
    const plugin = 'age1yubikey1qwt50d05nh5vutpdzmlg5wn80xq5negm4uj9ghv0snvdd3yysf5yw3rhl3t';
    const ssh = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ';
    const invalid = ['', mistyped, 'alice', ONE.toUpperCase(), 'age1pq1abcdef', plugin, ssh, SECRET];
    const list = [ONE, ...invalid, TWO].join(',');
    assert.equal(listProblems({ BACKUP_AGE_RECIPIENTS: list }).length, invalid.length);
    assertRefused(t, withValues({ BACKUP_AGE_RECIPIENTS: [list] }));
  });

  test('a secret key among the recipients is never shown, however it was mistyped', (t) => {
    const secrets = [SECRET, SECRET.toLowerCase(), SECRET.slice(1), SECRET.slice(0, -9), SECRET.slice(15)];
    const lists = [...secrets.map((secret) => `${ONE},${secret}`), 'AGE-SECRET-KEY-1ABCDEFGH\nJKLMNPQRST'];
    assertRefused(
      t,
      withValues({ BACKUP_AGE_RECIPIENTS: lists }),
      {},
      /7SUWNPL0VTH|LFGXM9LNN|NTM6GH05S|JKLM/i,
    );
  });

  test('recipients need no identity, and one that is set causes a warning', (t) => {
    const env = { BACKUP_AGE_RECIPIENTS: ONE, BACKUP_AGE_IDENTITY_FILE: '/key' };
    assertWarned(t, 'config-suspicious', [[env, 'BACKUP_AGE_IDENTITY_FILE']]);
  });
});

/** The encodings in which Windows programs save text. */
const ENCODINGS: readonly (readonly [string, (text: string) => Buffer])[] = [
  ['with a byte-order mark', (text) => Buffer.from(`\uFEFF${text}`)],
  ['in UTF-16', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
];

for (const [how, encode] of ENCODINGS) {
  test(`age identities that were saved ${how} are read`, async () => {
    const identity = await generateIdentity();
    const path = writeScratchFile('key.txt', encode(`# created: today\r\n${identity}\r\n`));
    assert.deepEqual(loadRecoverySettings({ BACKUP_AGE_IDENTITY_FILE: path }).identities, [identity]);
  });

  test(`a kubeconfig that was saved ${how} is read`, async () => {
    const server = 'https://127.0.0.1:6443';
    const cluster = { server, 'certificate-authority': 'ca.crt' };
    const config = { clusters: [{ cluster }], users: [{ user: { token: 'abc' } }] };
    const path = writeScratchFile('kubeconfig', encode(JSON.stringify(config, undefined, 2)));
    assert.deepEqual(await readKubeconfig(path, new AbortController().signal), {
      server,
      caFile: join(DIRECTORY, 'ca.crt'),
      token: 'abc',
    });
  });
}

const loadId = (CLUSTER_ID: string) => loadStoreSettings({ CLUSTER_ID }).clusterId;

test('CLUSTER_ID is an ID as etcd writes it, also where another tool wrote it', () => {
  assert.equal(loadId('5cb4cc4d2c7d2c3a'), '5cb4cc4d2c7d2c3a');
  assert.equal(loadId('00B4CC4D2C7D2C3A'), 'b4cc4d2c7d2c3a');
  assert.equal(loadId('cafe'), 'cafe');
  assert.equal(loadId('0x5cb4cc4d2c7d2c3a'), '5cb4cc4d2c7d2c3a');
  assert.equal(loadId(''), undefined);
});

test('a malformed CLUSTER_ID is refused', () => {
  for (const CLUSTER_ID of ['prod', '0x', '5cb4cc4d2c7d2c3a0', '-1', '1 2'])
    assert.throws(() => loadStoreSettings({ CLUSTER_ID }), {
      errorCode: 'config-invalid',
      message: /CLUSTER_ID/,
    });
});

test('commands that read backups check their structure by default', () => {
  assert.equal(loadRecoverySettings({}).checkStructure, true);
  assert.equal(loadRecoverySettings({ BACKUP_CHECK_STRUCTURE: 'false' }).checkStructure, false);
  assert.throws(() => loadRecoverySettings({ BACKUP_CHECK_STRUCTURE: 'no' }), ConfigurationError);
});
