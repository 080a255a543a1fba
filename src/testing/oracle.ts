/**
 * The oracle: what must be, worked out from the events alone.
 *
 * It watches every simulated disk, and that is all it knows: a dot that appears in a dot index for the first time in this
 * world is an event of the replica that owns the disk, and the row that was there before says what the event replaced, that
 * is, what its author had seen. From this follows what any set of events comes to (a live dot, unless an event of the set
 * replaced it), with no clocks, joins or messages involved. Whatever way the replicas found there, they must arrive at it.
 *
 * A counter is worth the sum of what was added, less the additions that a surviving reset had seen. "Seen" is meant
 * literally: the chains that stood in its author's record.
 *
 * What no one can be blamed for, and nothing beyond it: an event that was not durable when its node crashed must vanish
 * without a trace; one that a disk lost after it was durable (a restored backup, power gone under `relaxed`) may survive or
 * not, and only if no other replica had it at that moment. Of an event that is gone so, a later event of the same record
 * may still carry the effect (it replaced it, and whoever has the later one knows that), and so its removals may outlive it.
 */
import { Reader } from '../../crdts/bytes.ts';
import { dotCountOf, type Clock } from '../../crdts/clock.ts';
import { type Actor, type Dot, formatActor } from '../../crdts/dot.ts';
import { DotIndex } from '../../crdts/dot-index.ts';
import { Engine, numberOfKey } from '../../crdts/engine.ts';
import { isPresent } from '../../crdts/handles.ts';
import { type Path, parsePath, SYSTEM } from '../../crdts/path.ts';
import { EMPTY_ROW, type Entry, expiryOf, readRow, type Row } from '../../crdts/record.ts';
import { counterValue } from '../../crdts/types/counter.ts';
import { NODES } from '../cluster/identity.ts';
import { verify } from '../inspect/verify.ts';
import { Fingerprint } from '../repair/fingerprint.ts';
import type { SimulatedDisk } from './disk.ts';
import { failure } from './failure.ts';
import { isPathHeld } from './operations.ts';
import { cheapHash } from './random.ts';

/** A dot as one string, as `keyOfDot` makes it. */
export type DotId = string;

/** One process of one node: from its start to its end. */
export interface ProcessRun {
  readonly node: number;
  readonly name: string;
  /** The store ends with it. */
  readonly isEphemeral: boolean;
  /** Batches closed, and batches that the replica was told are durable. */
  batchClosed: number;
  durable: number;
  /** The wall time of the call that is under way, for what expires. */
  wallMs: number;
}

/** Additions of one chain, up to one event. */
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
  /** Of a counter's addition. */
  readonly chain?: string;
  readonly delta?: bigint;
  /** Of a counter's reset. */
  readonly seen?: readonly ChainSeen[];
  /** A disk lost it after it was durable, and no other replica had it then: it may be gone. */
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

/** As `keyOfNumber` writes it, which is hot here. */
export function dotId(actor: Actor, n: number): DotId {
  if (n < 0x100) return `${actor}\x01${String.fromCharCode(n)}`;
  let text = '';
  for (let rest = n; rest >= 1; rest = Math.floor(rest / 256)) text = String.fromCharCode(rest % 256) + text;
  return actor + String.fromCharCode(text.length) + text;
}

const dotOf = (id: DotId): Dot => ({ actor: id.slice(0, 8) as Actor, n: numberOfKey(id.slice(8)) });

const GARBAGE = Uint8Array.of(0xff);

const dotIndexOn = (disk: SimulatedDisk): DotIndex => new DotIndex(disk, (letter) => letter + '\0'.repeat(SHARD_BYTES));

/** What `verify` says of a disk. */
export function findingsOn(disk: SimulatedDisk): string[] {
  const verifying = verify(disk, new Engine(disk), cheapHash);
  for (;;) {
    const { done, value } = verifying.next();
    if (done) return value.findings.map(({ what, path }) => `${what} at ${JSON.stringify(path)}`);
  }
}

