/**
 * Warns when a write goes to a key that also holds another type. For example, `set visits 10` followed by `incr visits`
 * creates a register and a counter. That is valid but rarely intended, so the command names the other type and suggests
 * what the user probably meant.
 *
 * One combination is rejected: named fields in a list, or list items in a map. Both are stored in the same map, which
 * programs then cannot read as either type.
 *
 * The lookup for the warning runs concurrently with the write and fetches only names and types. If it fails, no warning
 * is printed.
 */
import { isOfList } from '../formats/documents.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { type Json, note } from '../output/output.ts';
import { sourceOf } from '../access/source.ts';
import { typesAt } from '../access/types-at.ts';
import { pathOf, type PlaceOptions } from './data.ts';

/** The command that changes each type. */
const CHANGES: Readonly<Record<string, (place: string) => string>> = {
  register: (place) => `hearsay set ${place} VALUE`,
  counter: (place) => `hearsay incr ${place} AMOUNT`,
  stock: (place) => `hearsay stock add ${place} AMOUNT`,
  flag: (place) => `hearsay enable ${place}`,
  'flag-disable-wins': (place) => `hearsay enable ${place} --type flag-disable-wins`,
  set: (place) => `hearsay add ${place} ELEMENT`,
  'set-remove-wins': (place) => `hearsay add ${place} ELEMENT --type set-remove-wins`,
  map: (place) => `hearsay set ${place} VALUE --field NAME`,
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

/** Throws `TypeMismatch` if the write would give a list its first ordinary field, or a map its first list item. */
export async function refuseMixing(key: string, type: string, options: PlaceOptions): Promise<void> {
  for (const { fieldPath, expected } of stepsTo(options.field ?? [], type)) {
    // `isField` means that this step writes a named field of an enclosing map. If the name looks like a list item's,
    // such as `|a`, it may be an item or an ordinary field. The step then suits both types, and is not checked.
    const isField = fieldPath.length < (options.field?.length ?? 0);
    if (expected !== 'map' && (isField || expected !== 'list')) continue;
    const other = expected === 'map' ? 'list' : 'map';
    const types = await typesAt(key, fieldPath, options).catch((): string[] => []);
    if (!types.includes(other) || types.includes(expected)) continue;
    const place = placeText(key, fieldPath, options);
    const lacks = other === 'list' ? 'named fields' : 'list items';
    const hint = `Use another key, or change the ${other} with: ${CHANGES[other]?.(place)}`;
    throw new Failure(EXIT.failed, 'TypeMismatch', `${place} is a ${other}, which has no ${lacks}.`, { hint });
  }
}

/**
 * Starts the lookup and returns a function that prints the warnings. Call that function after the write. `value` is the
 * register's new value. Does nothing with `--json`, which is meant for programs.
 */
export function checkOtherTypes(key: string, type: string, options: PlaceOptions, value?: Json): () => Promise<void> {
  if (options.json) return async () => {};
  // Writing a field also changes every enclosing map, so check each level.
  const lookups = stepsTo(options.field ?? [], type).map(async ({ fieldPath, expected }) => ({
    fieldPath,
    expected,
    types: await typesAt(key, fieldPath, options).catch((): string[] => []),
  }));
  return async () => {
    for (const { fieldPath, expected, types } of await Promise.all(lookups)) {
      for (const other of types.filter((each) => each !== expected)) {
        const place = placeText(key, fieldPath, options);
        const suggestion = await suggestionFor({ key, fieldPath, place, type: expected, other, value }, options).catch(
          () => undefined,
        );
        const advice = suggestion ?? adviceOn(other, place);
        note(
          `${place} also holds a ${other}, which is unchanged. This command applies only to its ${expected}.`,
          `${advice}${deletionOf(other, place)}`,
        );
      }
    }
  };
}

const adviceOn = (type: string, place: string): string =>
  type === 'document'
    ? `To read the document: hearsay get ${place} --type document`
    : `To change the ${type}: ${CHANGES[type]?.(place)}`;

/** Never suggests `--type map`: that also deletes the lists and documents in the map, and an older node does not say whether there are any. */
function deletionOf(type: string, place: string): string {
  if (type === 'document') return '';
  if (type === 'map') return `. To delete a field: hearsay del ${place} --field NAME`;
  return `. To delete the ${type}: hearsay del ${place} --type ${type}`;
}

interface TypeConflict {
  readonly key: string;
  readonly fieldPath: readonly string[];
  readonly place: string;
  readonly type: string;
  readonly other: string;
  readonly value: Json | undefined;
}

/** Suggests the right `incr` if the user set a number and then incremented it, or the reverse. */
async function suggestionFor(
  { key, fieldPath, place, type, other, value }: TypeConflict,
  options: PlaceOptions,
): Promise<string | undefined> {
  const isCounted = type === 'counter' && other === 'register';
  const isSet = type === 'register' && other === 'counter' && isWhole(value);
  if (!isCounted && !isSet) return undefined;
  const there = await valueAt(key, fieldPath, other, options);
  if (!isWhole(there)) return undefined;
  const missing = isSet ? value - there : there;
  if (missing === 0) return undefined;
  const goal = isSet ? `To set the counter to ${value}` : `To continue counting from ${there}`;
  // Redis clients read the sum of both types, so the register must go.
  return `${goal}: hearsay incr ${place} ${missing} && hearsay del ${place} --type register`;
}

const isWhole = (value: Json | undefined): value is number => Number.isSafeInteger(value);

async function valueAt(key: string, field: readonly string[], type: string, options: PlaceOptions): Promise<Json> {
  await using source = await sourceOf(options);
  return (await source.ask<{ value: Json }>('GET', pathOf(key), { type, field })).value;
}
