import { existsSync, globSync } from 'node:fs';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { listAnchors } from '../docs/pages.ts';
import { runJob } from '../process/run-job.ts';
import { checkOut } from '../util/check-out.ts';
import { printStatus } from '../util/print.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { observeChart } from './chart.ts';
import { observeCommands } from './commands.ts';
import {
  type Contract,
  formatContract,
  listCommands,
  locateRelease,
  parseHelp,
  RELEASES,
} from './contract.ts';
import { observeKubernetes } from './kubernetes.ts';
import { isCovered, type Sample } from './samples.ts';

// Records the contract of a released commit by running it: node test/support/contract/record.ts COMMIT PREVIOUS

const [commit = '', previous = ''] = process.argv.slice(2);
if (commit === previous || !RELEASES.includes(previous))
  throw new Error(
    `give the commit of a release, and that of the previous one: one of ${RELEASES.join(', ')}`,
  );
await using checkout = await scratchFolder('release');
const root = checkout.path;
const script = join(root, 'src/main.ts');
const target = locateRelease(commit);
await checkOut(commit, root);
await mkdir(target, { recursive: true });

const valuesFiles: Contract['valuesFiles'] = {};
for (const file of globSync('{ci,presets}/*.yaml', { cwd: join(root, 'chart') }).toSorted())
  valuesFiles[file] = await readValues(file);
const contract: Contract = {
  variables: await listVariables(),
  help: await readHelp(),
  commands: await keepStableFacts(recordCommands),
  kubernetes: await keepStableFacts(() => observeKubernetes(script)),
  chart: await observeChart(join(root, 'chart'), valuesFiles),
  anchors: await readAnchors(),
  values: await readValues('values.yaml'),
  valuesFiles,
};
await writeFile(join(target, 'contract.txt'), formatContract(contract, previous));
printStatus(`recorded ${target}`);

async function readValues(file: string): Promise<object> {
  return parse(await readFile(join(root, 'chart', file), 'utf8'));
}

async function readAnchors(): Promise<string[]> {
  const links: string[] = [];
  for (const page of globSync('docs/*.md', { cwd: root }).toSorted())
    for (const anchor of listAnchors(await readFile(join(root, page), 'utf8')))
      links.push(`${page}#${anchor}`);
  return links;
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
    !existsSync(join(target, file)) && !isCovered(directory.path, sample, RELEASES.map(locateRelease));
  if (isNew('store')) await keepStore(directory.path, 'store', 'list.json');
  if (isNew('losses')) await keepStore(directory.path, 'losses', 'losses.json');
  if (isNew('dismissed')) await keepStore(directory.path, 'dismissed', 'dismissed.json');
  if (isNew('records', 'records.json'))
    await cp(join(directory.path, 'records.json'), join(target, 'records.json'));
  if (isNew('restore', 'journal.json')) {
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
  const files = globSync(join(root, 'src/config/{secrecy,variables}.ts'));
  const tables = (await Promise.all(files.map((file) => readFile(file, 'utf8')))).join('');
  const names = Array.from(
    tables.matchAll(/^ {2}([A-Z][A-Z0-9_]+|[a-z]+_proxy): /gm),
    ([, name = '']) => name,
  );
  const module = join(root, 'src/config/stores/copy-environment.ts');
  const { isForCopy = () => false } = existsSync(module) ? await import(module) : {};
  const forCopy = names.map((name) => `BACKUP_COPY_${name.replace(/^BACKUP_/, '')}`);
  return [...new Set([...names, ...forCopy.filter((name) => isForCopy(name))])].toSorted();
}
