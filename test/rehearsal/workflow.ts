import { runInNewContext } from 'node:vm';
import { parse } from 'yaml';

// Runs the jobs of a GitHub workflow one after another. It knows only the syntax that our workflows use.

type Strings = Record<string, string>;

export interface Step {
  id?: string;
  if?: string;
  run?: string;
  uses?: string;
  with?: Strings;
  env?: Strings;
}

interface Job extends Pick<Step, 'if' | 'uses' | 'env'> {
  needs?: string | string[];
  strategy?: { matrix: Record<string, unknown[]> & { include?: Strings[] } };
  outputs?: Strings;
  steps?: Step[];
}

export interface Result {
  result: 'success' | 'failure' | 'skipped';
  outputs: Strings;
}

/** Runs a step whose expressions are replaced, and returns its outputs. Throws if the step fails. */
export type RunStep = (step: Step) => Promise<Strings>;

export interface Runner {
  /** The contexts `github` and `runner`. */
  contexts: object;
  readFile(path: string): Promise<string>;
  /** Provides a machine for `work`. `name` is WORKFLOW/JOB, and /VALUE in a matrix. */
  runJob(name: string, work: (runStep: RunStep) => Promise<Strings>): Promise<Result>;
}

/** Our expressions are also JavaScript, once their properties are looked up. */
function evaluate(expression: string, contexts: object): unknown {
  const lookUp = (path: string) => path.split('.').reduce((value, key) => Object(value)[key], contexts) ?? '';
  const code = expression.replaceAll(/'[^']*'|\b[a-z]+(?:\.[\w-]+)+/g, (found) =>
    found.startsWith("'") ? found : JSON.stringify(lookUp(found)),
  );
  return runInNewContext(code, { cancelled: () => false, hashFiles: () => '' });
}

const EXPRESSION = /\$\{\{(.*?)\}\}/g;

const isTrue = (condition: string | undefined, contexts: object): boolean =>
  condition === undefined || Boolean(evaluate(condition.replaceAll(EXPRESSION, '$1'), contexts));

const expand = (values: Record<string, string | number | boolean> | undefined, contexts: object): Strings =>
  Object.fromEntries(
    Object.entries(values ?? {}).map(([name, value]) => [
      name,
      String(value).replaceAll(EXPRESSION, (_, expression) => String(evaluate(expression, contexts))),
    ]),
  );

function combine(results: Result[]): Result {
  const outputs = results.flatMap((one) => Object.entries(one.outputs)).filter(([, value]) => value !== '');
  const hasFailed = results.some(({ result }) => result === 'failure');
  return { result: hasFailed ? 'failure' : 'success', outputs: Object.fromEntries(outputs) };
}

function listMatrix({ strategy }: Job): Record<string, unknown>[] {
  const [[key, values] = ['include', [{}]]] = Object.entries(strategy?.matrix ?? {});
  return values.map((value) => (key === 'include' ? Object(value) : { [key]: value }));
}

/** The jobs must be in the order of their `needs`. */
export async function runWorkflow(name: string, runner: Runner): Promise<Result> {
  const text = await runner.readFile(`.github/workflows/${name}.yaml`);
  const workflow: { env?: Strings; jobs: Record<string, Job> } = parse(text);
  const results: Record<string, Result> = {};
  for (const [id, job] of Object.entries(workflow.jobs)) {
    const needs = Object.fromEntries([job.needs ?? []].flat().map((other) => [other, results[other]]));
    const isReady =
      job.if?.includes('cancelled()') || Object.values(needs).every((one) => one?.result === 'success');
    if (!isReady || !isTrue(job.if, { ...runner.contexts, needs })) {
      results[id] = { result: 'skipped', outputs: {} };
      continue;
    }
    const [, called] = /([^/]+)\.yaml$/.exec(job.uses ?? '') ?? [];
    const own = called === undefined ? [] : [await runWorkflow(called, runner)];
    for (const matrix of called === undefined ? listMatrix(job) : []) {
      const label = [name, id, ...Object.values(matrix).slice(0, 1)].join('/');
      const withEnv = { ...job, env: { ...workflow.env, ...job.env } };
      own.push(
        await runner.runJob(label, (runStep) =>
          runSteps(withEnv, { ...runner.contexts, needs, matrix }, runStep),
        ),
      );
    }
    results[id] = combine(own);
  }
  return combine(Object.values(results));
}

async function runSteps(job: Job, given: object, runStep: RunStep): Promise<Strings> {
  const steps: Record<string, { outputs: Strings }> = {};
  const env = expand(job.env, given);
  const contexts = { ...given, env, steps };
  for (const step of job.steps ?? []) {
    if (!isTrue(step.if, contexts)) continue;
    const outputs = await runStep({
      ...step,
      ...(step.run !== undefined && expand({ run: step.run }, contexts)),
      with: expand(step.with, contexts),
      env: { ...env, ...expand(step.env, contexts) },
    });
    steps[step.id ?? ''] = { outputs };
  }
  return expand(job.outputs, contexts);
}
