import { defineCommand, MAX_PORT, PORT } from '../cli/command.ts';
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
  options: { port: PORT },
  exitCodes: { [EXIT.ok]: 'printed' },
  parse: ({ readCount }) => ({ port: readCount('port', MAX_PORT) ?? FORWARDED_PORT }),
  async run({ port }, { env, print, signal }) {
    const { kubeconfig, pod } = loadPodSettings(env);
    const { caFile, token } = await readKubeconfig(kubeconfig, signal);
    const certificate = await withConfigurationError(
      () => readConfigFile(caFile, signal),
      (why) => `the API server has no certificate yet (${why}): wait until the log says that it is ready`,
      signal,
      'drill-not-ready',
    );
    const authority = { 'certificate-authority-data': certificate.toString('base64') };
    // The entries have the pod's name, so that the kubeconfigs of two pods can be merged.
    const name = pod?.name ?? 'etcd-upkeep-browse';
    print(buildKubeconfig(name, `https://127.0.0.1:${port}`, authority, token));
    return EXIT.ok;
  },
});
