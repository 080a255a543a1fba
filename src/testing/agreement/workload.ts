/**
 * Clients that use the real keys, locks and queues, and the checks of what those promise to a user.
 *
 * A *holder* here is a client that has a lock or has claimed a job, and its *grant* is that lease or claim. ledger.ts
 * explains revisions and epochs.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import { coordinate, type HeldLock } from '../../runtime/coordination/coordination.ts';
import type { AgreedRow } from '../../core/protocol/agreement.ts';
import { failure, SimulationFailure } from '../kit/failure.ts';
import type { Random } from '../kit/random.ts';
import type { Client, Handles } from './client.ts';
import { epochOf } from './ledger.ts';
import { findViolation, type KeyCall, type KeyValue } from './linearizability.ts';
import type { World } from './world.ts';

/** The errors that faults can cause. Only after `OutcomeUnknown` can a write have taken effect. */
const isCausedByFault = (error: unknown): boolean =>
  hasCode(error, [
    'NoMajority',
    'OutcomeUnknown',
    'LeaseLost',
    'Timeout',
    'Overloaded',
    'AgreementOff',
    'AgreementFull',
  ]);

interface Holder {
  /** The name of its row. */
  readonly name: string;
  readonly client: Client;
  readonly held: HeldLock;
  /** Set once a decided view shows that its grant has ended. */
  endedAt?: number;
}

interface AddedJob {
  readonly readyMs: number;
  readonly attemptsMax: number;
  outcome: KeyCall['outcome'];
  epoch: number;
  runs: number;
  isFinished: boolean;
}

/** A value is a unique label, followed by spaces that make it large. */
const labelOf = (value: unknown): KeyValue => (typeof value === 'string' ? value.trimEnd() : null);

