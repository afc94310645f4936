import type { Code } from '../codes.ts';
import { readExpiry } from '../config/certificates.ts';
import type { Config } from '../config/config.ts';
import { ConfigurationError } from '../config/environment.ts';
import { type Diagnostic, isFailure, listMessages, toDiagnostic } from '../errors.ts';
import { type ClusterStatus, formatMember } from '../etcd/types.ts';
import { type Log, logWarning } from '../log.ts';
import { type Decision, type Declined, skip } from './plan/decision.ts';
import { listMemberDecisions, type Plan } from './plan/plan.ts';
import { listKnownQuotas } from './plan/quota.ts';
import {
  mapPlannedSteps,
  type PlannedStep,
  STEP_NAMES,
  type StepName,
  type StepResult,
  type UnreportedStep,
} from './plan/steps.ts';
import { mergePasses, toSecondPass } from './repeat.ts';
import {
  createRunState,
  type MemberOutcome,
  type RunState,
  type StepReport,
  type StepResults,
  type SuspectedLoss,
} from './state.ts';
import type { RunView } from './view.ts';

/** Runs the steps, and is the only way for results, warnings and errors into the report. */
export class RunRecorder {
  #state: RunState;
  /** The warnings of the configuration and of the current plan. */
  #planWarnings: readonly Diagnostic[] = [];
  readonly #log: Log | undefined;
  readonly #view: RunView | undefined;

  /** @param log undefined if the view and the report show everything */
  constructor(version: string, startedAt: Date, log: Log | undefined, view?: RunView) {
    this.#state = createRunState(version, startedAt);
    this.#log = log;
    this.#view = view;
  }

  get state(): Readonly<RunState> {
    return this.#state;
  }

  /** Steps record each result as soon as it is known, so that the report has it even if the step fails. */
  record(results: StepResults): void {
    this.#update(results);
    if (results.copy) this.#view?.showStep('copy', results.copy);
  }

  /** Says what the current step is doing. Only `LOG_FORMAT=text` shows it. */
  showProgress(text: string): void {
    this.#view?.showProgress(text);
  }

  /** Replaces the suspected losses. One that this run has already found keeps its reason. */
  recordLosses(losses: readonly SuspectedLoss[]): void {
    const known = new Map(this.#state.suspectedLosses?.map(({ backup, reason }) => [backup, reason]));
    const suspectedLosses = losses.map((loss) => {
      const reason = known.get(loss.backup);
      return reason === undefined ? loss : { ...loss, reason };
    });
    this.#update({ suspectedLosses });
    for (const { backup: backupName, store, reason } of losses)
      if (!known.has(backupName)) this.#log?.warn({ backupName, store, reason }, 'data loss suspected');
  }

  recordMember(id: string, outcome: MemberOutcome): void {
    this.#update({ members: new Map(this.#state.members).set(id, outcome) });
  }

  /** Adds a warning to the report. */
  warn(code: Code, message: string): void {
    this.#update({ warnings: [...this.#state.warnings, { code, message }] });
  }

  /** Adds a warning to the report, and logs it at once. */
  warnAndLog(code: Code, message: string): void {
    this.warn(code, message);
    if (this.#log) logWarning(this.#log, { code, message });
  }

  /** Like `warnAndLog`, for a warning that the summary must name. */
  warnFirst(code: Code, message: string): void {
    this.warnAndLog(code, message);
    this.#update({ warnings: [{ code, message }, ...this.#state.warnings.slice(0, -1)] });
  }

  /** Records the error that ended the run. The first one counts. */
  recordError(error: unknown): void {
    this.#update({ ended: this.#state.ended ?? error });
  }

  recordConfig({ dryRun, isBackupOnly, warnings, etcd }: Config): void {
    const certificate = etcd.tls?.cert;
    this.#planWarnings = warnings;
    this.#update({
      dryRun,
      isBackupOnly,
      warnings,
      clientCertificateExpiresAt: certificate && readExpiry(certificate),
    });
  }

  /** Records and logs why the configuration was refused. */
  recordConfigError(error: unknown): void {
    const configuration = error instanceof ConfigurationError ? error.problems : [];
    this.#update({ ended: error, configuration });
    for (const { variable, message } of configuration)
      this.#log?.error({ variable, problem: message }, 'configuration problem');
  }

