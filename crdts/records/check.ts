/**
 * Validates a record received from another replica. This runs once, before the join, so that everything stored can be
 * read back.
 */
import { ESCAPE, refuseUnless } from '../encoding/bytes.ts';
import { parsePath, SYSTEM } from '../encoding/path.ts';
import { namesOf, type SentRecord, TOMBSTONE } from './record.ts';
import { checkCounterEntry } from '../types/counter.ts';
import { decodeValue } from '../types/register.ts';
import { BYTES, END, TEXT } from '../encoding/value.ts';

/** Throws `Malformed` if the path has no valid type, a dot occurs twice, or a payload is invalid for its type. */
export function checkRecord({ path, entries, isPartial }: SentRecord): void {
  const type = path.startsWith(SYSTEM) || PLAIN_REGISTER.test(path) ? 'register' : parsePath(path).type;
  refuseUnless(entries.length < 2 || namesOf(entries).size === entries.length, 'a record');
  refuseUnless(!isPartial || (type === 'counter' && entries.every(({ kind }) => kind !== TOMBSTONE)), 'a record');
  for (const entry of entries) {
    if (entry.kind === 'omitted') continue;
    if (type === 'counter') {
      checkCounterEntry(entry);
    } else if (type === 'register' && entry.kind === 'live') {
      checkValue(entry.body);
    } else {
      refuseUnless(entry.body.length <= (entry.kind === 'live' ? 1 : 0), 'a record');
    }
  }
}

/** Like `checkRecord`, but returns the result. */
export function isWellFormed(record: SentRecord): boolean {
  try {
    checkRecord(record);
    return true;
  } catch {
    return false;
  }
}

/** Fast path for the most common record, a register in a key or a field with ASCII names. Parsing takes twenty times as long. */
const PLAIN_REGISTER = /^0[\x02-\x7f]*\0(m0[\x02-\x7f]*\0)?r$/;

/** Validates like `decodeValue`, but allocates nothing for byte arrays, which may be large, or for ASCII text. */
function checkValue(payload: Uint8Array): void {
  const isText = payload[0] === TEXT;
  if (isText || payload[0] === BYTES) {
    const last = payload.length - 1;
    const plainMax = isText ? 0x7f : 0xff;
    let at = 1;
    // `every` takes five times as long as this loop, and so does `indexOf` on a short value.
    for (; at < last; at++) {
      const byte = payload[at] as number;
      if (byte > ESCAPE && byte <= plainMax) continue;
      if (byte !== ESCAPE || (payload[at + 1] !== 1 && payload[at + 1] !== 2)) break;
      at++;
    }
    if (at === last && payload[last] === END) return;
  }
  decodeValue(payload);
}
