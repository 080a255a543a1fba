/**
 * Requests that wait for other members: quorum writes, quorum reads and session catch-up.
 *
 * The replica sends the requests and counts the answers (src/core/quorum/requests.ts). This file gives each request a
 * promise, a deadline and an error that names the members that did not answer.
 *
 * A write *skips* an edit that would change nothing, such as the delete of a record that is deleted already. It then
 * *relies on* the earlier events that made the record so. Its quorum must cover those too, or it would confirm a state
 * that only this node has.
 *
 * Invariant: an error never undoes a write. A write that misses its quorum stays and continues to replicate.
 * A leaf's write that is refused or withheld fails with another code, because no member has it.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { namesOf } from '../../core/cluster/membership.ts';
import type { Meter, WaitEnd, WaitKind } from '../../platform/telemetry/meter.ts';
import type { Spans } from '../../platform/telemetry/spans.ts';
import { logFieldsOf } from '../../platform/telemetry/trace-context.ts';
import type { Now, Outcome, PathRange, Removed, RequestId, WriteFailure } from '../../core/protocol/terms.ts';
import { countOf, type Level, majorityOf, requiredCount } from '../../core/quorum/levels.ts';
import { MEMBERS_MAX } from '../../core/cluster/membership.ts';
import { asClock } from '../../core/quorum/requests.ts';
import type { SessionToken } from '../../core/quorum/session.ts';
import type { ReplicaData, ReplicaQuorums, ReplicaReports } from '../../core/replica/contract.ts';
import { QUORUM_TIMEOUT_MS } from './limits.ts';
import type { Logger } from './logger.ts';
import type { Scope } from './scope.ts';
import { type WaitOptions, Waiters } from '../../platform/system/waiters.ts';
import type { Reliance, Replicate, ReplicatedOptions, Replication } from './write.ts';

/** An error's text names up to this many missing members. Its facts have them all. */
const NAMED_MAX = 10;

/** How long a request waits for members that are known to be off. One that has just started again connects in this time. */
const OFF_WAIT_MS = 500;

/** Starts a request on the replica. */
type Ask = (deadlineMs: number, now: Now) => RequestId;

export interface QuorumParts {
  readonly replica: ReplicaQuorums & ReplicaReports & Pick<ReplicaData, 'engine' | 'identity' | 'outcomes'>;
  readonly meter: Meter;
  readonly spans: Spans | null;
  readonly logger: Logger;
  readonly now: () => Now;
  /** Throws when the node is not open. */
  readonly checkOpen: () => void;
  /** Called after a request starts, to run the replica's effects. */
  readonly asked: () => void;
}

export class Quorum {
  readonly #parts: QuorumParts;
  readonly #replica: QuorumParts['replica'];
  readonly #requests: Waiters<RequestId, Outcome>;
  readonly #startMs: number;
  /** Dials a member now. The network sets it. */
  redial: (node: string) => void = () => {};

  constructor(parts: QuorumParts) {
    this.#startMs = parts.now().monoMs;
    this.#parts = parts;
    this.#replica = parts.replica;
    this.#requests = new Waiters((request) => this.#replica.cancel(request));
  }

  /** A write that requires no more copies than this needs only the local commit. */
  ownCopies(level: Level = 'one'): number {
    return this.#replica.holders.ownCopies(level);
  }

  /**
   * Returns the copies that `level` requires, or a lower bound while the members are unknown. Throws `InvalidOption`,
   * `QuorumImpossible`.
   */
  requiredCopies(level: Level, option: string): number {
    return requiredCount(level, this.memberCount, option);
  }

  /** N, the most copies that a level can ask for. Null while the members are unknown. */
  get memberCount(): number | null {
    return this.#replica.holders.copies();
  }

  // ---------------------------------------------------------------- writes and reads

  /** An arrow function, because every `Write` holds a reference to it. */
  readonly replicate: Replicate = (dots, options) =>
    (dots instanceof Clock ? !dots.isEmpty : dots.length > 0)
      ? this.#replicate(dots, options)
      : this.relyingOn(this.ownEvents())(dots, options);

