/**
 * Keeps a leaf's refused writes until the app dismisses them, so that the user's work is not lost. It also tracks which
 * refusals each member has announced, for outcomes.ts.
 *
 * A member that refuses a batch sends the leaf a *notice*: a system record with the batch's values and the reason. This
 * class copies each notice to local keys (stored-refusals.ts), in the same commit that joins it. So a member may delete
 * a notice as soon as the leaf's clock has its dot (rules/notifying/notices.ts).
 *
 * If a user types into a field that a rule protects, each keystroke is refused. So a refused batch that writes the same
 * records as the previous refused one is *folded* into it. The result is what the two would have written together:
 * later values replace earlier ones, and additions to a counter are summed.
 *
 *     refused    title = 'T', edits + 1      then title = 'Te', edits + 1      then title = 'Tea', edits + 1
 *     stored     title = 'Tea', edits + 3, with a `batchCount` of 3
 */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type Engine, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import type { SentRecord } from '../../../../crdts/records/record.ts';
import { decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import {
  batchOf,
  NOTICES,
  partsAt,
  type RefusedBatch,
  type RefusedRecord,
  summaryOf,
  timeOf,
  type StoredRefusal,
} from '../../cluster/notices.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { PeerClock } from '../../sync/clocks/peer-clock.ts';
import { refusedAt } from './notice-reading.ts';
import {
  encodeRefusal,
  encodeState,
  REFUSAL_STATE,
  REFUSED,
  type RefusalState,
  refusalsIn,
  refusedDotsOf,
  RANGES_MAX,
  stateIn,
  UNLISTED,
} from './stored-refusals.ts';

/**
 * The limit on the stored refusals, which is enough for about 150,000 small records. Beyond it, the oldest ones are
 * replaced by a summary that only says how much was refused.
 */
const BYTES_MAX = 32 * 2 ** 20;
/** How many of the latest refusals have their reason kept in memory, for a write quorum that asks afterwards. */
const CAUSES_MAX = 1_000;

interface Cause {
  readonly key: string;
  readonly reason: string;
}

export class RefusalInbox {
  readonly #core: Pick<Core, 'batch'>;
  readonly #engine: Engine;
  readonly #bytesMax: number;
  /** For each member: the dots of the notices that it has announced in `refusal` messages, also on earlier links. */
  readonly #announced = new Map<string, Clock>();
  /**
   * The dots of each member's latest `unsettled` message. The key is the member's clock, because that outlasts its
   * link, and the dots are needed for as long as the clock is used.
   */
  readonly #unsettled = new WeakMap<PeerClock, Clock>();
  readonly #causes: { readonly dots: Clock; readonly cause: Cause }[] = [];
  /** The number of the commit that stores the latest refusal. */
  #storedCommit = 0;

  constructor(core: Pick<Core, 'batch' | 'engine'>, bytesMax = BYTES_MAX) {
    this.#core = core;
    this.#engine = core.engine;
    this.#bytesMax = bytesMax;
  }

  /**
   * Call at the start. It copies the notices that are already among the records, where an earlier release left them.
   */
  open(): void {
    try {
      this.#collect(Array.from(this.#engine.records(NOTICES, endOfPrefix(NOTICES)), ([path]) => path));
    } catch (error) {
      // The repair will fetch the corrupt record again, and `joined` copies the notice then.
      if (!isCorruptionError(error)) throw error;
    }
  }

  /**
   * Call for a new store that may take over the writer id of an earlier one. Members refuse a leaf's edits of a
   * document until it shows that it knows of its last refusal (rules/validation/document-barriers.ts). A new store
   * holds none of the earlier store's refused edits, so it may claim to know of all refusals up to `time`.
   */
  beginAt(time: number): void {
    this.#update((state) => (state.time = Math.max(state.time, time)));
  }

  /** Call after received records were joined, and before the commit. It copies the notices among them. */
  joined(records: readonly SentRecord[]): void {
    this.#collect(records.filter(({ path }) => path.startsWith(NOTICES)).map(({ path }) => path));
  }

  #collect(paths: readonly Path[]): void {
    if (paths.length === 0) return;
    const known = refusedDotsOf(stateIn(this.#engine.store));
    const added = paths.toSorted().flatMap((path) => {
      const batch = refusedAt(this.#engine, path);
      // A notice is skipped while a part of it is missing. It is also skipped if its batch is known to be refused,
      // because several members may each refuse the same batch.
      if (batch === null || known.contains(batch.dots)) return [];
      known.addAll(batch.dots);
      return { batch, isWhole: partsAt(path) !== null };
    });
    if (added.length === 0) return;
    this.#update((state) => {
      for (const { batch, isWhole } of added) {
        this.#put(state, isWhole ? this.#folded(state, batch) : batch);
        addRefusedDots(state, batch);
        this.#causes.push({ dots: batch.dots, cause: { key: batch.records[0]?.key ?? '', reason: batch.reason } });
      }
    });
    this.#causes.splice(0, this.#causes.length - CAUSES_MAX);
    this.#storedCommit = this.#core.batch();
  }

  /**
   * Returns the key and the reason of the latest refusal among these events. They are only in memory, so the result is
   * undefined after a restart, or after `CAUSES_MAX` later refusals.
   */
  causeOf(dots: Clock): Cause | undefined {
    return this.#causes.findLast((each) => each.dots.overlaps(dots))?.cause;
  }

  /**
   * If the previous refused batch wrote exactly the same records as `batch`, this deletes it and returns the two folded
   * into one. Otherwise it returns `batch`. Edits of documents are never folded, because each has only a part of the
   * work. Neither are batches with missing values.
   */
  #folded(state: RefusalState, batch: RefusedBatch): RefusedBatch {
    const { records } = batch;
    if (records.some(({ type, isDropped }) => type === 'document' || isDropped)) return batch;
    // If there are more events than records, the batch may have reset a counter before adding to it. Such an addition
    // must not be summed with earlier ones.
    if (batch.dots.dotCount > records.length && records.some(({ type }) => type === 'counter')) return batch;
    const previous = new Map<string, StoredRefusal>();
    let last: StoredRefusal | undefined;
    for (const each of refusalsIn(this.#engine.store, '', batchOf((records[0] as RefusedRecord).id), true)) {
      if (batchOf(each.id) !== batchOf((last ??= each).id)) break;
      if (each.isDropped || each.missingCount > 0 || previous.size === records.length) return batch;
      previous.set(placeOf(each), each);
    }
    if (last === undefined || !records.every((record) => previous.has(placeOf(record)))) return batch;
    for (const { id } of previous.values()) this.#delete(state, id);
    const sum = (record: RefusedRecord): RefusedRecord => {
      if (record.type !== 'counter' || record.value.length === 0) return record;
      const earlier = (previous.get(placeOf(record)) as StoredRefusal).value;
      return { ...record, value: encodeValue(Number(decodeValue(earlier)) + Number(decodeValue(record.value))) };
    };
    return { ...batch, batchCount: last.batchCount + batch.batchCount, records: records.map(sum) };
  }

  /** Deletes the refusals with the ids in `removed`, and stores `added`. An unknown id is ignored. */
  change(removed: readonly string[], added: readonly StoredRefusal[]): void {
    this.#update((state) => {
      for (const id of removed) this.#delete(state, id);
      for (const refusal of added) this.#put(state, { ...refusal, records: [refusal] });
    });
  }

  #put(state: RefusalState, batch: Omit<RefusedBatch, 'dots'>): void {
    for (const record of batch.records) {
      this.#delete(state, record.id);
      const bytes = encodeRefusal(batch, record);
      this.#engine.store.put(REFUSED + record.id, bytes);
      state.bytes += bytes.length;
    }
  }

  #delete(state: RefusalState, id: string): void {
    const bytes = this.#engine.store.get(REFUSED + id);
    if (bytes === undefined) return;
    // The count starts again at 0 after the state was corrupt, so it may not include this refusal.
    state.bytes = Math.max(0, state.bytes - bytes.length);
    this.#engine.store.delete(REFUSED + id);
  }

  #update(change: (state: RefusalState) => void): void {
    const state = stateIn(this.#engine.store);
    change(state);
    if (state.bytes > this.#bytesMax) this.#trim(state);
    state.version++;
    state.ranges.splice(0, Math.max(0, state.ranges.length - RANGES_MAX));
    this.#engine.store.put(REFUSAL_STATE, encodeState(state));
  }

  /**
   * Replaces the oldest refused batches with one summary. It frees a quarter of the limit, because it reads all
   * refusals and so should be needed rarely. The latest batch is always kept whole.
   */
  #trim(state: RefusalState): void {
    const batches = new Map<string, StoredRefusal[]>();
    for (const each of refusalsIn(this.#engine.store)) addToGroup(batches, batchOf(each.id), each);
    const dots = new Clock();
    const dropped: RefusedBatch[] = [];
    for (const records of [...batches.values()].slice(0, -1)) {
      if (state.bytes <= 0.75 * this.#bytesMax) break;
      // Local state that belongs to the batch is deleted with it. If that state stayed without the batch's records, it
      // would mean that the app has dismissed them (src/app/collections/orphans/orphans.ts).
      const prefix = UNLISTED + batchOf((records[0] as StoredRefusal).id);
      for (const { id } of [...records, ...refusalsIn(this.#engine.store, prefix, `${prefix}~`)])
        this.#delete(state, id);
      dropped.push({ ...(records[0] as StoredRefusal), dots, records });
    }
    if (dropped.length > 0) this.#put(state, summaryOf(dropped));
  }

  // ---------------------------------------------------------------- announced refusals

  /**
   * Updates the notices that the link's member has announced. Call it after each `refusal` message. Call it with
   * `isCaughtUp` when the leaf has received all that the member has.
   */
  check({ info, refusalDots }: Link, isCaughtUp = false): void {
    const node = info?.node ?? '';
    // The leaf now stops waiting for notices that were announced on earlier links. If it still lacks one, the member
    // has lost it, as in a restore from a backup, and it would never arrive.
    if (isCaughtUp) this.#announced.delete(node);
    if (refusalDots === null) return;
    const dots = refusalDots.clone();
    const earlier = this.#announced.get(node);
    if (earlier !== undefined) dots.addAll(earlier);
    this.#announced.set(node, dots);
  }

  /**
   * Returns a function that tells whether the notices that this member has announced up to now are on the leaf's disk.
   * Later announcements do not delay it. Its argument is the number of the last commit that is durable.
   */
  mark(member: string): (durable: number) => boolean {
    const dots = this.#announced.get(member);
    let batch: number | undefined;
    const isHere = (each: Clock | undefined): boolean => each === undefined || this.#engine.clock.contains(each);
    return (durable) =>
      dots === undefined ||
      ((isHere(dots) || isHere(this.#announced.get(member))) && durable >= (batch ??= this.#storedCommit));
  }

  /**
   * Handles the message `unsettled`, which replaces the member's previous one. It lists additions of this leaf to
   * counters that are in the member's clock, but that another member may have refused (rules/notifying/unsettled.ts).
   */
  unsettled({ peer }: Link, dots: Clock): void {
    this.#unsettled.set(peer, dots);
  }

  /** Returns the leaf's events that are in this member's clock, but about which a notice may still be on its way. */
  unsettledAt(peer: PeerClock): Clock {
    return this.#unsettled.get(peer) ?? new Clock();
  }
}

/**
 * Two refused records can be folded if this is equal. It tells a write from a delete, so that neither replaces the
 * other.
 */
const placeOf = ({ key, fields, type, element, value }: RefusedRecord): string =>
  JSON.stringify([key, fields, type, toByteString(element), value.length > 0]);

/**
 * Adds the batch's dots and timestamp to the state. Consecutive dots extend the last range, so typing takes only one.
 */
function addRefusedDots(state: RefusalState, { dots, records }: RefusedBatch): void {
  state.time = Math.max(state.time, timeOf((records[0] as RefusedRecord).id));
  dots.forEach((actor, from, to) => {
    const last = state.ranges.at(-1);
    if (last?.actor === actor && last.to + 1 === from) last.to = to;
    else state.ranges.push({ actor, from, to });
  });
}
