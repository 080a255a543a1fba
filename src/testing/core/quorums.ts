/**
 * Checks the quorum guarantees (docs/reference/CONSISTENCY.md) by inspecting the simulated disks. An acknowledged write
 * must be durable on every node that the acknowledgement names. A later read must see the write if the read and write
 * quorums overlap (R + W > N) and the membership has not changed.
 *
 * A read counts as having seen a write if both of these hold:
 * - The reading node has none of the values that the write replaced.
 * - The write's dot is in the reading node's clock or in the record's causal context. This is not required for a
 *   delete. Nor is it required if a node that answered the read has a later event that replaced the write, because that
 *   event may be a delete whose tombstone is already dropped.
 */
import type { Outcome, PathRange, RequestId } from '../../core/protocol/terms.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { meets } from '../../core/quorum/levels.ts';
import type { SimulatedDisk } from './disk.ts';
import { failure } from '../kit/failure.ts';

export interface WrittenDot extends Dot {
  readonly path: Path;
}

interface Write {
  readonly dots: readonly WrittenDot[];
  /** The members when the write began. Empty if the nodes disagreed. */
  readonly members: ReadonlySet<string>;
  /** The requested number of copies. 0 means a majority. */
  readonly copies: number;
}

interface AcknowledgedWrite extends Write {
  /** How many of `members` acknowledged it. */
  readonly countedCopies: number;
}

interface Read {
  readonly range: PathRange;
  readonly members: ReadonlySet<string>;
  readonly copies: number;
  /** The number of writes acknowledged before the read began. */
  readonly before: number;
}

export interface QuorumPlatform {
  /** False once a disk was rolled back or two processes share an id, which voids the guarantees (F135). */
  readonly isPromised: () => boolean;
  readonly hasDurable: (node: string, dot: Dot) => boolean;
  readonly nameOf: (dot: Dot) => string;
  /** Whether the event is a delete. */
  readonly isDelete: (dot: Dot) => boolean;
  readonly replacedBy: (dot: Dot) => readonly Dot[];
  readonly replacersOf: (dot: Dot) => readonly Dot[];
}

export class Quorums {
  readonly #platform: QuorumPlatform;
  readonly #writes = new Map<string, Write>();
  readonly #reads = new Map<string, Read>();
  readonly #acknowledged: AcknowledgedWrite[] = [];
  readonly counts = new Map<string, number>();

  constructor(platform: QuorumPlatform) {
    this.#platform = platform;
  }

  writing(
    who: string,
    request: RequestId,
    dots: readonly WrittenDot[],
    members: ReadonlySet<string>,
    copies: number,
  ): void {
    this.#writes.set(`${who} ${request}`, { dots, members, copies });
  }

  reading(who: string, request: RequestId, range: PathRange, members: ReadonlySet<string>, copies: number): void {
    this.#reads.set(`${who} ${request}`, { range, members, copies, before: this.#acknowledged.length });
  }

  /** Forgets the pending requests of a process that has ended. */
  ended(who: string): void {
    for (const requests of [this.#writes, this.#reads]) {
      for (const key of [...requests.keys()]) if (key.startsWith(`${who} `)) requests.delete(key);
    }
  }

  /** Checks a request's outcome. `members` is the current membership. */
  outcome(who: string, outcome: Outcome, members: ReadonlySet<string>, disk: SimulatedDisk): void {
    const key = `${who} ${outcome.request}`;
    const write = this.#writes.get(key);
    const read = this.#reads.get(key);
    this.#writes.delete(key);
    this.#reads.delete(key);
    const what = write === undefined ? 'read' : 'write';
    this.#count(`quorum: ${what} ${outcome.isReached ? 'reached' : 'not reached'}`);
    if (!outcome.isReached || !this.#platform.isPromised()) return;
    if (outcome.required === null || outcome.acknowledged.length < outcome.required)
      failure(
        'QuorumTooSmall',
        `${who} reported a quorum with only ${outcome.acknowledged.length} of ${outcome.required} acknowledgements.`,
      );
    if (write !== undefined) this.#checkWrite(who, write, outcome, members);
    if (read !== undefined && textOf(read.members) === textOf(members)) this.#checkRead(who, read, outcome, disk);
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  #checkWrite(who: string, write: Write, { acknowledged }: Outcome, members: ReadonlySet<string>): void {
    const { hasDurable, nameOf } = this.#platform;
    for (const node of acknowledged) {
      for (const dot of write.dots) {
        if (hasDurable(node, dot)) continue;
        failure('FalseAcknowledgement', `${who} counted node ${node}, where ${nameOf(dot)} is not durable.`);
      }
    }
    if (textOf(write.members) !== textOf(members)) return;
    this.#acknowledged.push({ ...write, countedCopies: countOf(write.members, acknowledged) });
  }

  #checkRead(who: string, read: Read, { acknowledged }: Outcome, disk: SimulatedDisk): void {
    const { range, members, copies, before } = read;
    const countedCopies = countOf(members, acknowledged);
    const { hasDurable, isDelete, nameOf, replacedBy, replacersOf } = this.#platform;
    const engine = new Engine(disk);
    for (const write of this.#acknowledged.slice(0, before)) {
      if (members.size === 0 || textOf(write.members) !== textOf(members)) continue;
      // Two majorities must intersect, whichever nodes the requesters counted.
      const isMajority = write.copies === 0 && copies === 0;
      if (!isMajority && !meets(write.countedCopies, countedCopies, members.size)) continue;
      for (const dot of write.dots) {
        if (dot.path < range.start || dot.path >= range.end) continue;
        this.#count('quorum: read checked');
        const row = engine.read(dot.path);
        const causalContext = engine.causalContextOf(row, dot.path);
        const stale = replacedBy(dot).find(({ actor, n }) =>
          row.entries.some((entry) => entry.kind === 'live' && entry.actor === actor && entry.n === n),
        );
        if (stale !== undefined)
          failure(
            'StaleRead',
            `${who} reads ${nameOf(stale)}, which the previously acknowledged write ${nameOf(dot)} replaced.`,
          );
        if (isDelete(dot) || engine.clock.has(dot.actor, dot.n) || causalContext?.has(dot.actor, dot.n) === true)
          continue;
        if (replacersOf(dot).some((later) => acknowledged.some((node) => hasDurable(node, later)))) continue;
        failure('StaleRead', `A read on ${who} missed the previously acknowledged write ${nameOf(dot)}.`);
      }
    }
  }
}

/** Counts only members. The requester may not be a member yet, and then other nodes do not count its copy. */
const countOf = (members: ReadonlySet<string>, acknowledged: readonly string[]): number =>
  acknowledged.filter((node) => members.has(node)).length;

export const textOf = (members: ReadonlySet<string>): string => [...members].sort().join();
