/**
 * Refuses a write that would give a key or field a second type. A store allows that, because concurrent writes need it.
 * From a command it is a mistake: after `set visits 10`, `incr visits` would start a counter beside the 10, and print 1.
 *
 * The lookup fetches only names and types. If it fails, as while a space's holders are down, the write goes ahead.
 */
import { isOfList } from '../formats/documents.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { typesAt } from '../access/types-at.ts';
import type { PlaceOptions } from './data.ts';
import { collectionAt, collectionsFor } from './described-rows.ts';

/** The usual command for each type. */
const COMMANDS: Readonly<Record<string, (place: string) => string>> = {
  register: (place) => `hearsay set ${place} VALUE`,
  counter: (place) => `hearsay incr ${place} AMOUNT`,
  stock: (place) => `hearsay stock add ${place} AMOUNT`,
  flag: (place) => `hearsay enable ${place}`,
  'flag-disable-wins': (place) => `hearsay enable ${place} --type flag-disable-wins`,
  set: (place) => `hearsay add ${place} ELEMENT`,
  'set-remove-wins': (place) => `hearsay add ${place} ELEMENT --type set-remove-wins`,
  map: (place) => `hearsay set ${place} VALUE --field NAME`,
  document: (place) => `hearsay get ${place} --type document`,
  list: (place) => `hearsay list push ${place} VALUE`,
};

/** Includes the space, so that a suggested command changes the same key. */
const placeText = (key: string, fieldPath: readonly string[], { space }: PlaceOptions): string =>
  [key, ...fieldPath.flatMap((field) => ['--field', field]), ...(space ? ['--space', space] : [])]
    .map(shellQuote)
    .join(' ');

/** Returns each map on the path to `fields`, and the target itself, with the type that the write changes there. */
const stepsTo = (fields: readonly string[], type: string): { fieldPath: readonly string[]; expected: string }[] => [
  ...fields.map((field, depth) => ({ fieldPath: fields.slice(0, depth), expected: isOfList(field) ? 'list' : 'map' })),
  { fieldPath: fields, expected: type },
];

/** The kinds of content that one map stores. A program can read each beside another, except fields beside list items. */
const IN_MAP = new Set(['map', 'list', 'document', 'stock']);

const clashes = (type: string, other: string): boolean =>
  !IN_MAP.has(type) || !IN_MAP.has(other) || [type, other].every((each) => each === 'map' || each === 'list');

/** Throws `TypeMismatch` if the target of the write, or a map on the way to it, holds only other types. */
export async function refuseMixing(key: string, type: string, options: PlaceOptions): Promise<void> {
  const fields = options.field ?? [];
  for (const { fieldPath, expected } of stepsTo(fields, type)) {
    // A name such as `|a` may be that of a list item or of an ordinary field, so the enclosing map suits both.
    if (expected === 'list' && fieldPath.length < fields.length) continue;
    const types = await typesAt(key, fieldPath, options).catch((): string[] => []);
    if (types.length === 0) return;
    const other = types.includes(expected) ? undefined : types.find((each) => clashes(expected, each));
    if (other === undefined) continue;
    // The node gives a row's field the type that the schema has for it.
    if (fieldPath.length === 1 && collectionAt(await collectionsFor(options), key) !== undefined) return;
    const place = placeText(key, fieldPath, options);
    const text = `${place} is a ${other}, but this command writes a ${expected}. Nothing was changed.`;
    const hint = `Use another key, delete this one first, or use the ${other}: ${COMMANDS[other]?.(place)}`;
    throw new Failure(EXIT.failed, 'TypeMismatch', text, { hint });
  }
}
