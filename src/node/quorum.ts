/**
 * What a node waits for at other members: copies of a write, what they have of some keys, the events that a session has seen.
 *
 * The replica asks and counts (quorum/requests.ts); here each request has a promise, an end, and an error that says who has not
 * answered.
 *
 * Always true: a write that too few have acknowledged in time is here all the same, and spreads; an error takes nothing back.
 */
import { Clock } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import { HearsayError } from '../../crdts/error.ts';
import { namesOf } from '../cluster/membership.ts';
import type { Meter, WaitEnd, WaitKind } from '../telemetry/meter.ts';
import type { Spans } from '../telemetry/spans.ts';
import { logFieldsOf } from '../telemetry/trace-context.ts';
import type { Now, Outcome, PathRange, RequestId } from '../protocol/terms.ts';
import { type Level, requiredCount } from '../quorum/levels.ts';
import type { ReplicaCore } from '../replica/contract.ts';
import { QUORUM_TIMEOUT_MS } from './limits.ts';
import type { Logger } from './logger.ts';
import type { Scope } from './scope.ts';
import { type WaitOptions, Waiters } from './waiters.ts';
import type { Replicate, ReplicatedOptions, Replication } from './write.ts';

/** What a request asks of the replica. */
type Ask = (deadlineMs: number, now: Now) => RequestId;

export interface QuorumParts {
  readonly replica: ReplicaCore;
  readonly meter: Meter;
  readonly spans: Spans | null;
  readonly logger: Logger;
  readonly now: () => Now;
  /** Throws when the node is not open. */
  readonly checkOpen: () => void;
  /** Something was asked of the replica: what follows from it is to be done. */
  readonly asked: () => void;
}

export class Quorum {
  readonly #parts: QuorumParts;
  readonly #replica: ReplicaCore;
  readonly #requests: Waiters<RequestId, Outcome>;

  constructor(parts: QuorumParts) {
    this.#parts = parts;
    this.#replica = parts.replica;
    this.#requests = new Waiters((request) => this.#replica.cancel(request));
  }

  /** Our own copy counts when this is a member. */
  get ownCopies(): number {
    return this.#replica.memberIds().has(this.#replica.node) ? 1 : 0;
  }

  /** While it is not known who counts, the least that it can be. Throws `InvalidOption`, `QuorumImpossible`. */
  requiredCopies(level: Level, option: string): number {
    return requiredCount(level, this.memberCount, option);
  }

  /** null: it is not known yet who counts. */
  get memberCount(): number | null {
    return this.#replica.isCounted ? this.#replica.memberIds().size : null;
  }

  // ---------------------------------------------------------------- writes and reads

  /** A function of its own, since every write carries it along. */
  readonly replicate: Replicate = async (dots, { copies = 'quorum', timeoutMs = QUORUM_TIMEOUT_MS, signal, scope }) => {
    this.requiredCopies(copies, 'copies');
    const ask: Ask = (deadlineMs, at) => this.#replica.awaitCopies(dots, copies, deadlineMs, at);
    const outcome = await this.#request('write', ask, { timeoutMs, signal, copies });
    if (!outcome.isReached) this.requiredCopies(copies, 'copies');
    return this.#reached(outcome, 'the write is here and will spread', scope);
  };

  /** Resolves once what `copies` members have of a range of paths is here. */
  async pull(range: PathRange, options: ReplicatedOptions): Promise<Replication> {
    const { copies = 'quorum', scope } = options;
    const attributes = { 'hearsay.node': this.#replica.node, 'hearsay.copies': copies };
    const span = this.#parts.spans?.begin('hearsay.read', scope?.traceparent, attributes);
    try {
      const replication = await this.#pull(range, { ...options, copies });
      span?.end();
      return replication;
    } catch (error) {
      span?.end(error);
      throw error;
    }
  }

  async #pull(
    range: PathRange,
    { copies, timeoutMs = QUORUM_TIMEOUT_MS, signal, scope }: ReplicatedOptions & { readonly copies: Level },
  ): Promise<Replication> {
    this.requiredCopies(copies, 'r');
    const ask: Ask = (deadlineMs, at) => this.#replica.read(range, copies, deadlineMs, at);
    const outcome = await this.#request('read', ask, { timeoutMs, signal, copies });
    if (!outcome.isReached) this.requiredCopies(copies, 'r');
    return this.#reached(outcome, 'what is here may be older than what they have', scope);
  }

