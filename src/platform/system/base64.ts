/** Padded Base64 for Node and browsers. Uses Buffer where available, which is many times faster. */

interface BufferLike {
  from(text: string, encoding: 'base64'): Uint8Array;
  from(bytes: ArrayBufferLike, offset: number, length: number): { toString(encoding: 'base64'): string };
}

const buffers = (globalThis as { Buffer?: BufferLike }).Buffer;

/** Bytes passed as arguments in one call. More than about 100,000 overflow the stack. */
const CHUNK_BYTES = 2 ** 15;

export function toBase64(bytes: Uint8Array): string {
  if (buffers !== undefined) {
    return buffers.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64');
  }
  let text = '';
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    text += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES));
  }
  return btoa(text);
}

/** Returns undefined for non-canonical input: stray bits or characters, or missing padding. */
export function fromBase64(text: string): Uint8Array | undefined {
  const bytes = decoded(text);
  return bytes !== undefined && toBase64(bytes) === text ? bytes : undefined;
}

function decoded(text: string): Uint8Array | undefined {
  // Copy the bytes out of Buffer's shared pool.
  if (buffers !== undefined) return new Uint8Array(buffers.from(text, 'base64'));
  try {
    return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
  } catch {
    return undefined;
  }
}
