/**
 * The last step of salvaging a corrupt store, after its readable entries have been copied to a new file. It makes the
 * copy consistent again and reports what was lost.
 *
 * A record is reported as lost if the dot index lists an event for it, but the record lacks that event or cannot be
 * decoded. The indexes, the clock and the fingerprint are rebuilt from the remaining records.
 *
 * The clock then contains only the dots that the store holds, so other members resend everything that was lost. The
 * consistency guard of a running node recovers in the same way (src/core/repair/guard.ts).
 *
 * A single letter in the code is the first letter of a kind of stored key, which src/core/sync/key-spaces.ts lists. The
 * *stamp* tells whether the indexes of collections match the data (index-sets.ts). A *wide* record has many dots.
 */
import { type Clock, clockOf } from '../../../crdts/causality/clock.ts';
import { isWide } from '../../../crdts/records/records.ts';
import { Engine, isCorruptionError, PATHS_END } from '../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import type { HeldDot } from '../../../crdts/records/records.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { IDENTITY_KEY } from '../../core/cluster/identity.ts';
import { sha256 } from '../../platform/system/hash.ts';
import type { Gap } from '../../platform/storage/lmdb/compact.ts';
import { Fingerprint } from '../../core/repair/fingerprint.ts';
import { isLegible } from '../../core/inspect/corruption.ts';
import { nameOfCorrupt } from '../../core/inspect/place.ts';
import { isAnyOf } from './legible.ts';
import { DEFICIT_KEY, FINGERPRINT_KEY } from '../../../crdts/engine/key-layout.ts';
import { STAMP_KEY } from '../../core/schema/index-keys.ts';

export interface Lost {
  /** The number of lost records. If `isAtLeast` is true, there may be more, because the dot index is corrupt too. */
  readonly records: number;
  readonly isAtLeast: boolean;
  /** The keys of lost user records, at most 1,000. */
  readonly keys: readonly string[];
  /** The spaces that have lost records, at most 1,000. `records` includes theirs. Absent if the spaces were intact. */
  readonly spaces?: readonly string[];
  /** True if the node's identity was lost. The node then starts with a new id. */
  readonly isIdentityLost: boolean;
}

/** The maximum number of keys reported. */
const KEYS_NAMED = 1_000;
const DOTS_AT_ONCE = 1_000;

/** Whether any record is unreadable. */
export function hasCorrupt(store: OrderedStore): boolean {
  for (const [path, row] of new Engine(store).storedRows('', PATHS_END)) if (isLost(path, row)) return true;
  return false;
}

const isLost = (path: Path, row: StoredRecord | null): boolean => row === null || !isLegible(path, row);

/** `store` holds the readable entries, and `gaps` lists the unreadable key ranges. */
export function settle(store: OrderedStore, gaps: readonly Gap[]): Lost {
  const engine = new Engine(store);
  const lost = lostIn(engine);
  const sum = Fingerprint.from(sha256, store.get(FINGERPRINT_KEY)).zero();
  const isLostOf = (...letters: string[]): boolean => gaps.some(({ start, end }) => isAnyOf(letters, start, end));
  const isAtLeast = isLostOf('d', 'i') && isLostOf('r');
  engine.repairs.shrinkToHeld(
    (path, row) => sum.addRow(path, row),
    isLost,
    () => !isAtLeast,
  );
  engine.closeBatch();
  // Index entries may be lost too. Without the stamp, the indexes are rebuilt.
  store.delete(STAMP_KEY);
  // If no record is lost but the sum differs, a value has changed. Keep the stored fingerprint, which reveals that.
  if (lost.size > 0 || store.get(FINGERPRINT_KEY) === undefined) {
    store.put(FINGERPRINT_KEY, sum.tagged());
    store.delete(DEFICIT_KEY);
  }
  return {
    records: lost.size,
    isAtLeast,
    keys: [...new Set([...lost].filter((path) => !path.startsWith(SYSTEM)).map((path) => nameOfCorrupt(path)))].slice(
      0,
      KEYS_NAMED,
    ),
    isIdentityLost: store.get(IDENTITY_KEY) === undefined,
  };
}

function lostIn(engine: Engine): Set<Path> {
  const lost = new Set<Path>();
  const wide = new Map<Path, Clock>();
  for (let after: HeldDot | undefined; ; ) {
    const page = engine.indexed(DOTS_AT_ONCE, after);
    for (const held of page) if (!lost.has(held.path) && !isHeld(engine, held, wide)) lost.add(held.path);
    after = page.at(-1);
    if (page.length < DOTS_AT_ONCE) return lost;
  }
}

/** `wide` has the dots of the wide records that were checked, so that each is read only once. */
function isHeld(engine: Engine, held: HeldDot, wide: Map<Path, Clock>): boolean {
  const dots = wide.get(held.path);
  if (dots !== undefined) return dots.has(held.actor, held.n);
  try {
    const row = engine.recordOf(held);
    if (isWide(row)) wide.set(held.path, clockOf(row.entries));
    return isLegible(held.path, row);
  } catch (error) {
    if (isCorruptionError(error)) return false;
    throw error;
  }
}