  #reached(outcome: Outcome, meanwhile: string, scope: Scope | undefined): Replication {
    const { isReached, required, acknowledged, missing } = outcome;
    if (isReached) return { acknowledged, missing };
    const facts = { required, acknowledged, missing };
    this.#parts.logger.info({ ...logFieldsOf(scope ?? {}), ...facts }, 'too few members have answered in time');
    if (required === null) {
      const text = `this node has not met its cluster yet, so it does not know how many members there are; ${meanwhile}`;
      throw new HearsayError('QuorumNotReached', text, facts);
    }
    const names = namesOf(this.#replica.members());
    const linked = new Set([
      this.#replica.node,
      ...this.#replica.status(this.#parts.now()).links.map(({ node }) => node),
    ]);
    const who = missing
      .map((node) => `${names.get(node) ?? node}${linked.has(node) ? '' : ', without a connection'}`)
      .join('; ');
    const text = `${acknowledged.length} of the ${required} members that were asked for have answered in time (not: ${who}); ${meanwhile}`;
    throw new HearsayError('QuorumNotReached', text, facts);
  }

  // ---------------------------------------------------------------- events that are to come

  /** Resolves once this replica has all of `clock`, durable, and what every member has. Throws `Timeout`. */
  async catchUp(
    clock: Clock,
    { timeoutMs = QUORUM_TIMEOUT_MS, signal, scope }: WaitOptions & { readonly scope?: Scope | undefined },
  ): Promise<void> {
    if (await this.#hasCaughtUp('session', clock, false, { timeoutMs, signal })) return;
    this.#parts.logger.info({ ...logFieldsOf(scope ?? {}), timeoutMs }, 'a session was not caught up with in time');
    const text = `this node has not caught up with the session after ${timeoutMs} ms: try again, or ask another node`;
    throw new HearsayError('Timeout', text, { timeoutMs });
  }

  /** Resolves once the events of an earlier try, of which the id has come, are here, durable. Throws `OperationPending`. */
  async arrival(dots: readonly Dot[], { timeoutMs = QUORUM_TIMEOUT_MS, signal }: WaitOptions): Promise<Replication> {
    const clock = new Clock();
    for (const { actor, n } of dots) clock.add(actor, n);
    if (await this.#hasCaughtUp('write', clock, true, { timeoutMs, signal })) return { acknowledged: [], missing: [] };
    const text =
      `this write was tried before, at a node from which only its id has come in ${timeoutMs} ms: nothing was written; ` +
      'try again later under the same id';
    throw new HearsayError('OperationPending', text, { timeoutMs });
  }

  async #hasCaughtUp(kind: WaitKind, clock: Clock, isWhole: boolean, options: WaitOptions): Promise<boolean> {
    const ask: Ask = (deadlineMs, at) => this.#replica.awaitClock(clock, isWhole, deadlineMs, at);
    const { isReached } = await this.#request(kind, ask, options);
    return isReached;
  }

  // ---------------------------------------------------------------- requests

  /**
   * Resolves with what came of a request, at `timeoutMs` at the latest. Throws the signal's reason, what `ask` throws, and what
   * the node ends with.
   */
  async #request(
    kind: WaitKind,
    ask: Ask,
    { timeoutMs, signal, copies = null }: WaitOptions & { readonly copies?: Level | null },
  ): Promise<Outcome> {
    const { meter, now, checkOpen, asked } = this.#parts;
    const beginMs = performance.now();
    let end: WaitEnd = 'ended';
    try {
      checkOpen();
      signal?.throwIfAborted();
      const at = now();
      const request = ask(timeoutMs === undefined ? Number.POSITIVE_INFINITY : at.monoMs + timeoutMs, at);
      const answer = this.#requests.wait(request, { signal });
      asked();
      const outcome = await answer;
      end = outcome.isReached ? 'reached' : 'late';
      return outcome;
    } finally {
      meter.waited(kind, end, (performance.now() - beginMs) / 1_000, copies);
    }
  }

  /** The replica says what came of a request. */
  answered(outcome: Outcome): void {
    this.#requests.resolve(outcome.request, outcome);
  }

  /** The node has ended: nobody waits any more. */
  end(error: HearsayError): void {
    this.#requests.rejectAll(error);
  }
}
