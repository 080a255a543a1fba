/**
 * Rebuilds a leaf's unsent batches for one `upload` message (upload.ts), each with its records as the batch left them.
 * Events that are still in a record come from the store, and overwritten ones come from the history (history.ts).
 *
 * The hard part is the causal context. A join removes each dot that the sender has seen but does not list in its
 * record. So a batch should travel with the clock that the leaf had when it wrote the batch, but the leaf does not
 * store its old clocks. The member uses the leaf's present clock instead, without the leaf's own later events. That
 * clock is too large, because it has the events of other writers that arrived after the batch. To protect those, the
 * record lists them as *omitted*: a dot without a payload, which the member neither adds nor removes.
 *
 *     1. The leaf writes title = 'A' (dot a1).
 *     2. It receives another user's concurrent title = 'Z' (dot z5).
 *     3. It writes title = 'B' (dot a2), which replaces a1 and z5.
 *
 *     first batch     { a1: 'A', z5 omitted }      the member keeps 'Z' beside 'A'
 *     second batch    { a2: 'B' }                  the member removes both
 *
 * ⚑ upload-spared: a batch removes no dot that only a later batch has replaced, such as z5. The later batch may be
 * refused or may never arrive, and 'Z' must then survive. The history calls these dots *spared*.
 *
 * ⚑ upload-forwards: a record may also *forward* another writer's event that the member lacks, but only if it lists
 * nothing that this event may have replaced. Otherwise the member could keep an old value beside its replacement.
 *
 * If the history has overflowed, it has *dropped* some overwritten events. For a member with rules, such an event is
 * sent as part of a neighbouring batch, where it has a dot but no effect. That is safe if no member has the event,
 * because the event that overwrote it also removes everything that it had replaced.
 */
