/**
 * Lets a leaf, or an app on a member, recognize the files that it has attached to a row (src/app/collections/orphans/orphan-files.ts). A member writes
 * each description, so its dot does not name the leaf. The id of the file does:
 *
 *     24 random digits, then 8 for the CRC-32 of: those digits, the leaf's node id, and the key of the row
 *
 * The row is the nearest one above the file's key that the leaf had at the time, if any. So the leaf stores nothing for
 * each file, and all its tabs and runs get the same answer. Any other id matches by a chance of 2^-32. A match grants
 * no right.
 *
 * The ids are stored in descriptions, and later releases check them. So the computation must not change.
 */
import { crc32 } from '../../../crdts/encoding/crc32.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { ID } from '../../../crdts/rows/row-layout.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { digits } from '../../core/cluster/notices.ts';
import { accessOf } from '../../api/access/contract.ts';

const RANDOM_DIGITS = 24;
const CHECKSUM_DIGITS = 8;

/** The node ids in this run's files. A store in memory may take another one at its first write (own-writer-id.ts). */
const usedNodes = new WeakMap<SpaceApi, Set<string>>();

/** Returns the id for a new file under `key`, given a random one. */
export function withOrigin(store: SpaceApi, key: string, file: string): string {
  const node = nodeOf(store);
  if (node === undefined) return file;
  usedNodes.set(store, (usedNodes.get(store) ?? new Set<string>()).add(node));
  return idFor(node, keysAbove(key).find((row) => isRow(store, row)) ?? '', file);
}

/** Returns the key of the row that this leaf has attached the file to, '' for none, or undefined for another's file. */
export function originOf(store: SpaceApi, key: string, file: string): string | undefined {
  const nodes = [nodeOf(store) ?? [], ...(usedNodes.get(store) ?? [])].flat();
  return [...keysAbove(key), ''].find((row) => nodes.some((node) => idFor(node, row, file) === file));
}

function idFor(node: string, row: string, file: string): string {
  const random = file.slice(0, RANDOM_DIGITS);
  return random + digits(crc32(new TextEncoder().encode(random + node + row)), CHECKSUM_DIGITS);
}

/** The keys of the rows that may own `<collection>/<id>/<name>/<any>`, the nearest first. */
const keysAbove = (key: string): string[] =>
  Array.from(key.matchAll(/\//g), ({ index }) => key.slice(0, index))
    .slice(1, -1)
    .reverse();

function isRow(store: SpaceApi, key: string): boolean {
  try {
    return store.map(key).field(ID).register().get() !== undefined;
  } catch (error) {
    if (hasCode(error, ['OutsideInterests', 'NotPermitted', 'PathTooLong', 'RecordDamaged', 'Malformed'])) return false;
    throw error;
  }
}

const nodeOf = (store: SpaceApi): string | undefined => accessOf(store).shared.replica?.node;
