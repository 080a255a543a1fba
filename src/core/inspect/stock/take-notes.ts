/**
 * Reads the *notes* of the latest takes that had already happened, so that a shortfall can name its orders. The ledger has
 * only sums. src/core/replica/stock/happened-takes.ts writes the notes.
 *
 * A note is a system record, so all holders of the space have it and no leaf does. It is only displayed. Its path and
 * the names of its fields (`stock`, `atMs`, `holder`, `amount` and `keys`) are stored, so they must not change.
 */
import { fromByteString } from '../../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import { type Engine, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { placeOfStock } from '../../../../crdts/stocks/stock-path.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import type { DeviceNamed } from '../../protocol/terms.ts';

/**
 * Inside `MOVE_NOTES` (replica/data/expiry.ts), where members remove the expired ones.
 * Attempt notes have the same prefix (attempt-notes.ts), so a reader must skip values of another form.
 */
const NOTES: Path = `${SYSTEM}vo`;

/** A take that was marked as having already happened. */
export interface HappenedTake extends DeviceNamed {
  /** By the clock of the replica that made it. */
  readonly atMs: number;
  /** The id of that replica. */
  readonly holder: string;
  /** Its node name, or null if that is not known. */
  readonly name?: string | null;
  readonly amount: number;
  /** The first 4 keys of its batch, such as that of an order, without those whose stocks the batch changed. */
  readonly keys: readonly string[];
}

/** Two stocks may share a prefix, so a note also has the name of its stock. */
export const prefixOf = (map: Path): Path => NOTES + crc32(fromByteString(map)).toString(16).padStart(8, '0');

export const nameOf = (map: Path): string => JSON.stringify(Object.values(placeOfStock(map)));

/** Newest first. With a corrupt note, it returns only those before it. */
export function notesAt(engine: Engine, map: Path, nowMs: number): [Path, HappenedTake & { readonly stock: string }][] {
  const notes: ReturnType<typeof notesAt> = [];
  const [start, name] = [prefixOf(map), nameOf(map)];
  try {
    for (const [path, { entries }] of engine.records(start, endOfPrefix(start), true)) {
      const note = registerValue(entries, nowMs) as (typeof notes)[number][1] | undefined;
      if (note?.stock === name) notes.push([path, note]);
    }
  } catch (error) {
    if (!isCorruptionError(error)) throw error;
  }
  return notes;
}

/** Returns the latest takes that add up to at least `amount`, newest first, as far as they are remembered. */
export function latestTakes(engine: Engine, map: Path, amount: number, nowMs: number): HappenedTake[] {
  const takes: HappenedTake[] = [];
  let sum = 0;
  for (const [, { stock: _, ...take }] of notesAt(engine, map, nowMs)) {
    if (sum >= amount) break;
    takes.push(take);
    sum += take.amount;
  }
  return takes;
}
