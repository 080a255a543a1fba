/**
 * Splits a cell into the elements of a set, as people and programs write lists:
 *
 *     red, "green, dark"          spreadsheets and online tables; also with `;`, `|` or line breaks
 *     {red,"green, dark"}         Postgres
 *     ['red', 'green, dark']      Python, also with `{}` or `()`
 *     c("red", "green, dark")     R
 *     [red, blue]                 DuckDB and Java
 *
 * A bracket or quote that encloses a list or an element is never stored: the cell is read as a list, or refused. One that
 * closes earlier is text, as in `{draft} notes` and `"Big" deal`. The caller reads JSON. Every function throws `CellError`.
 */
import { shellQuote } from '../../formats/format.ts';
import { CellError, quoted } from '../table.ts';

export interface Element {
  readonly text: string;
  /** A quoted element is text, whatever it looks like. */
  readonly isQuoted: boolean;
}

/** A cell is split at the first of these that it has outside quotes. */
const SEPARATORS = ['\n', ';', '|', ','];

const EMPTY = /^(?:set\(\)|(?:character|numeric|integer)\(0\))$/;
/** Round brackets are common in text, so they start a list only before a quote. Postgres may put bounds first. */
const OPENING = /^(?:(?:\[-?\d+:-?\d+\]=)?\{|\[|c\(|\((?=['"]))/;
const CLOSING: Readonly<Record<string, string>> = { '{': '}', '[': ']', '(': ')', '"': '"', "'": "'", '“': '”' };

const invalid = (problem: string): CellError =>
  new CellError(problem, 'Write it like ["red","blue"]. If it is one element, put an apostrophe (\') before it.');

/** `separator` applies to a cell without brackets. By default, the cell decides. */
export function elementsOf(cell: string, separator?: string): Element[] {
  if (EMPTY.test(cell)) return [];
  const opening = openingOf(cell);
  if (opening !== undefined) return bracketed(cell, opening);
  return split(cell, separator ?? separatorOf(cell) ?? ',', hasSingleQuotes(cell) ? `"“'` : '"“', false);
}

/** An apostrophe also starts words and marks text, so the first two of `'90s, rock 'n'` are not a pair. */
const hasSingleQuotes = (cell: string): boolean => /^'.*'$/s.test(cell) && !/^'[^']*[\s,;|]'[\p{L}\d]/u.test(cell);

/** Matches quoted elements, to skip the brackets in them, and the brackets outside. */
const QUOTED_OR_BRACKET = /"[^"\\]*(?:\\.[^"\\]*)*"?|(?<=^[{(]|^c\(|, )'[^']*'|[{}()]/gs;

/** Returns the start of a list in brackets, or undefined for a plain cell such as `{name}; {city}`. */
function openingOf(cell: string): string | undefined {
  const [opening] = OPENING.exec(cell) ?? [];
  if (opening === undefined || opening.startsWith('[')) return opening;
  const open = opening.at(-1)!;
  let depth = 0;
  for (const { 0: token, index } of cell.matchAll(QUOTED_OR_BRACKET)) {
    if (token === open) depth++;
    else if (token === CLOSING[open] && --depth === 0) return index === cell.length - 1 ? opening : undefined;
  }
  return opening;
}

function bracketed(cell: string, opening: string): Element[] {
  if (!cell.endsWith(CLOSING[opening.at(-1)!]!)) throw invalid('starts like a list, but does not end like one');
  const inner = cell.slice(opening.length, -1).trim();
  // Postgres does not quote the apostrophe of 's-Hertogenbosch, and writes no space after a comma.
  const isPostgres = opening.endsWith('{') && !/^'.*['"]$|^"[^"]*", ['"]/s.test(inner);
  const elements = split(inner, ',', isPostgres ? '"' : `"'`, true);
  for (const { text, isQuoted } of elements) {
    if (isQuoted) continue;
    if ((isPostgres ? /[{}"]/ : /[[\]{}"]/).test(text)) throw invalid('is not a flat list');
    if ((isPostgres ? /^NULL$/i : /^(?:NULL|null|None|nan|NA)$/).test(text))
      throw new CellError(`has the missing value ${text} as an element`, 'Remove it. If it is text, put it in quotes.');
  }
  // An export marks text with a leading apostrophe, which the caller removes from an unquoted element. In brackets, the
  // apostrophe is part of the text, so such an element counts as quoted.
  return elements.map((each) => (each.text.startsWith("'") ? { ...each, isQuoted: true } : each));
}

function separatorOf(cell: string): string | undefined {
  const bare = cell.replace(/(?<=^|[\s,;|])(?:"[^"]*(?:""[^"]*)*"|“[^“”]*”|'[^']*')(?=\s*(?:[\n,;|]|$))/g, '');
  return SEPARATORS.find((each) => bare.includes(each));
}

/** Programs escape with a backslash, and spreadsheets double the quote. */
function split(text: string, separator: string, quotes: string, hasEscapes: boolean): Element[] {
  const elements: Element[] = [];
  for (let at = 0; at < text.length; ) {
    while (/\s/.test(text.charAt(at))) at++;
    const inQuotes = at < text.length && quotes.includes(text[at]!) ? quotedAt(text, at, hasEscapes) : undefined;
    const next = text.indexOf(separator, inQuotes?.end ?? at);
    const end = next < 0 ? text.length : next;
    const whole = text.slice(at, end).trim();
    if (inQuotes !== undefined && text.slice(inQuotes.end, end).trim() === '')
      elements.push({ text: inQuotes.text, isQuoted: true });
    // A phrase such as `"Big" deal` is one element.
    else if (inQuotes !== undefined && (hasEscapes || /["”']$/.test(whole) || inQuotes.text.includes(separator)))
      throw invalid('has text between a closing quote and the next separator');
    else if (whole !== '') elements.push({ text: whole, isQuoted: false });
    at = end + separator.length;
  }
  return elements;
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t' };

/** Returns the text in the quotes that open at `start`, and the position after them. */
function quotedAt(text: string, start: number, hasEscapes: boolean): { text: string; end: number } {
  const close = CLOSING[text[start]!]!;
  let result = '';
  for (let at = start + 1; at < text.length; at++) {
    const char = text[at]!;
    if (char === close && text[at + 1] !== close) return { text: result, end: at + 1 };
    if (char === close) result += text[++at];
    else if (char === '\\' && hasEscapes) {
      const next = text.charAt(++at);
      if (/\w/.test(next) && ESCAPES[next] === undefined) throw invalid(`has the unknown escape \\${next}`);
      result += ESCAPES[next] ?? next;
    } else result += char;
  }
  throw invalid('has a quote that is not closed');
}

/**
 * Returns a function that says why it is unclear how to split a cell of the column. In a column that has `a; b`, the cell
 * `Lee, Ann` may be one element. Its cost does not grow with the column.
 */
export function splitDoubts(cells: () => readonly string[]): (cell: string) => CellError | undefined {
  const plainSeparator = (cell: string): string | undefined => (openingOf(cell) ? undefined : separatorOf(cell));
  const flag = (separator: string): string =>
    `--set-separator ${separator === '\n' ? 'newline' : shellQuote(separator)}`;
  let used: Set<string | undefined> | undefined;
  let hasPlain: boolean | undefined;
  return (cell) => {
    if (openingOf(cell)) {
      hasPlain ??= cells().some((each) => each.trim() !== '' && !openingOf(each.trim()) && !EMPTY.test(each));
      return hasPlain && /^[[{]\p{L}[^,]*$/u.test(cell)
        ? new CellError(
            'could be a list, or text in brackets',
            `For a list, use ${flag(',')}. For text, put an apostrophe (') before the cell.`,
          )
        : undefined;
    }
    const own = separatorOf(cell);
    if (own === undefined)
      return /^([#@])\S+(?: +\1\S+)+$/.test(cell)
        ? new CellError('could be one element or several', `To split it, use ${flag(' ')}. Otherwise use ${flag(',')}`)
        : undefined;
    used ??= new Set(cells().map(plainSeparator));
    const inside = elementsOf(cell).flatMap(({ text, isQuoted }) => (isQuoted ? [] : text));
    const other = SEPARATORS.find(
      (each) => each !== own && (used?.has(each) || inside.some((text) => text.includes(each))),
    );
    if (other !== undefined)
      return new CellError(
        `has ${quoted(own)}, but the column also has ${quoted(other)}`,
        `Choose one: ${flag(own)}, or ${flag(other)}`,
      );
    const isCut = inside.some((text) => text.includes('(') !== text.includes(')'));
    return isCut
      ? new CellError(
          'has a separator inside brackets',
          `To split it there, use ${flag(own)}. Otherwise put the element in double quotes.`,
        )
      : undefined;
  };
}
