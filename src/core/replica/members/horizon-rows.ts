/**
 * What one member knows of another (horizon.ts), and its encoding. Messages and the stored vector use the same bytes:
 *
 *     per member: its id (16 bytes), then `heardMs`, `ackMs`, `seenMs` and the index of `seenAs` as varints
 */
import { type Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { HORIZON_ROWS_MAX, NODE_ID_BYTES } from '../../protocol/messages.ts';
import { hex, type SeenAs, unhex } from '../../protocol/terms.ts';

export interface Sighting {
  /** The last time at which the member is known to have run. */
  readonly seenMs: number;
  readonly seenAs: SeenAs;
}

/** All times are wall clock times, and 0 means unknown. */
export interface Row extends Sighting {
  /** This replica has everything that the member had at this time. */
  readonly heardMs: number;
  /** By `heardMs`, the member had everything that any holder had at this time. */
  readonly ackMs: number;
}

export type Rows = Map<string, Row>;

export const UNKNOWN: Row = { heardMs: 0, ackMs: 0, seenMs: 0, seenAs: 'running' };

/** Of two sightings at one time, the one with the higher index says more. */
const SEEN_AS: readonly SeenAs[] = ['running', 'vanished', 'stopped'];

/** The witnesses of one crash have last heard the member at most this far apart. */
const ONE_CRASH_MS = 10_000;

export function latestOf(a: Sighting, b: Sighting): Sighting {
  const seenMs = Math.max(a.seenMs, b.seenMs);
  const [less, more] = SEEN_AS.indexOf(a.seenAs) < SEEN_AS.indexOf(b.seenAs) ? [a, b] : [b, a];
  const marginMs = more.seenAs === 'vanished' ? ONE_CRASH_MS : 0;
  return { seenMs, seenAs: less.seenMs > more.seenMs + marginMs ? less.seenAs : more.seenAs };
}

export function encodeRows(rows: Rows): Uint8Array {
  const writer = new Writer();
  for (const [node, { heardMs, ackMs, seenMs, seenAs }] of [...rows].slice(0, HORIZON_ROWS_MAX)) {
    writer.bytes(unhex(node));
    for (const number of [heardMs, ackMs, seenMs, SEEN_AS.indexOf(seenAs)]) writer.varint(number);
  }
  return writer.finish();
}

/** Reads to the end. Throws `Malformed`. */
export function readRows(reader: Reader): Rows {
  const rows: Rows = new Map();
  while (!reader.done) {
    const node = hex(reader.bytes(NODE_ID_BYTES));
    const [heardMs, ackMs, seenMs] = [reader.varint(), reader.varint(), reader.varint()];
    rows.set(node, { heardMs, ackMs, seenMs, seenAs: SEEN_AS[reader.varint()] ?? 'running' });
    refuseUnless(rows.size <= HORIZON_ROWS_MAX, 'too many members');
  }
  return rows;
}
