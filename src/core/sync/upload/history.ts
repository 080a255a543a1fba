/**
 * Keeps the unsent events that a leaf has overwritten, so that upload.ts can send each batch as it was written.
 *
 * This is not a log of all unsent writes, which would store every insert twice. An event that is still in its record is
 * found through the dot index. The bounds of a batch follow from the timestamp that its events share
 * (src/core/replica/writing.ts). So only these keys are stored, in the same commit as the write that causes them:
 *
 *     o <dot> → event       an unsent event that a later one has *replaced*, with its path and that later dot
 *     p <dot> → dots        the *spared* dots: what this event replaced together with an unsent event (batch-reader.ts)
 *     q       → positions   the first event that may be unsent, and the end of the leaf's events at the last overflow
 *
 * For example, a record has the leaf's unsent title 'A' (dot a1) and another user's concurrent 'Z' (dot z5). The leaf
 * now writes 'B' (dot a2), which replaces both. The history stores:
 *
 *     o a1 → 'A', replaced by a2      so the upload can still send 'A'
 *     p a2 → { z5 }                   so the upload of 'A' does not remove 'Z'
 *
 * A long payload is usually stored as its difference from the payload that replaced it (diff.ts).
 *
 * The history forgets an event once all connected members have it. If it still grows beyond `bytesMax`, it *overflows*:
 * it *drops* the replaced events that it has, and the upload sends what is left of each batch. No current value is lost
 * by that, but the write rules then see incomplete batches, and may decide differently.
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
import { dotOfKey, keyOfDot, type RecordChange } from '../../../../crdts/records/records.ts';
import type { FieldWrite } from '../../../../crdts/rows/row-edits.ts';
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

/**
 * The default limit on the history's size, which is enough for about 70,000 keystrokes into rows. It is not higher
 * because a web page holds its whole store in memory.
 */
export const HISTORY_BYTES_MAX = 16 * 2 ** 20;

const REPLACED = 'h\0\0o';
const SPARED = 'h\0\0p';
const START = 'h\0\0q';

/** A payload that is shorter than this is stored whole, because a difference would save little. */
const DIFF_BYTES_MIN = 32;
/**
 * To decode a difference, all later payloads up to the next whole one must be read. So some payloads are stored whole,
 * to limit such a chain. On average it has at most this many payloads, and they decode to at most this many bytes.
 */
const CHAIN_LENGTH = 128;
const CHAIN_BYTES = 4 * 2 ** 20;

/**
 * Replaces the path of a *withheld* event: one that the leaf has lost the permission to send. The history erases its
 * path and payload. It keeps the timestamp, which tells the upload that the event's batch is incomplete.
 */
export const WITHHELD_PATH: Path = '';

/** An unsent event that is no longer in its record. */
export interface Replaced {
  readonly path: Path;
  /** The body may be a difference from a later payload. `History.entryOf` returns the entry with its whole payload. */
  readonly entry: Entry;
  /** The length of the whole payload. If the entry's body is shorter, that body is a difference. */
  readonly size: number;
  /** The event that replaced it. */
  readonly by: Dot;
}

/** The dots that the event `by` has replaced, and that the upload of an earlier event must therefore not remove. */
interface Spared {
  readonly by: Dot;
  readonly dots: Clock;
}

const writer = new Writer();

export class History {
  readonly runs: OwnRuns;
  readonly confirmed: ConfirmedState;
  /** Whether this event is known to be refused or withheld. The leaf's role sets this function. */
  isListedAsUnsaved: (dot: Dot) => boolean = () => false;
  readonly dependencies: Dependencies;
  readonly unvalidated: Unvalidated;
  readonly overwrites = new Overwrites();
  readonly #core: Core;
  readonly #bytesMax: number;
  /**
   * The leaf's events before this position are sent. It is null if none is stored, and all events then count as unsent.
   */
  #start: Dot | null;
  /** The end of the leaf's events at the last overflow. It is null again once all events before it are sent. */
  #overflow: Dot | null;
  #isStartSaved = true;
  /** The stored size, or undefined until `byteCount` has counted it. */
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

