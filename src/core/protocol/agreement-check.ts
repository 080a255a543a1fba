/** Validates agreement operations, and says which permission each needs. Names are also checked when decoding. */
import { encodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import { HearsayError, overLimit } from '../../../crdts/errors/error.ts';
import { ATTEMPTS_MAX, NAME_BYTES_MAX, TTL_MS_MAX, TTL_MS_MIN, VALUE_BYTES_MAX } from './agreement.ts';
import type { Operation, RowKind, RowRange } from './agreement.ts';

/** A kind is sent and stored as its index here (agreement-codec.ts), so only append. */
export const ROW_KINDS: readonly RowKind[] = ['key', 'lease', 'job'];

/** NUL separates a queue from a job id in stored keys, and UTF-8 cannot hold a lone surrogate. */
const FORBIDDEN = /[\0\p{Cs}]/u;

export function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return false;
  return true;
}

export const utf8Length = (text: string): number => (isAscii(text) ? text.length : encodeUtf8(text).length);

export const isRequestId = (id: unknown): id is string => typeof id === 'string' && /^[0-9a-f]{32}$/.test(id);

/** Whether `text` is a valid name, job id or prefix, apart from being empty. */
export const isNameText = (text: string): boolean => utf8Length(text) <= NAME_BYTES_MAX && !FORBIDDEN.test(text);

/** Cuts and repairs any text so that it is a valid owner or error text. */
export function fitText(text: string): string {
  const bytes = new Uint8Array(NAME_BYTES_MAX);
  const { written } = new TextEncoder().encodeInto(text.replaceAll('\0', ' '), bytes);
  return new TextDecoder().decode(bytes.subarray(0, written));
}

function checkText(what: string, text: unknown, code: 'InvalidKey' | 'InvalidOption'): void {
  if (typeof text !== 'string' || FORBIDDEN.test(text)) {
    throw new HearsayError(code, `${what} must be a string of valid Unicode without NUL characters.`);
  }
  if (utf8Length(text) <= NAME_BYTES_MAX) return;
  throw overLimit(code === 'InvalidKey' ? 'KeyTooLong' : code, `${what} size in bytes`, NAME_BYTES_MAX, 'shorten it');
}

/** Throws `InvalidKey`, `KeyEmpty` or `KeyTooLong`. */
export function checkName(name: unknown, what = 'Name'): void {
  checkText(what, name, 'InvalidKey');
  if (name === '') throw new HearsayError('KeyEmpty', `${what} must not be empty.`);
}

function checkInteger(what: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): void {
  if (Number.isInteger(value) && value >= min && value <= max) return;
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  throw new HearsayError('InvalidOption', `${what} must be an integer ${range}.`);
}

function checkValue(value: unknown): void {
  if (!(value instanceof Uint8Array)) throw new HearsayError('InvalidValue', 'The value must be encoded as bytes.');
  if (value.length <= VALUE_BYTES_MAX) return;
  const advice = 'store it under an ordinary key, and agree on the name of that key';
  throw overLimit('ValueTooLarge', 'Agreed value size in bytes', VALUE_BYTES_MAX, advice);
}

function checkKind(kind: RowKind): void {
  if (!ROW_KINDS.includes(kind)) throw new HearsayError('InvalidOption', 'The kind must be key, lease or job.');
}

const JOB_TYPES = new Set(['enqueue', 'extend', 'ack', 'nack', 'requeue', 'discard']);

/** Throws `InvalidKey`, `KeyEmpty`, `KeyTooLong`, `InvalidValue`, `ValueTooLarge` or `InvalidOption`. */
export function checkOperation(operation: Operation): void {
  checkName(operation.name);
  const isOfJob = operation.type === 'read' ? operation.kind === 'job' : JOB_TYPES.has(operation.type);
  if (isOfJob) checkName((operation as { job?: string }).job, 'Job id');
  checkFields(operation);
}

function checkFields(operation: Operation): void {
  switch (operation.type) {
    case 'read':
      return checkKind(operation.kind);
    case 'put':
      if (operation.value !== null) checkValue(operation.value);
      return checkInteger('The version', operation.version === null ? 0 : operation.version, 0);
    case 'acquire':
    case 'claim':
      checkText('Owner', operation.owner, 'InvalidOption');
      return checkInteger('The timeout in ms', operation.ttlMs, TTL_MS_MIN, TTL_MS_MAX);
    case 'enqueue':
      checkValue(operation.value);
      checkInteger('The delay in ms', operation.delayMs, 0, TTL_MS_MAX);
      return checkInteger('The number of attempts', operation.attemptsMax, 1, ATTEMPTS_MAX);
    case 'nack':
      checkText('Error text', operation.error, 'InvalidOption');
      checkInteger('The delay in ms', operation.delayMs, 0, TTL_MS_MAX);
      return checkInteger('The token', operation.token, 1);
    case 'renew':
    case 'release':
    case 'extend':
    case 'ack':
      return checkInteger('The token', operation.token, 1);
    case 'requeue':
    case 'discard':
      return;
    default:
      throw new HearsayError('InvalidOption', 'The type of the operation is unknown.');
  }
}

/** Throws like `checkOperation`. A prefix may be empty. */
export function checkRange({ kind, name, isPrefix }: RowRange): void {
  checkKind(kind);
  if (isPrefix !== true || name !== '') checkName(name);
}

/**
 * The right that a token needs on `operation.name`. The outcome of a write holds the row, so a write needs the right to
 * read as well. Waits, views and watches need only that.
 */
export const permissionOf = (operation: Operation): 'read' | 'write' => (operation.type === 'read' ? 'read' : 'write');
