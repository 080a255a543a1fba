/**
 * The history of a leaf's unsent events, from which upload.ts sends each batch as it was written.
 *
 * Most of that history needs no storage. An event that is still held is found through the dot index, and the events of
 * one batch have one timestamp (src/core/replica/writing.ts). Only this is stored, in the commit of the write that causes it:
 *
 *     o dot → event     an unsent event that a later one has replaced. A long payload is a difference from the later one
 *     p dot → dots      what this event replaced beside an unsent one. The earlier event's record must not remove them
 *     q     → position  the events before it are sent. A second position is that of the last overflow
 *
 * An event is forgotten once all connected members have it. Beyond `bytesMax`, the history *overflows*: the replaced
 * events so far are *dropped*, and the upload sends what is left of each batch. No current value is lost.
 */
import { type Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, clockOf, dotsOf } from '../../../../crdts/causality/clock.ts';
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import type { Decision, Edit } from '../../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import {
  type Entry,
  NO_BYTES,
  readStoredRecord,
  without,
  writeStoredRecord,
} from '../../../../crdts/records/record.ts';
import { dotOfKey, keyOfDot } from '../../../../crdts/records/records.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { Timestamp } from '../../../../crdts/causality/timestamp.ts';
import { NODES } from '../../cluster/node-record.ts';
import { readChecksummed } from '../checksummed.ts';
import type { Core } from '../core.ts';
import { ConfirmedState } from './confirmed.ts';
import { Dependencies } from './dependencies.ts';
import { diff, patch } from './diff.ts';
import { Overwrites } from './overwrites.ts';
import { OwnRuns } from './own-runs.ts';
import { Unvalidated } from './unvalidated.ts';

/** About 70,000 keystrokes into rows. A page holds its whole store in memory. */
export const HISTORY_BYTES_MAX = 16 * 2 ** 20;

const REPLACED = 'h\0\0o';
const SPARED = 'h\0\0p';
const START = 'h\0\0q';

/** A shorter payload is stored whole. */
const DIFF_BYTES_MIN = 32;
/** Reading a difference reads the later payloads up to a whole one: on average at most this many, or this many bytes. */
const CHAIN_LENGTH = 128;
const CHAIN_BYTES = 4 * 2 ** 20;

/** The path of an event that the leaf's token has stopped allowing. Only its timestamp is kept. */
export const WITHHELD_PATH: Path = '';

export interface Replaced {
  readonly path: Path;
  /** Its body may be a difference. `History.entryOf` restores it. */
  readonly entry: Entry;
  /** The length of its payload. */
  readonly size: number;
  /** The event that replaced it. */
  readonly by: Dot;
}

interface Spared {
  readonly by: Dot;
  readonly dots: Clock;
}

const writer = new Writer();

export class History {
  readonly runs: OwnRuns;
  readonly confirmed: ConfirmedState;
  /** Set by the leaf's role: whether this event is known to be refused or withheld. */
  isListedAsUnsaved: (dot: Dot) => boolean = () => false;
  readonly dependencies: Dependencies;
  readonly unvalidated: Unvalidated;
  readonly overwrites = new Overwrites();
  readonly #core: Core;
  readonly #bytesMax: number;
  /** Null if the store has not recorded it. All events count as unsent then. */
  #start: Dot | null;
  /** The position at which the history last exceeded its limit. */
  #overflow: Dot | null;
  #isStartSaved = true;
  /** Counted on first use. */
  #bytes: number | undefined;
  readonly #spared = new Map<Path, Spared[]>();

