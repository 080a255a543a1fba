/**
 * Recognises the keys that an app has written, so that clearing a cache does not delete them.
 *
 * No record says which interface wrote it, and a mark would slow every `SET`. So this goes by what no Redis command can have written:
 * a value that is not a string, a type that Redis lacks, or the write of a leaf. A row counts too, although `HSET` could imitate one.
 *
 * Known limit: strings and counters that a program writes on a member look like those of a Redis client. commands/flush.ts therefore
 * needs keys that are set aside for the client.
 */
import { endOfName, endOfPrefix, nameAt, type Path, TYPE_BYTES, typed } from '../../../../crdts/encoding/path.ts';
import { BYTES, TEXT } from '../../../../crdts/encoding/value.ts';
import { isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { isPresent, readRecord } from '../../../../crdts/handles/host.ts';
import { kindOfName } from '../../../../crdts/handles/map-kinds.ts';
import { AT, TO } from '../../../../crdts/lists/list-fields.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { MARKER_KEY_END } from '../../../../crdts/rows/seed-marker.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import type { Catalog } from '../contract.ts';
import { Key } from './key.ts';
import type { Keyspace } from './keyspace.ts';
import type { Transaction } from './transaction.ts';

/** A key is judged by its first records, because it may have millions. */
const SAMPLE_RECORDS = 16;

/** `prefix` is that of a key. False for one that is empty or has expired. */
export function isAppData({ space }: Keyspace, transaction: Transaction, prefix: Path): boolean {
  const isOfLeaf = ({ kind, actor }: Entry): boolean => kind === 'live' && space.copy.isOfLeaf(actor);
  const exists = (): boolean => new Key(transaction, prefix).has();
  if (prefix.includes('/') && isOfRow(space.catalog(), transaction, prefix)) return exists();
  let count = 0;
  for (const [path, entries] of transaction.scan(prefix, endOfPrefix(prefix))) {
    if (isDeadlinePath(path) || !isPresent(path, entries, transaction.nowMs())) continue;
    if (!isRedisShape(path, prefix.length, entries) || entries.some(isOfLeaf)) return exists();
    if (++count === SAMPLE_RECORDS) break;
  }
  return false;
}

/** `advice` is the next step. */
export const appDataError = (prefix: Path, advice: string): HearsayError =>
  new HearsayError('NotPermitted', `The key ${JSON.stringify(nameAt(prefix, 0))} holds an app's data. ${advice}`);

/** True for a row, such as `tasks/1`, and its seed marker. Of a known collection, also for all other keys under `tasks/`. */
function isOfRow(catalog: Catalog, transaction: Transaction, prefix: Path): boolean {
  const name = nameAt(prefix, 0);
  for (let slash = name.indexOf('/'); slash >= 0; slash = name.indexOf('/', slash + 1))
    if (catalog.collection(name.slice(0, slash)) !== undefined) return true;
  return isRow(transaction, prefix) || name.endsWith(MARKER_KEY_END);
}

/** True for a map under a key such as `tasks/1`, whose field `id` is `1`. */
export function isRow(transaction: Transaction, prefix: Path): boolean {
  if (!prefix.includes('/')) return false;
  const name = nameAt(prefix, 0);
  const id = readRecord(transaction, typed(prefix, 'map') + ID_SUFFIX, registerValue);
  return id === name.slice(name.lastIndexOf('/') + 1) && new Key(transaction, prefix).has();
}

const isString = (tag: number | undefined): boolean => tag === TEXT || tag === BYTES;

/** `at` is the index of the type in the path. */
function isRedisShape(path: Path, at: number, entries: readonly Entry[]): boolean {
  if (path[at] === TYPE_BYTES.set) return isString(path.charCodeAt(at + 1));
  if (path[at] !== TYPE_BYTES.map) return isCell(path[at], entries);
  const field = nameAt(path, at + 1);
  // A list moves its items when their positions get too long.
  if (field === TO || field === AT) return true;
  return ['map', 'list'].includes(kindOfName(field)) && isCell(path[endOfName(path, at + 1)], entries);
}

const isCell = (type: string | undefined, entries: readonly Entry[]): boolean =>
  type === TYPE_BYTES.counter ||
  (type === TYPE_BYTES.register && entries.every(({ kind, body }) => kind !== 'live' || isString(body[0])));
