/** Base64 for URLs and file names (RFC 4648, §5): `-` and `_`, no padding. Works in Node and browsers. */
import { fromBase64, toBase64 } from './base64.ts';

export const toBase64Url = (bytes: Uint8Array): string =>
  toBase64(bytes).replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '');

/** Returns undefined for any text that `toBase64Url` would not write. */
export function fromBase64Url(text: string): Uint8Array | undefined {
  if (!/^[\w-]*$/.test(text)) return undefined;
  const padding = '='.repeat(-text.length & 3);
  return fromBase64(text.replaceAll('-', '+').replaceAll('_', '/') + padding);
}
