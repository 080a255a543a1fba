/**
 * The oracle computes the state that the simulated replicas should reach, from the events alone.
 *
 * Its only input is the writes to the simulated disks. When a dot appears on a disk and has been on no disk before, it
 * is a new event of that disk's replica. Comparing the record before and after the write shows which dots the event
 * replaced, that is, what its author had seen. This determines the result of any set of events without clocks, joins or
 * messages: a dot's value is *live* unless an event in the set replaced it. The replicas must reach that result,
 * however they synced.
 *
 * A counter's value is the sum of its additions, minus those that a reset in the set had seen. A counter stores each
 * actor's additions as a running total, called a *chain*. A reset has seen exactly the chains that were in its author's
 * record, as they stood then.
 *
 * The oracle tolerates only unavoidable losses. An event that was not durable when its node crashed must vanish without
 * a trace. A disk can also lose a durable event, through a restored backup or a power failure with `relaxed`
 * durability. That event may vanish, but only if no other replica had it at that moment. The values that it replaced
 * may stay removed even so, because a later event that replaced the lost one also carries its effect.
 */
import { Reader } from '../../../crdts/bytes.ts';
import { dotCountOf, type Clock } from '../../../crdts/clock.ts';
import { type Actor, type Dot, formatActor } from '../../../crdts/dot.ts';
import { DotIndex } from '../../../crdts/dot-index.ts';
import { Engine, numberOfKey } from '../../../crdts/engine.ts';
import { isPresent } from '../../../crdts/handles.ts';
import { type Path, parsePath, SYSTEM } from '../../../crdts/path.ts';
import { EMPTY_ROW, type Entry, expiryOf, type Row } from '../../../crdts/record.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { NODES } from '../../core/cluster/node-record.ts';
import { verify } from '../../core/inspect/verify.ts';
import { Fingerprint } from '../../core/repair/fingerprint.ts';
import { rowIn, type SimulatedDisk } from './disk.ts';
import { clockOn } from './disk-clocks.ts';
import { failure } from '../kit/failure.ts';
import { isPathHeld } from './operations.ts';
import { cheapHash } from '../kit/random.ts';

/** A dot encoded as a string, as by `keyOfDot`. */
export type DotId = string;

/** One run of a node's process, from start to exit. */
export interface ProcessRun {
  readonly node: number;
  readonly name: string;
  /** The store is discarded when the process ends. */
  readonly isEphemeral: boolean;
  /** The number of batches closed, and the number reported to the replica as durable. */
  batchClosed: number;
  durable: number;
  /** The wall time of the current call, used for expiry. */
  wallMs: number;
}

/** The additions of one chain, up to event `n`. */
interface ChainSeen {
  readonly chain: string;
  readonly n: number;
}

export interface SimulatedEvent {
  readonly id: DotId;
  readonly actor: Actor;
  readonly n: number;
  readonly run: ProcessRun;
  readonly batch: number;
  readonly path: Path;
  readonly entry: Entry;
  readonly replaces: readonly DotId[];
  /** Set for a counter addition. */
  readonly chain?: string;
  readonly delta?: bigint;
  /** Set for a counter reset. */
  readonly seen?: readonly ChainSeen[];
  /** The event may be gone: a disk lost it after it was durable, and no other replica had it then. */
  mayBeLost: boolean;
}

const SHARD_BYTES = 2;
const ROWS = `r${'\0'.repeat(SHARD_BYTES)}`;
const ROWS_END = `r${'\0'.repeat(SHARD_BYTES - 1)}\x01`;
const TOMBSTONES = `g${'\0'.repeat(SHARD_BYTES)}`;
const TOMBSTONES_END = `g${'\0'.repeat(SHARD_BYTES - 1)}\x01`;
const FINGERPRINT = `k${'\0'.repeat(SHARD_BYTES)}`;
const ROW_SPACE = 'r'.charCodeAt(0);
const TOMBSTONE_INDEX = 'g'.charCodeAt(0);

const idOf = (entry: Entry): DotId => dotId(entry.actor, entry.n);

/** Encodes `n` like `keyOfNumber`, inlined because this is a hot path. */
export function dotId(actor: Actor, n: number): DotId {
  if (n < 0x100) return `${actor}\x01${String.fromCharCode(n)}`;
  let text = '';
  for (let rest = n; rest >= 1; rest = Math.floor(rest / 256)) text = String.fromCharCode(rest % 256) + text;
  return actor + String.fromCharCode(text.length) + text;
}

