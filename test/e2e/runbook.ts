import { read } from '../support/docs/pages.ts';
import type { Host } from '../support/kubernetes/network.ts';

/** A page's blocks of commands, to be run as they stand. */
export interface Runbook {
  /**
   * Runs the blocks below that heading, each in its own shell as if pasted, and returns their output. Throws with the
   * output of the first block that fails.
   */
  follow(host: Machine, heading: string, how?: How): Promise<string>;
  /** Every heading with commands below it, in order. */
  headings(): string[];
}

interface How {
  /** Edits a block before it runs: a substitution that the page asks for, or a mistake. */
  edit?: (script: string) => string;
}

type Machine = Pick<Host, 'inside'>;

interface RunbookOptions {
  page?: string;
  /** Environment variables of the machines, other than PATH. */
  env?: Record<string, string>;
}

/** @param path what comes first on the PATH of the machines */
export async function readRunbook(path: string, { page, env = {} }: RunbookOptions = {}): Promise<Runbook> {
  const pages = page ? [page] : ['docs/restore.md', 'docs/restore-by-hand.md'];
  const blocks = parseBlocks(pages.map(read).join('\n'));
  const variables = Object.entries({ ...env, PATH: `${path}:${process.env.PATH}` }).map(
    ([name, value]) => `${name}=${value}`,
  );

  async function follow(
    host: Machine,
    heading: string,
    { edit = (script) => script }: How = {},
  ): Promise<string> {
    const scripts = blocks.get(heading);
    if (scripts === undefined) throw new Error(`${pages.join()} has no commands below "${heading}"`);
    const printed: string[] = [];
    for (const script of scripts) {
      const output = await host.inside('env', ...variables, 'bash', '-c', `exec 2>&1\n${edit(script)}`);
      if (!output.endsWith('--- done\n'))
        throw new Error(`this does not end as ${pages.join()} says:\n${output}`);
      printed.push(output);
    }
    return printed.join('');
  }

  return { follow, headings: () => [...blocks.keys()] };
}

/** The blocks of commands by the heading right above them. */
function parseBlocks(text: string): Map<string, string[]> {
  const blocks = new Map<string, string[]>();
  for (const part of text.split(/\n#{2,} /).slice(1)) {
    const [heading = ''] = part.split('\n', 1);
    const scripts = [...part.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, script = '']) => script);
    if (scripts.length > 0) blocks.set(heading, scripts);
  }
  return blocks;
}
