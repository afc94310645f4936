import { existsSync, globSync } from 'node:fs';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { runJob } from '../process/run-job.ts';
import { checkOut } from '../util/check-out.ts';
import { printStatus } from '../util/print.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { observeChart } from './chart.ts';
import { observeCommands } from './commands.ts';
import {
  type Contract,
  CONTRACT_FILE,
  listCommands,
  listKeys,
  locateRelease,
  parseHelp,
  RELEASED,
} from './contract.ts';
import { observeKubernetes } from './kubernetes.ts';
import { isCovered, type Sample } from './samples.ts';

// Records the contract of a released commit by running it: node test/support/contract/record.ts COMMIT

const [commit] = process.argv.slice(2);
if (commit === undefined) throw new Error('give the commit of a release');
await using checkout = await scratchFolder('release');
const root = checkout.path;
const script = join(root, 'src/main.ts');
const target = locateRelease(commit);
await checkOut(commit, root);

const valuesFiles: Contract['valuesFiles'] = {};
for (const file of globSync('{ci,presets}/*.yaml', { cwd: join(root, 'chart') }).toSorted())
  valuesFiles[file] = await readValues(file);
const contract: Contract = {
  commit,
  variables: await listVariables(),
  help: await readHelp(),
  commands: await keepStableFacts(recordCommands),
  kubernetes: await keepStableFacts(() => observeKubernetes(script)),
  chart: await observeChart(join(root, 'chart'), valuesFiles),
  values: listKeys(await readValues('values.yaml')),
  valuesFiles,
};
await writeFile(CONTRACT_FILE, `${JSON.stringify(contract, undefined, 1)}\n`);
printStatus(`recorded ${CONTRACT_FILE}`);

async function readValues(file: string): Promise<object> {
  return parse(await readFile(join(root, 'chart', file), 'utf8'));
}

/** Leaves out facts that depend on timing. */
async function keepStableFacts(observe: () => Promise<string[]>): Promise<string[]> {
  const [first, second, third] = [await observe(), await observe(), await observe()];
  return first.filter((fact) => second.includes(fact) && third.includes(fact));
}

/** Also keeps each sample of stored data that adds a kind of file or a field. It never replaces one. */
async function recordCommands(): Promise<string[]> {
  await using directory = await scratchFolder('contract');
  const facts = await observeCommands(script, directory.path);
  const isNew = (sample: Sample, file: string = sample): boolean =>
    !existsSync(join(target, file)) && !isCovered(directory.path, sample, globSync(join(RELEASED, '*/')));
  if (isNew('store')) await keepStore(directory.path, 'store', 'list.json');
  if (isNew('losses')) await keepStore(directory.path, 'losses', 'losses.json');
  if (isNew('dismissed')) await keepStore(directory.path, 'dismissed', 'dismissed.json');
  if (isNew('records', 'records.json'))
    await cp(join(directory.path, 'records.json'), join(target, 'records.json'));
  if (isNew('restore', 'journal.json')) {
    await mkdir(target, { recursive: true });
    const journal = await readFile(join(directory.path, 'journal.json'), 'utf8');
    await writeFile(join(target, 'journal.json'), stripScratchPaths(journal));
    const ticket = Buffer.from(await readFile(join(directory.path, 'ticket.txt'), 'utf8'), 'base64url');
    await writeFile(
      join(target, 'ticket.txt'),
      Buffer.from(stripScratchPaths(ticket.toString())).toString('base64url'),
    );
  }
  return facts;
}

/** Keeps a store, and what the release's `list` says about it. */
async function keepStore(directory: string, name: string, listing: string): Promise<void> {
  await cp(join(directory, name), join(target, name), { recursive: true });
  const { stdout } = await runJob(
    { BACKUP_STORE: `file://${target}/${name}` },
    { script, args: ['list', '-o', 'json'] },
  );
  const { backups } = JSON.parse(stdout, (key, value) => (key === 'ageSeconds' ? undefined : value));
  await writeFile(join(target, listing), JSON.stringify(backups, undefined, 2));
}

function stripScratchPaths(json: string): string {
  return json.replaceAll(/"\/[^"]*etcd-upkeep-(?:node|contract)-[^/"]*/g, '"');
}

async function print(...args: string[]): Promise<string> {
  return (await runJob({}, { script, args })).stdout;
}

async function readHelp(): Promise<string[]> {
  const facts: string[] = [];
  for (const command of listCommands(await print('help')))
    facts.push(...parseHelp(command, await print(command, '--help')));
  return facts;
}

/** The names in the release's table of variables, and those that it accepts for the second store. */
async function listVariables(): Promise<string[]> {
  const table = await readFile(join(root, 'src/config/variables.ts'), 'utf8');
  const names = Array.from(
    table.matchAll(/^ {2}([A-Z][A-Z0-9_]+|[a-z]+_proxy): /gm),
    ([, name = '']) => name,
  );
  const { isForCopy } = await import(join(root, 'src/config/stores/copy-environment.ts'));
  const forCopy = names.map((name) => `BACKUP_COPY_${name.replace(/^BACKUP_/, '')}`);
  return [...new Set([...names, ...forCopy.filter((name) => isForCopy(name))])].toSorted();
}
