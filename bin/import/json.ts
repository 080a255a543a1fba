/** Converts a JSON array of objects, JSON Lines of objects, or one object with a member per key, to rows. */
import type { Value } from '../../src/index.ts';
import { shellQuote } from '../formats/format.ts';
import { checkIgnored, chosenAmong } from './chosen-columns.ts';
import { type Document, type Located, parseDocuments } from './json-text.ts';
import { detectedKey, idOf, isKeyName, keyOf, withoutSlashes } from './keys.ts';
import { idMaker } from './made-ids.ts';
import {
  flagsFor,
  isPairs,
  listOf,
  plainCells,
  quoted,
  refusal,
  respelled,
  rowCells,
  type Table,
  type TableOptions,
} from './table.ts';

type Fields = Readonly<Record<string, Value>>;

export const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export interface JsonOptions extends TableOptions {
  /** Rewrites the rows before their columns and keys are read. */
  readonly reshaped?: (rows: readonly Located[]) => readonly Located[];
}

export function jsonTable(text: string, options: JsonOptions, isLines: boolean): Table {
  const { key, format, makeIds, rows } = options;
  const documents = parseDocuments(text, rows);
  const [only] = documents;
  if (rows !== undefined) return listTable('json array', rowsAt(documents, rows), options);
  if (only === undefined || documents.length > 1) return listTable('json lines', documents, options);
  if (Array.isArray(only.value)) return listTable('json array', only.children, options);
  if (isLines || !isObject(only.value)) return listTable('json lines', documents, options);
  const keyField = only.children.find(({ name, value }) => isKeyName(name, key) && typeof value !== 'object');
  const hasNestedKey = [key ?? []].flat().some((path) => nestedIn(only.value, path) !== undefined);
  const advice = adviceOnRows(only.value);
  const warnings =
    advice === undefined ? [] : [`The file is one object, and an array in it is read as one value. ${advice}`];
  if ((key !== undefined && keyField !== undefined) || hasNestedKey)
    return {
      ...listTable('json lines', documents, options),
      warnings: warnings.map((each) => `${each} If the object is one row, use --format jsonl.`),
    };
  const list = only.children.find(({ value }) => Array.isArray(value) && isObject(value[0]));
  if (list !== undefined && (format === undefined || key !== undefined || makeIds))
    throw refusal(
      `Line ${list.line}: the member ${quoted(list.name)} is an array of objects, which could be the rows or one value.`,
      `${advice} To store one value per member, use --format json without --key.${keyField === undefined ? '' : ` For one row, use --key ${keyField.name}`}`,
    );
  if (format === undefined && keyField !== undefined)
    throw refusal(
      `Line ${keyField.line}: the object has the member ${quoted(keyField.name)}, so it could be one row or a value per key.`,
      `Use --key ${keyField.name} for one row, or --format json for a value per key.`,
    );
  if (key === undefined && !makeIds)
    return { ...objectTable(only, options), warnings: format === undefined ? warnings : [] };
  const other = only.children.find(({ value }) => !isObject(value));
  if (other !== undefined && advice !== undefined) throw refusal(`Line ${other.line} is not a JSON object.`, advice);
  return { ...listTable('json object', only.children, options), warnings };
}

/** Returns the paths of the arrays that could be the rows. It looks inside a member only if no other is an object. */
function listsIn(object: Fields): string[] {
  const members = Object.entries(object);
  const lists = members.filter(
    ([, value]) => Array.isArray(value) && typeof value[0] === 'object' && value[0] !== null,
  );
  const [inner, rival] = members.filter(([, value]) => isObject(value));
  if (lists.length > 0 || inner === undefined || rival !== undefined) return lists.map(([name]) => name);
  return listsIn(inner[1] as Fields).map((path) => `${inner[0]}.${path}`);
}

/** The usual names of the main list come first. A Trello board has `actions` before its `cards`. */
const MAIN_LIST = /(?:^|\.)(?:cards|issues|items|tasks|records|rows|results|data|transactions)$/;

function adviceOnRows(object: Fields): string | undefined {
  const paths = listsIn(object).sort((a, b) => Number(MAIN_LIST.test(b)) - Number(MAIN_LIST.test(a)));
  if (paths.length === 0) return undefined;
  const others = paths.length > 1 ? ` The other arrays are ${listOf(paths.slice(1))}.` : '';
  return `To import the elements of an array as rows, use ${flagsFor('--rows', paths.slice(0, 1))}.${others}`;
}

/** Returns the elements of the array that `--rows` names. */
function rowsAt([first, second]: readonly Document[], path: string): readonly Located[] {
  if (second !== undefined)
    throw refusal(
      `Line ${second.line} starts a second JSON value, but --rows reads only one.`,
      'Import each from its own file.',
    );
  const object = isObject(first?.value) ? first.value : {};
  if (first !== undefined && (first.children.length > 0 || Array.isArray(object[path] ?? nestedIn(object, path))))
    return first.children;
  throw refusal(`The file has no array called ${quoted(path)}.`, adviceOnRows(object) ?? 'Leave out --rows.');
}

const objectTable = ({ children, line: firstLine }: Document, options: TableOptions): Table => ({
  detected: { format: 'json object' },
  *rows() {
    const names =
      (options.only ?? options.ignore) &&
      new Set(children.flatMap(({ value }) => (isObject(value) ? Object.keys(value) : [])));
    checkIgnored([...(names ?? [])], options, firstLine);
    const isChosen = chosenAmong([...(names ?? [])], options, firstLine);
    for (const { line, name, value } of children) {
      const key = withoutSlashes(name, options);
      if (key.trim() === '') throw refusal(`Line ${line}: a member has an empty name.`, 'Name or remove it.');
      const isOwnId = isObject(value) && String(value['id'] instanceof Object ? '' : value['id']) === name;
      const cells = isObject(value)
        ? rowCells(
            key,
            Object.entries(value).filter(([field]) => isChosen(field)),
            isOwnId ? 'id' : '',
          )
        : plainCells(value);
      yield { line, key, cells };
    }
  },
});

