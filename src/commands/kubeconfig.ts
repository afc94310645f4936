import { defineCommand } from '../cli/command.ts';
import { MAX_PORT, PORT } from '../cli/options.ts';
import { type CommandContext, toJsonDocument } from '../cli/output.ts';
import { loadPodSettings } from '../config/settings.ts';
import { withConfigurationError } from '../drill/scratch.ts';
import { EXIT } from '../errors.ts';
import { buildKubeconfig, FORWARDED_PORT, readConfigFile, readKubeconfig } from '../kubernetes/files.ts';

export const command = defineCommand({
  summary: 'print a kubeconfig for the temporary API server',
  synopsis: '[--port N]',
  help: `Run it with kubectl exec in the browse pod. The default port is 16443: forward
it with kubectl port-forward. The kubeconfig's token can read every Secret.
KUBECONFIG is the file that apiserver wrote.`,
  positionals: [0, 0],
  options: { port: PORT },
  exitCodes: { [EXIT.ok]: 'printed' },
  parse: ({ readCount }) => ({ port: readCount('port', MAX_PORT) ?? FORWARDED_PORT }),
  run: printKubeconfig,
});

/** Names the kubeconfig's entries if the pod's name is not known. */
const DEFAULT_NAME = 'etcd-upkeep-browse';

/**
 * Prints a kubeconfig for a kubectl that reaches the API server through a forwarded port. Its entries have the pod's name, so
 * that the kubeconfigs of two pods can be merged. @returns the exit code
 */
async function printKubeconfig(
  { port }: { port: number },
  { env, print, signal }: CommandContext,
): Promise<number> {
  const { kubeconfig, pod } = loadPodSettings(env);
  const { caFile, token } = await readKubeconfig(kubeconfig, signal);
  const certificate = await withConfigurationError(
    () => readConfigFile(caFile, signal),
    (why) => `the API server has no certificate yet (${why}): wait until the log says that it is ready`,
    signal,
    'drill-not-ready',
  );
  const authority = { 'certificate-authority-data': certificate.toString('base64') };
  print(
    toJsonDocument(buildKubeconfig(pod?.name ?? DEFAULT_NAME, `https://127.0.0.1:${port}`, authority, token)),
  );
  return EXIT.ok;
}
