import { ArgumentError, type CommandTable, defineCommand, loadCommands } from '../cli/command.ts';
import { formatCompletion, type Shell, SHELLS } from '../cli/completion.ts';
import { EXIT } from '../errors.ts';

/** Creates the command. It needs the table that it is a part of. */
export const createCommand = (table: CommandTable) =>
  defineCommand({
    summary: 'print the completion script for a shell',
    synopsis: SHELLS.join('|'),
    help: `To load it in every new shell, add one line to the shell's startup file:
  ~/.bashrc                    source <(etcd-upkeep completion bash)
  ~/.zshrc, after compinit     source <(etcd-upkeep completion zsh)
  ~/.config/fish/config.fish   etcd-upkeep completion fish | source`,
    positionals: [1, 1],
    exitCodes: { [EXIT.ok]: 'printed' },
    parse: ({ positionals: [given] }): Shell => {
      const shell = SHELLS.find((one) => one === given);
      if (shell === undefined) throw new ArgumentError('completion: the shell should be bash, zsh or fish');
      return shell;
    },
    run: async (shell, { print }) => {
      print(formatCompletion(shell, await loadCommands(table)));
      return EXIT.ok;
    },
  });
