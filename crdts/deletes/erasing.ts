/** The edits that erase what deletions cover (cover.ts). Each names the dots that it removes, so all other work stays. */
import { endOfPrefix, type Path, typeOf } from '../encoding/path.ts';
import { type Entry, namesOf, ofKind, TOMBSTONE } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { type Chain, chainKey, chainOf, greatest, markOf, readMark } from '../types/chains.ts';
import { replaceChunks } from '../types/chunks.ts';
import { type Cover, ROW_ID, storedOf } from './cover.ts';
import type { ReadableRecords } from './covered-records.ts';

/** Yields them, the `id` first: a row whose purge is interrupted must not be restored in part. It is safe to write while iterating. */
export function* erasuresOf(records: ReadableRecords, cover: Cover): Generator<Edit, void> {
  const id = cover.key + ROW_ID;
  yield* erasureAt(cover, id, storedOf(records.entries(id)));
  for (const [path, entries] of records.scan(cover.key, endOfPrefix(cover.key)))
    if (path !== id) yield* erasureAt(cover, path, storedOf(entries));
}

function erasureAt(cover: Cover, path: Path, stored: readonly Entry[]): Edit[] {
  const [covered, grown] = [cover.coveredIn(path, stored), cover.grownIn(path, stored)];
  if (covered.length === 0 && (grown.length === 0 || areReset(grown, stored))) return [];
  const replaces = namesOf(covered);
  if (typeOf(path) !== 'counter') return [replaceChunks(path, replaces)];
  // Without a reset, a late addition would bring back its chain's whole total.
  const body = markOf(greatest([...covered.map(chainOf), ...grown]).values());
  const decide: Edit['decide'] = (seen) => ({
    keep: seen.filter(({ actor, n }) => !replaces.has(actor + n)),
    kind: TOMBSTONE,
    body,
    expires: 0,
  });
  return [{ path, replaces, decide }];
}

/** A chain that has grown since the delete stays live, so only its reset shows that it was erased. Erasing it again would never end. */
function areReset(chains: readonly Chain[], stored: readonly Entry[]): boolean {
  const resets = greatest(ofKind(stored, TOMBSTONE).flatMap(({ body }) => readMark(body)));
  return chains.every((chain) => {
    const reset = resets.get(chainKey(chain));
    return reset !== undefined && reset.plus >= chain.plus && reset.minus >= chain.minus;
  });
}
