/** `store.agreement` on a member, and what leaving and removing a member mean for its vote. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import type { AgreementOperator, AgreementReport, InitOptions, RecoverOptions } from '../coordination/operator.ts';
import { VOTERS_MAX } from '../../core/protocol/agreement.ts';
import { check, checkOptions } from '../../platform/system/checks.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import type { Driver } from './driver.ts';
import { reportOf } from './report.ts';

/** How long a command waits for members that are still connecting. */
const CONNECT_MS = 2_000;
/** How long a leaving voter waits for a successor that is listed but not connected. Redialling takes up to 5 s. */
const SUCCESSOR_MS = 10_000;
/** The pause between looks at the links, and between attempts to hand over a vote. */
const RETRY_MS = 50;
/** The default timeout of `leave`. */
const LEAVE_MS = 30_000;
/** The most members that a refusal names. */
const NAMED_MAX = 10;

const CHOOSE_VOTERS = 'Start the absent voters, or choose others with "hearsay agreement voters".';
const STOPPED =
  'Agreement has stopped on it. On another member, choose voters without it with "hearsay agreement voters". Then restart it and leave again.';

const BLOCKERS = {
  absent: 'is not connected',
  stopped: 'cannot store its voting state, and must be restarted',
} as const;

export class Operator implements AgreementOperator {
  readonly #driver: Driver;
  readonly #node: Node;
  readonly #logger: Logger;

  constructor(driver: Driver, node: Node, logger: Logger) {
    this.#driver = driver;
    this.#node = node;
    this.#logger = logger;
  }

