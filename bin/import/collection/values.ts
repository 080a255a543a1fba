/**
 * Reads a cell as the kind of value that its field takes. The member checks the result.
 *
 * If a field takes both text and other values, a cell is another value only if an export would write it so, such as `12`
 * and `true`. `007` or `2027-02-01` could then be either, and is refused.
 */
import { fromJson, parseJson } from '../../../src/api/client/index.ts';
import {
  type FileColumn,
  isDateText,
  looksNumeric,
  markedText,
  NULL_CELL,
  takesDatesAsText,
  VALUE_TAG,
} from '../../../src/api/text/collection-file.ts';
import type { Value } from '../../../src/index.ts';
import { shellQuote } from '../../formats/format.ts';
import { checkNotRounded, THOUSANDS } from '../column-types.ts';
import { numberReader } from '../numbers.ts';
import { CellError, isListed, type TableOptions } from '../table.ts';
import { type DateOptions, dateReader, isSerialDate, serialDateText } from './dates.ts';
import { elementsOf } from './list-cell.ts';

export interface ValueOptions extends TableOptions, DateOptions {
  readonly date?: readonly string[];
  readonly setSeparator?: string;
}

/** A column of the file. */
export interface Cells {
  readonly header: string;
  readonly cells: () => readonly string[];
  /** Whether `1.234` may mean 1234. */
  readonly mayGroup: boolean;
}

/** Spreadsheets save booleans in their own language. */
const TRUE =
  /^(?:true|t|yes|y|1|x|checked|[✓✔☑✅]\ufe0f?|ja|oui|s[íi]|wahr|vrai|verdadero|verdadeiro|vero|waar|prawda|sant)$/i;
const FALSE = /^(?:false|f|no|n|0|unchecked|☐|nein|nee|non|falsch|faux|falso|onwaar|fałsz|falskt)$/i;

/** Its methods throw `CellError`. */
export class ValueReader {
  readonly #source: Cells;
  readonly #kinds: ReadonlySet<string>;
  readonly #isSet: boolean;
  readonly #separator: string | undefined;
  readonly #isUntyped: boolean;
  /** A flag has named the kind, so the user has looked at the column. */
  readonly #isChosen: boolean;
  readonly #mayGroup: boolean;
  readonly #hasPlainDates: boolean;
  readonly #readNumber: (cell: string) => number;
  readonly #readDate: (cell: string) => Date;

  constructor(column: FileColumn, source: Cells, options: ValueOptions) {
    const { type, kinds, isUntyped } = column;
    this.#hasPlainDates = takesDatesAsText(column);
    const flags = { string: options.text, number: options.number, date: options.date };
    const chosen = Object.entries(flags).find(([, names]) => isListed(names, source.header))?.[0];
    this.#source = source;
    this.#kinds = new Set(chosen === undefined ? kinds : [chosen]);
    this.#isSet = type === 'set';
    this.#separator = options.setSeparator === 'newline' ? '\n' : options.setSeparator || undefined;
    this.#isChosen = chosen !== undefined;
    this.#isUntyped = isUntyped === true && !this.#isChosen;
    this.#mayGroup = source.mayGroup || options.decimal === 'comma';
    this.#readNumber = numberReader({ ...source, decimal: options.decimal, isAmount: type === 'stock' });
    this.#readDate = dateReader(source.cells, options);
  }

  /** Returns undefined for an empty cell. */
  fromCsv(cell: string): Value | undefined {
    if (cell.trim() === '') return undefined;
    return this.#isSet ? this.#elements(cell.trim()) : this.#single(cell);
  }

