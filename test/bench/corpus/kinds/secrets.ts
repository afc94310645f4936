import { gzipSync } from 'node:zlib';
import type { Random } from '../../../support/util/random.ts';
import type { WriterContext, Step } from '../context.ts';
import {
  fakeImage,
  buildLabels,
  repeat,
  fakeName,
  fakeBytes,
  fakePem,
  fakeSuffix,
  fakeWord,
} from '../text.ts';
import { buildPodSpec } from './pod.ts';

/** The number of small Secrets per writer. */
const SMALL = 15;
const RELEASES = 2;
const REVISIONS_KEPT = 5;
const MANIFESTS = 40;

/** Writes Secrets: incompressible passwords and certificates, and Helm releases, which are already compressed. */
export function createSecretStep(context: WriterContext): Step {
  const { random } = context;
  const releases = repeat(RELEASES, () => ({ release: fakeName(random), revision: 0 }));
  return async function keep() {
    return random.below(6) === 0 ? upgrade(context, random.pick(releases)) : rotate(context);
  };
}

const getPath = ({ namespace }: WriterContext): string => `/api/v1/namespaces/${namespace}/secrets`;
const base64 = (text: string | Buffer): string => Buffer.from(text).toString('base64');

async function rotate(context: WriterContext): Promise<void> {
  const { api, random } = context;
  const number = random.below(SMALL);
  const certificate = number % 2 === 0;
  const data: Record<string, string> = certificate
    ? {
        'tls.crt': base64(fakePem(random) + fakePem(random)),
        'tls.key': base64(fakePem(random, 'PRIVATE KEY')),
      }
    : {
        user: base64(fakeWord(random)),
        password: base64(fakeSuffix(random, 32)),
        key: base64(fakeBytes(random, 64)),
      };
  await api.change(`${getPath(context)}/credentials-${number}`, 'cert-manager', 'apply', {
    apiVersion: 'v1',
    kind: 'Secret',
    type: certificate ? 'kubernetes.io/tls' : 'Opaque',
    metadata: { name: `credentials-${number}`, labels: buildLabels('credentials') },
    data,
  });
}

/** Acts like `helm upgrade`: creates a Secret for the new revision, and deletes the oldest. */
async function upgrade(context: WriterContext, of: { release: string; revision: number }): Promise<void> {
  const { api, random } = context;
  of.revision += 1;
  const getName = (revision: number) => `sh.helm.release.v1.${of.release}.v${revision}`;
  await api.create(getPath(context), 'helm', {
    apiVersion: 'v1',
    kind: 'Secret',
    type: 'helm.sh/release.v1',
    metadata: {
      name: getName(of.revision),
      labels: { name: of.release, owner: 'helm', status: 'deployed', version: String(of.revision) },
    },
    data: { release: base64(base64(gzipSync(release(random, of.release)))) },
  });
  if (of.revision > REVISIONS_KEPT)
    await api.remove(`${getPath(context)}/${getName(of.revision - REVISIONS_KEPT)}`);
}

const release = (random: Random, app: string): string =>
  JSON.stringify({
    name: app,
    info: { status: 'deployed', description: 'Upgrade complete' },
    chart: { metadata: { name: app, version: `1.${random.below(40)}.0`, appVersion: fakeImage(random) } },
    manifest: repeat(MANIFESTS, () =>
      JSON.stringify({ kind: 'Deployment', spec: buildPodSpec(random, fakeName(random)) }),
    ).join('\n---\n'),
  });
