/**
 * Applies what a user changed in an input to the stored value, which a colleague may have changed since the input showed it.
 *
 *     the input showed    the user made it    stored now         written
 *     [home]              [home, shop]        [home, urgent]     [home, urgent, shop]
 *     { zip: 1, no: 1 }   { zip: 2, no: 1 }   { zip: 1, no: 7 }  { zip: 2, no: 7 }
 *     5, of a counter     6                   8                  9
 *
 * Where both changed the same part, the user's value wins.
 */
import type { Column } from '../collections/schema/column.ts';
import { inForm } from '../collections/schema/conversion.ts';
import { isPlain, isSame, keyOf, own } from '../collections/schema/equality.ts';
import { readingOf } from '../collections/schema/validation.ts';
import { editableOf } from '../collections/writing/inputs.ts';

export function merged(column: Column, base: unknown, mine: unknown, theirs: unknown): unknown {
  if (column.type === 'counter')
    return typeof mine === 'number' && typeof base === 'number' ? (theirs as number) + mine - base : mine;
  if (typeof mine !== 'object') return mine;
  const before = normalised(column, base);
  return isSame(before, theirs) ? mine : merge(before, normalised(column, mine), theirs);
}

/** Returns the value as the field shows it once it is stored, so that a trimmed text is not taken for a colleague's change. */
function normalised(column: Column, value: unknown): unknown {
  const shown = inForm('shown', column);
  const stored = (input: unknown): unknown => {
    const reading = readingOf(shown, input);
    return reading === undefined || input === undefined ? input : editableOf(shown, reading);
  };
  if (column.type !== 'set') return stored(value);
  return Array.isArray(value) ? [...new Map(value.map(stored).map((item) => [keyOf(item), item])).values()] : value;
}

function merge(base: unknown, mine: unknown, theirs: unknown): unknown {
  if (isSame(base, theirs)) return mine;
  if (Array.isArray(mine) && Array.isArray(theirs)) return mergeItems(Array.isArray(base) ? base : [], mine, theirs);
  if (!isPlain(mine) || !isPlain(theirs)) return mine;
  const parts = Object.keys({ ...theirs, ...mine }).map((key) => [
    key,
    mergePart(own(base, key), own(mine, key), own(theirs, key)),
  ]);
  return Object.fromEntries(parts.filter(([, part]) => part !== undefined));
}

const mergePart = (base: unknown, mine: unknown, theirs: unknown): unknown =>
  isSame(base, mine) ? theirs : merge(base, mine, theirs);

type Items = readonly unknown[];

function mergeItems(base: Items, mine: Items, theirs: Items): Items {
  const [before, ours, stored] = [byIdentity(base), byIdentity(mine), byIdentity(theirs)];
  // Items that repeat have only their index to tell them apart, as in a tuple.
  if (before.size < base.length || ours.size < mine.length || stored.size < theirs.length) {
    const isTuple = mine.length === base.length && theirs.length === base.length;
    return isTuple ? mine.map((item, i) => mergePart(base[i], item, theirs[i])) : mine;
  }
  const items = [...ours].flatMap(([key, item]) => {
    if (stored.has(key)) return [mergePart(before.get(key), item, stored.get(key))];
    return isSame(before.get(key), item) ? [] : [item];
  });
  for (const [i, [key, item]] of [...stored].entries())
    if (!before.has(key) && !ours.has(key)) items.splice(i, 0, item);
  return items;
}

const byIdentity = (items: Items): Map<string, unknown> =>
  new Map(items.map((item) => [keyOf(own(item, 'id') ?? item), item]));
