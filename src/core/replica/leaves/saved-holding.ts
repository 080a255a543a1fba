/** What a leaf stores about its prefixes (holding.ts). Live values read it, so it must not import the code of links. */
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { kindPrefix } from '../../../../crdts/engine/key-layout.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { decodeValue } from '../../../../crdts/types/register.ts';
import type { Prefixes } from '../../cluster/prefixes.ts';

export const HOLDING_KEY: Key = kindPrefix('h');

/** The stored form. Other releases read it, so the positions must not change. */
type Saved = [wanted?: Prefixes, leaving?: Prefixes, isLeaving?: boolean, asked?: Prefixes];

export function savedIn(engine: Engine): Saved {
  const stored = engine.store.get(HOLDING_KEY);
  return stored === undefined ? [] : (decodeValue(stored) as Saved);
}

/** Whether the store still has some records of a prefix that it has dropped. */
export const isEvictionPending = (engine: Engine): boolean => savedIn(engine)[2] === true;
