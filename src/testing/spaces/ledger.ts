/**
 * Records every write and what was promised about it, and checks the disks and the reads against that.
 *
 *     Lost       an acknowledged write has fewer stored copies than were promised, less those that disks have lost
 *     Stale      a quorum read misses, or could miss, a write that a quorum acknowledged before it
 *     Session    a serving holder lacks an event that some replica took to be on all holders
 *     Back       a removed value is there again
 *     DotReused  two events have one dot
 *     Miscounted a counter is not the sum of the additions that no reset has seen
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { type Dot, formatDot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { isCounterPath } from '../../../crdts/engine/large-counters.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Entry, entryOf, ofKind, TOMBSTONE } from '../../../crdts/records/record.ts';
import { chainBegin, counterValue } from '../../../crdts/types/counter.ts';
import { failure } from '../kit/failure.ts';

export interface Write extends Dot {
  readonly label: string;
  readonly path: Path;
  readonly isRemoval: boolean;
  /** What an addition adds to its counter. */
  readonly amount: bigint;
  /** The values that it removes, or the additions that it resets. */
  readonly replaces: readonly Write[];
  /** The stored copies that were promised, and those that were lost with a disk. */
  promisedCount: number;
  lostCount: number;
  isOnQuorum: boolean;
  isEverywhere: boolean;
  /** A holder lost it but still counts, so reads promise nothing about it. */
  isForgotten: boolean;
}

/** The stored clock of one machine. */
export interface Holding {
  readonly name: string;
  readonly clock: Clock;
  readonly isServing: boolean;
  /** The fewest serving holders of a quorum read that includes it. */
  readonly readCount: number;
}

const keyOf = ({ actor, n }: Dot): string => formatDot(actor, n);
const isIn = (clock: Clock, { actor, n }: Dot): boolean => clock.has(actor, n);

/** The ledger of one space. */
export class Ledger {
  readonly space: string;
  /** The writes that have reached a commit. */
  readonly writes: Write[] = [];
  readonly paths = new Set<Path>();
  /** A deletion was started. With `confirmed`, a quorum has stored it. */
  deletion: 'started' | 'confirmed' | null = null;
  /** A disk had stored the deletion, and lost it. */
  hasLostDeletion = false;
  /** A disk had stored events of this space, and lost them. */
  hasLostEvents = false;
  /** The numbers of the latest events of each actor. */
  readonly #last = new Map<string, number>();

  constructor(space: string) {
    this.space = space;
  }

  /** Describes a write. `earlier` are the writes of the same replica that have not reached a commit. */
  describe(dot: Dot, path: Path, before: readonly Entry[], after: readonly Entry[], earlier: readonly Write[]): Write {
    this.paths.add(path);
    const isRemoval = after.some((entry) => entry.kind === TOMBSTONE && keyOf(entry) === keyOf(dot));
    const isCounter = isCounterPath(path);
    const seen = isCounter && !isRemoval ? [] : ofKind(before, 'live');
    const isSeen = ({ actor, n }: Write): boolean =>
      seen.some((entry) => entry.actor === actor && n <= entry.n && n >= (isCounter ? chainBegin(entry) : entry.n));
    return {
      ...dot,
      label: `${this.space} ${keyOf(dot)}`,
      path,
      isRemoval,
      amount: isCounter && !isRemoval ? counterValue(after) - counterValue(before) : 0n,
      replaces: [...this.writes, ...earlier].filter((write) => write.path === path && isSeen(write)),
      promisedCount: 0,
      lostCount: 0,
      isOnQuorum: false,
      isEverywhere: false,
      isForgotten: false,
    };
  }

