/** The limits of the Redis port, and the reason for each. docs/backend/REDIS.md lists them for users. */
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX } from '../../runtime/node/limits.ts';

export interface CommandLimits {
  /** The name and the arguments. */
  readonly wordsMax: number;
  readonly bytesMax: number;
}

/** For one command, and for all commands of a `MULTI` together. Anything that one batch can hold fits. */
export const COMMAND: CommandLimits = { wordsMax: 5 * BATCH_OPERATIONS_MAX, bytesMax: BATCH_BYTES_MAX };

/** Before `AUTH`. `HELLO` with the longest token fits. */
export const ANONYMOUS_COMMAND: CommandLimits = { wordsMax: 16, bytesMax: 16 * 1024 };
export const ANONYMOUS_UNREAD_BYTES_MAX = 16 * 1024;
export const ANONYMOUS_MS_MAX = 10_000;
/** A further connection closes the oldest, so that silent ones cannot keep a client with a token out. */
export const ANONYMOUS_CONNECTIONS_MAX = 1_024;

/** Users share both (fair-share.ts). The memory is that of unparsed input, queued commands and unread replies. */
export const CONNECTIONS_MAX = 4_096;
export const MEMORY_BYTES_MAX = 256 * 2 ** 20;

export const REPLY_BYTES_MAX = 32 * 2 ** 20;

/** Some clients send a whole pipeline before they read. Waiting for them would deadlock, so the connection ends at this limit. */
export const UNREAD_BYTES_MAX = 64 * 2 ** 20;

/** A connection is not read while so many of its replies, or writes of so many bytes, wait for the disk or a quorum. */
export const WAITING_REPLIES_MAX = 256;
export const WAITING_BYTES_MAX = 2 ** 20;

/** *Work* counts 1 for each record and each KiB that is read, and more for what is slow to decode or validate. */
export const WORK_MAX = 50_000;

/** A command that can continue later gives way after this much work, or this many items. */
export const PAGE_WORK = 10_000;
export const PAGE_ITEMS = 1_000;

/** Under rules or a quota, a delete in slices takes a key of this size whole. The longest paths still fit in a batch. */
export const VALIDATED_KEY_RECORDS = 5_000;

/** The lists of a space whose lengths stay in memory. Every push replies with the length. */
export const COUNTED_LISTS_MAX = 4_096;

/** Matching takes up to the product of this and the length of a name. */
export const PATTERN_BYTES_MAX = 256;

/**
 * How long an exclusive command waits for a member's answer, and then for its writes (permits.ts). With less, a member that only
 * pauses is ignored, and both may grant a lock.
 */
export const PERMIT_WAIT_MS = 1_000;
/** The same after the member has said that it is busy. It may need both of those waits itself. */
export const PERMIT_BUSY_MS = 3 * PERMIT_WAIT_MS;
/** The permits that are kept of one member, and the asks that wait here. A permit that is dropped costs one more ask. */
export const PERMITS_MAX = 65_536;

/** Cursors that the node remembers, at about 1 kB each. Users share them, and a user's oldest goes first. */
export const CURSORS_MAX = 16_384;