function listTable(format: string, given: readonly Located[], options: JsonOptions): Table {
  const list = options.reshaped?.(given) ?? given;
  const seen = new Set<string>();
  for (const { line, value } of list) {
    if (Array.isArray(value))
      throw refusal(
        `Line ${line} is not a JSON object, but an array.`,
        `If the first array has the names of the columns, convert the file to CSV: jq -r ${shellQuote(`.${options.rows?.replace(/[^.]+/g, '"$&"') ?? ''}[] | @csv`)} FILE > rows.csv`,
      );
    if (!isObject(value))
      throw refusal(`Line ${line} is not a JSON object.`, 'Each row must be an object, such as {"id":1,"name":"Ann"}');
    for (const name of Object.keys(value)) seen.add(name);
  }
  const [first] = list;
  if (first === undefined) return { detected: { format }, rows: () => [] };
  if (options.key === undefined && !options.makeIds && options.format !== 'jsonl' && isExportItem(first.value))
    throw refusal(
      `Line ${first.line} has an item of an export, but an export has one item per line.`,
      'Convert an array with: jq -c ".[]" FILE. To import the objects as rows, use --key key.',
    );
  const names = respelled([...seen], options, first.line);
  const spellings = new Map(Array.from(seen, (name, at) => [name, names[at] as string]));
  const isPath = (name: string): boolean =>
    !seen.has(name) && list.some(({ value }) => nestedIn(value, name) !== undefined);
  const paths = [options.key ?? []].flat().filter(isPath);
  const written = new Map(Array.from(spellings, ([name, spelling]) => [spelling, name]));
  const cellIn = (row: Value, column: string): Value | undefined => {
    if (paths.includes(column)) return nestedIn(row, column);
    const name = written.get(column) as string;
    return Object.hasOwn(row as Fields, name) ? (row as Fields)[name] : undefined;
  };
  function* columnOf(name: string): Generator<unknown> {
    for (const { value } of list) yield cellIn(value, name);
  }
  const found = keyOf([...names, ...paths], columnOf, options, first.line);
  const { keyColumns, idsMadeFrom } = found;
  // With --make-ids, stored rows have ids that are hashed from this result, so it must not change (made-ids.ts).
  const hashedIn = ({ value }: Located): [string, Value][] =>
    options.key === undefined
      ? Object.entries(value as Fields)
      : (idsMadeFrom ?? []).map((name) => [name, cellIn(value, name) ?? null]);
  checkIgnored(names, options, first.line);
  const isChosen = chosenAmong(names, options, first.line);
  const isKept = (name: string): boolean => isChosen(name) || keyColumns.includes(name);
  const detected = { format, ...detectedKey(found) };
  const { keyColumn = '' } = detected;
  const hasPairs = isPairs(names.filter(isKept), keyColumn);
  // With `--key id.S`, the row's id takes the place of the object in `id`.
  const idColumn = paths.some((path) => path.startsWith('id.')) ? 'id' : keyColumn;
  return {
    detected,
    *rows() {
      const makeId = idMaker(list, hashedIn, options);
      for (const row of list) {
        const { line, value } = row;
        const all = Object.entries(value as Fields);
        for (const field of all) field[0] = spellings.get(field[0]) as string;
        const fields = all.filter(([name]) => isKept(name));
        const parts = keyColumns.map((column) => keyText(cellIn(value, column), column, line));
        const key = idsMadeFrom === undefined ? idOf(parts, keyColumns, line, options) : makeId(row);
        const cells = hasPairs
          ? fields.flatMap(([name, each]) => (name === keyColumn ? [] : plainCells(each)))
          : rowCells(key, fields, idColumn);
        yield { line, key, cells };
      }
    },
  };
}

/** Returns the value at a path such as `_id.$oid`. A name without a dot is no path. */
function nestedIn(row: Value, path: string): Value | undefined {
  if (!path.includes('.')) return undefined;
  const step = (value: Value | undefined, name: string): Value | undefined =>
    isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
  return path.split('.').reduce<Value | undefined>(step, row);
}

function keyText(value: Value | undefined, column: string, line: number): string {
  const id = value ?? '';
  if (typeof id === 'string' || typeof id === 'number') return String(id);
  const [inner] = isObject(id) ? Object.keys(id) : [];
  const example =
    inner === undefined
      ? ''
      : ` For a nested one, use a path, such as --key ${shellQuote(`${column}.${inner}`.slice(0, 60))}`;
  throw refusal(
    `Line ${line}: the key ${quoted(column)} is neither text nor a number.`,
    `Choose another field with --key.${example}`,
  );
}

const ITEM_FIELDS = new Set(['key', 'fields', 'type', 'value', 'element', 'expiresMs', 'keyExpiresMs']);

/** Whether a value is meant as an item of hearsay's own format. Its type may be misspelt. */
export const isExportItem = (value: unknown): boolean =>
  isObject(value) &&
  'key' in value &&
  typeof value['type'] === 'string' &&
  (/^(?:register|counter|stock|flag|flag-disable-wins|set|set-remove-wins)$/.test(value['type']) ||
    Object.keys(value).every((name) => ITEM_FIELDS.has(name)));
