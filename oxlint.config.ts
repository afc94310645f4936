import { defineConfig, type OxlintOverride } from 'oxlint';

/**
 * The folders and files of `src/`, from the top to the bottom: each imports only from the rows below its own, types
 * included. docs/architecture.md says what each one is for.
 */
const LAYERS = [
  ['main.ts'],
  ['cli.ts'],
  ['commands'],
  ['guard', 'check', 'fleet', 'drill', 'history', 'diff', 'restore', 'node'],
  ['run'],
  ['repository'],
  ['cli', 'sinks'],
  ['backup'],
  ['etcd', 'storage'],
  ['config', 'log.ts', 'bolt', 'kubernetes'],
  ['util'],
  ['errors.ts'],
  ['codes.ts'],
];

const NO_OTHER_STEP = 'A step imports its own parts, but no other step: only run.ts combines steps.';

/** Further restrictions inside `src/run/`. */
const RUN_RULES = [
  {
    files: 'src/run/plan/**',
    group: ['**/etcd/**', '!**/etcd/{alarms,types,versions}.ts', '../steps/**'],
    message: 'The plan is computed from plain data, and sends no requests.',
  },
  { files: 'src/run/steps/*.ts', group: ['./*.ts'], message: NO_OTHER_STEP },
  { files: 'src/run/steps/*/**', group: ['../*.ts'], message: NO_OTHER_STEP },
];

/** `src/restore/plan/` may import any type, but only code that does no I/O. */
const RESTORE_PLAN_RULE = {
  group: [
    'node:*',
    'node:*/*',
    '../**',
    '!node:{crypto,path}',
    '!../ticket.ts',
    '!../../{errors,backup/loss/compare,backup/loss/formats,backup/loss/knowledge,backup/loss/measure,etcd/join-command,etcd/versions,kubernetes/encryption,util/format,util/json}.ts',
  ],
  allowTypeImports: true,
  message: 'The decisions of a restore are computed from plain data: gather the facts in the caller.',
};

/** Files that need the wall clock for a date. Timeouts must not use it: they never end if the clock is set back. */
const DATES = [
  // Retry-After can be a date.
  'src/sinks/send.ts',
  'src/storage/s3/client.ts',
  'src/config/certificates.ts',
  'src/storage/{file,object-store}/store.ts',
  'src/storage/s3/{upload,objects}.ts',
  'src/storage/gcs/credentials.ts',
  'src/run/timeline.ts',
  'src/commands/list.ts',
  'src/drill/compare.ts',
  'src/repository/pick.ts',
];

/** Modules of `src/etcd/` that can write without a permit, and the only other layers that may import them. */
const UNGUARDED_MODULES: { module: string; users: string[] }[] = [
  { module: 'admin.ts', users: ['restore'] },
  { module: 'grpc/session.ts', users: ['guard', 'restore'] },
  { module: 'lock/leases.ts', users: [] },
];

const ETCD_LIBRARIES = ['etcd3', '@grpc/grpc-js', '@grpc/proto-loader', 'cockatiel'];

/** Modules that would bypass the output streams that are passed as parameters. */
const STREAMS = ['process', 'node:process', 'console', 'node:console', 'tty', 'node:tty'];

/** The import paths of a layer's folder or file. */
const listImportPatterns = (name: string): string[] =>
  ['../', '../../', '../../../'].map((up) => `${up}${name}${name.endsWith('.ts') ? '' : '/**'}`);

/** Forbids imports from the same or a higher layer, and other ways to reach etcd or to print. */
function listRestrictions(name: string, more: { group: string[]; message: string }[] = []) {
  const below = LAYERS.slice(LAYERS.findIndex((layer) => layer.includes(name)) + 1).flat();
  const forbidden = LAYERS.flat().filter((other) => other !== name && !below.includes(other));
  return {
    paths: [
      ...ETCD_LIBRARIES.filter(() => name !== 'etcd').map((library) => ({
        name: library,
        message: 'Only src/etcd imports etcd3 and gRPC.',
      })),
      ...STREAMS.map((stream) => ({
        name: stream,
        message: 'Only src/cli/output.ts and src/log.ts print.',
      })),
    ],
    patterns: [
      ...forbidden.map((other) => ({
        group: listImportPatterns(other),
        message: `${name} does not import ${other}: LAYERS in oxlint.config.ts has the order.`,
      })),
      ...UNGUARDED_MODULES.filter(({ users }) => name !== 'etcd' && !users.includes(name)).map(
        ({ module }) => ({
          group: [`**/etcd/${module}`],
          message:
            'This module changes a cluster without a permit: see UNGUARDED_MODULES in oxlint.config.ts.',
        }),
      ),
      ...more,
    ],
  };
}

export default defineConfig({
  plugins: ['typescript', 'import', 'node', 'promise', 'unicorn', 'oxc'],
  categories: { correctness: 'error', suspicious: 'error' },
  env: { es2026: true, node: true },
  ignorePatterns: ['node_modules', '.cache', 'dist'],
  rules: {
    'typescript/no-explicit-any': 'error',
    'typescript/no-floating-promises': 'error',
    'typescript/no-misused-promises': 'error',
    'typescript/await-thenable': 'error',
    'typescript/switch-exhaustiveness-check': 'error',
    'typescript/consistent-type-imports': 'error',
    'import/no-cycle': ['error', { ignoreTypes: false }],
    'import/no-default-export': 'error',
    'no-console': 'error',
    'no-empty': 'error',
    'prefer-const': 'error',
    eqeqeq: 'error',
    'no-restricted-globals': [
      'error',
      {
        name: 'process',
        message: 'Only src/main.ts touches process; pass what is needed as a parameter.',
      },
    ],
    // The compiler's noImplicitReturns checks this, and allows returning a call that has no result.
    'typescript/consistent-return': 'off',
    'no-await-in-loop': 'off',
    'no-underscore-dangle': 'off',
  },
  overrides: [
    ...LAYERS.flat().map(
      (name): OxlintOverride => ({
        files: [`src/${name}`, `src/${name}/**`],
        rules: { 'no-restricted-imports': ['error', listRestrictions(name)] },
      }),
    ),
    ...RUN_RULES.map(
      ({ files, ...pattern }): OxlintOverride => ({
        files: [files],
        rules: { 'no-restricted-imports': ['error', listRestrictions('run', [pattern])] },
      }),
    ),
    {
      files: ['src/restore/plan/**'],
      rules: { 'no-restricted-imports': ['error', listRestrictions('restore', [RESTORE_PLAN_RULE])] },
    },
    {
      files: ['src/**'],
      rules: {
        'no-restricted-properties': [
          'error',
          {
            object: 'Date',
            property: 'now',
            message:
              'A wait is measured by performance.now(), which nobody can set. For a date: oxlint.config.ts.',
          },
        ],
        'max-lines': ['error', { max: 400 }],
      },
    },
    { files: DATES, rules: { 'no-restricted-properties': 'off' } },
    { files: ['src/main.ts', 'build/**', 'test/**'], rules: { 'no-restricted-globals': 'off' } },
    { files: ['oxlint.config.ts'], rules: { 'import/no-default-export': 'off' } },
    {
      files: ['test/**'],
      rules: {
        'no-console': 'off',
        'typescript/no-floating-promises': [
          'error',
          {
            allowForKnownSafeCalls: [
              {
                from: 'package',
                name: ['test', 'describe', 'before', 'after'],
                package: 'node:test',
              },
            ],
          },
        ],
      },
    },
  ],
});