  /**
   * Call when a write has skipped something. Its quorum also covers the `earlier` events, which this takes over, and
   * the large `removals` in progress under `prefixes`. If one of those is refused from now on, no quorum confirms it.
   */
  relyingOn(earlier: Clock, removals: readonly Promise<Removed>[] = [], prefixes: readonly Path[] = []): Replicate {
    // No state rests on an event that was listed as unsaved, although a counter keeps its dot.
    const { outcomes } = this.#replica;
    if (outcomes !== undefined) earlier.removeAll(outcomes.withoutEffectAmong(earlier));
    const add = ({ events, skipped }: Removed): void => {
      earlier.addAll(events);
      earlier.addAll(skipped.minus(this.ownEvents()));
    };
    const whole = removals.length === 0 ? undefined : Promise.all(removals.map((removal) => removal.then(add)));
    const reliance: Reliance = { events: earlier, prefixes: whole && prefixes };
    // A failure is reported by `replicate`, if that is called.
    whole?.then(
      () => (reliance.prefixes = undefined),
      () => {},
    );
    const replicate: Replicate = async (dots, options) => {
      if (whole !== undefined) await whole;
      return this.replicateWith(dots, earlier, options);
    };
    return Object.assign(replicate, { reliance });
  }

  /** Waits for a write, and for the events of its `Reliance`. */
  replicateWith(dots: readonly Dot[] | Clock, earlier: Clock, options: ReplicatedOptions): Promise<Replication> {
    const covered = earlier.clone();
    covered.addAll(asClock(dots));
    return this.#replicate(dots, options, covered);
  }

  /** A write relies on these if it is not known which of them it repeats. */
  ownEvents(): Clock {
    const { engine, identity } = this.#replica;
    const events = new Clock();
    for (const { actor } of identity.nodes().get(identity.node)?.runs ?? [])
      for (const { from, to } of engine.clock.intervalsOf(actor)) events.add(actor, from, to);
    return events;
  }

  async #replicate(dots: readonly Dot[] | Clock, options: ReplicatedOptions, covered = dots): Promise<Replication> {
    const { copies = 'quorum', timeoutMs, signal, scope, sloppy } = options;
    this.requiredCopies(copies, 'copies');
    const ask: Ask = (deadlineMs, at) => this.#replica.awaitCopies(covered, copies, deadlineMs, at, sloppy);
    const outcome = await this.#request('write', ask, { timeoutMs, signal, copies });
    if (outcome.failure !== undefined) throw errorOf(this.#replica.outcomes?.failureOf(asClock(dots)), outcome);
    if (!outcome.isReached) this.requiredCopies(copies, 'copies');
    return this.#reached(outcome, 'write', scope);
  }

