/**
 * Law 13: which values an HTTP request gives to which rows, and whether the app shows them. It reads rows with the app's
 * own definitions, and shares no code with the members' schema.
 *
 * A *claim* here is what a request that succeeds promises about one row. It has nothing to do with jobs. laws.ts lists
 * the laws.
 */
import { keyPrefix, TYPE_BYTES } from '../../../crdts/encoding/path.ts';
import { accessOf } from '../../api/access/contract.ts';
import { unclaimedIn } from '../../app/local/unclaimed.ts';
import { ID } from '../../../crdts/rows/row-layout.ts';
import { fromAnswer, type Json } from '../../api/http/json.ts';
import { namesIntoPath } from '../../api/http/path-names.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { collection } from '../../app/collections/collection.ts';
import type { Column, Definition } from '../../app/collections/schema/definition.ts';
import { isPlain, isSame, type Parts } from '../../app/collections/schema/equality.ts';
import { readingOf } from '../../app/collections/schema/validation.ts';
import { readRows } from '../../app/collections/rules/read-rows.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { sourceOf } from '../../app/live/source.ts';
import { SpaceReader } from '../../core/replica/rules/validation/reader.ts';
import type { Version } from './options.ts';
import { printed } from './values.ts';

/** What must hold if the request succeeds. */
export interface Claim {
  readonly key: string;
  readonly definition: Definition;
  /** By the names in the request. */
  readonly values: Parts;
}

/** A write, in the form of a batch's operation. */
interface Operation {
  readonly key: string;
  readonly op: string;
  readonly type?: string | null;
  readonly fields?: readonly string[];
  readonly value?: Json;
  readonly edits?: readonly { readonly field: string; readonly op: string; readonly value: Json }[];
}

export function claimsOf(method: string, url: string, body: unknown, { collections }: Version): Claim[] {
  const claims = new Map<string, Claim>();
  for (const operation of operationsOf(method, url, Object(body) as Parts)) {
    const { key } = operation;
    // A later operation of a batch may replace the values, or delete the row's parent.
    if (operation.op === 'delete') claims.clear();
    claims.delete(key);
    const name = key.slice(0, Math.max(0, key.lastIndexOf('/')));
    const all = Object.values(collections);
    const base = all.find((each) => each.name === name) ?? all.find((each) => name.endsWith(`/${each.name}`));
    const values = valuesOf(operation);
    if (base === undefined || !isPlain(values)) continue;
    const prefix = name.slice(0, -base.name.length);
    claims.set(key, { key, definition: prefix === '' ? base : base.under(prefix), values });
  }
  return [...claims.values()];
}

function operationsOf(method: string, url: string, body: Parts): readonly Operation[] {
  const [, route, segment = '', search] =
    /^\/v1(?:\/spaces\/[^/]+)?\/(\w+)(?:\/([^?]+))?(\?.*)?$/.exec(namesIntoPath(url)) ?? [];
  const key = decodeURIComponent(segment).replace(/^~/, '');
  const query = new URLSearchParams(search);
  // A member that does not hold the space confirms such a write without reading it.
  if (query.has('sloppy')) return [];
  if (method === 'POST' && route === 'batch') return body['operations'] as Operation[];
  if (method === 'POST' && route === 'rows') return [{ op: '', ...body, key, type: 'row' }];
  if (method !== 'PUT' || route !== 'keys') return [];
  return [{ type: query.get('type'), ...body, key, op: 'set', fields: query.getAll('field') }];
}

function valuesOf({ op, type, fields = [], value, edits = [] }: Operation): unknown {
  if (type === 'row' && op !== 'delete')
    return Object.fromEntries(
      edits.filter((edit) => edit.op === 'set').map((edit) => [edit.field, fromAnswer(edit.value)]),
    );
  if (op !== 'set' || value === undefined || fields.length > 1) return undefined;
  return fields[0] === undefined ? fromAnswer(value) : { [fields[0]]: fromAnswer(value) };
}

/**
 * Describes what the app shows instead. Returns undefined if the claim holds in `data`. `written` has the stored names of the
 * fields that the request has just written there.
 */
export function breachOf(
  { key, definition, values }: Claim,
  data: Store | Space,
  written: readonly string[] = [],
): string | undefined {
  const id = key.slice(definition.name.length + 1);
  const shown: Parts | undefined = collection(data, definition).get(id);
  // A request skips a value that the store has already. The view may hold that remote write back until its causes arrive.
  // If that write is the insert, the view has no row to show the written fields in.
  const rowsWith = (field: string): (Parts | undefined)[] =>
    written.includes(shown === undefined ? ID : field) || sourceOf(data).isSettled
      ? [shown]
      : [shown, rowInStore(data, definition, id)];
  if (rowsWith(ID).every((row) => row === undefined)) return 'no such row';
  for (const [name, given] of Object.entries(values)) {
    const columns = [...definition.columns.values()].filter((each) => each.name === name || each.storedName === name);
    const isShown = (column: Column): boolean =>
      rowsWith(column.storedName).some((row) => row !== undefined && showsField(column, given, row[column.name]));
    const [first] = columns;
    if (first === undefined || columns.some(isShown)) continue;
    return shown === undefined ? 'no such row' : `${first.name} = ${printed(shown[first.name])}`;
  }
  return undefined;
}

/** True if the row is deleted and has edits that their writers have yet to list. A new row keeps those, as if they were concurrent. */
export const meetsLateEdits = ({ key }: Claim, data: Store | Space): boolean =>
  unclaimedIn(accessOf(data), keyPrefix(key) + TYPE_BYTES.map).length > 0;

function rowInStore(data: Store | Space, definition: Definition, id: string): Parts | undefined {
  const host = hostOf(data);
  const reader = new SpaceReader(host, host.nowMs(), { indexes: undefined, readCount: 0, awaitsIndex: false });
  return readRows(reader, definition).get(id);
}

function showsField(column: Column, given: unknown, shown: unknown): boolean {
  const shows = (input: unknown, output: unknown): boolean =>
    isMeant(input, output) ||
    meaningsOf(input).some((meaning) => {
      const reading = readingOf(column, meaning);
      return reading !== undefined && isSame(reading.output, output);
    });
  if (column.type !== 'set') return shows(given, shown);
  const elements = shown as readonly unknown[];
  return (
    Array.isArray(given) &&
    given.every((input) => elements.some((output) => shows(input, output))) &&
    elements.every((output) => given.some((input) => shows(input, output)))
  );
}

/** Plain JSON has no dates, bigints or undefined, and a script may give an id as a number. */
function meaningsOf(given: unknown): unknown[] {
  if (typeof given === 'string') return [given, new Date(given)];
  if (Number.isSafeInteger(given)) return [given, BigInt(given as number), String(given)];
  return [given];
}

function isMeant(given: unknown, shown: unknown): boolean {
  if (given === null && shown === undefined) return true;
  if (Array.isArray(given) && Array.isArray(shown))
    return given.length === shown.length && given.every((item, index) => isMeant(item, shown[index]));
  if (isPlain(given) && isPlain(shown)) return Object.keys(given).every((name) => isMeant(given[name], shown[name]));
  return meaningsOf(given).some((meaning) => isSame(meaning, shown));
}