/** Of what a disk has garbled nothing is left. */
const rowOf = (bytes: Uint8Array | undefined): Row =>
  bytes === undefined || isSame(bytes, GARBAGE) ? EMPTY_ROW : readRow(new Reader(bytes));

/** What becomes of a record: the record alone is gone, it is gone with all that is derived from it, or its bytes are nonsense. */
export type Rot = 'row' | 'whole' | 'garbled';

/** What a set of events comes to. */
export interface Expected {
  /** The dots that are live. */
  readonly live: ReadonlySet<DotId>;
  readonly counters: ReadonlyMap<Path, bigint>;
}

export class Oracle {
  readonly #events = new Map<DotId, SimulatedEvent>();
  readonly #runs = new Map<Actor, ProcessRun>();
  /** Actors by the order of their appearance, per node: their names in stories. */
  readonly #names = new Map<Actor, string>();
  readonly #actorsOfNode = new Map<string, number>();
  readonly #isCounter = new Map<Path, boolean>();
  /** Events that were not durable when their node crashed: nobody may ever hear of them. */
  readonly #unadvertised = new Map<DotId, SimulatedEvent>();
  /** Wherever a disk has gone back: records of which a durable event may be lost. */
  readonly #excused = new Set<Path>();
  /** Records that a disk lost, the dots in them, and those of the dots that nobody else held then, or does not any more. */
  readonly #rotten = new Map<Path, { readonly known: Clock }>();
  readonly #rotted = new Set<DotId>();
  readonly #traceless = new Set<DotId>();
  /** Of what is lost without a trace, its holder may tell others in a slow round that it is dead, before anybody has noticed. */
  mayRotSpread = false;
  readonly #rottenDots = new Set<DotId>();
  /** Nodes that are removed, and the chains that they went on with and nobody who stayed had heard of (decision 11). */
  readonly #removed = new Set<number>();
  readonly #outsideChains = new Set<string>();
  readonly #expiryGraceMs: number;
  /** Told of every event, for stories. */
  onEvent: ((event: SimulatedEvent) => void) | undefined;
  /** Told of every ghost that its holder drops. */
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

  /** True when a disk went back on events that no other replica had. */
  get hasExcuses(): boolean {
    return this.#excused.size > 0;
  }

  /** A disk may have lost a durable event of this record that no other replica had. */
  isExcused(path: Path): boolean {
    return this.#excused.has(path);
  }

  name(actor: Actor): string {
    return this.#names.get(actor) ?? formatActor(actor);
  }

  /** "B2:7": the seventh event of the second actor of node B. */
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

  /** The dots of the events that replaced one. */
  replacersOf(id: DotId): Dot[] {
    return [...this.#events.values()].filter(({ replaces }) => replaces.includes(id));
  }

  /** The record as it was before the latest write that is not durable. */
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
    for (const entry of rowOf(value).entries) {
      const id = idOf(entry);
      if (before.has(id)) continue;
      const event = this.#events.get(id);
      if (event === undefined) this.#happened(run, disk, entry, path);
      else if (event.run !== run) this.#heard(run, event, path);
    }
  }

  /** A ghost leaves a record either because an event replaced it, or because its holder drops it. */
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