  status(): AgreementReport {
    return reportOf(this.#driver.state, this.#driver.failure);
  }

  async init(options: InitOptions = {}): Promise<void> {
    checkOptions(options, ['voters', 'trustDisks']);
    const { voters, trustDisks = false } = options;
    if (voters !== undefined) checkVoters(voters);
    check('trustDisks', trustDisks, typeof trustDisks === 'boolean', 'true or false');
    const isKnown = (): boolean => this.#node.quorum.memberCount !== null;
    await this.#awaitLinks(() => isKnown() && this.#areConnected(this.#members()));
    if (!isKnown())
      throw refusal('Cannot turn agreement on: this node has not reached its cluster, so it may not know all members.');
    const members = this.#members();
    this.#refuseMissing(members, 'Cannot turn agreement on without every member', 'Or remove members that are gone.');
    if (voters !== undefined) refuseOthers(voters, members, 'is not a current member');
    await this.#driver.command({ type: 'init', members, trustDisks, ...(voters && { voters }) });
  }

  async recover(options: RecoverOptions): Promise<void> {
    checkOptions(options, ['absent', 'voters', 'above']);
    const { absent, voters, above } = options;
    check('absent', absent, isIds(absent), 'a list of different node ids');
    if (voters !== undefined) checkVoters(voters);
    check('above', above, above === undefined || (Number.isSafeInteger(above) && above >= 0), 'a fencing token');
    if (absent.includes(this.#node.id)) throw refusal('This node cannot be absent from its own recovery.');
    const known = [...this.#node.members(), ...this.#driver.state.status().voters].map(({ node }) => node);
    refuseOthers(absent, known, 'is not a known node');
    const survivors = (): string[] => this.#members().filter((id) => !absent.includes(id));
    await this.#awaitLinks(() => this.#areConnected(survivors()));
    const members = survivors();
    this.#refuseMissing(members, 'Cannot recover', 'Or name them as absent.');
    if (voters !== undefined) refuseOthers(voters, members, 'is not a member that takes part');
    await this.#driver.command({
      type: 'recover',
      members,
      ...(voters && { voters }),
      ...(above !== undefined && { above }),
    });
  }

  async setVoters(ids: readonly string[]): Promise<void> {
    checkVoters(ids);
    this.#checkRunning();
    refuseOthers(ids, this.#members(), 'is not a current member');
    await this.#driver.command({ type: 'voters', voters: [...ids] });
  }

  // ---------------------------------------------------------------- leaving and removing

  /** Whether the table names this node as a voter. */
  #isVoter(node: string): boolean {
    return this.#driver.state.status().voters.some((voter) => voter.node === node);
  }

  /**
   * Passes this member's vote to another member, or gives it up if none can take it. Returns the options for the
   * rest of leaving, or undefined at once if it has no vote and cannot be given one.
   * Rejects with `LeaveFailed` or the signal's reason.
   */
  handOver(options: WaitOptions): Promise<WaitOptions> | undefined {
    if (!this.#isVoter(this.#node.id) && !this.#isAvailable()) return undefined;
    return this.#driver.whileLeaving(() => this.#handOver(options));
  }

  #isAvailable(): boolean {
    const driver = this.#driver;
    return driver.failure === null && !driver.isClosed && driver.state.status().state === 'available';
  }

  /**
   * Returns a revision after which no leader makes this member a voter, or 0 if there is no leader. Another leaving
   * member may have chosen this one just before. The view at that revision shows it.
   */
  async #lastChosenAt(signal: AbortSignal): Promise<number> {
    // Any name would do. The read serves only to learn the leader's current revision.
    const operation = { type: 'read', kind: 'key', name: 'leave' } as const;
    const request = { id: randomBytes(16).toString('hex'), since: 0, operation };
    const answer = await this.#driver
      .call((machine, ticket, at) => machine.submit(ticket, request, at), signal)
      .catch(() => null);
    return answer && 'revision' in answer ? answer.revision : 0;
  }

  async #handOver(options: WaitOptions): Promise<WaitOptions> {
    const { timeoutMs = LEAVE_MS, signal } = options;
    const endMs = performance.now() + timeoutMs;
    const timeout = AbortSignal.timeout(Math.min(Math.ceil(timeoutMs), 2 ** 31 - 1));
    const either = signal === undefined ? timeout : AbortSignal.any([signal, timeout]);
    let reason = 'The voters did not answer.';
    const revision = await this.#lastChosenAt(either);
    const { state } = this.#driver;
    const voterCount = state.status().voters.length;
    await this.#awaitSuccessor(timeoutMs / 2, either);
    const mayVote = (): boolean =>
      this.#isVoter(this.#node.id) ||
      (this.#isAvailable() && (state.revision < revision || state.status().isChangingVoters));
    while (mayVote()) {
      signal?.throwIfAborted();
      if (this.#driver.failure !== null) throw leaveFailed(STOPPED);
      if (timeout.aborted) throw leaveFailed(`${reason} ${CHOOSE_VOTERS}`);
      if (this.#isVoter(this.#node.id)) reason = (await this.#askForNextVoters(either)) ?? reason;
      if (mayVote()) await sleep(RETRY_MS);
    }
    const voters = state.status().voters.length;
    if (voters < voterCount)
      this.#logger.warn({ voters }, 'fewer voters remain; add a member and name it with "hearsay agreement voters"');
    if (options.timeoutMs === undefined) return options;
    return { signal, timeoutMs: Math.max(1, Math.round(endMs - performance.now())) };
  }

  /**
   * In a rolling deploy, the successor is ready as soon as it has met one member. This node may not be connected to it
   * yet, or may not even have heard of it, so it waits a moment even if it knows of no candidate.
   */
  async #awaitSuccessor(limitMs: number, signal: AbortSignal): Promise<void> {
    const beginMs = performance.now();
    while (this.#isVoter(this.#node.id) && this.#isAvailable() && !signal.aborted && this.#successor() === undefined) {
      const waitMs = this.#candidates().length > 0 ? SUCCESSOR_MS : CONNECT_MS;
      if (performance.now() - beginMs >= Math.min(waitMs, limitMs)) return;
      await sleep(RETRY_MS);
    }
  }

  /** Returns the reason if it is refused. */
  async #askForNextVoters(signal: AbortSignal): Promise<string | null> {
    const voters = this.#nextVoters();
    if (voters.length === 0) return 'No other member is connected and staying.';
    try {
      await this.#driver.command({ type: 'voters', voters }, signal);
      return null;
    } catch (error) {
      if (hasCode(error, ['StorageClosed'])) throw error;
      return error instanceof HearsayError ? error.message : null;
    }
  }

  /** The voters without this node. A successor takes its place, if there is one. */
  #nextVoters(): string[] {
    const current = this.#members();
    const named = this.#driver.state.status().voters.map(({ node }) => node);
    const others = named.filter((id) => id !== this.#node.id && current.includes(id));
    const successor = this.#successor();
    return (successor === undefined ? others : [...others, successor]).slice(0, VOTERS_MAX);
  }

  #successor(): string | undefined {
    return this.#candidates().find((node) => this.#driver.lanes.reachOf(node) === 'open');
  }

