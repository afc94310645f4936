import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatBackupName, toManifestName, parseBackupName } from '../../../src/backup/catalog.ts';
import { formatManifest, type Manifest } from '../../../src/backup/manifest.ts';
import { copyBackups as copyCommand } from '../../../src/commands/copy.ts';
import { deleteBackups } from '../../../src/commands/delete.ts';
import { releaseBackups } from '../../../src/commands/release.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { RunRecorder } from '../../../src/run/recorder.ts';
import { checkForLoss } from '../../../src/run/loss.ts';
import { copyToSecondStore } from '../../../src/run/steps/copy.ts';
import { prune } from '../../../src/run/steps/prune.ts';
import { deriveNameFields, CLUSTER, buildManifest } from '../../support/backups/sample-manifest.ts';
import { openFileStore, neverAbort } from '../../support/stores/file-store.ts';

const DATA = 'bytes';
const STORED = { size: DATA.length, sha256: createHash('sha256').update(DATA).digest('hex') };
const ignore = (): void => undefined;
const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** The job's own steps and commands take more than they use here: there is no etcd. */
// oxlint-disable-next-line typescript/no-unsafe-type-assertion -- see above
const partial = (value: object): never => value as never;

/** Nodes with a first store each, and a shared second store. Runs the job's own code for pruning, releasing and copying. */
export class RetentionFixture {
  isCopyDown = false;
  isFull = false;
  /** Overrides fields of the cluster's status. */
  status = {};
  /** The state of the last run. */
  lastRun: RunRecorder['state'] | undefined;
  revision = 0;
  keys = 1000;
  private readonly root: string;
  private readonly rules: Record<string, string>;

  constructor(root: string, rules: Record<string, string>) {
    this.root = root;
    this.rules = rules;
    writeFileSync(join(root, 'down'), 'A store cannot be opened below a file.');
  }

  /** The files in the store of a node, or in `copy`. */
  files(store: string): string[] {
    const directory = join(this.root, store, CLUSTER.name);
    return existsSync(directory) ? readdirSync(directory).toSorted() : [];
  }

  backups = (store: string): string[] => this.files(store).filter((name) => parseBackupName(name));

  /** The backups that a store holds because of a suspected loss, oldest first. */
  lossHolds(store: string): string[] {
    const files = this.files(store);
    return files.filter(
      (name) => files.includes(`${name}.held.json`) && !files.includes(`${name}.released.json`),
    );
  }

  /** Overwrites a file with other bytes of the size of a data file. */
  damage = (store: string, file: string): void =>
    writeFileSync(join(this.root, store, CLUSTER.name, file), DATA.toUpperCase());

  config = (node: string) => loadConfig(this.env(node));

  /** Compares and stores a backup, prunes and copies, as a run does. @returns the name of the backup */
  async run(node: string, kind: Pick<Manifest, 'hold' | 'rescue'> = {}): Promise<string> {
    this.revision += 1;
    const name = formatBackupName({ at: new Date(), revision: this.revision, compression: 'zstd' });
    const unchecked = buildManifest({
      ...deriveNameFields(name),
      stored: STORED,
      keysWithoutLease: this.keys,
      ...kind,
    });
    const directory = join(this.root, node, CLUSTER.name);
    mkdirSync(directory, { recursive: true });
    const alarms = this.isFull ? [{ memberId: '1', type: 'NOSPACE' }] : [];
    const cluster = { members: [], alarms, leaderId: '1', hashes: { kind: 'agreed' }, ...this.status };
    const config = this.config(node);
    const recorder = new RunRecorder('0.0.0', new Date(), partial(log));
    const context = { log, recorder, signal: neverAbort(), isRescue: kind.rescue === true };
    const store = openFileStore({ directory: join(this.root, node), cluster: CLUSTER.name });
    const run = { ...context, config, cluster, store, client: CLUSTER, clusterName: CLUSTER.name };
    const { manifest, losses } = await checkForLoss(partial(run), unchecked);
    writeFileSync(join(directory, name), DATA);
    writeFileSync(join(directory, toManifestName(name)), formatManifest(manifest));
    await prune(partial(run), partial({ kind: 'verified', manifest }), losses);
    recorder.record(partial({ backup: { name }, cluster: CLUSTER, clusterStatus: cluster }));
    await copyToSecondStore(config, partial(context));
    this.lastRun = recorder.state;
    return name;
  }

  release = (node: string, name: string, storeChoice = 'first') =>
    releaseBackups(partial({ names: [name] }), partial({ ...this.context(node), storeChoice }));

  delete = (node: string, name: string) =>
    deleteBackups(partial({ names: [name], yes: true }), this.context(node));

  copy = (node: string) => copyCommand(partial({ names: [] }), this.context(node));

  private context(node: string): Parameters<typeof releaseBackups>[1] {
    return partial({
      env: this.env(node),
      signal: neverAbort(),
      print: ignore,
      note: ignore,
      warn: ignore,
      version: '0.0.0',
    });
  }

  private env(node: string): Record<string, string> {
    return {
      ...this.rules,
      ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1',
      CLUSTER_NAME: CLUSTER.name,
      BACKUP_STORE: join(this.root, node),
      BACKUP_COPY_STORE: join(this.root, this.isCopyDown ? 'down/copy' : 'copy'),
    };
  }
}