  committed(write: Write): void {
    if (write.n <= (this.#last.get(write.actor) ?? 0)) failure('DotReused', `Two events have the dot ${write.label}.`);
    this.#last.set(write.actor, write.n);
    this.writes.push(write);
  }

  /** A disk had `before` and now has `after`, which is null if it is gone with its member. */
  lost(before: Clock, after: Clock | null): void {
    for (const write of this.writes) {
      if (!isIn(before, write) || (after !== null && isIn(after, write))) continue;
      write.lostCount++;
      write.isForgotten ||= after !== null;
    }
  }

  /** A disk has lost the deletion of the space, and has `after`. The deletion had erased the other writes there. */
  lostDeletion(after: Clock): void {
    this.hasLostDeletion = this.hasLostEvents = true;
    for (const write of this.writes) if (!isIn(after, write)) write.lostCount++;
  }

  /** Without `doQuorumsOverlap`, reads promise nothing. */
  checkDisks(holdings: readonly Holding[], doQuorumsOverlap: boolean, writes: readonly Write[] = this.writes): void {
    if (this.deletion !== null) return;
    for (const write of writes) {
      const holders = holdings.filter(({ clock }) => isIn(clock, write));
      if (holders.length + write.lostCount < write.promisedCount)
        failure('Lost', `${write.label} was promised ${write.promisedCount} copies, and is on [${namesOf(holders)}].`);
      if (!doQuorumsOverlap || write.isForgotten) continue;
      const lacking = holdings.filter((holding) => holding.isServing && !holders.includes(holding));
      const isQuorum = (count: number): boolean =>
        lacking.filter(({ readCount }) => readCount <= count).length >= count;
      if (write.isOnQuorum && lacking.some(({ readCount }) => isQuorum(readCount)))
        failure('Stale', `A quorum acknowledged ${write.label}, but the read quorum [${namesOf(lacking)}] lacks it.`);
      if (write.isEverywhere && lacking.length > 0)
        failure('Session', `${write.label} was taken to be on all holders, but [${namesOf(lacking)}] lack it.`);
    }
  }

  /** Call when a quorum read of all keys begins. Call the result when it has succeeded. */
  beginRead(reader: string): (engine: Engine) => void {
    const due = this.writes.filter(({ isOnQuorum }) => isOnQuorum);
    return (engine) => {
      // Once its tombstone is dropped, a read learns nothing about a value that it never had.
      const removed = new Set(this.writes.flatMap(({ replaces }) => replaces));
      for (const write of this.deletion === null ? due : []) {
        const row = engine.read(write.path);
        const isSeen =
          write.isRemoval || removed.has(write) || engine.coverage(row, write.path).has(write.actor, write.n);
        const isApplied = write.replaces.every((replaced) => entryOf(row, replaced) === undefined);
        if (!write.isForgotten && !(isSeen && isApplied))
          failure('Stale', `A quorum read on ${reader} missed ${write.label}, which a quorum had acknowledged.`);
      }
    };
  }

  /** Checks a copy that has everything that survived. */
  checkContents(name: string, engine: Engine): void {
    const { clock } = engine;
    for (const write of this.writes)
      if (!isIn(clock, write) && write.promisedCount > write.lostCount)
        failure('Lost', `${write.label} was acknowledged, but never reached ${name}.`);
    for (const path of this.paths) {
      const { entries } = engine.read(path);
      const writes = this.writes.filter((write) => write.path === path);
      const known = writes.filter((write) => isIn(clock, write));
      const removed = new Set(known.flatMap(({ replaces }) => replaces));
      if (isCounterPath(path)) {
        const total = known.reduce((sum, write) => sum + (removed.has(write) ? 0n : write.amount), 0n);
        if (total !== counterValue(entries) && writes.every((write) => write.lostCount === 0))
          failure('Miscounted', `A counter of ${this.space} is ${counterValue(entries)} on ${name}, not ${total}.`);
        continue;
      }
      for (const write of known.filter(({ isRemoval }) => !isRemoval)) {
        const isLive = entries.some((entry) => keyOf(entry) === keyOf(write));
        if (isLive && removed.has(write)) failure('Back', `${write.label} was removed, but ${name} has it.`);
        if (!isLive && !writes.some(({ replaces }) => replaces.includes(write)))
          failure('Lost', `${write.label} is gone from ${name}, and nobody removed it.`);
      }
    }
  }
}

/** Watches the values of one copy during one process run. */
export class History {
  #live = new Set<string>();
  readonly #removed = new Set<string>();

  observe(name: string, engine: Engine, ledger: Ledger): void {
    const { space, paths, writes } = ledger;
    const live = new Set([...paths].flatMap((path) => ofKind(engine.read(path).entries, 'live').map(keyOf)));
    for (const dot of live) if (this.#removed.has(dot)) failure('Back', `${space} ${dot} is on ${name} again.`);
    for (const write of writes) {
      const stays = isIn(engine.clock, write) && write.replaces.find((replaced) => live.has(keyOf(replaced)));
      if (stays) failure('Back', `${name} has ${stays.label}, and also ${write.label}, which removed it.`);
    }
    for (const dot of this.#live) if (!live.has(dot)) this.#removed.add(dot);
    this.#live = live;
  }
}

const namesOf = (holdings: readonly Holding[]): string => holdings.map(({ name }) => name).join(', ');
