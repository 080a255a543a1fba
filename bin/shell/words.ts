/**
 * Splits a line into words as a POSIX shell does, without any expansion: `$`, `*`, `~` and backquotes are ordinary
 * characters. Completion needs to know where the last word begins and which quote is open, so unfinished text is
 * parsed too.
 */

export type Quote = '' | "'" | '"';

export interface Line {
  readonly words: readonly string[];
  /** The index at which the last word begins, or undefined if the text does not end inside a word. */
  readonly lastStart: number | undefined;
  /** The quote that is open at the end. */
  readonly quote: Quote;
  /** The text ends with a backslash that escapes nothing yet. */
  readonly isEscaping: boolean;
  /** The first unquoted character that a POSIX shell would read as a pipe, redirection or separator. */
  readonly operator: string | undefined;
}

/** A word with control characters, as a suggested command quotes it (`shellQuote`): `$'a\012b'`. */
const OCTAL_QUOTED = /^\$'([^'\\]*(?:\\[0-3][0-7]{2}[^'\\]*)+)'/;

const unescapeOctal = (text: string): string =>
  text.replace(/(?:\\[0-7]{3})+/g, (run) => {
    const digits = run.split('\\').slice(1);
    return Buffer.from(digits.map((each) => Number.parseInt(each, 8))).toString();
  });

export function parseLine(text: string): Line {
  const words: string[] = [];
  let word = '';
  let lastStart: number | undefined;
  let quote: Quote = '';
  let isEscaping = false;
  let operator: string | undefined;
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at);
    if (quote === '' && ' \t\n'.includes(char)) {
      if (lastStart !== undefined) words.push(word);
      [word, lastStart] = ['', undefined];
      continue;
    }
    if (char === '#' && lastStart === undefined) break;
    const isBackslash = char === '\\' && quote !== "'";
    const next = text.charAt(at + 1);
    if (isBackslash && next === '\n') {
      at++;
      continue;
    }
    lastStart ??= at;
    const octal = quote === '' && char === '$' ? OCTAL_QUOTED.exec(text.slice(at)) : null;
    if (octal !== null) {
      word += unescapeOctal(octal[1] as string);
      at += octal[0].length - 1;
    } else if (isBackslash && next === '') isEscaping = true;
    else if (isBackslash && (quote === '' || '"\\$`'.includes(next))) word += text.charAt(++at);
    else if (char === quote) quote = '';
    else if (quote === '' && (char === '"' || char === "'")) quote = char;
    else {
      if (quote === '' && '|&;<>'.includes(char)) operator ??= char;
      word += char;
    }
  }
  if (lastStart !== undefined) words.push(word);
  return { words, lastStart, quote, isEscaping, operator };
}

/** Whether the command continues on the next line. */
export const isUnfinished = ({ quote, isEscaping }: Line): boolean => quote !== '' || isEscaping;

/** Returns what to type for `text` while `quote` is open. The same quote is open afterwards. */
export function escaped(text: string, quote: Quote): string {
  if (quote === "'") return text.replaceAll("'", `'\\''`);
  return text.replace(quote === '"' ? /["\\]/g : /[ \t"'\\#|&;<>]/g, '\\$&');
}
