/** Converts a JSON array of objects, JSON Lines of objects, or one object with a member per key, to rows. */
import type { Value } from '../../src/index.ts';
import { shellQuote } from '../formats/format.ts';
import { chosenAmong } from './chosen-columns.ts';
import { type Document, type Located, parseDocuments } from './json-text.ts';
import { detectedKey, idOf, isKeyName, keyColumnsOf, withoutSlashes } from './keys.ts';
import { isPairs, plainCells, quoted, refusal, respelled, rowCells, type Table, type TableOptions } from './table.ts';

type Fields = Readonly<Record<string, Value>>;

const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export function jsonTable(text: string, options: TableOptions, isLines: boolean): Table {
  const documents = parseDocuments(text);
  const [only] = documents;
  if (only === undefined || documents.length > 1) return listTable('json lines', documents, options);
  if (Array.isArray(only.value)) return listTable('json array', only.children, options);
  const { key, format } = options;
  const keyField = only.children.find(({ name, value }) => isKeyName(name, key) && typeof value !== 'object');
  const hasNestedKey = [key ?? []].flat().some((path) => nestedIn(only.value, path) !== undefined);
  if (isLines || !isObject(only.value) || (key !== undefined && keyField !== undefined) || hasNestedKey)
    return listTable('json lines', documents, options);
  if (format === undefined && keyField !== undefined)
    throw refusal(
      `Line ${keyField.line}: the object has the member ${quoted(keyField.name)}, so it could be one row or a value per key.`,
      `Use --key ${keyField.name} for one row, or --format json for a value per key.`,
    );
  const list = only.children.find(({ value }) => Array.isArray(value) && isObject(value[0]));
  if (list !== undefined && (format === undefined || key !== undefined))
    throw refusal(
      `Line ${list.line}: the member ${quoted(list.name)} is an array of objects, which could be the rows or one value.`,
      'To import the rows, extract them: jq .NAME FILE | hearsay import -. To store one value per member, use --format json without --key.',
    );
  return key === undefined ? objectTable(only, options) : listTable('json object', only.children, options);
}

const objectTable = ({ children, line: firstLine }: Document, options: TableOptions): Table => ({
  detected: { format: 'json object' },
  *rows() {
    const names = options.only && new Set(children.flatMap(({ value }) => (isObject(value) ? Object.keys(value) : [])));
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

function listTable(format: string, list: readonly Located[], options: TableOptions): Table {
  const seen = new Set<string>();
  for (const { line, value } of list) {
    if (!isObject(value))
      throw refusal(`Line ${line} is not a JSON object.`, 'Each row must be an object, such as {"id":1,"name":"Ann"}');
    for (const name of Object.keys(value)) seen.add(name);
  }
  const [first] = list;
  if (first === undefined) return { detected: { format }, rows: () => [] };
  if (options.key === undefined && options.format !== 'jsonl' && isExportItem(first.value))
    throw refusal(
      `Line ${first.line} has an item of an export, but an export has one item per line.`,
      'Convert an array with: jq -c ".[]" FILE. To import the objects as rows, use --key key.',
    );
  const names = respelled([...seen], options, first.line);
  const spellings = new Map(Array.from(seen, (name, at) => [name, names[at] as string]));
  const isPath = (name: string): boolean =>
    !seen.has(name) && list.some(({ value }) => nestedIn(value, name) !== undefined);
  const paths = [options.key ?? []].flat().filter(isPath);
  const keyColumns = keyColumnsOf([...names, ...paths], options.key, first.line);
  const isChosen = chosenAmong(names, options, first.line);
  const isKept = (name: string): boolean => isChosen(name) || keyColumns.includes(name);
  const detected = { format, ...detectedKey(keyColumns) };
  const { keyColumn } = detected;
  const hasPairs = isPairs(names.filter(isKept), keyColumn);
  // With `--key id.S`, the row's id takes the place of the object in `id`.
  const idColumn = paths.some((path) => path.startsWith('id.')) ? 'id' : keyColumn;
  return {
    detected,
    *rows() {
      for (const { line, value } of list) {
        const all = Object.entries(value as Fields);
        for (const field of all) field[0] = spellings.get(field[0]) as string;
        const fields = all.filter(([name]) => isKept(name));
        const keyIn = (column: string): Value | undefined =>
          paths.includes(column) ? nestedIn(value, column) : fields.find(([name]) => name === column)?.[1];
        const parts = keyColumns.map((column) => keyText(keyIn(column), column, line));
        const key = idOf(parts, keyColumns, line, options);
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