  /** The write call of `run` answered with this dot: it must name an event of that call, `from` its number among all. */
  answered(run: ProcessRun, actor: Actor, n: number, from: number): void {
    const event = this.#events.get(dotId(actor, n));
    if (event === undefined || event.run !== run || event.batch !== run.batchClosed + 1) {
      failure('DotReused', `${run.name} names a new event ${this.name(actor)}:${n}, which is an older one, or none`);
    }
    if (this.#events.size <= from) failure('DotReused', `${run.name} answered with an event that did not happen now`);
  }

  #happened(run: ProcessRun, disk: SimulatedDisk, entry: Entry, path: Path): void {
    const { actor, n } = entry;
    const id = idOf(entry);
    const unadvertised = this.#unadvertised.get(id);
    if (unadvertised !== undefined) {
      const where = `${run.name} has ${this.nameOf(id)}, which was not durable when ${unadvertised.run.name} crashed`;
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

  /** Who goes on in another's seat was never sent that one's node record, and has seen its events all the same. */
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
      if (n !== 1) failure('DotFromNowhere', `${run.name} has event ${n} of an actor that nobody has heard of`);
    } else if (owner !== run) {
      // A leaf may go on in the seat that it has left, or that another has left for good.
      if (owner.node !== run.node && !(owner.isEphemeral && run.isEphemeral))
        failure('DotFromNowhere', `${run.name} made up event ${this.name(actor)}:${n}`);
      this.#runs.set(actor, run);
    }
    if (n > 1 && !this.#events.has(dotId(actor, n - 1))) {
      failure('DotSkipped', `${run.name} names ${this.name(actor)}:${n} before ${n - 1}`);
    }
  }