export class Workload {
  /** The longest pause between two calls of a client. */
  thinkMs = 300;
  readonly #world: World;
  readonly #random: Random;
  /** By key. `epoch` is that of the outcome, or null if there was none. */
  readonly #calls = new Map<string, (KeyCall & { readonly epoch: number | null; readonly text: string })[]>();
  readonly #holders = new Set<Holder>();
  /** By row and epoch, the last token that a holder started with. */
  readonly #tokens = new Map<string, number>();
  readonly #jobs = new Map<string, AddedJob>();
  readonly #increments = { done: 0, unknown: 0 };
  readonly #running = new Set<Client>();
  #isEnding = false;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.newRandom();
    world.ledger.onDecided = (revision, rows) => this.#decided(revision, rows);
  }

  /** Adds a client that reads and writes the keys `x` and `y`, and increments `count`. */
  addKeyClient(): Client {
    const known = new Map<string, { value: KeyValue; version: number }>();
    return this.#loop(async (client, { agreed }) => {
      const kind = this.#random.weighted({ get: 3, compareAndSet: 4, set: 1, delete: 1, increment: 1 });
      if (kind === 'increment') return this.#increment(agreed);
      const name = this.#random.pick(['x', 'x', 'y']);
      const key = agreed<string>(name);
      const { value, version } = known.get(name) ?? { value: null, version: 0 };
      if (kind === 'delete' && version === 0) return;
      const start = this.#world.timeline.nextSequence();
      const label = `v${start}`;
      const padded = label + ' '.repeat(this.#random.pick([0, 0, 0, 0, 2_500]));
      const wrote = kind === 'delete' ? null : label;
      const write = kind === 'get' ? {} : kind === 'set' ? { wrote } : { saw: value, wrote };
      const record = (call: Omit<KeyCall, 'start' | 'end'>, epoch: number | null): void => {
        const text = `${client.name}: ${kind} of ${name} ${JSON.stringify(call)}`;
        this.#world.timeline.note(text);
        this.#world.timeline.count(`key calls: ${call.outcome}`);
        const calls = this.#calls.get(name) ?? [];
        this.#calls.set(name, calls);
        calls.push({ ...call, start, end: this.#world.timeline.nextSequence(), epoch, text });
      };
      const send = async (): Promise<boolean> => {
        if (kind === 'delete') return key.delete({ version });
        return Boolean(await (kind === 'set' ? key.set(padded) : key.compareAndSet(version, padded)));
      };
      try {
        if (kind === 'get') {
          const read = await key.get();
          known.set(name, { value: labelOf(read.value), version: read.version });
          return record({ saw: labelOf(read.value), outcome: 'done' }, epochOf(client.outcome.revision));
        }
        const isDone = await send();
        const { revision, row } = client.outcome;
        if (isDone) {
          known.set(name, { value: wrote, version: wrote === null ? 0 : revision });
          return record({ ...write, outcome: 'done' }, epochOf(revision));
        }
        // A failed comparison returns the row, so it is a read.
        if (row?.version === version) failure('WrongComparison', `Version ${version} of ${name} did not match itself.`);
        const saw = row?.kind === 'key' ? labelOf(decodeValue(row.value)) : null;
        known.set(name, { value: saw, version: row?.version ?? 0 });
        record({ saw, outcome: 'done' }, epochOf(revision));
        if (wrote !== null) record({ wrote, outcome: 'refused' }, null);
      } catch (error) {
        record({ ...write, outcome: hasCode(error, ['OutcomeUnknown']) ? 'unknown' : 'refused' }, null);
        throw error;
      }
    });
  }

  /** Adds a client that takes the lock again and again, for up to `holdMs` each time. */
  addLockClient(ttlMs: number, holdMs = 2 * ttlMs): Client {
    return this.#loop((client, { lock }) =>
      lock('lock', (held) => this.#hold('lease lock', client, held, this.#random.int(holdMs)), { ttlMs }),
    );
  }

  addProducer(): Client {
    return this.#loop(async (client, { queue }) => {
      const id = `job${this.#jobs.size}`;
      const [delayMs, attempts] = [this.#random.pick([0, 0, 500]), this.#random.pick([1, 2, 3])];
      // The leader's clock may be 5 % fast.
      const readyMs = this.#world.timeline.nowMs + delayMs / 1.05;
      const job: AddedJob = {
        readyMs,
        attemptsMax: attempts,
        outcome: 'unknown',
        epoch: 0,
        runs: 0,
        isFinished: false,
      };
      this.#jobs.set(id, job);
      try {
        const { isAdded } = await queue<string>('jobs').add(id, { id, delayMs, attempts });
        if (!isAdded) failure('ExecutedTwice', `${id} was added once, but reported as a duplicate.`);
        [job.outcome, job.epoch] = ['done', epochOf(client.outcome.revision)];
      } catch (error) {
        if (!hasCode(error, ['OutcomeUnknown'])) job.outcome = 'refused';
        throw error;
      }
      await client.sleep(this.#random.int(600 * this.#world.pace));
    });
  }

  /** Adds a worker whose handler fails a third of the time. For half of the jobs it ignores its signal. */
  addWorker(visibilityMs: number): Client {
    const { timeline } = this.#world;
    const [client, { queue }] = this.#connect();
    const planned = new Error('The job failed.');
    const onError = (error: unknown): void => {
      if (error !== planned && !isCausedByFault(error)) timeline.fail(error);
    };
    queue<string>('jobs').work(
      async (claim) => {
        const job = this.#jobs.get(claim.value) ?? failure('JobInvented', `${claim.id} was never added.`);
        if (timeline.nowMs < job.readyMs) failure('JobEarly', `${claim.id} ran before its delay was over.`);
        if (++job.runs > job.attemptsMax && !this.#world.mayHaveLostSteps)
          failure('TooManyAttempts', `${claim.id} ran ${job.runs} times, but has ${job.attemptsMax} attempts.`);
        await this.#hold(
          `job jobs/${claim.id}`,
          client,
          claim,
          this.#random.int(this.#random.pick([20, visibilityMs])),
        );
        if (this.#random.chance(1 / 3)) throw planned;
        job.isFinished ||= claim.token % 2 === 0 || !claim.signal.aborted;
      },
      { concurrency: 2, visibilityMs, backoff: 100, onError },
    );
    return client;
  }

  /** Call it when the cluster serves. Every waiter must get its turn, and every job must end. */
  async finish(): Promise<void> {
    const world = this.#world;
    this.#isEnding = true;
    if (!(await world.until(() => this.#running.size === 0, 30_000 * world.pace, 100)))
      failure(
        'NoService',
        `${[...this.#running].map(({ name }) => name).join(' and ')} waited too long without a fault.`,
      );
    const [client, { agreed, queue }] = this.#connect();
    const rows = (): AgreedRow[] => world.members[0]?.machine?.rows({ kind: 'job', name: 'jobs' }) ?? [];
    const isDrained = (): boolean => rows().every((row) => row.kind === 'job' && row.state === 'dead');
    await world.sleep(300 * world.pace);
    if (!(await world.until(isDrained, 60_000 * world.pace, 100)))
      failure('NoService', 'Jobs waited too long without a fault.');

    const { value: count = 0 } = await agreed<number>('count').get();
    const { done, unknown } = this.#increments;
    if (count > done + unknown || (count < done && !world.mayHaveLostSteps))
      failure('Miscounted', `The count is ${count} after ${done} increments, and ${unknown} with an unknown outcome.`);
    const epoch = epochOf(client.outcome.revision);
    for (const [id, job] of this.#jobs) {
      if (job.outcome === 'refused' && job.runs > 0) failure('RefusedTookEffect', `${id} was refused, but ran.`);
      if (job.outcome !== 'done' || job.isFinished || (world.mayHaveLostSteps && job.epoch !== epoch)) continue;
      if ((await queue('jobs').get(id)) === null) failure('JobLost', `${id} was added, never finished, and is gone.`);
      world.timeline.count('dead letters');
    }
    this.#checkKeys();
  }

  #checkKeys(): void {
    for (const [name, calls] of this.#calls) {
      const epochs = this.#world.mayHaveLostSteps ? new Set(calls.map(({ epoch }) => epoch ?? 0)) : [null];
      for (const only of epochs) {
        const part = calls.filter(({ epoch }) => only === null || epoch === null || epoch === only);
        const wrong = findViolation(part, only ? undefined : null);
        const text = calls.find((call) => call === wrong)?.text;
        if (wrong !== null) failure('NotLinearizable', `No order of the calls on ${name} explains ${text}.`);
        this.#world.timeline.count('histories checked');
      }
    }
  }

  #connect(): [Client, Handles] {
    const client = this.#world.addClient();
    client.onTurn = () => this.#checkEnded();
    return [client, coordinate(client, client, { owner: client.name })];
  }

  /** Repeats `act`. At the end of the run, it must succeed once more. */
  #loop(act: (client: Client, handles: Handles) => Promise<unknown>): Client {
    const [client, handles] = this.#connect();
    this.#running.add(client);
    this.#world.timeline.spawn(async () => {
      for (let isLast = false; !isLast; ) {
        await client.sleep(this.#random.int(this.thinkMs * this.#world.pace));
        try {
          await act(client, handles);
          isLast = this.#isEnding;
        } catch (error) {
          if (!isCausedByFault(error)) throw error;
          this.#world.timeline.count(`errors: ${(error as { code: string }).code}`);
          isLast = this.#isEnding && hasCode(error, ['AgreementFull']);
        }
      }
      this.#running.delete(client);
    });
    return client;
  }

  async #increment(agreed: Handles['agreed']): Promise<void> {
    try {
      await agreed<number>('count').update((count = 0) => count + 1);
      this.#increments.done++;
    } catch (error) {
      if (hasCode(error, ['OutcomeUnknown'])) this.#increments.unknown++;
      throw error;
    }
  }

  async #hold(name: string, client: Client, held: HeldLock, ms: number): Promise<void> {
    const { timeline, mayHaveLostSteps } = this.#world;
    const { token } = held;
    timeline.note(`${client.name} holds the ${name} with token ${token}`);
    timeline.count(name.startsWith('job') ? 'jobs run' : 'locks held');
    const series = mayHaveLostSteps ? `${name} ${epochOf(token)}` : name;
    const last = this.#tokens.get(series) ?? 0;
    // `lock` would replace a thrown error with `LeaseLost`.
    if (token <= last)
      this.#fail('TokenWentBack', `${client.name} got the token ${token} of the ${name} after ${last}.`);
    this.#tokens.set(series, token);
    for (const other of this.#holders)
      if (other.name === name && this.#isComparable(other, token)) other.endedAt ??= token;
    this.#checkEnded();
    const holder = { name, client, held };
    this.#holders.add(holder);
    await client.sleep(ms);
    this.#holders.delete(holder);
  }

  #isComparable({ held: { token } }: Holder, revision: number): boolean {
    return revision >= token && (!this.#world.mayHaveLostSteps || epochOf(revision) === epochOf(token));
  }

  #decided(revision: number, rows: ReadonlyMap<string, AgreedRow>): void {
    for (const holder of this.#holders) {
      const row = rows.get(holder.name);
      const token = row === undefined || row.kind === 'key' ? 0 : row.token;
      // A recovery sets the token of a held row to -1. The grant then lasts until it expires.
      if (token !== holder.held.token && token !== -1 && this.#isComparable(holder, revision))
        holder.endedAt ??= revision;
    }
    this.#checkEnded();
  }

  /** Nobody may trust a grant that has ended. So there are never two trusted holders. */
  #checkEnded(): void {
    for (const holder of this.#holders) {
      const { name, client, held, endedAt } = holder;
      if (endedAt === undefined || client.computer.isStopped) continue;
      this.#holders.delete(holder);
      this.#world.timeline.count('grants lost while in use');
      this.#world.timeline.woke();
      if (held.isHeld())
        this.#fail(
          'LostLeaseTrusted',
          `${client.name} trusts its token ${held.token} of the ${name}, which ended by revision ${endedAt}.`,
        );
    }
  }

  #fail(code: string, message: string): void {
    this.#world.timeline.fail(new SimulationFailure(code, message));
  }
}
