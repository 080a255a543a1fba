/**
 * Chooses the leader's next set of voters: the one an operator asked for, or the same voters with their new runs named.
 * It also finds clones, which are two processes that run with one voter id.
 *
 * A head *names* each voter's id and run (terms.ts). A restarted voter keeps its id, but its new run is *unnamed* until
 * the voters change, and quorum.ts says why that matters. See "Changing voters" in docs/internals/AGREEMENT.md. A
 * *timeout* is `Member.timeoutMs`.
 */
import type { Pending } from './calls.ts';
import type { Member } from './member.ts';
import { isQuorum } from './quorum.ts';
import type { Replicator } from './replication.ts';
import type { Head, VoterName, VoterSet } from './terms.ts';

/** In timeouts: how long a change waits for a member to connect, and for it to catch up. */
const CONNECT_TIMEOUTS = 6;
const CATCH_UP_TIMEOUTS = 50;
/** In timeouts: how long both processes must respond before one counts as a clone. A restart overlaps for less. */
const CLONE_TIMEOUTS = 6;

interface Asked {
  readonly pending: Pending;
  readonly nodes: readonly string[];
  readonly sinceMs: number;
}

const isSame = (a: readonly VoterName[], b: readonly VoterName[]): boolean =>
  a.length === b.length && a.every(({ id, run }) => b.some((other) => other.id === id && other.run === run));

export class VoterChanges {
  readonly #member: Member;
  readonly #replication: Replicator;
  #asked: Asked | null = null;
  /** Since when each unnamed run has responded beside the named one. */
  #clones = new Map<string, number>();
  /** The set to change to in the next step. Its newcomers have caught up. */
  ready: VoterSet | null = null;

  constructor(member: Member, replication: Replicator) {
    this.#member = member;
    this.#replication = replication;
  }

  isAskedFor({ node }: VoterName): boolean {
    return this.#asked?.nodes.includes(node) === true;
  }

  ask(pending: Pending, nodes: readonly string[]): void {
    if (this.#asked !== null)
      return pending.fail('AgreementRefused', 'The voters are already being changed. Try again.');
    this.#asked = { pending, nodes: [...new Set(nodes)], sinceMs: this.#member.nowMs };
    pending.onEnd = () => {
      this.#asked = this.ready = null;
    };
  }

  /** Call it when the replicas or the voters may have changed, and at every tick. */
  review(head: Head): void {
    this.ready = null;
    if (head.sets.length > 1) return;
    const current = head.sets[0]!.voters;
    const live = this.#replication.live();
    const wanted = this.#wanted(current, live);
    if (isSame(wanted, current) && this.#isComplete(wanted)) return;
    const set = { voters: wanted, isBootstrap: false };
    const blocker = this.#blocker({ ...head, sets: [set] }, current, live);
    if (blocker === null) this.ready = set;
    else if (
      this.#asked !== null &&
      this.#member.nowMs - this.#asked.sinceMs > blocker.timeouts * this.#member.timeoutMs
    ) {
      this.#asked.pending.fail('AgreementRefused', `The voters were not changed: ${blocker.cause}.`);
    }
  }

  /** Ends the operator's command once a decided table names the voters it asked for. */
  decided({ sets }: Head): void {
    if (this.#asked === null || sets.length > 1) return;
    const { voters } = sets[0]!;
    const wanted = this.#wanted(voters, this.#replication.live());
    if (this.#isComplete(wanted) && isSame(wanted, voters)) this.#asked.pending.end({ type: 'commanded', error: null });
  }

  resign(): void {
    const message =
      'The leader resigned while changing the voters. Check `hearsay agreement status`, and repeat the change.';
    this.#asked?.pending.fail('OutcomeUnknown', message);
  }

  /** Returns the unnamed runs that have responded beside the named run of their id for long enough. */
  findClones({ sets }: Head): VoterName[] {
    const { nowMs, timeoutMs } = this.#member;
    const live = this.#replication.live();
    const named = sets.length > 1 ? [] : sets[0]!.voters.filter(({ run }) => live.some((other) => other.run === run));
    const clones = live.filter(({ id, run }) => named.some((voter) => voter.id === id && voter.run !== run));
    this.#clones = new Map(clones.map(({ run }) => [run, this.#clones.get(run) ?? nowMs]));
    return clones.filter(({ run }) => nowMs - this.#clones.get(run)! >= CLONE_TIMEOUTS * timeoutMs);
  }

  /** Omits the members that were asked for, but are neither voters nor connected. */
  #wanted(current: readonly VoterName[], live: readonly VoterName[]): VoterName[] {
    const successorOf = (voter: VoterName): VoterName | undefined =>
      live.some(({ run }) => run === voter.run)
        ? voter
        : live.find(({ id, node }) => id === voter.id && node === voter.node);
    if (this.#asked === null) return current.map((voter) => successorOf(voter) ?? voter);
    return this.#asked.nodes.flatMap((node) => {
      const voter = current.find((each) => each.node === node);
      return (voter && successorOf(voter)) ?? live.find((each) => each.node === node) ?? voter ?? [];
    });
  }

  #isComplete(wanted: readonly VoterName[]): boolean {
    return this.#asked === null || wanted.length === this.#asked.nodes.length;
  }

  #blocker(
    next: Head,
    current: readonly VoterName[],
    live: readonly VoterName[],
  ): { readonly cause: string; readonly timeouts: number } | null {
    const { voters } = next.sets[0]!;
    const absent = this.#asked?.nodes.find((node) => !voters.some((voter) => voter.node === node));
    if (absent !== undefined)
      return { cause: `member ${absent} is not connected to the leader`, timeouts: CONNECT_TIMEOUTS };
    const leaving = voters.find(
      ({ node }) => !current.some((voter) => voter.node === node) && this.#member.isPeerLeaving(node),
    );
    if (leaving !== undefined) return { cause: `member ${leaving.node} is leaving the cluster`, timeouts: 0 };
    if (new Set(voters.map(({ id }) => id)).size < voters.length) {
      return { cause: 'two of the members run from copies of one directory', timeouts: 0 };
    }
    if (!isQuorum(next, live)) return { cause: 'too few of the new voters respond', timeouts: CONNECT_TIMEOUTS };
    const newcomers = voters.filter(({ run }) => !current.some((voter) => voter.run === run));
    const behind = newcomers.find((voter) => !this.#replication.isCaughtUp(voter));
    return behind
      ? { cause: `member ${behind.node} did not store the table in time`, timeouts: CATCH_UP_TIMEOUTS }
      : null;
  }
}
