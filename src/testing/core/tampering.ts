/**
 * Message faults other than delay. A message can be lost, duplicated or corrupted. It can carry a record that the
 * receiver cannot read (as if from a later version) and must reject individually. A leaf can also forge a record.
 */
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { PATH_BYTES_MAX, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Entry, readRecords, type SentRecord, writeRecords } from '../../../crdts/records/record.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import { encodeMessage } from '../../core/protocol/codec.ts';
import { BatchWriter, readBatches } from '../../core/sync/upload/format.ts';
import { readFrame } from './wire.ts';

export type Tampering = 'lose' | 'repeat' | 'garble' | 'refuse' | 'forge';

/** A path with an unknown type. */
const UNREADABLE_PATH = '\x02unreadable';
const FORGED_PATH = `${SYSTEM}t0123456789abcdef`;

/**
 * Returns the messages that arrive instead of `bytes`. Returns null if the fault needs records and the message has
 * none.
 */
export function tampered(bytes: Uint8Array, how: Tampering): Uint8Array[] | null {
  switch (how) {
    case 'lose':
      return [];
    case 'repeat':
      return [bytes, bytes.slice()];
    case 'garble':
      // Truncate it, so that it cannot decode as another valid message by chance.
      return [bytes.slice(0, bytes.length - 1 - (bytes.length >> 2))];
    case 'refuse': {
      const unreadable = withRecord(bytes, (record) => ({ ...record, path: UNREADABLE_PATH }));
      return unreadable === null ? null : [unreadable];
    }
    case 'forge': {
      const forged = withRecord(bytes, forgery);
      return forged === null ? null : [forged];
    }
  }
}

/** Moves the same dots to a path that no leaf may write: the revocation of a token. */
function forgery({ entries, causalContext }: SentRecord): SentRecord {
  const body = encodeValue([1]);
  const forged = entries.map((entry): Entry => (entry.kind === 'live' ? { ...entry, body } : entry));
  return {
    path: FORGED_PATH,
    entries: forged.filter(({ kind, body: { length } }) => kind === 'live' || length === 0),
    causalContext,
  };
}

/** Replaces the message's first record. Returns null if it has no records. */
export function withRecord(bytes: Uint8Array, other: (record: SentRecord) => SentRecord): Uint8Array | null {
  const frame = readFrame(bytes);
  if (frame?.message?.type === 'upload') {
    const writer = new BatchWriter(Infinity);
    for (const [at, batch] of readBatches(frame.message).batches.entries())
      writer.add({ ...batch, records: batch.records.map((each, i) => (at + i === 0 ? other(each) : each)) });
    return encodeMessage({ ...frame.message, ...writer.finish() }, frame.number);
  }
  if (frame?.message?.type !== 'records') return null;
  const { number, message } = frame;
  const [first, ...rest] = readRecords(new Reader(message.records), PATH_BYTES_MAX, true);
  if (first === undefined) return null;
  const writer = new Writer();
  writeRecords(writer, [other(first), ...rest]);
  return encodeMessage({ ...message, records: writer.finish() }, number);
}