  constructor(core: Core, bytesMax: number) {
    const { store } = core.engine;
    this.runs = new OwnRuns(core);
    this.#core = core;
    this.#bytesMax = bytesMax;
    this.dependencies = new Dependencies(store, this.runs, (dots) => this.#inDoubt(dots));
    this.unvalidated = new Unvalidated(core.engine, this.runs);
    [this.#start, this.#overflow] = readChecksummed(store.get(START), readPositions) ?? [null, null];
    this.confirmed = new ConfirmedState(store, this.runs, bytesMax, this.#start);
    for (const [key, value] of store.range(SPARED, endOfKeys(SPARED)))
      readChecksummed(value, (reader) => this.#spare(reader.byteStringBlob(), dotAt(key), Clock.read(reader)));
  }

  // ---------------------------------------------------------------- writing

  /** Like `Engine.apply`, and keeps the unsent events that the edit replaces. */
  apply(edit: Edit, time: Timestamp): Dot | null {
    this.runs.noteWriter();
    let before: readonly Entry[] = [];
    let decision = null as Decision | null;
    const decide: Edit['decide'] = (seen, dot) => (decision = edit.decide((before = seen), dot));
    const dot = this.#core.engine.apply({ ...edit, decide }, time);
    if (dot !== null) this.#saveStart();
    if (dot !== null && decision !== null && before.length > decision.keep.length) {
      if (!edit.isOwnOnly) this.overwrites.add(dot, without(before, decision.keep));
      this.#keep(edit.path, before, decision, dot);
    }
    return dot;
  }

  /** Like `Engine.addRow`. A new row replaces nothing. */
  addRow(...values: Parameters<Core['engine']['addRow']>): void {
    this.runs.noteWriter();
    this.#core.engine.addRow(...values);
    this.#saveStart();
  }

  #keep(path: Path, before: readonly Entry[], { keep, body }: Decision, by: Dot): void {
    const unsent = before.filter((entry) => this.#isUnsent(entry));
    const replaced = without(before, keep);
    // The history has the others in less room, until `#keepConfirmed` passes them on.
    const pending = unsent.filter((entry) => this.confirmed.isPending(entry));
    for (const entry of without(replaced, pending)) this.confirmed.keep(path, entry, by);
    if (unsent.length === 0) return;
    for (const entry of without(unsent, keep)) {
      const difference = mayBeDifference(entry) ? diff(body, entry.body) : entry.body;
      const stored = difference.length < entry.body.length ? { ...entry, body: difference } : entry;
      this.#putReplaced({ path, entry: stored, size: entry.body.length, by });
    }
    const dots = clockOf(unsent.length === 1 ? without(replaced, unsent) : replaced);
    if (!dots.isEmpty) {
      this.#spare(path, by, dots);
      writer.reset().byteStringBlob(path);
      dots.write(writer);
      this.#put(keyAt(SPARED, by));
    }
    if (this.byteCount > this.#bytesMax) this.sweep();
    if (this.byteCount <= this.#bytesMax) return;
    this.#core.count('upload: history full');
    this.#core.log('warn', 'too many unsent changes; their batches may reach a member in parts');
    this.#drop();
  }

  /** An actor's first batch needs its node record, so the replaced ones stay while they take at most half the room. */
  #drop(): void {
    const { store } = this.#core.engine;
    this.confirmed.giveUp();
    const kept: Replaced[] = [];
    let bytes = 0;
    for (const [key, value] of store.range(REPLACED, SPARED)) {
      if (!readChecksummed(value, (reader) => reader.byteStringBlob().startsWith(NODES))) continue;
      kept.push(readChecksummed(Uint8Array.from(value), readReplaced) as Replaced);
      bytes += key.length + value.length;
    }
    this.#deleteRange(REPLACED, START);
    this.#spared.clear();
    this.#bytes = 0;
    for (const event of bytes > this.#bytesMax / 2 ? [] : kept) this.#putReplaced(event);
    this.#overflow = this.runs.end;
    this.#start ??= this.runs.start;
    this.#isStartSaved = false;
    this.#saveStart();
    this.dependencies.overflowed((dot) => this.#isHeld(dot));
  }

  #isHeld({ actor, n }: Dot): boolean {
    return this.#core.engine.pathOf(actor, n) !== null;
  }

  /** The unsent events before the last overflow. Some of them are dropped. */
  get overflowed(): Clock {
    const { runs } = this;
    return this.#overflow === null ? new Clock() : runs.allFrom(this.#start).minus(runs.allFrom(this.#overflow));
  }

  #inDoubt(dots: Clock): Clock {
    const { overflowed } = this;
    for (const dot of dotsOf(dots.intersect(overflowed)))
      if (!this.#isHeld(dot) && this.replaced(dot) === null) return overflowed;
    return new Clock();
  }

  #isUnsent(dot: Dot): boolean {
    if (!this.runs.has(dot.actor) || (this.#start !== null && this.runs.isBefore(dot, this.#start))) return false;
    const links = [...this.#core.memberLinks].filter(({ isReady }) => isReady);
    return links.length === 0 || links.some(({ peer }) => !peer.has(dot.actor, dot.n));
  }

  #spare(path: Path, by: Dot, dots: Clock): void {
    addToGroup(this.#spared, path, { by, dots });
  }

  #putReplaced({ path, entry, size, by }: Replaced): void {
    writer.reset().byteStringBlob(path);
    writer.varint(size);
    writeDot(by);
    writeStoredRecord(writer, { entries: [entry], causalContext: null });
    this.#put(keyAt(REPLACED, entry));
  }

  /** Stores what `writer` holds, after its checksum. */
  #put(key: Key): void {
    const { store } = this.#core.engine;
    const bytes = this.byteCount;
    const content = writer.finish();
    writer.reset().varint(crc32(content));
    writer.bytes(content);
    if (key !== START) this.#bytes = bytes + key.length + writer.length;
    store.put(key, writer.finish());
  }

  /** The stored size of the history. */
  get byteCount(): number {
    if (this.#bytes !== undefined) return this.#bytes;
    let bytes = 0;
    for (const [key, value] of this.#core.engine.store.range(REPLACED, START)) bytes += key.length + value.length;
    return (this.#bytes = bytes);
  }

  /** Erases the payloads of the unsent events at forbidden paths. Call it before their records are emptied. */
  withhold(isAllowed: (path: Path) => boolean): void {
    const { engine } = this.#core;
    this.confirmed.giveUp();
    const isForbidden = (path: Path): boolean => path !== WITHHELD_PATH && !path.startsWith(SYSTEM) && !isAllowed(path);
    const held = engine
      .walk(this.runs.allFrom(this.#start), Infinity)
      .flatMap((dot) => (isForbidden(dot.path) && engine.storedEntry(dot.path, dot)) || []);
    const replaced = [...engine.store.range(REPLACED, SPARED)]
      .flatMap(([, value]) => readChecksummed(value, readReplaced) ?? [])
      .filter(({ path }) => isForbidden(path));
    for (const entry of [...held, ...replaced.map((each) => each.entry)])
      this.#putReplaced({ path: WITHHELD_PATH, entry: { ...entry, body: NO_BYTES }, size: 0, by: entry });
    for (const path of this.#spared.keys()) if (isForbidden(path)) this.#forgetSpared(path, () => true);
    this.#bytes = undefined;
  }

  // ---------------------------------------------------------------- forgetting

  /** Confirms the leaf's events up to the first one in `undecided` (confirmed.ts). */
  confirm(undecided: Clock): void {
    this.#keepConfirmed(this.confirmed.confirm(undecided));
  }

  /** Passes on those of these events that a pending one has replaced. They are part of the confirmed state, or soon will be. */
  #keepConfirmed(events: Clock): void {
    const { confirmed } = this;
    if (this.byteCount === 0 || !confirmed.hasPending || !confirmed.isExact) return;
    const found: (Replaced | null)[] = [];
    events.forEach((actor, from, to) => {
      const range = [keyAt(REPLACED, { actor, n: from }), keyAt(REPLACED, { actor, n: to + 1 })] as const;
      for (const [, value] of this.#core.engine.store.range(...range))
        found.push(readChecksummed(Uint8Array.from(value), readReplaced));
    });
    const payloads = new Map<string, Uint8Array>();
    for (const event of found) {
      if (event !== null && (!confirmed.isPending(event.by) || this.isListedAsUnsaved(event.entry))) continue;
      const entry = event && this.entryOf(event, payloads);
      if (event === null || entry === null) return confirmed.giveUp();
      confirmed.keep(event.path, entry, event.by);
    }
  }

  /** Forgets the events that all connected members have. */
  sweep(): void {
    const { runs } = this;
    // With equal clocks, the leaf has caught up before the member's `ask` makes the link ready.
    const links = [...this.#core.memberLinks].filter(({ state }) => state === 'ready');
    let first = runs.end;
    for (const { peer } of links) {
      const lacking = runs.firstLacking(peer, this.#start);
      if (lacking !== null && first !== null && runs.isBefore(lacking, first)) first = lacking;
    }
    // Until its notice is here, an undo may still come to depend on a refused batch by a dropped event.
    const awaitsNotice = links.some(({ refusalDots }) => refusalDots && !this.#core.engine.clock.contains(refusalDots));
    if (links.length > 0 && (!awaitsNotice || this.overflowed.isEmpty)) this.#forgetBefore(first);
  }

  #forgetBefore(position: Dot | null): void {
    const { runs } = this;
    const start = this.#start;
    if (position === null || (start !== null && !runs.isBefore(start, position))) return;
    const bytes = this.byteCount;
    const isOld = (dot: Dot): boolean => runs.isBefore(dot, position);
    // The actors of the later events are skipped whole. Those of an earlier node id are not listed, and so count as old.
    let from = REPLACED;
    const later = runs.allFrom(position);
    this.#keepConfirmed(this.confirmed.pending.minus(later));
    for (const actor of [...later.actors()].sort()) {
      this.#deleteRange(from, keyAt(REPLACED, { actor, n: actor === position.actor ? position.n : 0 }));
      from = endOfKeys(REPLACED + actor);
    }
    this.#deleteRange(from, SPARED);
    for (const path of this.#spared.keys()) this.#forgetSpared(path, isOld);
    this.dependencies.forgetBefore(position);
    this.#start = position;
    if (this.#overflow !== null && !runs.isBefore(position, this.#overflow)) this.#overflow = null;
    this.#isStartSaved = false;
    if (this.byteCount < bytes) this.#saveStart();
  }

  /** It goes with other writes. A commit of its own would cost each online write a second one. */
  #saveStart(): void {
    if (this.#isStartSaved || this.#start === null) return;
    this.#isStartSaved = true;
    writer.reset();
    writeDot(this.#start);
    if (this.#overflow !== null) writeDot(this.#overflow);
    this.#put(START);
  }

  #forgetSpared(path: Path, isIncluded: (by: Dot) => boolean): void {
    const all = this.#spared.get(path) ?? [];
    for (const { by } of all) if (isIncluded(by)) this.#deleteRange(keyAt(SPARED, by), `${keyAt(SPARED, by)}\0`);
    const rest = all.filter(({ by }) => !isIncluded(by));
    if (rest.length > 0) this.#spared.set(path, rest);
    else this.#spared.delete(path);
  }

  #deleteRange(start: Key, end: Key): void {
    const { store } = this.#core.engine;
    for (const [key, length] of Array.from(store.range(start, end), ([key, value]) => [key, value.length] as const)) {
      if (this.#bytes !== undefined) this.#bytes -= key.length + length;
      store.delete(key);
    }
  }

  // ---------------------------------------------------------------- reading

  /** Whether a member may have this missing event. Only an overflow drops unsent ones, and a crash may lose `#start`. */
  mayBeSent(dot: Dot): boolean {
    const isBefore = (position: Dot | null): boolean => position !== null && this.runs.isBefore(dot, position);
    if (isBefore(this.#start) || !isBefore(this.#overflow)) return true;
    return [...this.#core.holders.listed()].some((member) => this.#core.clockOf(member)?.has(dot.actor, dot.n));
  }

  /** Returns null if the event is held, forgotten or corrupt. */
  replaced(dot: Dot): Replaced | null {
    return readChecksummed(this.#core.engine.store.get(keyAt(REPLACED, dot)), readReplaced);
  }

  /**
   * Returns the event with its payload, or null if that is lost. `payloads` caches the later payloads that had to be
   * read for it.
   */
  entryOf(event: Replaced, payloads: Map<string, Uint8Array>): Entry | null {
    const known = ({ entry, size }: Replaced): Uint8Array | undefined =>
      entry.body.length === size ? entry.body : payloads.get(entry.actor + entry.n);
    const differences: Entry[] = [];
    let payload = known(event);
    for (let earlier = event; payload === undefined; ) {
      differences.push(earlier.entry);
      const later = this.replaced(earlier.by);
      if (later?.path === event.path) payload = known((earlier = later));
      else payload = this.#core.engine.storedEntry(event.path, earlier.by)?.body;
      if (payload === undefined && earlier !== later) return null;
    }
    for (const { actor, n, body } of differences.reverse()) payloads.set(actor + n, (payload = patch(payload, body)));
    return { ...event.entry, body: payload };
  }

  /** Returns the dots at `path` that only an event in `later` has replaced. */
  sparedAt(path: Path, later: Clock): Clock {
    const spared = new Clock();
    for (const { by, dots } of this.#spared.get(path) ?? []) if (later.has(by.actor, by.n)) spared.addAll(dots);
    return spared;
  }
}

/** The event number decides at random, because a path's events often come at a fixed interval. */
function mayBeDifference({ n, body: { length } }: Entry): boolean {
  const chainLength = Math.min(CHAIN_LENGTH, CHAIN_BYTES / length);
  return length >= DIFF_BYTES_MIN && (Math.imul(n, 0x9e3779b1) >>> 0) / 2 ** 32 >= 1 / chainLength;
}

const keyAt = (prefix: Key, { actor, n }: Dot): Key => prefix + keyOfDot(actor, n);
const dotAt = (key: Key): Dot => dotOfKey(key.slice(SPARED.length));

function writeDot({ actor, n }: Dot): void {
  writer.byteString(actor);
  writer.varint(n);
}

const readDot = (reader: Reader): Dot => ({ actor: reader.byteString(8) as Actor, n: reader.varint() });

const readPositions = (reader: Reader): [Dot, Dot | null] => [readDot(reader), reader.done ? null : readDot(reader)];

function readReplaced(reader: Reader): Replaced {
  const [path, size, by] = [reader.byteStringBlob(), reader.varint(), readDot(reader)];
  return { path, size, by, entry: readStoredRecord(reader).entries[0] as Entry };
}