import { Clock, dotsOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { batchTimeAt } from '../../../../crdts/records/origin.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, entryOf, type StoredRecord, type SentRecord } from '../../../../crdts/records/record.ts';
import { isEntered, type Timestamp } from '../../../../crdts/causality/timestamp.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import { omitted, type Outbox } from '../flow/outbox.ts';
import { isBelow } from '../tombstones/watermarks.ts';
import type { Batch } from './format.ts';
import { type History, type Replaced, WITHHELD_PATH } from './history.ts';

/**
 * The number of events after which a message ends. Reading them takes about 20 ms. A batch is always read to its end.
 */
const EVENTS_MAX = 4_096;
/** A batch ends after this many consecutive dropped events. No real batch has that many, so none is cut in two. */
const DROPPED_MAX = 20_000;
/** How many dots one lookup in the dot index reads. Batches are read in order, so the next dots are needed soon. */
const READ_AHEAD_DOTS = 128;
/** The estimated size of an event beyond its path and payload, as in `sizeOf`. */
const EVENT_BYTES = 32;

interface Event {
  readonly path: Path;
  /** If the event was overwritten, its body may still be a difference. `History.entryOf` returns the payload. */
  readonly entry: Entry;
  /** What the history has about the event if it was overwritten, or null if it is still in its record. */
  readonly replaced: Replaced | null;
}

/**
 * The questions that an upload has for features such as stocks, which give some records a meaning of their own. The
 * leaf's role passes in the answers, so that this folder imports no feature.
 */
export interface UploadFeatures {
  /** Whether a member validates writes to this path even without rules. A batch with such a write is never merged. */
  isAlwaysValidated(path: Path): boolean;
  /**
   * Yields the paths of other records that a member needs before it can accept writes to the `written` paths. They are
   * sent with the batch. For a take from a stock, these are the records that gave the leaf its share. Throws
   * `RecordDamaged`.
   */
  reliedOnBy(written: Iterable<Path>): Iterable<Path>;
}

/** A reader caches records and payloads, so it must be used for only one message, within one synchronous step. */
export class BatchReader {
  /** Where reading continues: the first event after the batches returned so far, or the end of the leaf's events. */
  position: Dot;
  /** The events that the history has dropped, and that this reader has passed over as having no effect. */
  readonly dropped = new Clock();
  /** Whether a dropped event may be passed over. Otherwise it is a gap, at which reading stops. */
  readonly #passesDropped: boolean;
  /** The leaf's own events after the batch that is being built. That batch had not seen them. */
  readonly #later: Clock;
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  readonly #history: History;
  readonly #features: UploadFeatures;
  /** The dots that were looked up in the dot index. `#paths` has the path of each that is still in a record. */
  readonly #indexed = new Clock();
  readonly #paths = new Map<string, Path>();
  readonly #stored = new Map<Path, StoredRecord>();
  readonly #payloads = new Map<string, Uint8Array>();
  /**
   * Caches the results of `#isOvertaken`. It is null in the usual case that the member has none of the later events.
   */
  readonly #overtaken: Map<string, boolean> | null;
  #eventCount = 0;

  constructor(core: Core, link: Link, outbox: Outbox, history: History, features: UploadFeatures, position: Dot) {
    this.#core = core;
    this.#link = link;
    this.#outbox = outbox;
    this.#history = history;
    this.#features = features;
    this.position = position;
    this.#later = history.runs.allFrom(position);
    const { overflowed } = history;
    // At or below a GC watermark, a missing event may be a delete whose tombstone was pruned. That event does have an
    // effect, and only an anti-entropy round can deliver it.
    this.#passesDropped =
      link.info?.appliesRules === true && !isBelow(overflowed.intersect(this.#later), core.engine.watermarks);
    this.#overtaken = link.peer.behind.contains(this.#later) ? null : new Map();
  }

  /** Whether enough events were read for one message. */
  get isSpent(): boolean {
    return this.#eventCount >= EVENTS_MAX;
  }

  /**
   * Returns the next batch that the member lacks and that is not in flight. Returns 'end' if there is none, and 'gap'
   * if the leaf no longer has one of the batch's events. Throws `RecordDamaged`.
   *
   * If `mergedBytes` is above 0, successive batches are merged into one of about that size. Values that are overwritten
   * within the merged batch are left out.
   */
  next(mergedBytes: number): Batch | 'end' | 'gap' {
    const first = this.#firstLacking();
    if (first === null) return 'end';
    const events = this.#eventsFrom(first);
    if (events === null) return 'gap';
    const isSplit = events.some((event) => !this.#maySend(event));
    if (
      mergedBytes > 0 &&
      !isSplit &&
      !this.#isAlwaysValidated(events) &&
      this.#history.dependencies.of(first) === undefined
    )
      this.#merge(events, mergedBytes);
    const { actor, n: from } = first;
    const to = Math.max(events.at(-1)?.entry.n ?? 0, this.dropped.max(actor));
    this.#later.remove(actor, from, to);
    const byPath = new Map<Path, Event[]>();
    for (const event of events) {
      const by = event.replaced?.by;
      if (!this.#maySend(event) || (by?.actor === actor && by.n <= to) || this.#isOvertaken(event)) continue;
      addToGroup(byPath, event.path, event);
    }
    const records: SentRecord[] = [];
    for (const [path, survivors] of byPath) {
      const record = this.#recordOf(path, survivors);
      if (record === null) return 'gap';
      records.push(record);
    }
    for (const path of this.#features.reliedOnBy(byPath.keys())) {
      const record = this.#lackingAt(path);
      if (record !== null && !byPath.has(path)) records.push(record);
    }
    this.position = { actor, n: to + 1 };
    return { actor, from, to, isSplit, records };
  }

  #isAlwaysValidated(events: readonly Event[]): boolean {
    return events.some(({ path }) => this.#features.isAlwaysValidated(path));
  }

  /** Returns the record at `path` if it can forward an event that the member lacks, and otherwise null. */
  #lackingAt(path: Path): SentRecord | null {
    const { entries } = this.#core.engine.read(path);
    if (entries.every(({ actor, n }) => this.#link.peer.has(actor, n))) return null;
    const record = this.#recordOf(path, []);
    return record?.entries.some(({ kind }) => kind !== 'omitted') ? record : null;
  }

  #isLacking({ actor, n }: Dot): boolean {
    return !this.#link.peer.has(actor, n) && !this.#outbox.dots.has(actor, n) && !this.#link.held.has(actor, n);
  }

  /** False if the event is *withheld*: the leaf has lost the permission to write to its path. */
  #maySend({ path }: Event): boolean {
    return path !== WITHHELD_PATH && this.#link.wants(path);
  }

  /**
   * Whether the member has, or is about to get, an event that overwrote this one, directly or through a chain of
   * overwrites. This event must then not be sent. If the member has refused the later event, it has stored no causal
   * context for it, and would take this older value for a live one.
   */
  #isOvertaken({ replaced }: Event): boolean {
    const known = this.#overtaken;
    if (known === null) return false;
    const chain: string[] = [];
    let answer: boolean | undefined;
    // The history stores a withheld event as replaced by itself, so the chain must end there.
    for (let event = replaced; event !== null && event.path !== WITHHELD_PATH && answer === undefined; ) {
      const { entry, by } = event;
      chain.push(entry.actor + entry.n);
      answer = known.get(entry.actor + entry.n) ?? (this.#isLacking(by) ? undefined : true);
      event = this.#history.replaced(by);
    }
    for (const name of chain) known.set(name, answer === true);
    return answer === true;
  }

  #firstLacking(): Dot | null {
    const { runs } = this.#history;
    for (let dot = runs.firstFrom(this.position); dot !== null; dot = runs.firstFrom(this.position)) {
      if (this.#isLacking(dot)) return (this.position = dot);
      this.#later.remove(dot.actor, dot.n);
      this.position = { actor: dot.actor, n: dot.n + 1 };
    }
    return null;
  }

  /**
   * Returns the events of the batch that starts at this dot. The bounds of most batches are not stored, so a batch is
   * taken to end where the timestamp changes. Returns null at a gap. That includes a gap right after the last event
   * found, because the missing event may belong to this batch.
   */
  #eventsFrom({ actor, n: first }: Dot): Event[] | null {
    const events: Event[] = [];
    const { dependencies } = this.#history;
    const last = dependencies.of({ actor, n: first })?.to ?? Infinity;
    let n = first;
    let time: Timestamp | undefined;
    for (; n <= last && this.#later.has(actor, n) && this.#isLacking({ actor, n }); n++) {
      if (n > first && dependencies.of({ actor, n }) !== undefined) break;
      const event = this.#eventAt({ actor, n });
      if (event === null) {
        if (!this.#mayPass({ actor, n })) return null;
        if (n > (events.at(-1)?.entry.n ?? first) + DROPPED_MAX) break;
        this.dropped.add(actor, n);
        continue;
      }
      // Defaults and restored values do not carry their batch's timestamp (crdts/records/origin.ts). If the member has
      // the start of the batch, the rest may begin with such a value, so `batchTimeAt` looks back for the timestamp.
      if (events.length === 0)
        time = batchTimeAt(n, (at) => (at === n ? event : this.#eventAt({ actor, n: at }))?.entry);
      else if (isEntered(event.entry) && event.entry.time !== time) break;
      events.push(event);
    }
    this.#eventCount += n - first;
    return events;
  }

  /**
   * Whether this missing event may be sent as one without effect. An actor's event 1 never may: it writes the node
   * record that makes the actor this leaf's, and a member takes no other event of the actor without it.
   */
  #mayPass(dot: Dot): boolean {
    return dot.n > 1 && this.#passesDropped && !this.#history.mayBeSent(dot);
  }

  #eventAt(dot: Dot): Event | null {
    const path = this.#pathOf(dot);
    if (path === undefined) {
      const replaced = this.#history.replaced(dot);
      return replaced && { path: replaced.path, entry: replaced.entry, replaced };
    }
    if (!this.#stored.has(path))
      this.#stored.set(path, this.#core.engine.recordOf({ actor: dot.actor, n: dot.n, path }));
    const entry = entryOf(this.#storedAt(path), dot);
    return entry === undefined ? null : { path, entry, replaced: null };
  }

  /**
   * Returns the path of the record that has this dot, or undefined if none has it. It reads a range of the dot index at
   * once, backwards if the caller is moving backwards.
   */
  #pathOf({ actor, n }: Dot): Path | undefined {
    if (!this.#indexed.has(actor, n)) {
      const range = new Clock();
      const from = this.#indexed.has(actor, n + 1) ? Math.max(1, n - READ_AHEAD_DOTS + 1) : n;
      range.add(actor, from, from + READ_AHEAD_DOTS - 1);
      this.#indexed.addAll(range);
      for (const held of this.#core.engine.walk(range, READ_AHEAD_DOTS)) this.#paths.set(actor + held.n, held.path);
    }
    return this.#paths.get(actor + n);
  }

  #storedAt(path: Path): StoredRecord {
    const stored = this.#stored.get(path) ?? this.#core.engine.read(path);
    this.#stored.set(path, stored);
    return stored;
  }

  /**
   * Appends the following batches to `events`, as long as the merged records fit into `bytesMax`. Only the last write
   * to each path counts towards that size. It stops before a batch that the member may have to refuse by itself.
   */
  #merge(events: Event[], bytesMax: number): void {
    const sizes = new Map<Path, number>();
    let bytes = 0;
    const count = (batch: readonly Event[]): void => {
      for (const { path, entry, replaced } of batch) {
        const size = path.length + EVENT_BYTES + (replaced?.size ?? entry.body.length);
        bytes += size - (sizes.get(path) ?? 0);
        sizes.set(path, size);
      }
    };
    count(events);
    // The limit is raised for a first batch that is already too large. Otherwise each version of a large value that is
    // overwritten again and again would be sent.
    const limit = Math.max(bytesMax, 1.25 * bytes);
    while (!this.isSpent) {
      const { actor, n } = (events.at(-1) as Event).entry;
      if (this.#history.dependencies.of({ actor, n: n + 1 }) !== undefined) return;
      const batch = this.#eventsFrom({ actor, n: n + 1 }) ?? [];
      count(batch);
      if (
        batch.length === 0 ||
        bytes > limit ||
        this.#isAlwaysValidated(batch) ||
        !batch.every((event) => this.#maySend(event))
      )
        return;
      for (const event of batch) events.push(event);
    }
  }

  /**
   * Builds the record that the batch sends for `path`. `survivors` are the batch's events there that the batch has not
   * itself overwritten. The record also lists the other dots that must stay. Returns null if a payload is lost.
   */
  #recordOf(path: Path, survivors: readonly Event[]): SentRecord | null {
    const later = this.#later;
    const { runs } = this.#history;
    const { peer } = this.#link;
    const entries: Entry[] = [];
    for (const { entry, replaced } of survivors) {
      const whole = replaced === null ? entry : this.#history.entryOf(replaced, this.#payloads);
      if (whole === null) return null;
      entries.push(whole);
    }
    const spared = this.#history.sparedAt(path, later);
    const isAddition = path.endsWith('\0c') && entries.every(({ kind }) => kind === 'live');
    const stored = isAddition && spared.isEmpty ? this.#outbox.needed(this.#storedAt(path)) : this.#storedAt(path);
    const isCurrent = survivors.every(({ replaced }) => replaced === null);
    // Another writer's event may have replaced a survivor that is no longer current, so it is not forwarded with one.
    // The exception is an addition to a counter, which replaces only the earlier additions of its own writer.
    const mayForward = ({ actor, kind }: Entry): boolean =>
      spared.isEmpty && !runs.has(actor) && (isCurrent || (isAddition && kind === 'live'));
    const listed = new Clock();
    const list = (entry: Entry): unknown =>
      !later.has(entry.actor, entry.n) && listed.add(entry.actor, entry.n) && entries.push(entry);
    for (const { actor, n } of entries) listed.add(actor, n);
    for (const entry of stored.entries) {
      if (!peer.has(entry.actor, entry.n)) list(mayForward(entry) ? entry : omitted(entry));
      else if (entry.kind === 'live') list(omitted(entry));
    }
    for (const dot of dotsOf(spared)) list(omitted({ ...dot, time: 0 }));
    const causalContext = this.#core.engine.causalContextOf(stored, path)?.minus(later).minus(listed) ?? null;
    const record = { path, entries, causalContext: causalContext?.isEmpty === false ? causalContext : null };
    return stored.isPartial ? { ...record, isPartial: true } : record;
  }
}
