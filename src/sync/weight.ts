/**
 * What the records of a message would take in memory, before any of it is taken: a dot is two bytes on the wire and a hundred
 * here, a record with nothing in it is no more, and the residue of one can be all gaps.
 *
 * A frame cannot hold enough of them to matter. A message in parts can: so it is walked over first, and nothing is kept of it.
 * The form is that of `writeRecords` (crdts/record.ts).
 */
import { Reader, refuseUnless } from '../../crdts/bytes.ts';
import { FRAME_BYTES_MAX } from '../protocol/messages.ts';

/**
 * Records, their dots, and the actors that they name. A message over a frame has one record, with a dot for each concurrent value or for
 * each run of a process that added to a counter. So many take 200 MB while they are looked at.
 */
export const ITEMS_MAX = 1_000_000;

const ACTOR_BYTES = 8;
/** In the first number of a dot: what kind it is, and whether it has an expiry (crdts/record.ts). */
const OMITTED = 2;
const HAS_EXPIRY = 4;

/** How many of them there are; 0 of what fits into a frame. Throws `Malformed` for more than `ITEMS_MAX`, and a residue of more than `residueBytesMax`. */
export function checkWeight(bytes: Uint8Array, causalContextBytesMax: number): number {
  if (bytes.length <= FRAME_BYTES_MAX) return 0;
  const reader = new Reader(bytes);
  let itemsLeft = ITEMS_MAX;
  const take = (count: number): void => {
    itemsLeft -= count;
    refuseUnless(itemsLeft >= 0, 'so many records');
  };
  const actorCount = reader.varint();
  take(actorCount);
  skip(reader, actorCount * ACTOR_BYTES);
  while (!reader.done) {
    skip(reader, reader.varint());
    const head = reader.varint();
    take(1 + Math.floor(head / 2));
    if (head % 2 === 1) skipClock(reader, causalContextBytesMax);
    for (let left = Math.floor(head / 2); left > 0; left--) skipDot(reader);
  }
  return ITEMS_MAX - itemsLeft;
}

function skip(reader: Reader, count: number): void {
  refuseUnless(count <= reader.left, 'too short');
  reader.at += count;
}

function skipDot(reader: Reader): void {
  const flags = reader.varint() % 8;
  reader.varint();
  if (flags % HAS_EXPIRY === OMITTED) return;
  reader.varint();
  if (flags >= HAS_EXPIRY) reader.varint();
  skip(reader, reader.varint());
}

function skipClock(reader: Reader, bytesMax: number): void {
  const end = reader.at + bytesMax;
  for (let actors = reader.varint(); actors > 0; actors--) {
    skip(reader, ACTOR_BYTES);
    for (let bounds = 2 * reader.varint(); bounds > 0; bounds--) {
      reader.varint();
      refuseUnless(reader.at <= end, 'so large a residue');
    }
  }
}
