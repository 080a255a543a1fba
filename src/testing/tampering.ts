/**
 * What may happen to a message on its way, besides being late: it is lost, arrives twice, has its bytes spoilt, or carries
 * a record that the receiver cannot read (of a later version, say) and has to refuse alone. A leaf may lie, too.
 */
import { Reader, Writer } from '../../crdts/bytes.ts';
import { PATH_BYTES_MAX, SYSTEM } from '../../crdts/path.ts';
import { type Entry, readRecords, type SentRecord, writeRecords } from '../../crdts/record.ts';
import { encodeValue } from '../../crdts/types/register.ts';
import { encodeMessage } from '../protocol/codec.ts';
import { readFrame } from './wire.ts';

export type Tampering = 'lose' | 'repeat' | 'garble' | 'refuse' | 'forge';

/** The path of no type that there is. */
const UNREADABLE_PATH = '\x02unreadable';
const FORGED_PATH = `${SYSTEM}t0123456789abcdef`;

/** What arrives in the place of the message; null when this cannot happen to it: it carries no records. */
export function tampered(bytes: Uint8Array, how: Tampering): Uint8Array[] | null {
  switch (how) {
    case 'lose':
      return [];
    case 'repeat':
      return [bytes, bytes.slice()];
    case 'garble':
      // Cut short, so that no luck makes another message of it.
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

/** The same dots, where no leaf may write: as the revocation of a token. */
function forgery({ entries, causalContext }: SentRecord): SentRecord {
  const body = encodeValue([1]);
  const forged = entries.map((entry): Entry => (entry.kind === 'live' ? { ...entry, body } : entry));
  return {
    path: FORGED_PATH,
    entries: forged.filter(({ kind, body: { length } }) => kind === 'live' || length === 0),
    causalContext,
  };
}

/** Another record in the place of the first; null when the message carries none. */
function withRecord(bytes: Uint8Array, other: (record: SentRecord) => SentRecord): Uint8Array | null {
  const frame = readFrame(bytes);
  if (frame?.message?.type !== 'records') return null;
  const { number, message } = frame;
  const [first, ...rest] = readRecords(new Reader(message.records), PATH_BYTES_MAX);
  if (first === undefined) return null;
  const writer = new Writer();
  writeRecords(writer, [other(first), ...rest]);
  return encodeMessage({ ...message, records: writer.finish() }, number);
}
