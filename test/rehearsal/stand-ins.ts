import { SHARED } from './machine.ts';
import type { Step } from './workflow.ts';

// Replacements for what only GitHub can run.

/** The actions, as scripts. Each input is a variable: `fetch-depth` is INPUT_FETCH_DEPTH. */
const ACTIONS: Record<string, string> = {
  'actions/checkout': `depth=\${INPUT_FETCH_DEPTH:-1}
    git clone --quiet --no-local $([ $depth = 0 ] || echo --depth=$depth) ${SHARED}/repository.git .`,
  'actions/setup-node': 'node --version',
  'actions/setup-go': 'go version',
  'actions/cache/restore': 'echo cache-hit=false >>"$GITHUB_OUTPUT"',
  'actions/cache/save': 'tar -c "$INPUT_PATH" | wc -c',
  'sigstore/cosign-installer': 'cosign version',
  'docker/setup-buildx-action': `docker buildx create --use --driver=remote unix://${SHARED}/buildkit/socket`,
  'docker/login-action':
    'docker login "$INPUT_REGISTRY" --username "$INPUT_USERNAME" --password-stdin <<<"$INPUT_PASSWORD"',
  // Always for this CPU, and without the SBOM, whose scanner is an image on Docker Hub.
  'docker/build-push-action': `docker buildx build $(printf -- '--build-arg %s ' $INPUT_BUILD_ARGS) --output "$INPUT_OUTPUTS" \\
      --provenance "$INPUT_PROVENANCE" --metadata-file /tmp/build.json "$INPUT_CONTEXT"
    jq -er '"digest=" + ."containerimage.digest"' /tmp/build.json >>"$GITHUB_OUTPUT"`,
};

/** The script of a step, and its variables. */
export function toScript({ run, uses = '', with: inputs = {}, env }: Step) {
  const script = run ?? ACTIONS[uses.replace(/@.*/, '')];
  if (script === undefined) throw new Error(`add a stand-in for ${uses} to test/rehearsal/stand-ins.ts`);
  const variables = Object.entries(inputs).map(([name, value]) => [
    `INPUT_${name.toUpperCase().replaceAll('-', '_')}`,
    value,
  ]);
  return { script, env: { ...env, ...Object.fromEntries(variables) } };
}

/** Programs that come first on the PATH. */
export const PROGRAMS: Record<string, string> = {
  // No commit has passed before, and a release is a directory.
  gh: `case "$1 $2" in
    'run list') echo false ;;
    'release create') for argument; do [ ! -f "$argument" ] || cp "$argument" ${SHARED}/release/; done ;;
    *) exit 1 ;;
  esac`,
  // The scan needs a database from the internet.
  grype: 'exec ~/go/bin/grype version',
  // A local key instead of GitHub's identity. The proxy does not exist, which keeps cosign away from Sigstore's servers.
  cosign: `export COSIGN_PASSWORD= HTTPS_PROXY=127.0.0.1:1 NO_PROXY=ghcr.io
  case $1 in
    sign) set -- "$@" --key ${SHARED}/keys/cosign.key --use-signing-config=false --tlog-upload=false ;;
    verify) set -- "$@" --key ${SHARED}/keys/cosign.pub --insecure-ignore-tlog ;;
  esac
  exec ${SHARED}/tools/bin/cosign "$@"`,
};
