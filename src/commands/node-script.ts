import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { defineCommand } from '../cli/command.ts';
import { EXIT } from '../errors.ts';

/** In the chart, because Helm cannot read other files. The bundle has a copy at the same relative path. */
const SCRIPT = join(import.meta.dirname, '../../chart/files/node-script.sh');

export const command = defineCommand({
  summary: 'print the script that runs these commands on a node',
  synopsis: '',
  help: `The script needs containerd or podman, and no API server. To install it, save it
on the node, and run as root: sh FILE --install. The command etcd-upkeep then
runs the release's image with the release's settings. To override them, use
options, exported variables, or NAME=VALUE lines in /var/restore/env.`,
  exitCodes: { [EXIT.ok]: 'printed' },
  run: async (_, { print }) => {
    print(await readFile(SCRIPT, 'utf8'));
    return EXIT.ok;
  },
});