const dotOf = (id: DotId): Dot => ({ actor: id.slice(0, 8) as Actor, n: numberOfKey(id.slice(8)) });

const GARBAGE = Uint8Array.of(0xff);

const dotIndexOn = (disk: SimulatedDisk): DotIndex => new DotIndex(disk, (letter) => letter + '\0'.repeat(SHARD_BYTES));

/** Returns the findings of `verify` for a disk. */
export function findingsOn(disk: SimulatedDisk): string[] {
  const verifying = verify(disk, new Engine(disk), cheapHash);
  for (;;) {
    const { done, value } = verifying.next();
    if (done) return value.findings.map(({ what, path }) => `${what} at ${JSON.stringify(path)}`);
  }
}

/** Decodes a row. A corrupted row reads as empty. */
const rowOf = (bytes: Uint8Array | undefined): Row =>
  bytes === undefined || isSame(bytes, GARBAGE) ? EMPTY_ROW : rowIn(bytes);

/** How a record is corrupted: only its row is lost, the row and all derived data are lost, or its bytes are garbage. */
export type CorruptionKind = 'row' | 'whole' | 'garbled';

/** The expected result of a set of events. */
export interface Expected {
  /** The dots that are live. */
  readonly live: ReadonlySet<DotId>;
  readonly counters: ReadonlyMap<Path, bigint>;
}

export class Oracle {
  readonly #events = new Map<DotId, SimulatedEvent>();
  readonly #runs = new Map<Actor, ProcessRun>();
  /** Actor names for traces: the node's name, and a number in order of appearance. */
  readonly #names = new Map<Actor, string>();
  readonly #actorsOfNode = new Map<string, number>();
  readonly #isCounter = new Map<Path, boolean>();
  /** Events that were not durable when their node crashed. No replica may ever receive them. */
  readonly #unadvertised = new Map<DotId, SimulatedEvent>();
  /** Paths at which a disk rollback may have lost a durable event. */
  readonly #excused = new Set<Path>();
  /** The paths of corrupted records, and the dots that they held. */
  readonly #corruptPaths = new Set<Path>();
  readonly #corruptDots = new Set<DotId>();
  /** Of those dots: the ones whose row is missing instead of unreadable, and the ones that the dot index lost too. */
  readonly #vanished = new Set<DotId>();
  readonly #traceless = new Set<DotId>();
  /** Corrupted dots that no other member had. */
  readonly #lastCopies = new Set<DotId>();
  /** Vanished dots whose record a replica changed before it noticed the loss. Its peers then remove them too. */
  readonly #overwritten = new Set<DotId>();
  /** A full round has listed the live dots, and so reported the traceless ones as deleted. */
  hasListedLiveDots = false;
  /** Removed nodes, and the chains that they extended without any remaining member's knowledge (decision 11). */
  readonly #removed = new Set<number>();
  readonly #outsideChains = new Set<string>();
  readonly #expiryGraceMs: number;
  /** Called for every event. */
  onEvent: ((event: SimulatedEvent) => void) | undefined;
  /** Called whenever a replica stores an event of another run. */
  onHeard: ((run: ProcessRun, event: SimulatedEvent) => void) | undefined;
  /** Called whenever a replica prunes a tombstone. */
  onDrop: ((run: ProcessRun, event: SimulatedEvent) => void) | undefined;

  constructor(expiryGraceMs: number) {
    this.#expiryGraceMs = expiryGraceMs;
  }

  get eventCount(): number {
    return this.#events.size;
  }

  events(): IterableIterator<SimulatedEvent> {
    return this.#events.values();
  }

  /** True if a disk rollback lost events that no other replica had. */
  get hasExcuses(): boolean {
    return this.#excused.size > 0;
  }

  /** A disk may have lost a durable event of this record that no other replica had. */
  isExcused(path: Path): boolean {
    return this.#excused.has(path);
  }

  /** Whether the dot belongs to a record that was corrupted on some disk. */
  isAtCorruptPath(id: DotId): boolean {
    return this.#corruptPaths.size > 0 && this.#corruptPaths.has(this.#events.get(id)?.path ?? '');
  }

  name(actor: Actor): string {
    return this.#names.get(actor) ?? formatActor(actor);
  }