  /**
   * Applies a local edit like `Engine.apply`, and keeps the events that it replaces as far as they are still needed.
   */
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

  /** Like `apply`, for `Engine.writeFields`. */
  writeFields(writes: readonly FieldWrite[], nextTime: () => Timestamp): readonly RecordChange[] {
    this.runs.noteWriter();
    const records = this.#core.engine.writeFields(writes, nextTime);
    this.#saveStart();
    for (const { path, before, after } of records) {
      if (before.entries.length === 0) continue;
      const { actor, n, body } = after.entries[0]!;
      this.overwrites.add({ actor, n }, before.entries);
      this.#keep(path, before.entries, { keep: [], body }, { actor, n });
    }
    return records;
  }

  /** Stores what the event `by` has replaced. `before` has the entries that the edit saw in the record. */
  #keep(path: Path, before: readonly Entry[], { keep, body }: Pick<Decision, 'keep' | 'body'>, by: Dot): void {
    const unsent = before.filter((entry) => this.#isUnsent(entry));
    const replaced = without(before, keep);
    // The confirmed state (confirmed.ts) needs the replaced entries too. It does not get the unsent pending ones yet,
    // because the history stores those in less space. `#keepConfirmed` passes them on when it is necessary.
    const pending = unsent.filter((entry) => this.confirmed.isPending(entry));
    for (const entry of without(replaced, pending)) this.confirmed.keep(path, entry, by);
    if (unsent.length === 0) return;
    for (const entry of without(unsent, keep)) {
      const difference = mayBeDifference(entry) ? diff(body, entry.body) : entry.body;
      const stored = difference.length < entry.body.length ? { ...entry, body: difference } : entry;
      this.#putReplaced({ path, entry: stored, size: entry.body.length, by });
    }
    // A single unsent event need not be spared from itself. If there are several, each must spare the others.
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

  /**
   * Handles an overflow by dropping the replaced events and the spared dots. Replaced versions of the node record stay,
   * because a member takes an actor's first batch only with that record. They go too if they fill over half the limit.
   */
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

  /**
   * The unsent events that were written before the last overflow. Those that had been overwritten by then are dropped.
   */
  get overflowed(): Clock {
    const { runs } = this;
    return this.#overflow === null ? new Clock() : runs.allFrom(this.#start).minus(runs.allFrom(this.#overflow));
  }

  /** Returns all of `overflowed` if one of `dots` was dropped, and otherwise nothing. dependencies.ts says why. */
  #inDoubt(dots: Clock): Clock {
    const { overflowed } = this;
    for (const dot of dotsOf(dots.intersect(overflowed)))
      if (!this.#isHeld(dot) && this.replaced(dot) === null) return overflowed;
    return new Clock();
  }

  /**
   * Whether this is an event of the leaf that some connected member lacks, or that may be unsent while none is
   * connected.
   */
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

  /** Stores the bytes in `writer` under `key`, preceded by their checksum, and counts their size. */
  #put(key: Key): void {
    const { store } = this.#core.engine;
    const bytes = this.byteCount;
    const content = writer.finish();
    writer.reset().varint(crc32(content));
    writer.bytes(content);
    if (key !== START) this.#bytes = bytes + key.length + writer.length;
    store.put(key, writer.finish());
  }

