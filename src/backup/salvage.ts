/**
 * What is done to a store of which the disk has damaged a part, once the rest is in a new file: its parts are made to agree again, and what
 * is missing gets a name.
 *
 *     the index names an event, and no record holds it     that record is lost, and told
 *     a record holds it that makes no sense any more       the same
 *     indexes, clock, fingerprint                          are made anew from the records that are there
 *
 * The clock then names what is held and nothing else, so that members send again all that was lost, as they do after a loss that the guard has
 * found (src/repair/guard.ts).
 */
import { Engine, isCorruptionError, PATHS_END } from '../../crdts/engine.ts';
import { type Path, SYSTEM } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import type { HeldDot } from '../../crdts/records.ts';
import type { OrderedStore } from '../../crdts/store.ts';
import { IDENTITY_KEY } from '../cluster/identity.ts';
import { sha256 } from '../system/hash.ts';
import type { Gap } from '../storage/lmdb/compact.ts';
import { Fingerprint } from '../repair/fingerprint.ts';
import { isLegible } from '../inspect/corruption.ts';
import { nameOfCorrupt } from '../inspect/place.ts';
import { isAnyOf } from './legible.ts';

export interface Lost {
  /** How many; where `isAtLeast`, there may be more, since the index that would name them is damaged as well. */
  readonly records: number;
  readonly isAtLeast: boolean;
  /** Of users' records, the keys: the first `KEYS_NAMED`. */
  readonly keys: readonly string[];
  /** Who the node was: it starts under a new id. */
  readonly isIdentityLost: boolean;
}

/** Keys that are told one by one. */
const KEYS_NAMED = 1_000;
const DOTS_AT_ONCE = 1_000;
const FINGERPRINT_KEY = 'k\0\0';

/** Whether there is a record that nobody can read. */
export function hasCorrupt(store: OrderedStore): boolean {
  for (const [path, row] of new Engine(store).storedRows('', PATHS_END)) if (isLost(path, row)) return true;
  return false;
}

const isLost = (path: Path, row: Row | null): boolean => row === null || !isLegible(path, row);

/** `store`: what could be read; `gaps`: between which keys something could not. */
export function settle(store: OrderedStore, gaps: readonly Gap[]): Lost {
  const engine = new Engine(store);
  const lost = lostIn(engine);
  const sum = new Fingerprint(sha256);
  engine.shrinkToHeld((path, row) => sum.addRow(path, row), isLost);
  engine.closeBatch();
  // Where no record is missing and the sum is another, a value has changed: then the one that was kept is right, and says so.
  if (lost.size > 0 || store.get(FINGERPRINT_KEY) === undefined) {
    store.put(FINGERPRINT_KEY, sum.bytes());
    store.delete(`${FINGERPRINT_KEY}o`);
  }
  const isLostOf = (...letters: string[]): boolean => gaps.some(({ start, end }) => isAnyOf(letters, start, end));
  return {
    records: lost.size,
    isAtLeast: isLostOf('d', 'i') && isLostOf('r'),
    keys: [...new Set([...lost].filter((path) => !path.startsWith(SYSTEM)).map((path) => nameOfCorrupt(path)))].slice(
      0,
      KEYS_NAMED,
    ),
    isIdentityLost: store.get(IDENTITY_KEY) === undefined,
  };
}

function lostIn(engine: Engine): Set<Path> {
  const lost = new Set<Path>();
  for (let after: HeldDot | undefined; ; ) {
    const page = engine.indexed(DOTS_AT_ONCE, after);
    for (const held of page) if (!lost.has(held.path) && !isHeld(engine, held)) lost.add(held.path);
    after = page.at(-1);
    if (page.length < DOTS_AT_ONCE) return lost;
  }
}

function isHeld(engine: Engine, held: HeldDot): boolean {
  try {
    return isLegible(held.path, engine.rowOf(held));
  } catch (error) {
    if (isCorruptionError(error)) return false;
    throw error;
  }
}