  #heard(run: ProcessRun, event: SimulatedEvent, path: Path): void {
    if (path !== event.path)
      failure('DotReused', `${run.name} holds ${this.nameOf(event.id)} at another path than its author`);
    if (event.run.durable < event.batch) {
      failure(
        'ToldBeforeDurable',
        `${run.name} was told of ${this.nameOf(event.id)} before it was durable at ${event.run.name}`,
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

  /** The live ones of what is there to a reader: an *off* that wins is live, and there is nothing. */
  presentUnder(disk: SimulatedDisk, start: Path, end: Path): DotId[] {
    return [...disk.range(ROWS + start, ROWS + end)].flatMap(([key, value]) => {
      const { entries } = rowOf(value);
      return isPresent(key.slice(ROWS.length), entries, 0)
        ? entries.filter(({ kind }) => kind === 'live').map(idOf)
        : [];
    });
  }

  /**
   * An event that no operation of the schedule asked for may only remove what has expired, or say who a node is. `wallMs`: the latest time that its node may go
   * by.
   */
  checkOwnWork(event: SimulatedEvent, disk: SimulatedDisk, wallMs: number): void {
    if (event.path.startsWith(SYSTEM)) return;
    const expires = expiryOf(rowOf(disk.before(ROWS + event.path)).entries);
    if (event.entry.kind === 'ghost' && expires !== 0 && expires + this.#expiryGraceMs <= wallMs) return;
    failure(
      'UninvitedWrite',
      `${event.run.name} wrote ${this.nameOf(event.id)} by itself to a record that has not expired`,
    );
  }

  // ---------------------------------------------------------------- what disks lose

  /** `run` has crashed: events of its batches that are not durable never happened, and must not be known to anyone. */
  crashed(run: ProcessRun): void {
    for (const event of this.#events.values()) {
      if (event.run !== run || event.batch <= run.durable) continue;
      this.#unadvertised.set(event.id, event);
      this.#events.delete(event.id);
    }
  }

  /** The clock of a replica went from `before` back to `after`; `others` are the clocks of all other replicas. */
  wentBack(before: Clock, after: Clock, others: readonly Clock[]): void {
    for (const event of this.#events.values()) {
      const { actor, n } = event;
      if (!before.has(actor, n) || after.has(actor, n) || others.some((clock) => clock.has(actor, n))) continue;
      event.mayBeLost = true;
      this.#excused.add(event.path);
    }
  }

  /**
   * An operator removed a node: the clocks of the other members are `others`. Nobody waits for it any more, so whoever resets
   * a counter may have forgotten the mark by the time it comes back with additions to a chain that the mark named: decision 11.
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

  /** True when a reset saw a chain that a removed node went on with: the counter may be worth more than it should. */
  #mayHaveComeBack(path: Path): boolean {
    if (this.#outsideChains.size === 0) return false;
    for (const { path: other, seen } of this.#events.values())
      if (other === path && seen?.some(({ chain }) => this.#outsideChains.has(chain)) === true) return true;
    return false;
  }

  /**
   * Takes a record off a disk. If `whole`, also its dots off the indexes, and its share off the stored fingerprint: the
   * disk is as if these writes had never been. What nobody else holds of the record may be gone for good, and what it said
   * was deleted may come undone. `known`: the clock on that disk. False when there is no record to take.
   */
  rot(disk: SimulatedDisk, known: Clock, index: number, how: Rot, others: readonly SimulatedDisk[]): boolean {
    const rows = [...disk.range(ROWS, ROWS_END)].filter(([key]) => !key.startsWith(SYSTEM, ROWS.length));
    const row = rows[index % Math.max(1, rows.length)];
    if (row === undefined) return false;
    const [key, bytes] = row;
    const path = key.slice(ROWS.length);
    const { entries } = rowOf(bytes);
    if (!this.#rotten.has(path)) this.#rotten.set(path, { known });
    if (how === 'garbled') disk.put(key, GARBAGE);
    else disk.delete(key);
    const dots = dotIndexOn(disk);
    for (const entry of entries) {
      const id = idOf(entry);
      this.#rotted.add(id);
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
    // What leaves no trace at all is what no single copy can know.
    const place = JSON.stringify(path);
    if (how !== 'whole' && entries.length > 0 && !findingsOn(disk).some((found) => found.endsWith(`at ${place}`)))
      failure('DamageUnseen', `verify does not find that the record at ${place} is damaged`);
    this.checkRot(others);
    return true;
  }

  /** What a disk lost to rot, and none of these has any more, is gone for good: another crashed before it was durable there. */
  checkRot(disks: readonly SimulatedDisk[]): void {
    for (const id of this.#rotted) if (!disks.some((disk) => this.#isOn(disk, id))) this.#rottenDots.add(id);
  }

  #isOn(disk: SimulatedDisk, id: DotId): boolean {
    const { path } = this.#events.get(id) as SimulatedEvent;
    return rowOf(disk.get(ROWS + path)).entries.some((entry) => idOf(entry) === id);
  }

  // ---------------------------------------------------------------- judging

  /** What the events of `clock` come to. */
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

  /** Where those events are that live. */
  pathsOf({ live }: Expected): Path[] {
    return Array.from(live, (id) => (this.#events.get(id) as SimulatedEvent).path);
  }

  /** All durable events are in `clock`, but for those that a disk may have lost; and none that was never told is. */
  checkSurvivors(clock: Clock, who: string): void {
    let known = 0;
    // A replica that finds events lost forgets what it does not hold, also what only it had ever heard of: events that were
    // replaced, and deletes that were forgotten before.
    // And of what a rotten disk lost, the other that had it may have crashed before it was durable there.
    const forgotten = new Set(this.#rottenDots);
    if (this.#rotten.size > 0) {
      for (const { id, entry, replaces } of this.#events.values())
        for (const gone of entry.kind === 'ghost' ? [id, ...replaces] : replaces) forgotten.add(gone);
    }
    for (const event of this.#events.values()) {
      if (clock.has(event.actor, event.n)) known++;
      else if (!forgotten.has(event.id) && !event.mayBeLost && event.run.durable >= event.batch) {
        failure('WriteLost', `${who} lacks ${this.nameOf(event.id)}, which was durable at ${event.run.name}`);
      }
    }
    for (const { actor, n, id, run } of this.#unadvertised.values()) {
      if (clock.has(actor, n))
        failure('ToldBeforeDurable', `${who} claims ${this.nameOf(id)}, which ${run.name} lost, told to nobody`);
    }
    if (dotCountOf(clock) !== known)
      failure('UnknownEvents', `the clock of ${who} has ${dotCountOf(clock)} events, of which ${known} happened`);
  }

  /**
   * The rows on `disk` are what is expected: exactly, or exactly the share of a leaf with `interests` (undefined: all,
   * system records included).
   */
  checkContents(disk: SimulatedDisk, expected: Expected, who: string, interests?: readonly string[] | null): void {
    let found = 0;
    const isShare = interests !== undefined;
    for (const [key, value] of disk.range(ROWS, ROWS_END)) {
      const path = key.slice(ROWS.length);
      if (isShare && path.startsWith(SYSTEM)) continue;
      const { entries } = rowOf(value);
      if (isShare && !isPathHeld(interests, path) && entries.length > 0)
        failure('NotItsShare', `${who} holds a record outside its prefixes`);
      for (const entry of entries) found += this.#checkEntry(path, entry, expected, who);
      const sum = expected.counters.get(path);
      if (sum === undefined || counterValue(entries) === sum || this.#rotten.size > 0) continue;
      if (!this.#excused.has(path) && !this.#mayHaveComeBack(path)) {
        failure('CounterNotExact', `a counter at ${who} is ${counterValue(entries)} and must be ${sum}`);
      }
    }
    const wanted = isShare ? this.#share(expected.live, interests) : expected.live;
    if (found !== wanted.size) this.#checkMissing(disk, wanted, who);
  }

  #checkEntry(path: Path, entry: Entry, expected: Expected, who: string): number {
    const id = idOf(entry);
    const event = this.#events.get(id);
    if (event === undefined) return failure('DotFromNowhere', `${who} holds ${this.nameOf(id)}, which never happened`);
    const { kind, time, expires, body } = event.entry;
    const same = entry.kind === kind && entry.time === time && entry.expires === expires && isSame(entry.body, body);
    if (!same || event.path !== path)
      failure('DotReused', `${who} holds ${this.nameOf(id)} with contents that its author did not give it`);
    if (kind !== 'live') return 0;
    if (expected.live.has(id)) return 1;
    // A replica that finds events lost forgets all that it no longer holds, what was replaced included: that may be undone.
    if (this.#rotten.size > 0) return 0;
    return failure('CameBack', `${who} holds ${this.nameOf(id)} live, although ${this.#replacersOf(id)} replaced it`);
  }

  #checkMissing(disk: SimulatedDisk, wanted: ReadonlySet<DotId>, who: string): void {
    for (const id of wanted) {
      if (this.#isOn(disk, id) || this.#rottenDots.has(id)) continue;
      if (this.mayRotSpread && this.#traceless.has(id)) continue;
      if (this.#isOverRot((this.#events.get(id) as SimulatedEvent).path)) continue;
      // The removal that reached this record may have been lost itself, with its effect handed on by a later event.
      const { path } = this.#events.get(id) as SimulatedEvent;
      if (this.#excused.has(path) && this.#lostReplacers(id).length > 0) continue;
      failure('Vanished', `${who} lacks ${this.nameOf(id)}, and no event that survives replaced it`);
    }
  }

  /** Whoever lost a record and then hears of a new one there says by it that the lost dots were replaced. */
  #isOverRot(path: Path): boolean {
    const rot = this.#rotten.get(path);
    if (rot === undefined) return false;
    for (const event of this.#events.values())
      if (event.path === path && !rot.known.has(event.actor, event.n)) return true;
    return false;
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
    return names.length === 0 ? 'nothing known' : names.join(', ');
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
 * How many ghosts a disk holds that nobody can need once every member has them. A counter's mark is needed as long as
 * additions that it bears on are there; without `withMarks` marks do not count at all.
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

/** The latest time, `maxMs` or before, at which a record on this disk expires; 0 when none does. */
export function latestExpiry(disk: SimulatedDisk, maxMs: number): number {
  let latest = 0;
  for (const [, value] of disk.range(ROWS, ROWS_END)) {
    const expires = expiryOf(rowOf(value).entries);
    if (expires > latest && expires <= maxMs) latest = expires;
  }
  return latest;
}

/** What an event at a counter means for its sum, from the row before it. */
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