  /** The stored size of the replaced events and the spared dots, with their keys. */
  get byteCount(): number {
    if (this.#bytes !== undefined) return this.#bytes;
    let bytes = 0;
    for (const [key, value] of this.#core.engine.store.range(REPLACED, START)) bytes += key.length + value.length;
    return (this.#bytes = bytes);
  }

  /**
   * Call when the leaf has lost a permission. For each unsent event at a path that is no longer allowed, the history
   * keeps only a placeholder with `WITHHELD_PATH`. It reads the records at those paths, so call it before they are
   * emptied.
   */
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

  /** Marks the leaf's events before the first one in `undecided` as no longer pending (confirmed.ts). */
  confirm(undecided: Clock): void {
    this.#keepConfirmed(this.confirmed.confirm(undecided));
  }

  /**
   * Copies to the confirmed state those of `events` that a pending event has replaced, unless they were refused or
   * withheld. It is called when they stop being pending, and before the history forgets them while they still are.
   */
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

  /** Forgets the events that all connected members have. While no member is connected, it forgets nothing. */
  sweep(): void {
    const { runs } = this;
    // This tests `state` instead of `isReady`. If the clocks are equal, the leaf catches up and calls this method
    // before the member's `ask` has made `isReady` true.
    const links = [...this.#core.memberLinks].filter(({ state }) => state === 'ready');
    let first = runs.end;
    for (const { peer } of links) {
      const lacking = runs.firstLacking(peer, this.#start);
      if (lacking !== null && first !== null && runs.isBefore(lacking, first)) first = lacking;
    }
    // Until the notice of a refusal has arrived, the user may still undo the refused batch. If the undo depends on a
    // dropped event, `#inDoubt` needs `overflowed`, so the position of the overflow must not be forgotten yet.
    const awaitsNotice = links.some(({ refusalDots }) => refusalDots && !this.#core.engine.clock.contains(refusalDots));
    if (links.length > 0 && (!awaitsNotice || this.overflowed.isEmpty)) this.#forgetBefore(first);
  }

  #forgetBefore(position: Dot | null): void {
    const { runs } = this;
    const start = this.#start;
    if (position === null || (start !== null && !runs.isBefore(start, position))) return;
    const bytes = this.byteCount;
    const isOld = (dot: Dot): boolean => runs.isBefore(dot, position);
    // The keys are sorted by actor, not in the order of writing. So this deletes all ranges between the events that
    // stay. That includes the actors of an earlier node id, which `runs` does not list.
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

  /**
   * Stores the positions if they have changed. It is called only when something else is written too. A commit of its
   * own would double the commits of an online leaf, whose start position moves after every write.
   */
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

  /**
   * Whether some member may have an event that is missing from both the records and the history. Only an overflow drops
   * unsent events, so any event outside `overflowed` was forgotten because it was sent. Such an event need not be
   * before `#start`, because a crash may lose the latest value of that position.
   */
  mayBeSent(dot: Dot): boolean {
    const isBefore = (position: Dot | null): boolean => position !== null && this.runs.isBefore(dot, position);
    if (isBefore(this.#start) || !isBefore(this.#overflow)) return true;
    return [...this.#core.holders.listed()].some((member) => this.#core.clockOf(member)?.has(dot.actor, dot.n));
  }

  /**
   * Returns the replaced event with this dot. Returns null if it is still in its record, or forgotten, dropped or
   * corrupt.
   */
  replaced(dot: Dot): Replaced | null {
    return readChecksummed(this.#core.engine.store.get(keyAt(REPLACED, dot)), readReplaced);
  }

  /**
   * Returns the event's entry with its whole payload, or null if that is lost. It follows the chain of overwrites to
   * the next whole payload, and applies the differences backwards from there. `payloads` caches the results between
   * calls.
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

  /** Returns the spared dots at `path` that an event in `later` has replaced. An earlier batch must not remove them. */
  sparedAt(path: Path, later: Clock): Clock {
    const spared = new Clock();
    for (const { by, dots } of this.#spared.get(path) ?? []) if (later.has(by.actor, by.n)) spared.addAll(dots);
    return spared;
  }
}

/**
 * Whether this payload may be stored as a difference. About one in `chainLength` may not, which ends a chain. The
 * choice uses a hash of the event number. With a plain remainder, a path that is written at a fixed interval of events
 * might never get a whole payload.
 */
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