  /**
   * The members that stay and have no vote, with those that are up first. One that is still catching up can vote,
   * because the leader sends it the table apart from the data.
   */
  #candidates(): string[] {
    const { state } = this.#driver;
    const named = state.status().voters.map(({ node }) => node);
    const members = this.#node.members().filter(({ role }) => role === 'member');
    return ['up', 'joining']
      .flatMap((wanted) => members.filter(({ status }) => status === wanted))
      .map(({ node }) => node)
      .filter((node) => !named.includes(node) && !state.isPeerLeaving(node));
  }

  /** Throws `AgreementRefused` for a voter that a quorum can still replace. */
  checkRemoval(node: string): void {
    if (node === this.#node.id || !this.#isVoter(node)) return;
    if (!this.#isAvailable()) return;
    const text = `${this.#nameOf(node)} is a voter. Choose voters without it with "hearsay agreement voters", then remove it.`;
    throw new HearsayError('AgreementRefused', text, { node });
  }

  // ---------------------------------------------------------------- members

  /** A store that has never written is not in its own membership table. */
  #members(): string[] {
    return [...new Set([this.#node.id, ...this.#node.memberIds()])].sort();
  }

  #nameOf(id: string): string {
    const name = this.#node.members().find(({ node }) => node === id)?.name;
    return name === undefined ? id : `${name} (${id})`;
  }

  #areConnected(members: readonly string[]): boolean {
    return members.every((id) => id === this.#node.id || this.#driver.lanes.reachOf(id) !== 'absent');
  }

  async #awaitLinks(areThere: () => boolean): Promise<void> {
    this.#checkRunning();
    // The voting state names the node id, which must be durable first.
    await this.#node.flush();
    for (let waitedMs = 0; waitedMs < CONNECT_MS && !areThere(); waitedMs += RETRY_MS) await sleep(RETRY_MS);
    this.#checkRunning();
  }

  #refuseMissing(members: readonly string[], what: string, advice: string): void {
    const missing = members.flatMap((node) => {
      const reach = node === this.#node.id ? 'open' : this.#driver.lanes.reachOf(node);
      return reach === 'open' ? [] : [{ node, reach }];
    });
    if (missing.length === 0) return;
    const named = missing.slice(0, NAMED_MAX).map(({ node, reach }) => `${this.#nameOf(node)} ${BLOCKERS[reach]}`);
    if (missing.length > NAMED_MAX) named.push(`${missing.length - NAMED_MAX} more are missing`);
    const isAnyAbsent = missing.some(({ reach }) => reach === 'absent');
    const text = `${what}: ${named.join('; ')}.${isAnyAbsent ? ` Start and connect them. ${advice}` : ''}`;
    throw new HearsayError('AgreementRefused', text, { missing: missing.map(({ node }) => node) });
  }

  #checkRunning(): void {
    if (this.#driver.isClosed) throw storeClosed();
    const { failure } = this.#driver;
    if (failure !== null) throw failure;
    if (this.#node.isRemoved) throw refusal('This node was removed from its cluster. Use a current member.');
  }
}

const refusal = (text: string): HearsayError => new HearsayError('AgreementRefused', text);

const leaveFailed = (reason: string): HearsayError =>
  new HearsayError('LeaveFailed', `This node could not hand over its vote, and stays a member. ${reason}`);

const isIds = (ids: unknown): ids is string[] =>
  Array.isArray(ids) &&
  ids.every((id) => typeof id === 'string' && /^[0-9a-f]{32}$/.test(id)) &&
  new Set(ids).size === ids.length;

function checkVoters(voters: unknown): void {
  const isValid = isIds(voters) && voters.length > 0 && voters.length <= VOTERS_MAX;
  check('voters', voters, isValid, `a list of 1–${VOTERS_MAX} different node ids`);
}

function refuseOthers(ids: readonly string[], allowed: readonly string[], what: string): void {
  const other = ids.find((id) => !allowed.includes(id));
  if (other !== undefined) throw refusal(`Node ${other} ${what}. The status lists the members.`);
}
