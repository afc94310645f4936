import { defineCommand, MAX_PORT, PORT } from '../cli/command.ts';
import { readSmallFile } from '../config/files.ts';
import { withConfigurationError } from '../drill/scratch.ts';
import { EXIT } from '../errors.ts';
import { parseEncryptionConfig } from '../kubernetes/encryption.ts';
import { SERVER_PORT, writeServerFiles } from '../kubernetes/files.ts';
import { decodeText } from '../util/encoding.ts';

export const command = defineCommand({
  summary: 'write the files for a temporary API server',
  synopsis: 'DIR [OPTIONS]',
  help: `Used by the drill and browse pods. Writes a key pair, a read-only token and a
kubeconfig to DIR, and replaces existing ones. Omits KMS providers, because
their plugins run on the control plane.`,
  positionals: [1, 1],
  options: {
    'encryption-provider-config': { type: 'string', value: 'FILE', help: "the original API server's file" },
    port: PORT,
  },
  exitCodes: { [EXIT.ok]: 'written' },
  parse: ({ positionals: [directory = ''], values, readCount }) => ({
    directory,
    encryptionConfig: values['encryption-provider-config'],
    port: readCount('port', MAX_PORT) ?? SERVER_PORT,
  }),
  async run({ directory, encryptionConfig: path, port }, { note }) {
    const encryption =
      path === undefined
        ? undefined
        : await withConfigurationError(
            () => parseEncryptionConfig(decodeText(readSmallFile(path, 'an EncryptionConfiguration'))),
            (why) =>
              `the EncryptionConfiguration ${path} cannot be used: it ${why}; it should be the file that the ` +
              "cluster's API server used as --encryption-provider-config when the backup was taken",
          );
    for (const name of encryption?.kms ?? [])
      note(`ignored the KMS provider ${name}: its plugin does not run here, so its objects cannot be read`);
    await withConfigurationError(
      () => writeServerFiles(directory, port, encryption),
      (why) => `the API server's files cannot be written to ${directory}: ${why}`,
    );
    return EXIT.ok;
  },
});
