/**
 * What quorums promise (docs/reference/CONSISTENCY.md), checked from outside: a write that was reported as acknowledged is durable at every
 * node that is named, and a read that begins afterwards sees it, if R + W > N and no membership changed in between.
 *
 * "Sees" is meant of every event: nothing that it replaced is live at the reader; and, of what is no delete, the reader's
 * coverage of the record contains it, or somebody who answered has an event that replaced it in turn (which may be forgotten by now).
 */
import type { Outcome, PathRange, RequestId } from '../protocol/terms.ts';
import type { Dot } from '../../crdts/dot.ts';
import { Engine } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import { meets } from '../quorum/levels.ts';
import type { SimulatedDisk } from './disk.ts';
import { failure } from './failure.ts';

export interface WrittenDot extends Dot {
  readonly path: Path;
}

interface Write {
  readonly dots: readonly WrittenDot[];
  /** Who counted when it began; nobody: that was not to be said. */
  readonly members: ReadonlySet<string>;
  /** As was asked for; 0: a majority. */
  readonly copies: number;
}

interface AcknowledgedWrite extends Write {
  /** On how many of those members. */
  readonly countedCopies: number;
}

interface Read {
  readonly range: PathRange;
  readonly members: ReadonlySet<string>;
  readonly copies: number;
  /** Writes that had been acknowledged when it began. */
  readonly before: number;
}

export interface QuorumPlatform {
  /** False once somebody's disk went back, or two processes share an id: then nothing is promised. */
  readonly isPromised: () => boolean;
  readonly hasDurable: (node: string, dot: Dot) => boolean;
  readonly nameOf: (dot: Dot) => string;
  /** The dots that an event replaced, and those of the events that replaced it. */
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

  /** The process is gone, and what it waited for with it. */
  ended(who: string): void {
    for (const requests of [this.#writes, this.#reads]) {
      for (const key of [...requests.keys()]) if (key.startsWith(`${who} `)) requests.delete(key);
    }
  }

  /** `members`: who counts by now. */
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
      failure('QuorumTooSmall', `${who} reports ${outcome.acknowledged.length} of ${outcome.required} as enough`);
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
        failure('FalseAcknowledgement', `${who} counts node ${node}, which has no durable ${nameOf(dot)}`);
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
      // Two majorities meet, whomever the nodes that asked for them have counted.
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
          failure('StaleRead', `${who} reads ${nameOf(stale)}, which ${nameOf(dot)} replaced, acknowledged before`);
        if (isDelete(dot) || engine.clock.has(dot.actor, dot.n) || causalContext?.has(dot.actor, dot.n) === true)
          continue;
        if (replacersOf(dot).some((later) => acknowledged.some((node) => hasDurable(node, later)))) continue;
        failure('StaleRead', `${who} reads, and misses ${nameOf(dot)}, acknowledged before`);
      }
    }
  }
}

/** Whoever asked may be none of them yet: its own copy is one that nobody else reckons with. */
const countOf = (members: ReadonlySet<string>, acknowledged: readonly string[]): number =>
  acknowledged.filter((node) => members.has(node)).length;

export const textOf = (members: ReadonlySet<string>): string => [...members].sort().join();
