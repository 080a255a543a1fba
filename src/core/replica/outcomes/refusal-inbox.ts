/**
 * Keeps a leaf's refused writes until the app dismisses them (stored-refusals.ts). It copies each notice in the commit
 * that joins it. So a member that sees the notice's dot in the leaf's clock may delete it (rules/notifying/notices.ts).
 *
 * A batch that sets the same records as the previous refused one is *folded* into it, as if both had been accepted: the
 * later values replace the earlier ones, and additions to a counter are summed. Typing thus leaves one item.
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
  RUNS_MAX,
  type StoredRefusal,
  stateIn,
  UNLISTED,
} from './stored-refusals.ts';

/** Beyond this size, the oldest refusals are replaced by a summary. That is about 150,000 small records. */
const BYTES_MAX = 32 * 2 ** 20;
/** Refusals whose reason is kept for a quorum that asks later. */
const CAUSES_MAX = 1_000;

interface Cause {
  readonly key: string;
  readonly reason: string;
}

export class RefusalInbox {
  readonly #core: Pick<Core, 'batch'>;
  readonly #engine: Engine;
  readonly #bytesMax: number;
  /** By member: the dots that it has announced with `refusal`, also on earlier links. */
  readonly #announced = new Map<string, Clock>();
  /** By a member's clock, which outlasts its link: the dots of its latest `unsettled`. */
  readonly #unsettled = new WeakMap<PeerClock, Clock>();
  readonly #causes: { readonly dots: Clock; readonly cause: Cause }[] = [];
  /** The batch that stores the latest refusal. */
  #storedCommit = 0;

  constructor(core: Pick<Core, 'batch' | 'engine'>, bytesMax = BYTES_MAX) {
    this.#core = core;
    this.#engine = core.engine;
    this.#bytesMax = bytesMax;
  }

  /** Copies the notices that an earlier release has stored. */
  open(): void {
    try {
      this.#collect(Array.from(this.#engine.records(NOTICES, endOfPrefix(NOTICES)), ([path]) => path));
    } catch (error) {
      // The repair fetches the record again, and it is copied then.
      if (!isCorruptionError(error)) throw error;
    }
  }

  /** For a new store that may get a used writer id: it has nothing that was refused before `time`. */
  beginAt(time: number): void {
    this.#update((state) => (state.time = Math.max(state.time, time)));
  }

  /** Call after records were joined. */
  joined(records: readonly SentRecord[]): void {
    this.#collect(records.filter(({ path }) => path.startsWith(NOTICES)).map(({ path }) => path));
  }

  #collect(paths: readonly Path[]): void {
    if (paths.length === 0) return;
    const known = refusedDotsOf(stateIn(this.#engine.store));
    const added = paths.toSorted().flatMap((path) => {
      const batch = refusedAt(this.#engine, path);
      // Several members may refuse one batch.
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

  /** Returns why one of these events was refused, if that was recently and in this run. */
  causeOf(dots: Clock): Cause | undefined {
    return this.#causes.findLast((each) => each.dots.overlaps(dots))?.cause;
  }

  /** Removes the previous batch if this one continues it, and returns the two as one. */
  #folded(state: RefusalState, batch: RefusedBatch): RefusedBatch {
    const { records } = batch;
    if (records.some(({ type, isDropped }) => type === 'document' || isDropped)) return batch;
    // A record has two events if its counter was reset before the addition. That does not continue earlier additions.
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

  /** Deletes the refusals with these ids, and stores `added`. An unknown id is ignored. */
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
    // A state that was corrupt has not counted the earlier refusals.
    state.bytes = Math.max(0, state.bytes - bytes.length);
    this.#engine.store.delete(REFUSED + id);
  }

  #update(change: (state: RefusalState) => void): void {
    const state = stateIn(this.#engine.store);
    change(state);
    if (state.bytes > this.#bytesMax) this.#trim(state);
    state.version++;
    state.runs.splice(0, Math.max(0, state.runs.length - RUNS_MAX));
    this.#engine.store.put(REFUSAL_STATE, encodeState(state));
  }

  /** Frees a quarter of the limit, so that it rarely runs. The latest batch stays whole. */
  #trim(state: RefusalState): void {
    const batches = new Map<string, StoredRefusal[]>();
    for (const each of refusalsIn(this.#engine.store)) addToGroup(batches, batchOf(each.id), each);
    const dots = new Clock();
    const dropped: RefusedBatch[] = [];
    for (const records of [...batches.values()].slice(0, -1)) {
      if (state.bytes <= 0.75 * this.#bytesMax) break;
      // A note without its items would say that the app has dismissed them (src/app/collections/orphans/orphans.ts).
      const notes = UNLISTED + batchOf((records[0] as StoredRefusal).id);
      for (const { id } of [...records, ...refusalsIn(this.#engine.store, notes, `${notes}~`)]) this.#delete(state, id);
      dropped.push({ ...(records[0] as StoredRefusal), dots, records });
    }
    if (dropped.length > 0) this.#put(state, summaryOf(dropped));
  }

  // ---------------------------------------------------------------- announced refusals

  /** Call when the link's member has announced a refusal, or when this leaf has all that the member has. */
  check({ info, refusalDots }: Link, isCaughtUp = false): void {
    const node = info?.node ?? '';
    // A member that was restored from a backup may have lost what it announced on an earlier link.
    if (isCaughtUp) this.#announced.delete(node);
    if (refusalDots === null) return;
    const dots = refusalDots.clone();
    const earlier = this.#announced.get(node);
    if (earlier !== undefined) dots.addAll(earlier);
    this.#announced.set(node, dots);
  }

  /** Returns a test of whether all that this member has announced so far is stored. Batches up to `durable` are on disk. */
  mark(member: string): (durable: number) => boolean {
    const dots = this.#announced.get(member);
    let batch: number | undefined;
    const isHere = (each: Clock | undefined): boolean => each === undefined || this.#engine.clock.contains(each);
    return (durable) =>
      dots === undefined ||
      ((isHere(dots) || isHere(this.#announced.get(member))) && durable >= (batch ??= this.#storedCommit));
  }

  /** Handles the message `unsettled` (rules/notifying/unsettled.ts). */
  unsettled({ peer }: Link, dots: Clock): void {
    this.#unsettled.set(peer, dots);
  }

  /** Returns the events in this member's clock about which it still expects a notice. */
  unsettledAt(peer: PeerClock): Clock {
    return this.#unsettled.get(peer) ?? new Clock();
  }
}

/** A delete does not continue a write. */
const placeOf = ({ key, fields, type, element, value }: RefusedRecord): string =>
  JSON.stringify([key, fields, type, toByteString(element), value.length > 0]);

function addRefusedDots(state: RefusalState, { dots, records }: RefusedBatch): void {
  state.time = Math.max(state.time, timeOf((records[0] as RefusedRecord).id));
  dots.forEach((actor, from, to) => {
    const last = state.runs.at(-1);
    if (last?.actor === actor && last.to + 1 === from) last.to = to;
    else state.runs.push({ actor, from, to });
  });
}
