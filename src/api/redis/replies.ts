/**
 * Replies as values, and their encoding in RESP2 and RESP3.
 *
 * In this folder, what a client sends or gets is `Bytes`: a string with one character for each byte. That is binary-safe, and faster
 * than a buffer for each word.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX } from '../../runtime/node/limits.ts';

export type Bytes = string;

export type Protocol = 2 | 3;

/**
 * An error that fails only its own command in a `MULTI`, as in Redis. The first word of the message is its kind.
 *
 * phpredis turns the kind `ERR` into `false`, which programs take for a missing key. So `ERR` is only for a mistake
 * that Redis answers with it too, and for a feature that clients probe for. The port's own kinds are `UNSUPPORTED` and
 * `FAILED`. Clients raise an error for both, and take neither as an instruction to retry or reconnect.
 */
export class RedisError extends Error {}

export type Reply =
  | Bytes
  | number
  | bigint
  | null
  | RedisError
  | readonly Reply[]
  | { readonly type: 'status' | 'text'; readonly text: string }
  | { readonly type: 'no array' }
  /** The items of a map are its keys and values in turn. */
  | { readonly type: 'set' | 'map'; readonly items: readonly Reply[] }
  /** A long reply that was encoded page by page. */
  | { readonly type: 'encoded'; readonly shape: Shape; readonly count: number; readonly bytes: Bytes };

export type Shape = 'array' | 'set' | 'map';

export const status = (text: string): Reply => ({ type: 'status', text });

export const OK = status('OK');

export const NOT_ASCII = /[^\0-\x7f]/;

export const bytesOfText = (text: string): Bytes =>
  NOT_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;

/** Quotes a client's word for an error message. */
export const quoted = (word: Bytes): string => `'${Buffer.from(word.slice(0, 128), 'latin1').toString()}'`;

export const encodeBulk = (bytes: Bytes): Bytes => `$${bytes.length}\r\n${bytes}\r\n`;

export function encode(reply: Reply, protocol: Protocol): Bytes {
  if (typeof reply === 'string') return encodeBulk(reply);
  if (typeof reply !== 'object') return `:${reply}\r\n`;
  if (reply === null) return protocol === 3 ? '_\r\n' : '$-1\r\n';
  // A message may quote a key. A line break in it would end the error, and the rest would pass for the next reply.
  if (reply instanceof RedisError) return `-${bytesOfText(reply.message.replaceAll(/\p{Cc}/gu, ' '))}\r\n`;
  if (!('type' in reply)) return encodeAll('array', reply, protocol);
  switch (reply.type) {
    case 'status':
      return `+${reply.text}\r\n`;
    case 'text':
      return protocol === 3 ? `=${reply.text.length + 4}\r\ntxt:${reply.text}\r\n` : encodeBulk(reply.text);
    case 'no array':
      return protocol === 3 ? '_\r\n' : '*-1\r\n';
    case 'encoded':
      return headOf(reply.shape, reply.count, protocol) + reply.bytes;
    default:
      return encodeAll(reply.type, reply.items, protocol);
  }
}

const encodeAll = (shape: Shape, items: readonly Reply[], protocol: Protocol): Bytes =>
  headOf(shape, items.length, protocol) + items.map((item) => encode(item, protocol)).join('');

function headOf(shape: Shape, count: number, protocol: Protocol): Bytes {
  if (protocol === 2 || shape === 'array') return `*${count}\r\n`;
  return shape === 'set' ? `~${count}\r\n` : `%${count / 2}\r\n`;
}

/** Clients choose their error class by the kind. All other codes have the kind `FAILED`. */
const KINDS: Readonly<Record<string, string>> = {
  NotPermitted: 'NOPERM',
  WriteRefused: 'NOPERM',
  InvalidToken: 'WRONGPASS',
  TokenRefused: 'WRONGPASS',
  TokenExpired: 'WRONGPASS',
  TokenRevoked: 'WRONGPASS',
  Leaving: 'READONLY',
  QuorumNotReached: 'NOREPLICAS',
  QuorumImpossible: 'NOREPLICAS',
};

/** The library's text speaks of operations, which a client does not send. */
const TOO_LARGE =
  `The command or transaction changes more than ${BATCH_OPERATIONS_MAX} values or ${BATCH_BYTES_MAX} bytes. ` +
  'Each string, field, member, list item and time to live is a value. Nothing was written. Send fewer at once.';

/** Returns undefined for an error that is a bug. */
export function replyOfError(error: unknown): RedisError | undefined {
  if (error instanceof RedisError) return error;
  if (!(error instanceof HearsayError)) return undefined;
  const text = error.code === 'BatchTooLarge' ? TOO_LARGE : error.message;
  return new RedisError(`${KINDS[error.code] ?? 'FAILED'} ${text} [${error.code}]`);
}
