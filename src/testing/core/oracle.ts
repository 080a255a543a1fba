/**
 * The oracle computes the state that the simulated replicas should reach, from the events alone.
 *
 * Its only input is the writes to the simulated disks. When a dot appears on a disk and has been on no disk before, it
 * is a new event of that disk's replica. Comparing the record before and after the write shows which dots the event
 * replaced, that is, what its author had seen. This determines the result of any set of events without clocks, joins or
 * messages: a dot's value is *live* unless an event in the set replaced it. The replicas must reach that result,
 * however they synced.
 *
 * The oracle tolerates only unavoidable losses, which losses.ts lists.
 */
import { dotCountOf, type Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, type Dot, formatActor } from '../../../crdts/causality/dot.ts';
import { numberOfKey } from '../../../crdts/engine/engine.ts';
import { deletedNames } from '../../../crdts/records/deleted-names.ts';
import { isPresent } from '../../../crdts/handles/handles.ts';
import { type Path, parsePath, SYSTEM, keyPrefixOf } from '../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, ofKind, type StoredRecord, TOMBSTONE } from '../../../crdts/records/record.ts';
import { isTransferPath } from '../../../crdts/stocks/stock-path.ts';
import { counterValue, isCounterPresent } from '../../../crdts/types/counter.ts';
import { isUndoTombstone } from '../../../crdts/types/counter-undo.ts';
import { NODES } from '../../core/cluster/node-record.ts';
import type { SimulatedDisk } from './disk.ts';
import { failure } from '../kit/failure.ts';
import { isPathHeld } from './operations.ts';
import { isOn, isSame, ROW_SPACE, rowOf, ROWS, ROWS_END, TOMBSTONE_INDEX, TOMBSTONES } from './disk-records.ts';
import { type DotId, dotId, dotOf, idOf, type ProcessRun, type SimulatedEvent } from './event.ts';
import { countingOf, type Expected, expectedOf } from './expected.ts';
import { Losses } from './losses.ts';
import { MARK_SUFFIX } from '../../../crdts/deletes/mark-path.ts';

