/**
 * Encodes the messages of the file protocol (files.ts). Each is the byte `F`, the length of a JSON header in two bytes,
 * the header, and a payload.
 */
import { concat, malformed } from '../../../crdts/encoding/bytes.ts';
import type { FileHeader } from './files.ts';

/** `F`. No sync message starts with it. */
const MAGIC = 0x46;
const HEAD_BYTES = 3;

export function encodeFileMessage(header: FileHeader, bytes: Uint8Array = new Uint8Array(0)): Uint8Array {
  const text = new TextEncoder().encode(JSON.stringify(header));
  return concat([Uint8Array.of(MAGIC, text.length >> 8, text.length & 0xff), text, bytes]);
}

/** Throws `Malformed`. */
export function decodeFileMessage(message: Uint8Array): { readonly header: FileHeader; readonly bytes: Uint8Array } {
  const [magic, high = 0, low = 0] = message.subarray(0, HEAD_BYTES);
  const end = HEAD_BYTES + 256 * high + low;
  const header = magic === MAGIC && end <= message.length ? parse(message.subarray(HEAD_BYTES, end)) : null;
  if (typeof header !== 'object' || header === null) throw malformed('not a file message');
  return { header: header as FileHeader, bytes: message.subarray(end) };
}

function parse(text: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(text));
  } catch {
    return null;
  }
}