  /** Records and logs the plan with its warnings and problems. A second plan replaces the first one and its warnings. */
  recordPlan(cluster: ClusterStatus, plan: Plan, config: Config): void {
    this.#update({
      quotas: listKnownQuotas(cluster, config),
      compaction: { from: cluster.compactRevision, target: plan.compactTarget, ...plan.window },
    });
    this.recordComparison(cluster, plan, config);
  }

  /** Records and logs a plan that differs from the previous one only by what the comparison of the members has found. */
  recordComparison(cluster: ClusterStatus, plan: Plan, config: Config): void {
    const { clusterStatus, problems, warnings } = this.#state;
    const logged = new Set(clusterStatus && listMessages([...this.#planWarnings, ...problems]));
    const isNew = ({ message }: Diagnostic): boolean => !logged.has(message);
    const members = listMemberDecisions(plan);
    const ofSteps = warnings.filter((warning) => !this.#planWarnings.includes(warning));
    this.#planWarnings = [...config.warnings, ...plan.warnings];
    this.#update({
      clusterStatus: cluster,
      problems: plan.problems,
      warnings: [...this.#planWarnings, ...ofSteps],
    });
    for (const { member, code, reason } of members)
      this.recordMember(member.id, { defragmented: false, code, reason });
    if (this.#log) for (const warning of this.#planWarnings.filter(isNew)) logWarning(this.#log, warning);
    for (const { code, message: problem } of plan.problems.filter(isNew))
      this.#log?.error({ code, problem }, 'cluster is not well');
    const { backup, ...reasons } = mapPlannedSteps((step) => plan.steps[step].reason);
    this.#log?.info(
      {
        dryRun: config.dryRun,
        alarms: cluster.alarms,
        consistency: cluster.hashes.kind,
        ...reasons,
        // In the report, `backup` is an object, and log stores accept only one type per field.
        backupReason: backup,
        members: members.map(({ member, ...decision }) => ({ member: formatMember(member), ...decision })),
      },
      'plan',
    );
  }

  /** Records for each step what a run would do. */
  recordDryRun(plan: Plan, locking: Decision = { do: true, reason: 'keeps other runs out' }): void {
    const lock = toDryRunStep(locking);
    const planned = mapPlannedSteps((step) => toDryRunStep(plan.steps[step]));
    const wanted: Partial<Record<StepName, Decision>> = plan.steps;
    const plannedSteps = STEP_NAMES.filter((name) => wanted[name]?.do);
    const conditionalSteps = plannedSteps.filter((name) => 'conditional' in (wanted[name] ?? {}));
    this.#update({ steps: { ...this.#state.steps, lock, ...planned }, plannedSteps, conditionalSteps });
    for (const [name, step] of Object.entries({ lock, ...planned })) this.#view?.showStep(name, step);
  }

  /** Records the steps that the command `backup`, or a run without a backup guarantee, leaves out. */
  recordUnchanged({ steps }: Plan): void {
    for (const name of ['compact', 'defragment', 'disarm'] as const)
      this.#recordStep(name, toDeclinedStep(skip(steps[name].code ?? 'step-disabled', steps[name].reason)));
  }

  /** Runs a step, and records and logs its result. Its error is recorded and thrown again. */
  async runStep<T extends StepResult>(name: StepName, work: () => Promise<T>): Promise<T> {
    using _progress = this.#view?.trackStep(name);
    const began = performance.now();
    const finish = ({ status, code, reason }: Omit<StepReport, 'durationMs'>): void =>
      this.#recordStep(name, { status, code, reason, durationMs: Math.round(performance.now() - began) });
    try {
      const result = await work();
      finish(result);
      return result;
    } catch (error) {
      const { code, message: reason } = toDiagnostic(error);
      const isRefused = isFailure(error, 'refused') || isFailure(error, 'locked');
      finish({ status: isRefused ? 'refused' : 'failed', code, reason });
      throw error;
    }
  }

  /** Runs the second pass over the steps, and combines its results with those of the first. */
  async repeat(work: () => Promise<void>): Promise<void> {
    const first = this.#state;
    this.#state = toSecondPass(first);
    this.#log?.warn('NOSPACE began during the run, running once more');
    await work();
    this.#state = mergePasses(first, this.#state);
    if (!this.#state.warnings.some(({ code }) => code === 'etcd-nospace'))
      this.warnAndLog('etcd-nospace', 'the cluster refused writes during this run');
  }

  /** Runs a step if the plan decided so, and otherwise records the reason. */
  async runPlanned(name: PlannedStep, decision: Decision, work: () => Promise<StepResult>): Promise<void> {
    if (decision.do) await this.runStep(name, work);
    else this.#recordStep(name, toDeclinedStep(decision));
  }

  /** Like `runPlanned`, but the run continues if the step fails. The report and the exit code show the failure. */
  async tryPlanned(name: PlannedStep, decision: Decision, work: () => Promise<StepResult>): Promise<void> {
    await this.runPlanned(name, decision, work).catch((error: unknown) => {
      if (!isFailure(error, 'step')) throw error;
    });
  }

  /** Runs a step that has no row in the report. The name ties the call to its row in `STEPS`. */
  async runUnreported(name: UnreportedStep, work: () => Promise<void>): Promise<void> {
    using _progress = this.#view?.trackStep(name);
    await work();
  }

  #recordStep(name: StepName, step: StepReport): void {
    this.#update({ steps: { ...this.#state.steps, [name]: step } });
    const level = step.status === 'done' || step.status === 'skipped' ? 'info' : 'error';
    this.#log?.[level]({ step: name, ...step }, `step ${step.status}`);
    this.#view?.showStep(name, step);
  }

  #update(changes: Partial<RunState>): void {
    this.#state = { ...this.#state, ...changes };
  }
}

const toDeclinedStep = ({ status, code, reason }: Declined): StepReport => ({
  status,
  code,
  reason,
  durationMs: 0,
});

const toDryRunStep = (decision: Decision): StepReport =>
  toDeclinedStep(decision.do ? skip('dry-run', `dry run; would be done: ${decision.reason}`) : decision);
