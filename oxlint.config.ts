import { defineConfig, type OxlintOverride } from 'oxlint';

/**
 * The folders and files of `src/`, from the top to the bottom: each imports only from the rows below its own, types
 * included. docs/architecture.md says what each one is for.
 */
const LAYERS = [
  ['main'],
  ['cli'],
  ['commands'],
  ['sinks'],
  ['run'],
  ['steps', 'history', 'restore'],
  ['plan', 'backup'],
  ['etcd', 'storage'],
  ['config', 'log', 'bolt', 'kubernetes'],
  ['util', 'errors'],
];

/** What else a folder must not import. */
const MORE: Record<string, { group: string[]; message: string }[]> = {
  plan: [
    {
      group: ['**/etcd/**', '!**/etcd/types.ts', '!**/etcd/versions.ts'],
      message: 'A plan is made of what was seen, and asks nobody.',
    },
  ],
  steps: [
    {
      group: ['./*', './*/**', '!./context.ts'],
      message: 'Only run.ts puts steps together: no step knows another.',
    },
  ],
};

/** Where the wall clock tells or writes a date. A wait that is measured by it never ends when the clock is set back. */
const DATES = [
  'src/config/certificates.ts',
  'src/storage/file/store.ts',
  'src/storage/s3/{store,upload,objects}.ts',
  'src/storage/{azure,gcs}/credentials.ts',
  'src/run/statistics.ts',
  'src/commands/{list,drill,pick-backup}.ts',
];

/** A step that has parts in a folder of its own: it knows them and they each other, and none of them another step. */
const STEPS_IN_PARTS = ['backup'];
const NO_OTHER_STEP = 'A step knows its own parts and no other step.';

const ETCD_LIBRARIES = ['etcd3', '@grpc/grpc-js', '@grpc/proto-loader', 'cockatiel'];

/** Other ways to what a process prints than those that are handed on as parameters. */
const STREAMS = ['process', 'node:process', 'console', 'node:console', 'tty', 'node:tty'];

/** The ways in which a file of `src/` can name a folder, or the file of that name. */
const importsOf = (name: string): string[] => [`**/${name}/**`, `../${name}.ts`, `../../${name}.ts`];

/** What the files of one folder must not import: what lies above it or beside it, and other ways to etcd and to print. */
function restrictionsOf(name: string, more = MORE[name] ?? []) {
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
        message: 'Only src/commands/output.ts and src/log.ts print.',
      })),
    ],
    patterns: [
      ...forbidden.map((other) => ({
        group: importsOf(other),
        message: `${name} does not import ${other}: LAYERS in oxlint.config.ts has the order.`,
      })),
      ...more,
    ],
  };
}

const stepRules = (pattern: { group: string[]; message: string }): NonNullable<OxlintOverride['rules']> => ({
  'no-restricted-imports': ['error', restrictionsOf('steps', [pattern])],
});

export default defineConfig({
  plugins: ['typescript', 'import', 'node', 'promise', 'unicorn', 'oxc'],
  categories: { correctness: 'error', suspicious: 'error' },
  env: { es2024: true, node: true },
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
    'no-await-in-loop': 'off',
    'no-underscore-dangle': 'off',
  },
  overrides: [
    ...LAYERS.flat().map(
      (name): OxlintOverride => ({
        files: [`src/${name}.ts`, `src/${name}/**`],
        rules: { 'no-restricted-imports': ['error', restrictionsOf(name)] },
      }),
    ),
    ...STEPS_IN_PARTS.flatMap((step): OxlintOverride[] => [
      {
        files: [`src/steps/${step}.ts`],
        rules: stepRules({
          group: ['./*', './*/**', '!./context.ts', `!./${step}/**`],
          message: NO_OTHER_STEP,
        }),
      },
      {
        files: [`src/steps/${step}/**`],
        rules: stepRules({ group: ['../*', '!../..', '!../context.ts'], message: NO_OTHER_STEP }),
      },
    ]),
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
