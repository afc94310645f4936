import { readFile } from 'node:fs/promises';
import { type Job, type JobResult, startJob } from '../process/run-job.ts';
import { listFields } from './contract.ts';

type Env = Record<string, string>;

/** Runs the commands of one version of the program, and collects facts about their results. */
export class Observer {
  readonly #facts = new Set<string>();
  readonly #script: string;

  constructor(script: string) {
    this.#script = script;
  }

  get facts(): string[] {
    return [...this.#facts].toSorted();
  }

  add(subject: string, facts: readonly string[]): void {
    for (const fact of facts) this.#facts.add(`${subject}: ${fact}`);
  }

  start(args: string[], env: Env): Promise<Job> {
    return startJob(env, { args, script: this.#script });
  }

  /** Records the exit code under the name of the case, and the JSON that the command prints or logs. */
  async run(name: string, args: string[], env: Env): Promise<JobResult> {
    const result = await (await this.start(args, env)).finished;
    this.add(name, [`exits with ${result.code}`]);
    if (args.includes('json')) this.add(`${args[0]} -o json`, listFields(JSON.parse(result.stdout)));
    else for (const line of result.lines) this.add(`log "${String(line.msg)}"`, listFields(line));
    if (result.report) {
      this.add(name, [`outcome ${String(result.report.outcome)}`]);
      this.add('termination message', listFields(JSON.parse(result.terminationMessage ?? '{}')));
    }
    return result;
  }

  async addFile(subject: string, path: string): Promise<void> {
    this.add(subject, listFields(JSON.parse(await readFile(path, 'utf8'))));
  }

  /** Records each metric with each of its labels. Labels whose values are not data are recorded with them. */
  addMetrics(subject: string, text: string): void {
    for (const [, name, labels = ''] of text.matchAll(/^(etcd_upkeep_\w+)\{(.*)\}/gm))
      for (const [pair, label = ''] of labels.matchAll(/(\w+)="[^"]*"/g))
        this.add(subject, [`${name} ${/^(job|step|status|when|kind)$/.test(label) ? pair : label}`]);
  }
}