  /** Names a dot for traces. "B2:7" is the seventh event of the second actor of node B. */
  nameOf(id: DotId): string {
    return `${this.name(id.slice(0, 8) as Actor)}:${numberOfKey(id.slice(8))}`;
  }

  isDelete(id: DotId): boolean {
    return this.#events.get(id)?.entry.kind === 'ghost';
  }

  /** The dots that an event replaced. */
  replacedBy(id: DotId): Dot[] {
    return (this.#events.get(id)?.replaces ?? []).map(dotOf);
  }

  /** The dots of the events that replaced `id`. */
  replacersOf(id: DotId): Dot[] {
    return [...this.#events.values()].filter(({ replaces }) => replaces.includes(id));
  }

  /** Returns the record as it was before its latest non-durable write. */
  rowBefore(disk: SimulatedDisk, path: Path): Row {
    return rowOf(disk.before(ROWS + path));
  }

  // ---------------------------------------------------------------- watching

  /** A key was written to the disk of `run`, or deleted from it. */
  watch(run: ProcessRun, disk: SimulatedDisk, key: string, value: Uint8Array | undefined): void {
    if (value === undefined) return this.#gone(run, disk, key);
    if (key.charCodeAt(0) !== ROW_SPACE) return;
    const path = key.slice(ROWS.length);
    const before = new Set(rowOf(disk.before(key)).entries.map(idOf));
    if (this.#corruptPaths.has(path)) this.#noteOverwritten(disk, path, before, rowOf(value));
    for (const entry of rowOf(value).entries) {
      const id = idOf(entry);
      if (before.has(id)) continue;
      const event = this.#events.get(id);
      if (event === undefined) this.#happened(run, disk, entry, path);
      else if (event.run !== run) this.#heard(run, event, path);
    }
  }

  #noteOverwritten(disk: SimulatedDisk, path: Path, before: ReadonlySet<DotId>, after: Row): void {
    for (const id of this.#vanished) {
      const event = this.#events.get(id) as SimulatedEvent;
      if (event.path !== path || before.has(id) || after.entries.some((entry) => idOf(entry) === id)) continue;
      if (clockOn(disk).has(event.actor, event.n)) this.#overwritten.add(id);
    }
  }

  /** A tombstone leaves a record because an event replaced it or because the replica pruned it. Reports the latter. */
  #gone(run: ProcessRun, disk: SimulatedDisk, key: string): void {
    if (key.charCodeAt(0) !== TOMBSTONE_INDEX || this.onDrop === undefined) return;
    const event = this.#events.get(key.slice(1 + SHARD_BYTES));
    if (event === undefined) return;
    const before = rowOf(disk.before(ROWS + event.path));
    const after = rowOf(disk.get(ROWS + event.path));
    const isReplaced = after.entries.some(
      ({ actor, n }) => !before.entries.some((e) => e.n === n && e.actor === actor),
    );
    if (!isReplaced) this.onDrop(run, event);
  }

  /**
   * Checks that a dot returned by a write of `run` names an event of that write. `from` is the event count before the
   * write.
   */
  answered(run: ProcessRun, actor: Actor, n: number, from: number): void {
    const event = this.#events.get(dotId(actor, n));
    if (event === undefined || event.run !== run || event.batch !== run.batchClosed + 1) {
      failure(
        'DotReused',
        `${run.name} returned ${this.name(actor)}:${n} for a new event, but that dot is old or unknown.`,
      );
    }
    if (this.#events.size <= from)
      failure('DotReused', `${run.name} returned a dot from a write that created no event.`);
  }

  #happened(run: ProcessRun, disk: SimulatedDisk, entry: Entry, path: Path): void {
    const { actor, n } = entry;
    const id = idOf(entry);
    const unadvertised = this.#unadvertised.get(id);
    if (unadvertised !== undefined) {
      const where = `${run.name} has ${this.nameOf(id)}, which was not durable when ${unadvertised.run.name} crashed.`;
      if (this.#runs.get(actor) !== run) failure('ToldBeforeDurable', where);
      failure('DotReused', where);
    }
    this.#name(run, actor, n);
    const before = rowOf(disk.before(ROWS + path));
    const after = rowOf(disk.get(ROWS + path));
    const replaced = before.entries.filter(
      ({ n: m, actor: a }) => !after.entries.some((e) => e.n === m && e.actor === a),
    );
    const event: SimulatedEvent = {
      id,
      actor,
      n,
      run,
      batch: run.batchClosed + 1,
      path,
      entry,
      replaces: [...replaced.map(idOf), ...(run.isEphemeral ? this.#earlierWords(actor, path) : [])],
      mayBeLost: false,
      ...(this.#isCounterPath(path) ? countingOf(entry, before, replaced) : undefined),
    };
    this.#events.set(id, event);
    if (event.chain !== undefined && this.#removed.has(run.node)) this.#outsideChains.add(event.chain);
    this.onEvent?.(event);
  }

  /**
   * A leaf that reuses a writer id never received the previous holder's node record, but its clock covers those events.
   */
  #earlierWords(actor: Actor, path: Path): DotId[] {
    if (!path.startsWith(NODES)) return [];
    return [...this.#events.values()].filter((each) => each.actor === actor && each.path === path).map(({ id }) => id);
  }

  #name(run: ProcessRun, actor: Actor, n: number): void {
    const owner = this.#runs.get(actor);
    if (owner === undefined) {
      const count = (this.#actorsOfNode.get(run.name) ?? 0) + 1;
      this.#actorsOfNode.set(run.name, count);
      this.#names.set(actor, `${run.name}${count}`);
      this.#runs.set(actor, run);
      if (n !== 1) failure('DotFromNowhere', `${run.name} has event ${n} of an unknown actor.`);
    } else if (owner !== run) {
      // A leaf may reuse its own writer id, or one that another leaf has given up permanently.
      if (owner.node !== run.node && !(owner.isEphemeral && run.isEphemeral))
        failure('DotFromNowhere', `${run.name} created event ${this.name(actor)}:${n} with another node's actor.`);
      this.#runs.set(actor, run);
    }
    if (n > 1 && !this.#events.has(dotId(actor, n - 1))) {
      failure('DotSkipped', `${run.name} created ${this.name(actor)}:${n} before event ${n - 1}.`);
    }
  }

  #heard(run: ProcessRun, event: SimulatedEvent, path: Path): void {
    this.onHeard?.(run, event);
    if (path !== event.path)
      failure('DotReused', `${run.name} stores ${this.nameOf(event.id)} at a different path than its author.`);
    if (event.run.durable < event.batch) {
      failure(
        'ToldBeforeDurable',
        `${run.name} received ${this.nameOf(event.id)} before it was durable on ${event.run.name}.`,
      );
    }
  }

  #isCounterPath(path: Path): boolean {
    let is = this.#isCounter.get(path);
    if (is === undefined) {
      is = !path.startsWith(SYSTEM) && parsePath(path).type === 'counter';
      this.#isCounter.set(path, is);
    }
    return is;
  }

  /** The dots of all records on `disk` from `start` to `end`. */
  dotsUnder(disk: SimulatedDisk, start: Path, end: Path): DotId[] {
    return [...disk.range(ROWS + start, ROWS + end)].flatMap(([, value]) => rowOf(value).entries.map(idOf));
  }

  /**
   * Returns the live dots of the records that a reader sees as present. A winning *off* is live, but its record is
   * absent.
   */
  presentUnder(disk: SimulatedDisk, start: Path, end: Path): DotId[] {
    return [...disk.range(ROWS + start, ROWS + end)].flatMap(([key, value]) => {
      const { entries } = rowOf(value);
      return isPresent(key.slice(ROWS.length), entries, 0)
        ? entries.filter(({ kind }) => kind === 'live').map(idOf)
        : [];
    });
  }

  /**
   * Checks an event that no operation of the schedule requested. It may only write a system record or delete an expired
   * one. `wallMs` is the latest time that the node may assume.
   */
  checkOwnWork(event: SimulatedEvent, disk: SimulatedDisk, wallMs: number): void {
    if (event.path.startsWith(SYSTEM)) return;
    const expires = expiryOf(rowOf(disk.before(ROWS + event.path)).entries);
    if (event.entry.kind === 'ghost' && expires !== 0 && expires + this.#expiryGraceMs <= wallMs) return;
    failure(
      'UninvitedWrite',
      `${event.run.name} wrote ${this.nameOf(event.id)} unprompted to a record that has not expired.`,
    );
  }

  // ---------------------------------------------------------------- data loss

  /** Records a crash of `run`. The events of its non-durable batches never happened, and no replica may know them. */
  crashed(run: ProcessRun): void {
    for (const event of this.#events.values()) {
      if (event.run !== run || event.batch <= run.durable) continue;
      this.#unadvertised.set(event.id, event);
      this.#events.delete(event.id);
    }
  }

  /**
   * Records that a replica's clock was rolled back from `before` to `after`. `others` are the other replicas' clocks.
   */
  wentBack(before: Clock, after: Clock, others: readonly Clock[]): void {
    for (const event of this.#events.values()) {
      const { actor, n } = event;
      if (!before.has(actor, n) || after.has(actor, n) || others.some((clock) => clock.has(actor, n))) continue;
      event.mayBeLost = true;
      this.#excused.add(event.path);
    }
  }

  /**
   * Records that an operator removed a node. `others` are the other members' clocks. Members do not wait for a removed
   * node, so they may prune a counter's reset tombstone before the node returns with additions to a chain that the
   * tombstone named (decision 11).
   */
  removed(node: number, others: readonly Clock[]): void {
    this.#removed.add(node);
    for (const { run, chain, actor, n } of this.#events.values()) {
      if (run.node !== node || chain === undefined || others.some((clock) => clock.has(actor, n))) continue;
      this.#outsideChains.add(chain);
    }
  }

  cameBack(node: number): void {
    this.#removed.delete(node);
  }

  /**
   * True if a reset saw a chain that a removed node extended, so that the counter may include additions that were
   * reset.
   */
  #mayHaveComeBack(path: Path): boolean {
    if (this.#outsideChains.size === 0) return false;
    for (const { path: other, seen } of this.#events.values())
      if (other === path && seen?.some(({ chain }) => this.#outsideChains.has(chain)) === true) return true;
    return false;
  }

  /**
   * Corrupts a record on a disk. With `whole`, it also removes the record's dots from the indexes and its share from
   * the stored fingerprint, as if the writes had never happened. Dots that no other replica has may be lost
   * permanently, and the record's deletes may be undone. Returns false if the disk has no user records.
   */
  rot(disk: SimulatedDisk, index: number, how: CorruptionKind, others: readonly SimulatedDisk[]): boolean {
    const rows = [...disk.range(ROWS, ROWS_END)].filter(([key]) => !key.startsWith(SYSTEM, ROWS.length));
    const row = rows[index % Math.max(1, rows.length)];
    if (row === undefined) return false;
    const [key, bytes] = row;
    const path = key.slice(ROWS.length);
    const { entries } = rowOf(bytes);
    this.#corruptPaths.add(path);
    if (how === 'garbled') disk.put(key, GARBAGE);
    else disk.delete(key);
    const dots = dotIndexOn(disk);
    for (const entry of entries) {
      const id = idOf(entry);
      this.#corruptDots.add(id);
      if (how !== 'garbled') this.#vanished.add(id);
      if (how !== 'whole') continue;
      this.#traceless.add(id);
      dots.delete(id);
      disk.delete(TOMBSTONES + id);
    }
    dots.save();
    if (how === 'whole') {
      const sum = new Fingerprint(cheapHash, disk.get(FINGERPRINT));
      sum.change(path, rowOf(bytes), EMPTY_ROW);
      disk.put(FINGERPRINT, sum.bytes());
    }
    disk.commit();
    disk.sync();
    // A single replica cannot detect a loss that leaves no trace.
    const place = JSON.stringify(path);
    if (how !== 'whole' && entries.length > 0 && !findingsOn(disk).some((found) => found.endsWith(`at ${place}`)))
      failure('DamageUnseen', `verify did not detect that the record at ${place} is corrupt.`);
    this.checkCorruptDots(others);
    return true;
  }

  /**
   * Marks corrupted dots as permanently lost if none of `disks` has them, for example because a holder crashed before
   * they were durable.
   */
  checkCorruptDots(disks: readonly SimulatedDisk[]): void {
    for (const id of this.#corruptDots) {
      const event = this.#events.get(id) as SimulatedEvent;
      if (disks.some((disk) => this.#isOn(disk, id))) continue;
      this.#lastCopies.add(id);
      event.mayBeLost = true;
      this.#excused.add(event.path);
    }
  }

  #isOn(disk: SimulatedDisk, id: DotId): boolean {
    const { path } = this.#events.get(id) as SimulatedEvent;
    return rowOf(disk.get(ROWS + path)).entries.some((entry) => idOf(entry) === id);
  }

  // ---------------------------------------------------------------- checking

  /** Returns the expected result of the events in `clock`. */
  expect(clock: Clock): Expected {
    const live = new Set<DotId>();
    const counters = new Map<Path, bigint>();
    const chains = new Map<string, number>();
    const survivors: SimulatedEvent[] = [];
    for (const event of this.#events.values()) {
      if (!clock.has(event.actor, event.n)) continue;
      survivors.push(event);
      if (event.entry.kind === 'live') live.add(event.id);
      if (event.seen === undefined) continue;
      for (const { chain, n } of event.seen) if (n > (chains.get(chain) ?? 0)) chains.set(chain, n);
    }
    for (const { replaces } of survivors) for (const id of replaces) live.delete(id);
    for (const { path, chain, delta, n, seen } of survivors) {
      if (chain === undefined && seen === undefined) continue;
      const counts = chain !== undefined && n > (chains.get(chain) ?? 0);
      counters.set(path, (counters.get(path) ?? 0n) + (counts ? (delta as bigint) : 0n));
    }
    return { live, counters };
  }

  /** Returns the paths of the live events. */
  pathsOf({ live }: Expected): Path[] {
    return Array.from(live, (id) => (this.#events.get(id) as SimulatedEvent).path);
  }

  /**
   * Checks that `clock` has every durable event, except those that a disk may have lost, and no event lost in a crash.
   */
  checkSurvivors(clock: Clock, who: string): void {
    let known = 0;
    for (const event of this.#events.values()) {
      if (clock.has(event.actor, event.n)) known++;
      else if (!event.mayBeLost && event.run.durable >= event.batch) {
        failure('WriteLost', `${who} lacks ${this.nameOf(event.id)}, which was durable on ${event.run.name}.`);
      }
    }
    for (const { actor, n, id, run } of this.#unadvertised.values()) {
      if (clock.has(actor, n))
        failure(
          'ToldBeforeDurable',
          `The clock of ${who} has ${this.nameOf(id)}, which ${run.name} lost before it was durable.`,
        );
    }
    if (dotCountOf(clock) !== known)
      failure(
        'UnknownEvents',
        `The clock of ${who} has ${dotCountOf(clock)} events, but only ${known} of them happened.`,
      );
  }

  /**
   * Checks that the rows on `disk` match `expected` exactly. For a leaf, pass its `interests` to check only its share.
   * Without `interests`, all records are checked, including system records.
   */
  checkContents(disk: SimulatedDisk, expected: Expected, who: string, interests?: readonly string[] | null): void {
    let found = 0;
    const isShare = interests !== undefined;
    for (const [key, value] of disk.range(ROWS, ROWS_END)) {
      const path = key.slice(ROWS.length);
      if (isShare && path.startsWith(SYSTEM)) continue;
      const { entries } = rowOf(value);
      if (isShare && !isPathHeld(interests, path) && entries.length > 0)
        failure('NotItsShare', `${who} stores a record outside its prefixes.`);
      for (const entry of entries) found += this.#checkEntry(path, entry, expected, who);
      const sum = expected.counters.get(path);
      if (sum === undefined || counterValue(entries) === sum || this.#corruptPaths.has(path)) continue;
      if (!this.#excused.has(path) && !this.#mayHaveComeBack(path)) {
        failure('CounterNotExact', `A counter on ${who} is ${counterValue(entries)} but should be ${sum}.`);
      }
    }
    const wanted = isShare ? this.#share(expected.live, interests) : expected.live;
    if (found !== wanted.size) this.#checkMissing(disk, wanted, who, isShare);
  }

  #checkEntry(path: Path, entry: Entry, expected: Expected, who: string): number {
    const id = idOf(entry);
    const event = this.#events.get(id);
    if (event === undefined)
      return failure('DotFromNowhere', `${who} stores ${this.nameOf(id)}, which never happened.`);
    const { kind, time, expires, body } = event.entry;
    const same = entry.kind === kind && entry.time === time && entry.expires === expires && isSame(entry.body, body);
    if (!same || event.path !== path)
      failure('DotReused', `${who} stores ${this.nameOf(id)} with contents that its author did not write.`);
    if (kind !== 'live') return 0;
    if (expected.live.has(id)) return 1;
    // The event that replaced this dot may have been lost with the record.
    if (this.#corruptPaths.has(path)) return 0;
    return failure(
      'CameBack',
      `${who} stores ${this.nameOf(id)} as live, although ${this.#replacersOf(id)} replaced it.`,
    );
  }

  #checkMissing(disk: SimulatedDisk, wanted: ReadonlySet<DotId>, who: string, isLeaf: boolean): void {
    for (const id of wanted) {
      if (this.#isOn(disk, id) || this.#lastCopies.has(id)) continue;
      // The conditions under which a vanished record counts as deleted (docs/ARCHITECTURE.md).
      if (this.#overwritten.has(id)) continue;
      if (this.#traceless.has(id) && (isLeaf || this.hasListedLiveDots)) continue;
      // The event that removed this dot may itself have been lost, while a later event carried its effect.
      const { path } = this.#events.get(id) as SimulatedEvent;
      if (this.#excused.has(path) && this.#lostReplacers(id).length > 0) continue;
      failure('Vanished', `${who} lacks ${this.nameOf(id)}, and no surviving event replaced it.`);
    }
  }

  #share(live: ReadonlySet<DotId>, interests: readonly string[] | null): Set<DotId> {
    const share = new Set<DotId>();
    for (const id of live) {
      const { path } = this.#events.get(id) as SimulatedEvent;
      if (!path.startsWith(SYSTEM) && isPathHeld(interests, path)) share.add(id);
    }
    return share;
  }

  #lostReplacers(id: DotId): SimulatedEvent[] {
    return [...this.#events.values()].filter((event) => event.mayBeLost && event.replaces.includes(id));
  }

  #replacersOf(id: DotId): string {
    const names = [...this.#events.values()]
      .filter(({ replaces }) => replaces.includes(id))
      .map((e) => this.nameOf(e.id));
    return names.length === 0 ? 'an unknown event' : names.join(', ');
  }
}

/** The dots that are live in the rows of a disk, sorted. */
export function liveOn(disk: SimulatedDisk): DotId[] {
  const ids: DotId[] = [];
  for (const [, value] of disk.range(ROWS, ROWS_END)) {
    for (const entry of rowOf(value).entries) if (entry.kind === 'live') ids.push(idOf(entry));
  }
  return ids.sort();
}

/**
 * Counts the tombstones on a disk that can be pruned once every member has them. A counter's reset tombstone is needed
 * while its record has live additions. Reset tombstones are not counted at all without `withMarks`.
 */
export function tombstonesOf(disk: SimulatedDisk, withMarks = true, withCausalContext = true): number {
  let count = 0;
  const dots = dotIndexOn(disk);
  for (const [key] of disk.range(TOMBSTONES, TOMBSTONES_END)) {
    const id = key.slice(TOMBSTONES.length);
    const { entries, causalContext } = rowOf(disk.get(ROWS + (dots.get(id) ?? '')));
    if (!withCausalContext && causalContext !== null) continue;
    const isMark = entries.some((entry) => entry.kind === 'ghost' && entry.body.length > 0 && idOf(entry) === id);
    if (!isMark || (withMarks && !entries.some(({ kind }) => kind === 'live'))) count++;
  }
  return count;
}

/** Returns the latest expiry time on this disk that is at most `maxMs`, or 0 if there is none. */
export function latestExpiry(disk: SimulatedDisk, maxMs: number): number {
  let latest = 0;
  for (const [, value] of disk.range(ROWS, ROWS_END)) {
    const expires = expiryOf(rowOf(value).entries);
    if (expires > latest && expires <= maxMs) latest = expires;
  }
  return latest;
}

/** Derives a counter event's effect on the sum from the previous row. */
function countingOf(
  entry: Entry,
  before: Row,
  replaced: readonly Entry[],
): Pick<SimulatedEvent, 'chain' | 'delta' | 'seen'> {
  if (entry.kind === 'ghost') {
    const seen = before.entries.filter(({ kind }) => kind === 'live').map((e) => ({ chain: chainOf(e).name, n: e.n }));
    return { seen };
  }
  const { name, total } = chainOf(entry);
  const extended = replaced.find((e) => e.kind === 'live' && chainOf(e).name === name);
  return { chain: name, delta: total - (extended === undefined ? 0n : chainOf(extended).total) };
}

function chainOf(entry: Entry): { name: string; total: bigint } {
  const reader = new Reader(entry.body);
  const name = dotId(entry.actor, reader.varint());
  return { name, total: BigInt(reader.varint()) - BigInt(reader.varint()) };
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
