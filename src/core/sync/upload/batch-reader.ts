/**
 * Reads a leaf's unsent batches for one `upload` message, each with its records as the batch left them.
 *
 * The leaf does not store its clock of that time. A record's coverage is instead the present clock without the leaf's
 * later events, and the record lists as omitted every other dot that must stay:
 *
 *     written: title = "A" (dot 1), then z arrives from a member, then title = "B" (dot 2), which replaces 1 and z
 *     sent:    { 1: "A", z omitted }, then { 2: "B" }
 *
 * ⚑ upload-spared: so a batch removes nothing that only a later batch had seen. That one may be refused, or never arrive.
 * ⚑ upload-forwards: another node's event is forwarded only if the record shows all that the event has replaced.
 *
 * For a member with rules, an event that the history has dropped counts as an event without effect in a neighbouring
 * batch. No member has it, and the event that replaced it covers all that it had replaced.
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

/** Events read for one message, unless a single batch has more: about 20 ms. */
const EVENTS_MAX = 4_096;
/** No batch has more events in a row, so one ends after this many dropped ones. */
const DROPPED_MAX = 20_000;
/** Dots read from the index at a time. */
const READ_AHEAD_DOTS = 128;
/** Added to the path and payload of an event, as in `sizeOf`. */
const EVENT_BYTES = 32;

interface Event {
  readonly path: Path;
  /** The payload of a replaced event is not read yet. */
  readonly entry: Entry;
  readonly replaced: Replaced | null;
}

/** What an upload asks of the features that give records a meaning of their own. The leaf's role passes in the answers. */
export interface UploadFeatures {
  /** Whether a member judges a batch with this record even without rules. Such a batch is not merged with others. */
  isAlwaysJudged(path: Path): boolean;
  /** Yields the other records that a member needs in order to allow a batch with these. Throws `RecordDamaged`. */
  reliedOnBy(written: Iterable<Path>): Iterable<Path>;
}

export class BatchReader {
  /** The first event that is not part of a returned batch, or the position after the last. */
  position: Dot;
  /** The dropped events in the returned batches. */
  readonly dropped = new Clock();
  readonly #passesDropped: boolean;
  /** The leaf's events from `position` on. */
  readonly #later: Clock;
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  readonly #history: History;
  readonly #features: UploadFeatures;
  /** The dots that were looked up in the dot index, and the paths of those that are held. */
  readonly #indexed = new Clock();
  readonly #paths = new Map<string, Path>();
  readonly #stored = new Map<Path, StoredRecord>();
  readonly #payloads = new Map<string, Uint8Array>();
  /** The answers of `#isOvertaken`. Null if the peer has none of the later events, as is usual. */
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
    // Only a round delivers a delete whose tombstone is pruned.
    this.#passesDropped =
      link.info?.appliesRules === true && !isBelow(overflowed.intersect(this.#later), core.engine.watermarks);
    this.#overtaken = link.peer.behind.contains(this.#later) ? null : new Map();
  }

  get isSpent(): boolean {
    return this.#eventCount >= EVENTS_MAX;
  }

  /**
   * Returns the next batch that the peer lacks. With `mergedBytes`, successive batches of about that size become one, and
   * what they overwrite is left out. Returns 'gap' if the history lacks an event of the batch. Throws `RecordDamaged`.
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
      !this.#isAlwaysJudged(events) &&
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

  #isAlwaysJudged(events: readonly Event[]): boolean {
    return events.some(({ path }) => this.#features.isAlwaysJudged(path));
  }

  /** Returns the record, if it has events that the peer lacks and that may be forwarded. */
  #lackingAt(path: Path): SentRecord | null {
    const { entries } = this.#core.engine.read(path);
    if (entries.every(({ actor, n }) => this.#link.peer.has(actor, n))) return null;
    const record = this.#recordOf(path, []);
    return record?.entries.some(({ kind }) => kind !== 'omitted') ? record : null;
  }

  #isLacking({ actor, n }: Dot): boolean {
    return !this.#link.peer.has(actor, n) && !this.#outbox.dots.has(actor, n);
  }

  #maySend({ path }: Event): boolean {
    return path !== WITHHELD_PATH && this.#link.wants(path);
  }

  /**
   * Whether the peer already has an event that replaced this one, directly or not. If it has refused that event, it has
   * kept no causal context, and would take this one for live.
   */
  #isOvertaken({ replaced }: Event): boolean {
    const known = this.#overtaken;
    if (known === null) return false;
    const chain: string[] = [];
    let answer: boolean | undefined;
    // A withheld event ends the chain.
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

  /** Returns the events of the batch that starts here. Returns null at a gap, also one that the batch may end with. */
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
      // The peer may have the start of the batch, so that the rest begins with a default.
      if (events.length === 0)
        time = batchTimeAt(n, (at) => (at === n ? event : this.#eventAt({ actor, n: at }))?.entry);
      else if (isEntered(event.entry) && event.entry.time !== time) break;
      events.push(event);
    }
    this.#eventCount += n - first;
    return events;
  }

  /** An actor's first event is its node record, without which a member takes no other. */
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

  /** Returns undefined if the dot is not held. Reads the dot index ahead, in the caller's direction. */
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

  /** Appends the following batches to `events`, while the records that remain fit `bytesMax`. */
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
    // A large value that is overwritten again and again is merged too.
    const limit = Math.max(bytesMax, 1.25 * bytes);
    while (!this.isSpent) {
      const { actor, n } = (events.at(-1) as Event).entry;
      if (this.#history.dependencies.of({ actor, n: n + 1 }) !== undefined) return;
      const batch = this.#eventsFrom({ actor, n: n + 1 }) ?? [];
      count(batch);
      if (
        batch.length === 0 ||
        bytes > limit ||
        this.#isAlwaysJudged(batch) ||
        !batch.every((event) => this.#maySend(event))
      )
        return;
      for (const event of batch) events.push(event);
    }
  }

  /** Returns null if a payload is lost. */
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
    // An addition to a counter has replaced only the earlier additions of its writer.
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