export class Oracle {
  readonly #events = new Map<DotId, SimulatedEvent>();
  readonly #runs = new Map<Actor, ProcessRun>();
  /** Actor names for traces: the node's name, and a number in order of appearance. */
  readonly #names = new Map<Actor, string>();
  readonly #actorsOfNode = new Map<string, number>();
  /** An app's purges and seeds write partial resets of counters. expected.ts knows only whole ones, so it skips these counters. */
  hasApp = false;
  readonly uncheckedCounters = new Set<Path>();
  readonly #isCounter = new Map<Path, boolean>();
  /** Events that were not durable when their node crashed. No replica may ever receive them. */
  readonly #unadvertised = new Map<DotId, SimulatedEvent>();
  /** The losses that the checks tolerate. */
  readonly losses = new Losses(this.#events);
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

  /** Fails the run if no such event has happened. */
  eventOf(id: DotId): SimulatedEvent {
    return this.#events.get(id) ?? failure('DotFromNowhere', `${this.nameOf(id)} never happened.`);
  }

  /**
   * A leaf that deletes concurrent values writes one tombstone for each (crdts/records/deleted-names.ts). The first replaces all
   * the values, and the others only name theirs. Returns the first if `event` is one of the others.
   */
  firstTombstoneOf(event: SimulatedEvent): SimulatedEvent | undefined {
    const { actor, n, path, entry } = event;
    if (entry.kind !== TOMBSTONE || event.replaces.length > 0) return undefined;
    for (let distance = 1; distance < n; distance++) {
      const earlier = this.eventOf(dotId(actor, n - distance));
      if (earlier.path !== path) return undefined;
      if (earlier.replaces.length === 0) continue;
      const replaced = earlier.replaces.map((id) => this.eventOf(id).entry);
      const names = deletedNames(path, ofKind(replaced, 'live'));
      return names[distance] === entry.expires ? earlier : undefined;
    }
    return undefined;
  }

  name(actor: Actor): string {
    return this.#names.get(actor) ?? formatActor(actor);
  }

  /** Names a dot for traces. "B2:7" is the seventh event of the second actor of node B. */
  nameOf(id: DotId): string {
    return `${this.name(id.slice(0, 8) as Actor)}:${numberOfKey(id.slice(8))}`;
  }

  isDelete(id: DotId): boolean {
    return this.#events.get(id)?.entry.kind === TOMBSTONE;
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
  rowBefore(disk: SimulatedDisk, path: Path): StoredRecord {
    return rowOf(disk.before(ROWS + path));
  }

  // ---------------------------------------------------------------- watching

  /** A key was written to the disk of `run`, or deleted from it. */
  watch(run: ProcessRun, disk: SimulatedDisk, key: string, value: Uint8Array | undefined): void {
    if (value === undefined) return this.#gone(run, disk, key);
    if (key.charCodeAt(0) !== ROW_SPACE) return;
    const path = key.slice(ROWS.length);
    const before = new Set(rowOf(disk.before(key)).entries.map(idOf));
    this.losses.written(disk, path, before, rowOf(value));
    for (const entry of rowOf(value).entries) {
      const id = idOf(entry);
      if (before.has(id)) continue;
      const event = this.#events.get(id);
      if (event === undefined) this.#happened(run, disk, entry, path);
      else if (event.run !== run) this.#heard(run, event, path);
    }
  }

  /** A tombstone leaves a record because an event replaced it or because the replica pruned it. Reports the latter. */
  #gone(run: ProcessRun, disk: SimulatedDisk, key: string): void {
    if (key.charCodeAt(0) !== TOMBSTONE_INDEX || this.onDrop === undefined) return;
    const event = this.#events.get(key.slice(TOMBSTONES.length));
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
    const isReset = this.hasApp && entry.kind === TOMBSTONE && this.#isCounterPath(path);
    if (isReset && (isCounterPresent(after.entries) || isUndoTombstone(entry))) this.uncheckedCounters.add(path);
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
    this.losses.happened(event);
    this.onEvent?.(event);
  }

  /**
   * Returns the earlier events of `actor` at `path`, if that is a node record (node-record.ts). A leaf that reuses a
   * writer id never received the record of the run that had the id before, but its clock covers those events. So its
   * write replaces them, although its disk does not show that.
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
   * Checks an event that no operation of the schedule requested. It may only write a system record, move a share of a
   * stock, delete an expired record, or repair or purge a deleted row. `wallMs` is the latest time that the node may assume.
   */
  checkOwnWork(event: SimulatedEvent, disk: SimulatedDisk, wallMs: number): void {
    if (event.path.startsWith(SYSTEM) || isTransferPath(event.path)) return;
    const expires = expiryOf(rowOf(disk.before(ROWS + event.path)).entries);
    if (event.entry.kind === TOMBSTONE && expires !== 0 && expires + this.#expiryGraceMs <= wallMs) return;
    const mark = keyPrefixOf(event.path) + MARK_SUFFIX;
    if ([...this.#events.values()].some((each) => each !== event && each.path === mark)) return;
    failure(
      'UninvitedWrite',
      `${event.run.name} wrote ${this.nameOf(event.id)} unprompted to a record that has not expired.`,
    );
  }

  // ---------------------------------------------------------------- crashes

  /** Records a crash of `run`. The events of its non-durable batches never happened, and no replica may know them. */
  crashed(run: ProcessRun): void {
    for (const event of this.#events.values()) {
      if (event.run !== run || event.batch <= run.durable) continue;
      this.#unadvertised.set(event.id, event);
      this.#events.delete(event.id);
    }
  }

  // ---------------------------------------------------------------- checking

  /** Returns the expected result of the events in `clock`. */
  expect(clock: Clock): Expected {
    return expectedOf(this.#events.values(), clock);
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
   * Checks a settled member that reports per-record causal context. `context` has those of its dots that the clock lacks.
   * Each must be an event that was lost for good.
   */
  checkCausalContext(context: Clock, who: string): void {
    if (context.isEmpty)
      failure('ResidueLeft', `${who} reports per-record causal context, but its clock covers all of it.`);
    context.forEach((actor, from, to) => {
      for (let n = from; n <= to; n++) {
        const id = dotId(actor, n);
        if (this.#events.get(id)?.mayBeLost !== true)
          failure('ResidueLeft', `${who} still has ${this.nameOf(id)} in a per-record causal context after settling.`);
      }
    });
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
      const sum = this.uncheckedCounters.has(path) ? undefined : expected.counters.get(path);
      if (sum === undefined || counterValue(entries) === sum || this.losses.excusesCounter(path)) continue;
      failure('CounterNotExact', `A counter on ${who} is ${counterValue(entries)} but should be ${sum}.`);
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
    if (this.losses.excusesReturn(path)) return 0;
    return failure(
      'CameBack',
      `${who} stores ${this.nameOf(id)} as live, although ${this.#replacersOf(id)} replaced it.`,
    );
  }

  #checkMissing(disk: SimulatedDisk, wanted: ReadonlySet<DotId>, who: string, isLeaf: boolean): void {
    for (const id of wanted) {
      const event = this.#events.get(id) as SimulatedEvent;
      if (isOn(disk, event) || this.losses.excusesAbsence(event, isLeaf)) continue;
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

  #replacersOf(id: DotId): string {
    const names = [...this.#events.values()]
      .filter(({ replaces }) => replaces.includes(id))
      .map((e) => this.nameOf(e.id));
    return names.length === 0 ? 'an unknown event' : names.join(', ');
  }
}
