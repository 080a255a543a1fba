/** `store.agreement` on a member, and what leaving and removing a member mean for its vote. */
import { setTimeout as sleep } from 'node:timers/promises';
import { HearsayError, hasCode } from '../../../crdts/error.ts';
import type { AgreementOperator, AgreementReport, InitOptions, RecoverOptions } from '../../coordination/operator.ts';
import { VOTERS_MAX } from '../../protocol/agreement.ts';
import { check, checkNames } from '../checks.ts';
import type { Node } from '../node.ts';
import type { WaitOptions } from '../waiters.ts';
import { closedError, type Driver } from './driver.ts';
import { reportOf } from './report.ts';

/** How long a command waits for members that are still connecting. */
const CONNECT_MS = 2_000;
/** The pause between looks at the links, and between attempts to hand over a vote. */
const RETRY_MS = 50;
/** The default timeout of `leave`. */
const LEAVE_MS = 30_000;
/** The most members that a refusal names. */
const NAMED_MAX = 10;

const CHOOSE_VOTERS = 'Start the absent voters, or choose others with "hearsay agreement voters".';

const OBSTACLES = {
  absent: 'is not connected',
  unsupported: 'runs a version without agreement, and must be upgraded',
  stopped: 'cannot store its voting state, and must be restarted',
} as const;

export class Operator implements AgreementOperator {
  readonly #driver: Driver;
  readonly #node: Node;

  constructor(driver: Driver, node: Node) {
    this.#driver = driver;
    this.#node = node;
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
   * Passes this member's vote to another member, or gives it up if all others vote already. Returns the options for the
   * rest of leaving, or undefined at once if it has no vote. Rejects with `LeaveFailed` or the signal's reason.
   */
  handOver(options: WaitOptions): Promise<WaitOptions> | undefined {
    return this.#isVoter(this.#node.id) ? this.#handOver(options) : undefined;
  }

  async #handOver({ timeoutMs = LEAVE_MS, signal }: WaitOptions): Promise<WaitOptions> {
    const endMs = performance.now() + timeoutMs;
    const timeout = AbortSignal.timeout(Math.min(Math.ceil(timeoutMs), 2 ** 31 - 1));
    const either = signal === undefined ? timeout : AbortSignal.any([signal, timeout]);
    let reason = 'The voters did not answer.';
    while (this.#isVoter(this.#node.id)) {
      signal?.throwIfAborted();
      const { failure } = this.#driver;
      if (failure !== null)
        throw leaveFailed('Agreement has stopped on it. Change the voters on another member first.');
      if (timeout.aborted) throw leaveFailed(`${reason} ${CHOOSE_VOTERS}`);
      try {
        const voters = this.#successors();
        if (voters.length === 0) throw refusal('No other member is connected.');
        await this.#driver.command({ type: 'voters', voters }, either);
      } catch (error) {
        if (hasCode(error, ['StorageClosed'])) throw error;
        if (error instanceof HearsayError) reason = error.message;
      }
      if (this.#isVoter(this.#node.id)) await sleep(RETRY_MS);
    }
    return { signal, timeoutMs: Math.max(1, Math.round(endMs - performance.now())) };
  }

  /** The voters without this node. A member that is up and connected takes its place, if there is one. */
  #successors(): string[] {
    const current = this.#members();
    const named = this.#driver.state.status().voters.map(({ node }) => node);
    const others = named.filter((id) => id !== this.#node.id && current.includes(id));
    const next = this.#node
      .members()
      .find(
        ({ node, status }) => status === 'up' && !named.includes(node) && this.#driver.lanes.reachOf(node) === 'open',
      );
    return (next === undefined ? others : [...others, next.node]).slice(0, VOTERS_MAX);
  }

  /** Throws `AgreementRefused` for a voter that a quorum can still replace. */
  checkRemoval(node: string): void {
    if (node === this.#node.id || !this.#isVoter(node)) return;
    if (this.#driver.failure !== null || this.#driver.state.status().state !== 'available') return;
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
    const named = missing.slice(0, NAMED_MAX).map(({ node, reach }) => `${this.#nameOf(node)} ${OBSTACLES[reach]}`);
    if (missing.length > NAMED_MAX) named.push(`${missing.length - NAMED_MAX} more are missing`);
    const isAnyAbsent = missing.some(({ reach }) => reach === 'absent');
    const text = `${what}: ${named.join('; ')}.${isAnyAbsent ? ` Start and connect them. ${advice}` : ''}`;
    throw new HearsayError('AgreementRefused', text, { missing: missing.map(({ node }) => node) });
  }

  #checkRunning(): void {
    if (this.#driver.isClosed) throw closedError();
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

function checkOptions(options: object, names: readonly string[]): void {
  check('options', options, typeof options === 'object' && options !== null, 'an object');
  checkNames(options, names);
}

function checkVoters(voters: unknown): void {
  const isValid = isIds(voters) && voters.length > 0 && voters.length <= VOTERS_MAX;
  check('voters', voters, isValid, `a list of 1–${VOTERS_MAX} different node ids`);
}

function refuseOthers(ids: readonly string[], allowed: readonly string[], what: string): void {
  const other = ids.find((id) => !allowed.includes(id));
  if (other !== undefined) throw refusal(`Node ${other} ${what}. The status lists the members.`);
}
