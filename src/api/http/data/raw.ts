/**
 * `?raw`: a value as the whole body of a response, without the JSON envelope. request.ts reads raw request bodies.
 *
 * Anyone who can write a key chooses these bytes, and they are served from the node's origin. A browser must therefore
 * never run them. The media type is one of three that are not executable, sniffing is off (reply.ts), and the content
 * security policy gives the document an opaque origin without scripts.
 */
import { fromAnswer, type Json } from '../json.ts';
import { invalidRequest } from '../request.ts';
import type { Answer } from '../route.ts';

export const RAW_MEDIA = ['text/plain', 'application/octet-stream'];

const SANDBOX_HEADERS = { 'content-security-policy': "sandbox; default-src 'none'; frame-ancestors 'none'" };

interface Typed {
  readonly type: string;
  readonly value: Json;
}

/** Takes the value out of the result of a read. Throws `InvalidRequest` if the read found several types. */
export function rawAnswer(read: object): Answer {
  const values = 'values' in read ? (read.values as readonly Typed[]) : [read as Typed];
  if (values.length > 1) {
    const types = values.map(({ type }) => type).join(', ');
    throw invalidRequest(`'raw' returns one value, but there are several types: ${types}. Choose one with 'type'.`);
  }
  const json = values[0]?.value ?? null;
  if (typeof json === 'string') return answerOf(Buffer.from(json), 'text/plain; charset=utf-8');
  const isBytes = typeof json === 'object' && json !== null && '$bytes' in json;
  if (isBytes) return answerOf(fromAnswer(json) as Uint8Array, 'application/octet-stream');
  return answerOf(Buffer.from(`${JSON.stringify(json)}\n`), 'application/json');
}

const answerOf = (raw: Uint8Array, media: string): Answer => ({
  raw,
  headers: { ...SANDBOX_HEADERS, 'content-type': media },
});