  /** JSON has no dates, and programs write ids as numbers and prices as text. */
  fromJson(json: unknown): Value | undefined {
    if (this.#isUntyped && Object.hasOwn(Object(json) as object, VALUE_TAG)) return untagged(json);
    const value = decoded(json);
    if (this.#isSet && typeof value === 'string') return this.fromCsv(value);
    if (this.#isUntyped) return this.#hasPlainDates && isDateText(value) ? this.#converted(value) : value;
    if (this.#isSet) return Array.isArray(value) ? value.map((element) => this.#converted(element)) : value;
    return value === '' && !this.#kinds.has('string') ? undefined : this.#converted(value);
  }

  #elements(cell: string): Value | undefined {
    if (/^[[{]/.test(cell) && cell !== '{}' && isJson(cell)) {
      if (cell.startsWith('[')) return this.fromJson(parsed(cell));
      if (cell.startsWith('{"$') || this.#takes('object')) return [this.#single(cell)];
    }
    return elementsOf(cell, this.#separator).map(({ text, isQuoted }) => {
      if (!isQuoted) return this.#single(text);
      return this.#isUntyped ? text : this.#converted(text);
    });
  }

  #converted(value: Value): Value {
    const kinds = this.#kinds;
    if (typeof value === 'string') return kinds.has('string') ? value : this.#other(value.trim());
    if (typeof value !== 'number' || kinds.has('number')) return value;
    const mayBeSerial = kinds.has('date') && !kinds.has('string') && isSerialDate(String(value));
    if (!Number.isSafeInteger(value) && !mayBeSerial) return value;
    return kinds.has('string') ? String(value) : this.#other(String(value));
  }

  #single(cell: string): Value {
    const marked = markedText(cell);
    if (marked !== undefined) return marked;
    if (!this.#isChosen && cell.includes('E')) checkNotRounded(cell, this.#source.header, this.#kinds.has('number'));
    const takesText = this.#kinds.has('string');
    if (cell === NULL_CELL && !takesText && this.#kinds.has('null')) return null;
    if (this.#isUntyped && cell.startsWith(`{"${VALUE_TAG}":`)) return untagged(parsed(cell));
    if (takesText && this.#kinds.size === 1) return cell;
    if (this.#kinds.has('boolean') && this.#kinds.size === 1 && /^[01]$/.test(cell)) return cell === '1';
    const literal = this.#literal(cell);
    if (literal !== undefined) return literal;
    if (!takesText && this.#kinds.size > 0) return this.#other(cell.trim());
    if (!looksNumeric(cell) || !(this.#takes('number') || this.#takes('date'))) return cell;
    const name = shellQuote(this.#source.header);
    throw new CellError(
      'could be text, a number or a date, and the schema does not say which',
      `Use --text ${name}, --number ${name} or --date ${name}`,
    );
  }

  #takes(kind: string): boolean {
    return this.#isUntyped || this.#kinds.has(kind);
  }

  /** Reads a value as an export writes it. Returns undefined for any other cell. */
  #literal(cell: string): Value | undefined {
    if (cell === 'null' && this.#takes('null')) return null;
    if (/^(?:true|false)$/i.test(cell) && this.#takes('boolean')) return TRUE.test(cell);
    const isExact = /^-?\d/.test(cell) && String(Number(cell)) === cell && !(this.#mayGroup && THOUSANDS.test(cell));
    if (isExact && this.#takes('number')) return Number(cell);
    const isNested =
      cell.startsWith('{"$') || (cell[0] === '{' && this.#takes('object')) || (cell[0] === '[' && this.#takes('array'));
    return isNested ? decoded(parsed(cell)) : undefined;
  }

  /** For a field that takes no text. What fits no kind stays text, and the member says what it expects. */
  #other(cell: string): Value {
    const kinds = this.#kinds;
    if (kinds.has('boolean') && (TRUE.test(cell) || FALSE.test(cell))) return TRUE.test(cell);
    if (kinds.has('bigint') && /^-?\d{1,1000}$/.test(cell)) return BigInt(cell);
    if (kinds.has('date') && (!kinds.has('number') || /^\d{4}-/.test(cell))) return this.#date(cell);
    if (kinds.has('number')) return this.#readNumber(cell);
    if (!this.#isUntyped && kinds.has('array'))
      throw new CellError(
        'is not a JSON array',
        'Write it like ["red","blue"]. In Postgres, export to_json() of the column.',
      );
    // A field without a validator, such as `field(false)`, accepts any value, so the member would store this text. The
    // app would then take it for true.
    if (this.#isUntyped && kinds.has('boolean'))
      throw new CellError('is neither true nor false', `Correct it, or use --text ${shellQuote(this.#source.header)}`);
    return cell;
  }

  #date(cell: string): Date {
    if (!isSerialDate(cell)) return this.#readDate(cell);
    const text = serialDateText(cell);
    if (this.#isChosen) return this.#readDate(text);
    throw new CellError(
      "is not a date, but may be a spreadsheet's serial number of one",
      `If it means ${text.slice(0, 10)}, use --date ${shellQuote(this.#source.header)}. Otherwise format the column as dates, and save it again.`,
    );
  }
}

function isJson(cell: string): boolean {
  try {
    JSON.parse(cell);
    return true;
  } catch {
    return false;
  }
}

function parsed(cell: string): unknown {
  try {
    return parseJson(cell);
  } catch (error) {
    const advice = 'Write it like ["red","blue"]. If it is text, put an apostrophe (\') before it.';
    throw new CellError('is not valid JSON', error instanceof SyntaxError ? advice : (error as Error).message);
  }
}

const untagged = (json: unknown): Value => decoded((json as Record<string, unknown>)[VALUE_TAG]);

function decoded(json: unknown): Value {
  try {
    return fromJson(json);
  } catch (error) {
    throw new CellError('is not a valid value', (error as Error).message);
  }
}
