/**
 * The keys under which a leaf keeps its refused writes. refusal-inbox.ts writes them, and every tab reads them.
 *
 *     h r <id>    one refused record, with the validation result on its batch
 *     h r ~<id>   an item of the leaf's local state, in the same format (src/api/store/space/local-state.ts)
 *     h s         the `RefusalState`
 *     h s w       the latest events that were withheld for good (withholding.ts)
 *
 * All have a checksum. A corrupt record is listed as one whose content is missing, and a corrupt state starts anew.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import {
  readRecord,
  readBatchRefusal,
  type RefusedRecord,
  type BatchRefusal,
  writeRecord,
  writeBatchRefusal,
} from '../../cluster/notices.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';

export const REFUSED: Key = 'h\0\0r';
export const REFUSAL_STATE: Key = 'h\0\0s';
const WITHHELD_RUNS: Key = 'h\0\0sw';
/** Runs of refused dots, and of withheld ones. It exceeds the notices in transit, so none of those is copied twice. */
export const RUNS_MAX = 2_000;
/** An id that starts with this is not listed, by any release. */
export const UNLISTED = '~';

/** A record with this reason has no change of its own. It stands for the stored document (src/app/collections/orphans/orphan-documents.ts). */
export const ORPHAN_DOCUMENT_REASON = 'What the document belongs to was deleted, or was never saved.';
export const ROW_DELETED = 'The row was deleted.';
/** It follows the name of the collection. */
export const NO_ROW_REASON = 'has no such row. It may have been deleted, or its insert may have been refused.';

export interface StoredRefusal extends RefusedRecord, BatchRefusal {}

/**
 * True if a write was not saved because its row is gone. Members, rules and leader tabs of 0.5.0 or earlier give only the reason.
 * Leaves of those releases search it too, so these two texts must not change.
 */
export const lacksRow = ({ lacksRow: isStated, reason }: Pick<BatchRefusal, 'lacksRow' | 'reason'>): boolean =>
  isStated ?? (reason === ROW_DELETED || reason.includes(NO_ROW_REASON));

export interface RefusalState {
  /** Counts the changes to the stored refusals. */
  version: number;
  /** The size of the stored refusals. */
  bytes: number;
  /** The timestamp of the latest refused batch. See rules/validation/document-barriers.ts. */
  time: number;
  /** The latest refused dots, oldest first. Dismissing does not remove them. */
  readonly runs: DotRun[];
}

interface DotRun {
  readonly actor: Actor;
  readonly from: number;
  to: number;
}

/** A batch of one record, without content. */
export const BLANK: Omit<StoredRefusal, 'id'> = {
  ...{ key: '', fields: [], type: 'register', slot: '', element: NO_BYTES, value: NO_BYTES, isDropped: true },
  ...{ reason: '', atMs: 0, batchSize: 1, batchCount: 1, missingCount: 0 },
};

const CORRUPT = { ...BLANK, reason: 'A refused write is corrupt on this device.' };

export function encodeRefusal(batchRefusal: BatchRefusal, record: RefusedRecord): Uint8Array {
  const writer = new Writer();
  writeBatchRefusal(writer, batchRefusal);
  writeRecord(writer, record);
  return withChecksum(writer.finish());
}

/** Yields the refusals whose ids are at least `start` and less than `end`. The order of ids is that of writing. */
export function* refusalsIn(
  store: OrderedStore,
  start = '',
  end = UNLISTED,
  reverse = false,
): Generator<StoredRefusal> {
  for (const [key, bytes] of store.range(REFUSED + start, REFUSED + end, { reverse }))
    yield readChecksummed(bytes, readRefusal) ?? { ...CORRUPT, id: key.slice(REFUSED.length) };
}

const readRefusal = (reader: Reader): StoredRefusal => ({ ...readBatchRefusal(reader), ...readRecord(reader) });

export const stateIn = (store: OrderedStore): RefusalState =>
  readChecksummed(store.get(REFUSAL_STATE), readState) ?? { version: 0, bytes: 0, time: 0, runs: [] };

function readState(reader: Reader): RefusalState {
  return { version: reader.varint(), bytes: reader.varint(), time: reader.varint(), runs: readRuns(reader) };
}

function readRuns(reader: Reader): DotRun[] {
  const runs: DotRun[] = [];
  while (!reader.done) runs.push({ actor: reader.byteString(8) as Actor, from: reader.varint(), to: reader.varint() });
  return runs;
}

export const withheldRunsIn = (store: OrderedStore): DotRun[] =>
  readChecksummed(store.get(WITHHELD_RUNS), readRuns) ?? [];

/** Stores that these events are withheld for good. */
export function noteWithheld(store: OrderedStore, dots: Clock): void {
  const runs = withheldRunsIn(store);
  const added = dots.minus(refusedDotsOf({ runs }));
  if (added.isEmpty) return;
  added.forEach((actor, from, to) => runs.push({ actor, from, to }));
  store.put(WITHHELD_RUNS, finishWith(new Writer(), runs.slice(-RUNS_MAX)));
  const state = stateIn(store);
  store.put(REFUSAL_STATE, encodeState({ ...state, version: state.version + 1 }));
}

/** Returns a number that changes with the stored refusals. It is polled, so it reads only the first bytes. */
export function versionIn(store: OrderedStore): number {
  const stored = store.get(REFUSAL_STATE);
  if (stored === undefined) return 0;
  try {
    const reader = new Reader(stored);
    reader.varint();
    return reader.varint();
  } catch {
    return -1;
  }
}

export function encodeState({ version, bytes, time, runs }: RefusalState): Uint8Array {
  const writer = new Writer();
  for (const count of [version, bytes, time]) writer.varint(count);
  return finishWith(writer, runs);
}

function finishWith(writer: Writer, runs: readonly DotRun[]): Uint8Array {
  for (const { actor, from, to } of runs) {
    writer.byteString(actor);
    writer.varint(from);
    writer.varint(to);
  }
  return withChecksum(writer.finish());
}

export function refusedDotsOf({ runs }: Pick<RefusalState, 'runs'>): Clock {
  const dots = new Clock();
  for (const { actor, from, to } of runs) dots.add(actor, from, to);
  return dots;
}
