/**
 * Base64 for Node and browsers (RFC 4648): padded, and with `-` and `_` and no padding for URLs and file names. The
 * decoders return undefined for any text that the encoders would not write, such as one with stray bits or characters.
 */
import { fromBase64 as decode, fromBase64url } from '@exodus/bytes/base64.js';

export { toBase64, toBase64url as toBase64Url } from '@exodus/bytes/base64.js';

export const fromBase64 = (text: string): Uint8Array | undefined => ifValid(() => decode(text, { padding: true }));

export const fromBase64Url = (text: string): Uint8Array | undefined => ifValid(() => fromBase64url(text));

function ifValid(read: () => Uint8Array): Uint8Array | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