  /** Resolves once this replica has the data that `copies` members hold in `range`. */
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
    { copies, timeoutMs, signal, scope }: ReplicatedOptions & { readonly copies: Level },
  ): Promise<Replication> {
    this.requiredCopies(copies, 'r');
    const ask: Ask = (deadlineMs, at) => this.#replica.read(range, copies, deadlineMs, at);
    const outcome = await this.#request('read', ask, { timeoutMs, signal, copies });
    if (!outcome.isReached) this.requiredCopies(copies, 'r');
    return this.#reached(outcome, 'read', scope);
  }

  #reached(outcome: Outcome, kind: 'write' | 'read', scope: Scope | undefined): Replication {
    const { isReached, required, acknowledged, missing, isSloppy } = outcome;
    if (isReached) return { acknowledged, missing, ...(isSloppy && { isSloppy }) };
    const meanwhile = kind === 'write' ? 'The write is kept and will replicate.' : 'Local data may be stale.';
    const facts = { required, acknowledged, missing, ...(kind === 'write' && { isKept: true }) };
    this.#parts.logger.info({ ...logFieldsOf(scope ?? {}), ...facts }, 'quorum not reached');
    if (required === null) {
      const text = `This node has not reached its cluster yet, so the number of members is unknown. ${meanwhile}`;
      throw new HearsayError('QuorumNotReached', text, facts);
    }
    const countedCount = acknowledged.length + missing.length;
    if (required > MEMBERS_MAX && countedCount < required) {
      const text = `${required} members must answer, but this node reaches only ${countedCount}, and a cluster may have ${MEMBERS_MAX}. Remove members, or ask for fewer copies. ${meanwhile}`;
      throw new HearsayError('QuorumNotReached', text, facts);
    }
    const names = namesOf(this.#replica.members());
    const linked = new Set([
      this.#replica.node,
      ...this.#replica.status(this.#parts.now()).links.map(({ node }) => node),
    ]);
    const off = this.#switchedOff().filter((node) => missing.includes(node));
    const stateOf = (node: string): string =>
      off.includes(node) ? ', switched off' : linked.has(node) ? '' : ', not connected';
    const named = missing.map((node) => `${names.get(node) ?? node}${stateOf(node)}`);
    const unlinkedCount = missing.filter((node) => !linked.has(node)).length;
    const who =
      named.length <= NAMED_MAX
        ? named.join('; ')
        : `${named.length} members, of which ${unlinkedCount} are not connected; "hearsay status" lists them`;
    const shortage =
      off.length > 0 && countedCount - off.length < required
        ? `${required} members are required, but only ${countedCount - off.length} of ${countedCount} can be on`
        : acknowledged.length < required
          ? `Only ${acknowledged.length} of ${required} required members answered in time`
          : missing.length === 0 || this.#replica.spaceName === undefined
            ? 'The members have answered, but not all of their data has arrived in time'
            : 'The holders are changing, and too few of the old or the new ones answered in time';
    const available = countedCount - unlinkedCount;
    const instead = off.length > 0 && available < required ? adviceOf(kind, available, countedCount) : '';
    const text = `${shortage} (missing: ${who || 'none'}). ${meanwhile}${instead}`;
    throw new HearsayError('QuorumNotReached', text, { ...facts, ...(off.length > 0 && { off, available }) });
  }

  /** The members that were shut down, and have given no sign of life since. Always empty in a named space and on a leaf. */
  #switchedOff(): string[] {
    if (this.#replica.spaceName !== undefined || this.ownCopies() === 0) return [];
    const at = this.#parts.now();
    const { switchedOff = [], unheard = [] } = this.#replica.freshness(at) ?? {};
    if (switchedOff.length === 0) return [];
    // A member may have started while this one was off, and discovery needs some seconds to find it.
    const unsure = at.monoMs - this.#startMs < QUORUM_TIMEOUT_MS ? unheard.map(({ node }) => node) : [];
    const stopped = this.#replica.status(at).members.filter(({ peer }) => peer?.seenAs === 'stopped');
    return stopped.map(({ node }) => node).filter((node) => switchedOff.includes(node) && !unsure.includes(node));
  }

  /** Returns the members that are switched off, if `copies` cannot be reached without them. Otherwise none. */
  #awaitedOff(copies: Level | null): string[] {
    const members = this.memberCount;
    if (copies === null || members === null) return [];
    const spare = members - (countOf(copies, members) ?? 0);
    // This runs for every request, and the rest is slow.
    if (spare === members - 1 || this.#replica.memberLinkCount() + 1 + spare >= members) return [];
    const off = this.#switchedOff();
    return off.length > spare ? off : [];
  }

  // ---------------------------------------------------------------- waiting for events

  /** Resolves once this replica durably has everything that the token stands for. Throws `Timeout`. */
  async catchUp(
    { clock, isWhole }: Omit<SessionToken, 'cluster'>,
    { timeoutMs = QUORUM_TIMEOUT_MS, signal, scope }: WaitOptions & { readonly scope?: Scope | undefined },
  ): Promise<void> {
    if (await this.#hasCaughtUp('session', clock, isWhole, { timeoutMs, signal })) return;
    this.#parts.logger.info({ ...logFieldsOf(scope ?? {}), timeoutMs }, 'session catch-up timed out');
    const text = `This node did not catch up with the session in ${timeoutMs} ms. Retry, or use another node.`;
    throw new HearsayError('Timeout', text, { timeoutMs });
  }

  /**
   * Resolves once the events of an earlier attempt, whose operation id has arrived, are durable locally. Throws
   * `OperationPending`.
   */
  async arrival(dots: readonly Dot[], { timeoutMs = QUORUM_TIMEOUT_MS, signal }: WaitOptions): Promise<Replication> {
    const clock = new Clock();
    for (const { actor, n } of dots) clock.add(actor, n);
    if (await this.#hasCaughtUp('write', clock, true, { timeoutMs, signal })) return { acknowledged: [], missing: [] };
    const text =
      `Another node already ran this operation, but its data did not arrive in ${timeoutMs} ms. Nothing was written. ` +
      'Retry later with the same id.';
    throw new HearsayError('OperationPending', text, { timeoutMs });
  }

  async #hasCaughtUp(kind: WaitKind, clock: Clock, isWhole: boolean, options: WaitOptions): Promise<boolean> {
    const ask: Ask = (deadlineMs, at) => this.#replica.awaitClock(clock, isWhole, deadlineMs, at);
    const { isReached } = await this.#request(kind, ask, options);
    return isReached;
  }

  // ---------------------------------------------------------------- requests

  /**
   * Resolves with the request's outcome, after `timeoutMs` at the latest. A request for `copies` without a timeout
   * does not wait for members that are switched off, because only its caller can know that they will return. Throws the signal's reason, any error from
   * `ask`, or the error with which the node closes or fails.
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
      const wait = (waitMs: number): Promise<Outcome> => {
        checkOpen();
        signal?.throwIfAborted();
        const at = now();
        const answer = this.#requests.wait(ask(at.monoMs + waitMs, at), { signal });
        asked();
        return answer;
      };
      checkOpen();
      const off = timeoutMs === undefined ? this.#awaitedOff(copies) : [];
      for (const node of off) this.redial(node);
      let outcome = await wait(timeoutMs ?? (off.length > 0 ? OFF_WAIT_MS : QUORUM_TIMEOUT_MS));
      if (off.length > 0 && !outcome.isReached && this.#awaitedOff(copies).length === 0)
        outcome = await wait(QUORUM_TIMEOUT_MS - OFF_WAIT_MS);
      end = outcome.isReached ? 'reached' : 'late';
      return outcome;
    } finally {
      meter.waited(kind, end, (performance.now() - beginMs) / 1_000, copies);
    }
  }

  /** Receives a request's outcome from the replica. */
  answered(outcome: Outcome): void {
    this.#requests.resolve(outcome.request, outcome);
  }

  /** Rejects all pending requests when the node closes or fails. */
  end(error: HearsayError): void {
    this.#requests.rejectAll(error);
  }
}

