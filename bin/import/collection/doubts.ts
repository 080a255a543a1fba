/**
 * Finds the cells that their field accepts, but that probably mean something else, such as the serial number of a date in
 * a `field(new Date(0))`. They get a warning and no error, because an export may have such values.
 */
import { type FileColumn, markedText } from '../../../src/api/text/collection-file.ts';
import type { Value } from '../../../src/index.ts';
import { shellQuote } from '../../formats/format.ts';
import { jsonText } from '../../output/controls.ts';
import { count, quoted } from '../table.ts';
import { isSerialDate } from './dates.ts';
import { splitDoubts } from './list-cell.ts';
import { type Cells, isListed, type ValueOptions } from './values.ts';

/** A formula that has failed, a column that was too narrow, and NULL as databases dump it. */
const PLACEHOLDER =
  /^(?:#(?:N\/A|NV|DIV\/0!|NULL!|(?:VALUE|WERT|VALEUR|REF|BEZUG|NUM|ZAHL|SPILL)!|(?:NAME|NOM)\?)|#{5,}|Err:5\d\d|\\N|NULL)$/;

type Kind = FileColumn['kinds'][number];

const KIND_NAMES: Readonly<Record<Kind, string>> = {
  string: 'text',
  number: 'a number',
  bigint: 'a bigint',
  boolean: 'true or false',
  date: 'a date',
  bytes: 'bytes',
  array: 'an array',
  object: 'an object',
  null: 'null',
};

/** `value` must not be null. */
function kindOf(value: Value): Kind {
  if (value instanceof Date) return 'date';
  if (value instanceof Uint8Array) return 'bytes';
  return Array.isArray(value) ? 'array' : (typeof value as Kind);
}

/** The doubtful cells of one column. */
export class Doubts {
  readonly #column: FileColumn;
  readonly #source: Cells;
  /** A flag has named the kind, so the user has looked at the column. */
  readonly #isChosen: boolean;
  readonly #splitDoubtOf: ((cell: string) => string | undefined) | undefined;
  readonly #lines = new Set<number>();
  #first: string | undefined;

  constructor(column: FileColumn, source: Cells, { text, number, date, setSeparator }: ValueOptions) {
    this.#column = column;
    this.#source = source;
    this.#isChosen = [text, number, date].some((names) => isListed(names, source.header));
    this.#splitDoubtOf = setSeparator ? undefined : splitDoubts(source.cells);
  }

  /** `value` is what was read from `cell`. A line may be noted again. */
  note(line: number, cell: Value, value: Value | undefined): void {
    if (this.#isChosen || value === undefined || value === null) return;
    const isExplicit = typeof cell === 'string' && (cell.startsWith('{"$') || markedText(cell) !== undefined);
    const doubt = isExplicit ? undefined : this.#doubtOf(cell, value);
    if (doubt === undefined) return;
    this.#lines.add(line);
    const shown = quoted(typeof cell === 'string' ? cell : jsonText(cell));
    this.#first ??= `Line ${line}: ${shown} in column ${quoted(this.#source.header)} ${doubt}`;
  }

  get warnings(): string[] {
    const { size } = this.#lines;
    return this.#first === undefined ? [] : [this.#first + (size > 1 ? ` (${count(size)} doubtful cells)` : '')];
  }

  #doubtOf(cell: Value, value: Value): string | undefined {
    const { type, kinds, isUntyped, storedName } = this.#column;
    const header = shellQuote(this.#source.header);
    if ([value].flat().some((each) => typeof each === 'string' && PLACEHOLDER.test(each)))
      return `looks like an error or a missing value, and is stored as text. If it is right, use --text ${header}`;
    if (type === 'set') {
      const isSplit = typeof cell === 'string' && /^-?[\d.]+,\d+$/.test(cell) && this.#source.mayGroup;
      if (isSplit && kinds.includes('number')) return 'is read as two numbers. If it is one, write it like [1.5]';
      return typeof cell === 'string' ? this.#splitDoubtOf?.(cell.trim()) : undefined;
    }
    // A column without `storedName` has the result of a transform, whose kind is only a guess.
    const [expected] = isUntyped && storedName !== undefined ? kinds : [];
    const kind = kindOf(value);
    if (expected === undefined || kinds.includes(kind)) return undefined;
    const problem = `is stored as ${KIND_NAMES[kind]}, but the field's default is ${KIND_NAMES[expected]}.`;
    if (expected === 'date' && typeof value === 'number' && isSerialDate(String(value)))
      return `${problem} If it is a spreadsheet's serial number of a date, import the file with --date ${header}`;
    const flag = { string: '--text', number: '--number', date: '--date' }[expected as string];
    const canConvert = flag !== undefined && (kind === 'string' || (kind === 'number' && expected === 'string'));
    return `${problem} ${canConvert ? `To convert it, use ${flag} ${header}` : 'Check the cell.'}`;
  }
}
