/**
 * What else is where somebody writes. Several types may live under one key, and who types `set visits 10`, then `incr visits`, has a
 * register and a counter: each is right by itself, and hardly what was meant. So a command that writes says what is beside it, and how
 * to get what was probably meant.
 *
 * One mix is refused: a field in a list, or list items in a map. Both are stored in one map, which programs then read as neither.
 *
 * It is asked while the write is under way, for names and types alone. Where that cannot be told, nothing is.
 */
import { isOfList } from '../documents.ts';
import { EXIT, Failure } from '../failure.ts';
import { shellWord } from '../format.ts';
import { type Json, note } from '../output.ts';
import { sourceOf } from '../source.ts';
import { typesAt } from '../types-at.ts';
import { pathOf, type PlaceOptions } from './data.ts';

/** How each type is changed. */
const CHANGES: Readonly<Record<string, (place: string) => string>> = {
  register: (place) => `hearsay set ${place} VALUE`,
  counter: (place) => `hearsay incr ${place} AMOUNT`,
  flag: (place) => `hearsay enable ${place}`,
  'flag-disable-wins': (place) => `hearsay enable ${place} --type flag-disable-wins`,
  set: (place) => `hearsay add ${place} ELEMENT`,
  'set-remove-wins': (place) => `hearsay add ${place} ELEMENT --type set-remove-wins`,
  map: (place) => `hearsay set ${place} VALUE --field NAME`,
  list: (place) => `hearsay list push ${place} VALUE`,
};

const placeText = (key: string, way: readonly string[]): string =>
  [key, ...way.flatMap((field) => ['--field', field])].map(shellWord).join(' ');

/** The places on the way to `fields`, each with the type that a write of `type` at the end changes there. */
const waysTo = (fields: readonly string[], type: string): { way: readonly string[]; expected: string }[] => [
  ...fields.map((field, depth) => ({ way: fields.slice(0, depth), expected: isOfList(field) ? 'list' : 'map' })),
  { way: fields, expected: type },
];

/** Throws `TypeMismatch` if the write would give a list its first ordinary field, or a map its first list item. */
export async function refuseMixing(key: string, type: string, options: PlaceOptions): Promise<void> {
  for (const { way, expected } of waysTo(options.field ?? [], type)) {
    // A field that is named like an item may be one, or an ordinary field.
    const isField = way.length < (options.field?.length ?? 0);
    if (expected !== (isField ? 'map' : 'list')) continue;
    const other = expected === 'map' ? 'list' : 'map';
    const types = await typesAt(key, way, options).catch((): string[] => []);
    if (!types.includes(other) || types.includes(expected)) continue;
    const place = placeText(key, way);
    const lacks = other === 'list' ? 'named fields' : 'list items';
    const hint = `To change the ${other}: ${CHANGES[other]?.(place)}. Or use another key.`;
    throw new Failure(EXIT.failed, 'TypeMismatch', `${place} is a ${other}, which has no ${lacks}`, { hint });
  }
}

/**
 * Looks, and returns what tells of it, once the write is done. `value`: what the register is set to. Nothing is asked or told with
 * `--json`: that is for programs, which know what they write.
 */
export function besides(key: string, type: string, options: PlaceOptions, value?: Json): () => Promise<void> {
  if (options.json) return async () => {};
  // A field is in a map: whatever else is on the way to it is beside that.
  const looks = waysTo(options.field ?? [], type).map(async ({ way, expected }) => ({
    way,
    expected,
    types: await typesAt(key, way, options).catch((): string[] => []),
  }));
  return async () => {
    for (const { way, expected, types } of await Promise.all(looks)) {
      for (const other of types.filter((each) => each !== expected)) {
        const place = placeText(key, way);
        const meant = await meantBy({ key, way, place, type: expected, other, value }, options).catch(() => undefined);
        const advice = meant ?? adviceOn(other, place);
        note(
          `${place} also has a ${other}, which stays as it is; this changed its ${expected}.\n${advice}${deletionOf(other, place)}`,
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
  return `. To delete it: hearsay del ${place} --type ${type}`;
}

interface Beside {
  readonly key: string;
  readonly way: readonly string[];
  readonly place: string;
  readonly type: string;
  readonly other: string;
  readonly value: Json | undefined;
}

/** Numbers that were set and are counted on, or the other way round. */
async function meantBy(
  { key, way, place, type, other, value }: Beside,
  options: PlaceOptions,
): Promise<string | undefined> {
  const isCounted = type === 'counter' && other === 'register';
  const isSet = type === 'register' && other === 'counter' && isWhole(value);
  if (!isCounted && !isSet) return undefined;
  const there = await valueAt(key, way, other, options);
  if (!isWhole(there)) return undefined;
  const missing = isSet ? value - there : there;
  if (missing === 0) return undefined;
  const aim = isSet ? `To bring the counter to ${value}` : `To count on from ${there}`;
  return `${aim}: hearsay incr ${place} ${missing}`;
}

const isWhole = (value: Json | undefined): value is number => Number.isSafeInteger(value);

async function valueAt(key: string, field: readonly string[], type: string, options: PlaceOptions): Promise<Json> {
  await using source = await sourceOf(options);
  return (await source.ask<{ value: Json }>('GET', pathOf(key), { type, field })).value;
}
