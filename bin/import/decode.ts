/** Decodes a CSV or JSON file that a spreadsheet or another program saved. */
import { decodeText, encodingOf } from '../input/text.ts';
import { checkNotForeign } from './foreign-formats.ts';

export interface Decoded {
  /** The text, without a byte order mark, and with LF for every line ending. */
  readonly text: string;
  readonly encoding: string;
}

/** Old programs pad the end of a file with NUL and Ctrl-Z. */
const PADDING = '\0\u001a';
const NUL_BEFORE_END = /\0\u001a*[^\0\u001a]/;

/** `named` is the value of `--encoding`. Throws `InvalidText`. */
export function decodeFile(bytes: Buffer, named?: string): Decoded {
  const encoding = encodingOf(bytes, named);
  checkNotForeign(bytes, encoding);
  const padded = decodeText(bytes, encoding, NUL_BEFORE_END);
  let end = padded.length;
  while (end > 0 && PADDING.includes(padded.charAt(end - 1))) end--;
  const text = padded
    .slice(0, end)
    .replace(/^\ufeff+/, '')
    .replace(/\r\n?/g, '\n');
  return { text, encoding };
}
