/**
 * Session tokens. A token records what a client has written and read, so that another member can catch up before it
 * serves that client.
 *
 * A token is a clock. Once a replica's clock contains the token, the client reads its own writes there and never reads
 * older data than before (read-your-writes and monotonic reads). Its writes also keep their order (monotonic writes),
 * because a new write on that replica has seen the client's earlier one, and so replaces it.
 *
 * A *whole* token stands for everything that the session has seen, so any node can check it alone. It is small because
 * one marker dot stands for most of the clock (sync/clocks/clock-bases.ts).
 *
 * A *partial* token omits the dots that every member has, so the node that checks it must know that it has those. A leaf
 * with a large clock issues one until it has a base, and clients keep those of earlier releases.
 *
 * Both kinds have one format. A whole token is flagged by a redundant zero byte in the varint that counts its actors.
 *
 * A token larger than `SESSION_BYTES_MAX` is rejected with `SessionTooLarge`, never truncated.
 *
 * Source: Terry et al., *Session guarantees for weakly consistent replicated data* (1994).
 */
import { hex, unhex } from '../protocol/terms.ts';
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { PeerClock } from '../sync/clocks/peer-clock.ts';

/** The limit before text encoding, chosen so that a token fits in a header or a cookie. */
export const SESSION_BYTES_MAX = 2_048;

/** The cluster id in the tokens of a store that has no cluster. */
export const NO_CLUSTER = '0'.repeat(32);

export interface SessionToken {
  /** 32 hexadecimal digits. */
  readonly cluster: string;
  readonly clock: Clock;
  readonly isWhole: boolean;
}

const VERSION = 1;
const CLUSTER_BYTES = 16;
const COUNT_AT = 1 + CLUSTER_BYTES;

/**
 * Returns the dots of `seen` that at least one of `others` is not known to have. An undefined clock counts as empty.
 */
export function notEverywhere(seen: Clock, mine: Clock, others: readonly (PeerClock | undefined)[]): Clock {
  const beyond = seen.minus(mine);
  const rest = new Clock();
  for (const other of others) {
    if (other === undefined) return seen.clone();
    rest.addAll(seen.intersect(other.behind));
    rest.addAll(beyond.minus(other.ahead));
  }
  return rest;
}

/** Returns null if the token would be too large. `cluster` is 32 hexadecimal digits. */
export function encodeWholeSession(clock: Clock, cluster: string): Uint8Array | null {
  const plain = write(clock, cluster);
  if (plain.length >= SESSION_BYTES_MAX) return null;
  const end = endOfCount(plain);
  return Uint8Array.of(...plain.subarray(0, end), (plain[end] as number) | 0x80, 0, ...plain.subarray(end + 1));
}

/** Returns the offset of the last byte of the actor count. */
const endOfCount = (bytes: Uint8Array): number => bytes.findIndex((byte, at) => at >= COUNT_AT && byte < 0x80);

function write(clock: Clock, cluster: string): Uint8Array {
  const writer = new Writer();
  writer.byte(VERSION);
  writer.bytes(unhex(cluster));
  clock.write(writer);
  return writer.finish();
}

/** Encodes a partial token. Throws `SessionTooLarge`. */
export function encodeSession(clock: Clock, cluster: string): Uint8Array {
  const bytes = write(clock, cluster);
  if (bytes.length <= SESSION_BYTES_MAX) return bytes;
  const text =
    `The session token needs ${bytes.length} bytes, but the limit is ${SESSION_BYTES_MAX}. This node is not in sync. ` +
    'Retry when it is, or use a quorum read.';
  throw new HearsayError('SessionTooLarge', text, { bytes: bytes.length, limit: SESSION_BYTES_MAX });
}

/** Throws `InvalidSession` if `bytes` is not a token. */
export function decodeSession(bytes: Uint8Array): SessionToken {
  try {
    if (bytes.length > SESSION_BYTES_MAX) throw invalid('it is too long');
    const reader = new Reader(bytes);
    const version = reader.byte();
    if (version !== VERSION) throw invalid(`it has version ${version}, but this node supports version ${VERSION}`);
    const token = { cluster: hex(reader.bytes(CLUSTER_BYTES)), clock: Clock.read(reader) };
    if (!reader.done) throw invalid('it has trailing bytes');
    const end = endOfCount(bytes);
    return { ...token, isWhole: end > COUNT_AT && bytes[end] === 0 };
  } catch (error) {
    throw error instanceof HearsayError && error.code === 'InvalidSession'
      ? error
      : invalid('it is truncated or corrupt');
  }
}

export const invalid = (what: string): HearsayError =>
  new HearsayError('InvalidSession', `Invalid session token: ${what}.`);
