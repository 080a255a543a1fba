/**
 * Collects the items of an export into a CSV file with one row per key (cells.ts). The columns are known only after the
 * last item, so the rows are held in memory. The limits are those of import, so that every file can be imported again.
 */
import type { DEADLINE_FIELD } from '../../../crdts/deadlines/deadline-path.ts';
import type { Json } from '../http/json.ts';
import { cellOf, type Column, csvLine, headerOf, KEY_HEADER } from './cells.ts';

/** The limits of import, which holds a file in memory to check all of it before the first write. */
export const FILE_BYTES_MAX = 64 * 2 ** 20;
export const ROWS_MAX = 1_000_000;
export const COLUMNS_MAX = 1_000;

/** A line of an export, with tagged values. */
export interface SheetItem {
  readonly key: string;
  readonly fields?: readonly string[];
  readonly type: Column['type'];
  readonly element?: Json;
  readonly value?: Json;
  readonly expiresMs?: number;
}

/** The fields that hold a chunk of a document (crdts/documents/chunk-path.ts) or an item of a list (crdts/lists/list-fields.ts). */
const INNER_FIELD = /^(?:~doc:|\|[A-Za-z]\S{8,}$)/;

const DEADLINE: typeof DEADLINE_FIELD = '~key-ttl';

export class Sheet {
  readonly #columns = new Map<string, number>([[KEY_HEADER, 0]]);
  /** The finished rows, without their line endings and trailing empty cells. */
  readonly #rows: { readonly text: string; readonly width: number }[] = [];
  #key: string | undefined;
  /** The cells of the current key. An array holds the elements of a set. */
  #cells: (string | Json[])[] = [];
  #bytes = 0;
  readonly #tooLarge: (message: string) => Error;
  /** The number of items in nested maps, lists and documents, which have no cell. */
  leftOutCount = 0;
  /** The key of the first such item. */
  firstLeftOut = '';
  /** The number of items that are written without their expiry time. */
  expiringCount = 0;

  /** `tooLarge` creates the error that is thrown past a limit. */
  constructor(tooLarge: (message: string) => Error) {
    this.#tooLarge = (limit) => tooLarge(`The CSV file would have more than ${limit}.`);
  }

  /** The items of one key must be adjacent, as they are in an export. */
  add({ key, fields = [], type, element, value = true, expiresMs }: SheetItem): void {
    if (fields.length > 1 || INNER_FIELD.test(fields[0] ?? '')) {
      if (this.leftOutCount++ === 0) this.firstLeftOut = key;
      return;
    }
    if (expiresMs !== undefined) this.expiringCount++;
    // Without its time, the flag would say that the key never expires.
    if (type === 'flag' && fields[0] === DEADLINE) return;
    if (key !== this.#key) {
      this.#endRow();
      [this.#key, this.#cells] = [key, [cellOf(key)]];
    }
    const header = headerOf({ field: fields[0], type });
    const at = this.#columns.get(header) ?? this.#columns.size;
    if (this.#columns.set(header, at).size > COLUMNS_MAX) throw this.#tooLarge(`${count(COLUMNS_MAX)} columns`);
    if (element === undefined) this.#cells[at] = cellOf(value);
    else ((this.#cells[at] ??= []) as Json[]).push(element);
  }

  #endRow(): void {
    if (this.#cells.length === 0) return;
    const text = csvLine(this.#cells.map((cell) => (typeof cell === 'string' ? cell : cellOf(cell)))).slice(0, -2);
    if (this.#rows.push({ text, width: this.#cells.length }) > ROWS_MAX)
      throw this.#tooLarge(`${count(ROWS_MAX)} rows`);
    this.#bytes += byteLength(text) + 2 - this.#cells.length;
    this.#cells = [];
    this.#checkSize(0);
  }

  #checkSize(headerBytes: number): void {
    if (headerBytes + this.#bytes + this.#rows.length * this.#columns.size > FILE_BYTES_MAX)
      throw this.#tooLarge(`${FILE_BYTES_MAX / 2 ** 20} MiB`);
  }

  /** Returns the file. Excel needs the byte order mark to recognise UTF-8. */
  finish(): { readonly text: string; readonly rowCount: number } {
    this.#endRow();
    const header = `\ufeff${csvLine([...this.#columns.keys()])}`;
    this.#checkSize(byteLength(header));
    const lines = this.#rows.map(({ text, width }) => `${text}${','.repeat(this.#columns.size - width)}\r\n`);
    return { text: header + lines.join(''), rowCount: lines.length };
  }
}

const count = (number: number): string => number.toLocaleString('en-US');

const byteLength = (text: string): number =>
  /[^\0-\x7f]/.test(text) ? new TextEncoder().encode(text).length : text.length;
