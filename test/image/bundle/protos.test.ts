import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { loadSync, type MethodDefinition, type ServiceDefinition } from '@grpc/proto-loader';
import { build } from 'esbuild';
import protobuf from 'protobufjs';
import { createLoader } from '../../../build/proto-loader.ts';
import { compile, createProtosPlugin } from '../../../build/protos.ts';
import { REPOSITORY } from '../../support/util/repository.ts';

const file = join(REPOSITORY, 'node_modules/etcd3/proto/rpc.proto');
const parsed = new protobuf.Root().loadSync(file, { keepCase: true }).resolveAll();
const load = createLoader(compile(file));
/** As etcd3 and our own code read them. */
const OPTIONS = [
  { keepCase: true, longs: String, enums: String, defaults: true, oneofs: true },
  { keepCase: true, longs: String, defaults: true },
];

/** A message with something in every field, but for those of messages that hold themselves. */
function createSample(type: protobuf.Type, above: readonly protobuf.Type[] = []): Record<string, unknown> {
  const sample: Record<string, unknown> = {};
  for (const field of type.fieldsArray) {
    const { resolvedType, repeated, map, name } = field.resolve();
    if (resolvedType instanceof protobuf.Type && above.includes(resolvedType)) continue;
    if (field.partOf && field.partOf.fieldsArray[0] !== field) continue; // one of those that exclude each other
    const value = createValue(field, resolvedType, [...above, type]);
    sample[name] = map ? { key: value } : repeated ? [value, value] : value;
  }
  return sample;
}

function createValue(
  { type }: protobuf.Field,
  resolved: protobuf.Type | protobuf.Enum | null,
  above: protobuf.Type[],
) {
  if (resolved instanceof protobuf.Type) return createSample(resolved, above);
  if (resolved instanceof protobuf.Enum) return Object.values(resolved.values).at(-1);
  if (type === 'string') return 'text';
  if (type === 'bytes') return Buffer.from([0, 1, 255]);
  if (type === 'bool') return true;
  if (/64/.test(type)) return '9007199254740993'; // not a number of JavaScript's
  return 7;
}

type Method = MethodDefinition<object, object>;
const toShape = (method: Method) => [
  method.path,
  method.requestStream,
  method.responseStream,
  method.originalName,
];

/** The loader types whatever it finds in the file as one of everything that it could be. */
const isService = (found: object): found is ServiceDefinition => !('format' in found);

for (const options of OPTIONS)
  test(`the precompiled loader encodes and decodes like rpc.proto (${Object.keys(options).join(', ')})`, () => {
    const ours: Record<string, object> = load(file, options);
    const services = Object.entries(loadSync(file, options)).filter(([, found]) => isService(found));
    assert.deepEqual(
      Object.keys(ours),
      services.map(([name]) => name),
    );
    assert.ok(services.length > 0);
    for (const [name, service] of services) {
      const own = ours[name];
      assert.ok(own && isService(own) && isService(service));
      assert.deepEqual(Object.keys(own), Object.keys(service));
      for (const [key, expected] of Object.entries<Method>(service)) {
        const method: Method = own[key] ?? assert.fail(key);
        assert.deepEqual(toShape(method), toShape(expected));
        const { resolvedRequestType, resolvedResponseType } = parsed.lookupService(name).methods[key] ?? {};
        for (const [side, type] of [
          ['request', resolvedRequestType],
          ['response', resolvedResponseType],
        ] as const)
          for (const message of [{}, createSample(type ?? assert.fail(key))]) {
            const bytes = expected[`${side}Serialize`](message);
            assert.deepEqual(method[`${side}Serialize`](message), bytes);
            assert.deepEqual(method[`${side}Deserialize`](bytes), expected[`${side}Deserialize`](bytes));
          }
      }
    }
  });

test('the precompiled loader refuses another file, and other options', () => {
  assert.throws(() => load('other.proto', { keepCase: true }), /other\.proto/);
  assert.throws(() => load(file));
});

test('a file that loads a .proto which nobody compiled fails the build', async () => {
  const contents = `import { loadSync } from '@grpc/proto-loader'; loadSync('new.proto');`;
  const built = build({
    stdin: { contents, resolveDir: REPOSITORY, sourcefile: 'new.ts' },
    bundle: true,
    write: false,
    platform: 'node',
    plugins: [createProtosPlugin(REPOSITORY.replace(/\/$/, ''))],
    logLevel: 'silent',
  });
  await assert.rejects(built, /build\/protos\.ts/);
});
