/**
 * Finds the cells that their field accepts, but that probably mean something else, such as the serial number of a date in
 * a `field(new Date(0))`. A flag or a tag says that they are meant.
 */
import { type FileColumn, markedText, VALUE_TAG } from '../../../src/api/text/collection-file.ts';
import type { Value } from '../../../src/index.ts';
import { shellQuote } from '../../formats/format.ts';
import { CellError, isListed } from '../table.ts';
import { isSerialDate } from './dates.ts';
import { splitDoubts } from './list-cell.ts';
import { type Cells, type ValueOptions } from './values.ts';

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

const FLAGS: Partial<Record<Kind, string>> = { string: '--text', number: '--number', date: '--date' };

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
  readonly #splitDoubtOf: ((cell: string) => CellError | undefined) | undefined;

  constructor(column: FileColumn, source: Cells, { text, number, date, setSeparator }: ValueOptions) {
    this.#column = column;
    this.#source = source;
    this.#isChosen = [text, number, date].some((names) => isListed(names, source.header));
    this.#splitDoubtOf = setSeparator ? undefined : splitDoubts(source.cells);
  }

  /** `value` is what was read from `cell`. */
  about(cell: Value, value: Value | undefined): CellError | undefined {
    if (this.#isChosen || value === undefined || value === null) return undefined;
    // JSON has said what an object or array is.
    if (typeof cell === 'object') return undefined;
    const text = String(cell);
    return text.startsWith('{"$') || markedText(text) !== undefined ? undefined : this.#doubtOf(text, value);
  }

  #doubtOf(cell: string, value: Value): CellError | undefined {
    const { type, kinds, isUntyped, storedName } = this.#column;
    const header = shellQuote(this.#source.header);
    if (type === 'set') {
      const isSplit = /^-?[\d.]+,\d+$/.test(cell) && this.#source.mayGroup;
      if (isSplit && this.#splitDoubtOf && kinds.includes('number'))
        return new CellError(
          'could be one number or two',
          'For two, use --set-separator , and for one, write it like [1.5]',
        );
      return this.#splitDoubtOf?.(cell.trim());
    }
    // A column without `storedName` has the result of a transform, whose kind is only a guess.
    const [expected] = isUntyped && storedName !== undefined ? kinds : [];
    const kind = kindOf(value);
    if (expected === undefined || kinds.includes(kind)) return undefined;
    const problem = `is ${KIND_NAMES[kind]}, but the field's default is ${KIND_NAMES[expected]}`;
    if (expected === 'date' && typeof value === 'number' && isSerialDate(String(value)))
      return new CellError(problem, `If it is a spreadsheet's serial number of a date, use --date ${header}`);
    const flagOf = (each: Kind): string | undefined => FLAGS[each] && `${FLAGS[each]} ${header}`;
    const canConvert = flagOf(expected) && (kind === 'string' || (kind === 'number' && expected === 'string'));
    const convert = canConvert ? `To convert it, use ${flagOf(expected)}` : 'Correct the cell';
    const keep = flagOf(kind) ?? `{"${VALUE_TAG}":${cell.slice(0, 20).toLowerCase()}} in its place`;
    return new CellError(problem, `${convert}. If it is right, use ${keep}`);
  }
}
