/**
 * The keys under which a leaf keeps its refused writes. refusal-inbox.ts writes them, and every tab reads them.
 *
 *     h r <id>    one refused record, with the verdict on its batch
 *     h s         the `RefusalState`
 */
import { Reader, Writer } from '../../crdts/bytes.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import type { Key, OrderedStore } from '../../crdts/store.ts';
import {
  readRecord,
  readVerdict,
  type RefusedRecord,
  type Verdict,
  writeRecord,
  writeVerdict,
} from '../cluster/notices.ts';

export const REFUSED: Key = 'h\0\0r';
export const REFUSAL_STATE: Key = 'h\0\0s';

export interface StoredRefusal extends RefusedRecord, Verdict {}

export interface RefusalState {
  /** Counts the changes to the stored refusals. */
  version: number;
  /** The size of the stored refusals. */
  bytes: number;
  /** The timestamp of the latest refused batch. See rules/document-barriers.ts. */
  time: number;
  /** The latest refused dots, oldest first. Dismissing does not remove them. */
  readonly runs: { readonly actor: Actor; readonly from: number; to: number }[];
}

export function encodeRefusal(verdict: Verdict, record: RefusedRecord): Uint8Array {
  const writer = new Writer();
  writeVerdict(writer, verdict);
  writeRecord(writer, record);
  return writer.finish();
}

/** Yields the refusals whose ids are at least `start` and less than `end`. The order of ids is that of writing. */
export function* refusalsIn(store: OrderedStore, start = '', end = '~', reverse = false): Generator<StoredRefusal> {
  for (const [, bytes] of store.range(REFUSED + start, REFUSED + end, { reverse })) {
    const reader = new Reader(bytes);
    yield { ...readVerdict(reader), ...readRecord(reader) };
  }
}

export function stateIn(store: OrderedStore): RefusalState {
  const stored = store.get(REFUSAL_STATE);
  if (stored === undefined) return { version: 0, bytes: 0, time: 0, runs: [] };
  const reader = new Reader(stored);
  const state: RefusalState = { version: reader.varint(), bytes: reader.varint(), time: reader.varint(), runs: [] };
  while (!reader.done)
    state.runs.push({ actor: reader.byteString(8) as Actor, from: reader.varint(), to: reader.varint() });
  return state;
}

export function versionIn(store: OrderedStore): number {
  const stored = store.get(REFUSAL_STATE);
  return stored === undefined ? 0 : new Reader(stored).varint();
}

export function encodeState({ version, bytes, time, runs }: RefusalState): Uint8Array {
  const writer = new Writer();
  for (const count of [version, bytes, time]) writer.varint(count);
  for (const { actor, from, to } of runs) {
    writer.byteString(actor);
    writer.varint(from);
    writer.varint(to);
  }
  return writer.finish();
}

export function refusedDotsOf({ runs }: RefusalState): Clock {
  const dots = new Clock();
  for (const { actor, from, to } of runs) dots.add(actor, from, to);
  return dots;
}
