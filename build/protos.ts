import { basename, join } from 'node:path';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import type { Plugin } from 'esbuild';
import protobuf from 'protobufjs';
import type { CompiledProto, Method } from './proto-loader.ts';

/** Maps each bundled file that loads a .proto to that .proto. Any other such file fails the build. */
const LOADERS: Record<string, string> = {
  'node_modules/etcd3/lib/connection-pool.js': 'node_modules/etcd3/proto/rpc.proto',
};
/** channelz and ORCA load their .proto files only when they are used. We use neither. */
const UNUSED_LOADERS = [
  'node_modules/@grpc/grpc-js/build/src/channelz.js',
  'node_modules/@grpc/grpc-js/build/src/orca.js',
];

/** The options that affect parsing. All others affect only the conversion of messages. */
const PARSE_OPTIONS = { keepCase: true } as const;

/**
 * Parsing etcd3's .proto files takes a seventh of the time until the first request. This plugin replaces
 * @grpc/proto-loader with a loader for one .proto, which is parsed at build time.
 */
export function createProtosPlugin(root: string): Plugin {
  return {
    name: 'precompiled-protos',
    setup(build) {
      build.onResolve({ filter: /^@grpc\/proto-loader$/ }, ({ importer }) => {
        const loader = importer.slice(root.length + 1);
        if (UNUSED_LOADERS.includes(loader)) return { path: loader, namespace: 'no-proto' };
        const proto = LOADERS[loader];
        if (proto === undefined)
          throw new Error(`${loader} loads a .proto that is not listed in build/protos.ts`);
        return { path: proto, namespace: 'proto' };
      });
      build.onLoad({ filter: /.*/, namespace: 'no-proto' }, ({ path }) => ({
        contents: `exports.loadSync = () => { throw new Error(${JSON.stringify(`${path} loads a .proto, which is not in the bundle`)}); };`,
      }));
      build.onLoad({ filter: /.*/, namespace: 'proto' }, ({ path }) => ({
        contents: `
          import { createLoader } from './build/proto-loader.ts';
          export const loadSync = createLoader(${JSON.stringify(compile(join(root, path)))});`,
        resolveDir: root,
      }));
    },
  };
}

/** Parses a .proto and its imports into JSON. */
export function compile(path: string): CompiledProto {
  const root = new protobuf.Root();
  root.loadSync(path, PARSE_OPTIONS).resolveAll();
  return {
    name: basename(path),
    parseOptions: PARSE_OPTIONS,
    messages: root.toJSON(),
    services: compileServices(path, root),
  };
}

/** Takes the services from @grpc/proto-loader, so that gRPC's client gets the same names. */
function compileServices(file: string, root: protobuf.Root): CompiledProto['services'] {
  const services: CompiledProto['services'] = {};
  for (const [name, definition] of Object.entries(loadSync(file, PARSE_OPTIONS))) {
    if (!('format' in definition)) services[name] = compileMethods(definition, root.lookupService(name)); // not a message type
  }
  return services;
}

function compileMethods(definition: ServiceDefinition, service: protobuf.Service): Record<string, Method> {
  const methods: Record<string, Method> = {};
  for (const [name, { path, requestStream, responseStream, originalName = name }] of Object.entries(
    definition,
  )) {
    const { resolvedRequestType, resolvedResponseType } = service.methods[name] ?? {};
    if (!resolvedRequestType || !resolvedResponseType) throw new Error(`${path} has no messages`);
    const [request, response] = [resolvedRequestType.fullName, resolvedResponseType.fullName];
    methods[name] = { path, requestStream, responseStream, originalName, request, response };
  }
  return methods;
}