function adviceOf(kind: 'write' | 'read', available: number, members: number): string {
  const advice = ` To wait only for the members that are on, set ${kind === 'write' ? 'w' : 'r'} to ${available}.`;
  if (available >= majorityOf(members)) return advice;
  return `${advice} That is no majority, so ${kind === 'write' ? 'a quorum read may miss the write' : 'it may miss quorum writes'}.`;
}

/** `failure` is that of the write's own events. */
function errorOf(failure: WriteFailure | undefined, { required, missing }: Outcome): HearsayError {
  if (failure === undefined) {
    const text = 'The write relies on an earlier one that may have been refused or withheld. Its own changes are kept.';
    return new HearsayError('QuorumNotReached', text, { required, acknowledged: [], missing });
  }
  const { type, key, reason } = failure;
  if (type === 'withheld')
    return new HearsayError(
      'NotPermitted',
      'The write was withheld: the token has stopped allowing it. See withheldWrites.',
    );
  if (type === 'forgotten') {
    const text =
      'The outcome of this write is not known: it was overwritten before a rule saw it, or too many later writes were refused or withheld.';
    return new HearsayError('QuorumNotReached', text, { required, acknowledged: [], missing });
  }
  if (reason === undefined) return new HearsayError('WriteRefused', 'The write was refused. See refusedWrites.');
  return new HearsayError('WriteRefused', `The write to ${JSON.stringify(key)} was refused: ${reason}`, {
    key,
    reason,
  });
}
