/**
 * Parses a sequence of JSON values. `JSON.parse` does not fit: it rounds long numbers, drops the first of two members
 * with the same name, and reports no lines.
 *
 * A number that a double cannot hold, or that has leading zeros, becomes text as typed. `$` has no special meaning.
 */
import type { Value } from '../../src/index.ts';
import { DEPTH_MAX, quoted, refusal, ROWS_MAX, tooDeep, tooMany } from './table.ts';

export interface Located {
  readonly line: number;
  readonly value: Value;
}

export interface Document extends Located {
  /** The elements or members of the first value in the text, or of the value at `path` in it. */
  readonly children: readonly (Located & { readonly name: string })[];
}

const LITERAL = /true|false|null|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/y;

/** `path` has the names of nested members, joined with dots. */
export function parseDocuments(text: string, path = ''): Document[] {
  const documents: Document[] = [];
  let children: Document['children'][number][] = [];
  let at = 0;
  let line = 1;
  const depthMax = DEPTH_MAX + 1 + Math.min(DEPTH_MAX, path === '' ? 1 : path.split('.').length + 1);

  /** Skips white space and returns the next character. */
  const peek = (): string | undefined => {
    for (; text[at] === ' ' || text[at] === '\n' || text[at] === '\t'; at++) if (text[at] === '\n') line++;
    return text[at];
  };
  const invalid = (expected: string): Error =>
    refusal(
      at >= text.length
        ? `Line ${line}: the JSON is truncated.`
        : `Line ${line} is not valid JSON: expected ${expected} at ${quoted(text.slice(at, at + 20))}.`,
      'JSON has double quotes, no comments and no trailing commas. If the file is CSV, use --format csv.',
    );
  const take = (char: string, expected = `"${char}"`): void => {
    if (peek() !== char) throw invalid(expected);
    at++;
  };
  const string = (): string => {
    if (peek() !== '"') throw invalid('a name in double quotes');
    let end = at + 1;
    while (end < text.length && text[end] !== '"') end += text[end] === '\\' ? 2 : 1;
    try {
      const result = JSON.parse(text.slice(at, end + 1)) as string;
      at = end + 1;
      return result;
    } catch {
      throw invalid('a closed string without line breaks or unknown escapes');
    }
  };
  const container = (isArray: boolean, depth: number, rest: string | undefined): Value => {
    // A value may be inside a row, which is inside an array.
    if (depth >= depthMax) throw tooDeep(line);
    const elements: Value[] = [];
    const members = new Map<string, Value>();
    const close = isArray ? ']' : '}';
    at++;
    for (let isFirst = true; peek() !== close; isFirst = false) {
      if (!isFirst) take(',', `"," or "${close}"`);
      peek();
      const start = line;
      const name = isArray ? '' : string();
      if (members.has(name))
        throw refusal(`Line ${line}: an object has the name ${quoted(name)} twice.`, 'Remove or rename one.');
      if (!isArray) take(':');
      const value = any(depth + 1, rest?.startsWith(`${name}.`) ? rest.slice(name.length + 1) : undefined);
      if (isArray) elements.push(value);
      else members.set(name, value);
      if (rest === '' && children.push({ line: start, name, value }) > ROWS_MAX) throw tooMany(start, 'rows');
    }
    at++;
    return isArray ? elements : Object.fromEntries(members);
  };
  /** `rest` is what remains of the path, if this value is on it. */
  const any = (depth: number, rest: string | undefined): Value => {
    const char = peek();
    if (char === '"') return string();
    if (char === '[' || char === '{') return container(char === '[', depth, rest);
    LITERAL.lastIndex = at;
    const literal = LITERAL.exec(text)?.[0];
    if (literal === undefined) throw invalid('a value');
    at += literal.length;
    return /^[tfn]/.test(literal) ? (JSON.parse(literal) as Value) : numberOf(literal);
  };

  while (peek() !== undefined) {
    const rest = documents.length > 0 ? undefined : path && `${path}.`;
    if (documents.push({ line, value: any(0, rest), children }) > ROWS_MAX) throw tooMany(line, 'rows');
    children = [];
  }
  return documents;
}

function numberOf(literal: string): number | string {
  const number = Number(literal);
  if (/^-?0\d/.test(literal) || !Number.isFinite(number)) return literal;
  if (/^-?\d+$/.test(literal)) return Number.isSafeInteger(number) ? number : literal;
  // Programs print a double with up to 17 digits. More digits are those of a decimal type.
  const digits = literal.replace(/[eE].*|\D/g, '').replace(/^0+/, '');
  return /[1-9]/.test(digits.slice(17)) || (number === 0 && digits !== '') ? literal : number;
}
