/**
 * A schema lists everything that an app stores in a space: collections, documents, files and plain keys. Rules, rights,
 * undo, the list of refused work, the mirror and `testApp` all take it, so an app names each part once.
 *
 * No two entries overlap, so a key belongs to at most one. Like a definition, a schema belongs to no store.
 */
import { Opaque } from '../../../../crdts/handles/opaque.ts';
import { type Definition, isDefinition } from './definition.ts';
import { invalidOption } from '../queries/sorting.ts';
import { checkNumber } from '../../../../crdts/handles/interface-number.ts';

/**
 * A collection, a Yjs or Automerge document, the files under a prefix, one key of any type, or all keys under a prefix.
 * The documents and files of rows are options of their collection.
 */
export type SchemaEntry =
  | Definition
  | { readonly document: string }
  | { readonly files: string }
  | { readonly key: string }
  | { readonly prefix: string };

export type SchemaEntries = Readonly<Record<string, SchemaEntry>>;

export type CollectionsOf<E extends SchemaEntries> = {
  readonly [Name in keyof E as E[Name] extends Definition ? Name : never]: Extract<E[Name], Definition>;
};

export interface SchemaOptions {
  /** The prefix of the names of the spaces that have this schema. Default: every space, and the default space. */
  readonly spaces?: string | undefined;
}

/** An entry in a uniform shape. */
export interface Area {
  readonly name: string;
  readonly kind: 'collection' | 'document' | 'files' | 'key' | 'prefix';
  /** The key, or what all keys start with. */
  readonly start: string;
}

export class Schema<E extends SchemaEntries = SchemaEntries> extends Opaque {
  readonly entries: E;
  /** The entries that are collections, by their names in the schema. */
  readonly collections: CollectionsOf<E>;
  /** One key prefix for each entry, for the rights `read` and `write` and for `undoHistory`. */
  readonly prefixes: readonly string[];
  readonly spaces: string | undefined;
  /** Internal. */
  readonly areas: readonly Area[];

  /** Internal: use `defineSchema`. */
  constructor(entries: E, spaces: string | undefined) {
    super();
    const all = Object.entries(entries);
    this.areas = all.map(([name, entry]) => areaOf(name, entry));
    this.entries = Object.freeze({ ...entries });
    this.collections = Object.freeze(Object.fromEntries(all.filter(([, each]) => isDefinition(each)))) as never;
    this.prefixes = Object.freeze(this.areas.map(({ start }) => start));
    this.spaces = spaces;
  }

  /**
   * Returns the schema without these entries, as in `{ write: team.without('members').prefixes }`. Throws `InvalidOption`
   * for an unknown name, and if a remaining prefix would still cover one of them, as `note` is a prefix of `notes/`.
   */
  without<Name extends keyof E & string>(...names: Name[]): Schema<Omit<E, Name>> {
    const kept = Object.entries(this.entries).filter(([name]) => !names.includes(name as Name));
    const rest = new Schema(Object.fromEntries(kept) as Omit<E, Name>, this.spaces);
    for (const name of names) {
      const removed = this.areas.find((area) => area.name === name);
      if (removed === undefined) throw invalidOption(`The schema has no entry ${String(name)}.`);
      const wider = rest.areas.find(({ start }) => removed.start.startsWith(start));
      if (wider !== undefined)
        throw invalidOption(
          `The prefix "${wider.start}" of ${wider.name} also covers ${name}. Leave out both, or rename a key.`,
        );
    }
    return rest;
  }
}

/**
 * Defines what an app stores in a space. Throws `InvalidOption` if two entries overlap, or if a reference points at a
 * collection that is not listed.
 *
 *     const team = defineSchema({ tasks, comments, note: { document: 'note' } }, { spaces: 'team:' });
 */
export function defineSchema<E extends SchemaEntries>(entries: E, options: SchemaOptions = {}): Schema<E> {
  if (!isRecord(entries) || isDefinition(entries))
    throw invalidOption('defineSchema() takes an object with named entries, such as { tasks, comments }.');
  if (!isRecord(options) || Object.keys(options).some((name) => name !== 'spaces'))
    throw invalidOption("The only option of a schema is spaces, as in { spaces: 'team:' }.");
  if (options.spaces !== undefined && typeof options.spaces !== 'string')
    throw invalidOption("The option spaces must be the prefix of the spaces' names, such as 'team:'.");
  const schema = new Schema(entries, options.spaces);
  for (const area of schema.areas) {
    const other = schema.areas.find((each) => each !== area && contains(each, area.start));
    if (other !== undefined)
      throw invalidOption(`The entries ${other.name} and ${area.name} of the schema overlap at "${area.start}".`);
  }
  const definitions = definitionsIn(schema);
  for (const { name, references } of definitions)
    for (const { column, parent } of references)
      if (!definitions.some((each) => each.name === parent.name))
        throw invalidOption(`The field ${column.name} of ${name} refers to ${parent.name}. Add that to the schema.`);
  return schema;
}

/** Throws like `isDefinition`. */
export function isSchema(value: unknown): value is Schema {
  if (!Array.isArray(Object(value).areas)) return false;
  checkNumber(value as object, 'A schema');
  return true;
}

export const definitionsIn = ({ entries }: Schema): Definition[] => Object.values(entries).filter(isDefinition);

export const contains = ({ kind, start }: Area, key: string): boolean =>
  kind === 'document' || kind === 'key' ? key === start : key.startsWith(start);

/** A key that a collection declares for its rows, or another key under a row. */
export interface RowKey {
  /** The argument of `definition.under`, or ''. */
  readonly prefix: string;
  readonly id: string;
  readonly kind: 'row' | 'document' | 'files' | 'undeclared';
  /** The segment after the id. Empty for the row itself. */
  readonly name: string;
}

/** Returns each way to read `key` as a key of one of the rows, the one with the shortest prefix first. */
export function rowKeysOf(definition: Definition, key: string, isUnderAnyPrefix: boolean): RowKey[] {
  const start = `${definition.name}/`;
  const found: RowKey[] = [];
  for (let at = key.indexOf(start); at === 0 || (at > 0 && isUnderAnyPrefix); at = key.indexOf(start, at + 1)) {
    const [id = '', name, ...rest] = key.slice(at + start.length).split('/');
    if (id === '' || (at > 0 && key[at - 1] !== '/')) continue;
    found.push({ prefix: key.slice(0, at), id, kind: kindUnder(definition, name, rest), name: name ?? '' });
  }
  return found;
}

function kindUnder({ documents, files }: Definition, name: string | undefined, rest: string[]): RowKey['kind'] {
  if (name === undefined) return 'row';
  if (rest.length === 0) return documents.includes(name) ? 'document' : 'undeclared';
  return files.includes(name) && rest.join('/') !== '' ? 'files' : 'undeclared';
}

const KINDS = ['document', 'files', 'key', 'prefix'] as const;

export const isRecord = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function areaOf(name: string, entry: SchemaEntry): Area {
  if (isDefinition(entry)) return { name, kind: 'collection', start: `${entry.name}/` };
  const [[given, start] = [], other] = isRecord(entry) ? Object.entries(entry) : [];
  const kind = KINDS.find((each) => each === given);
  if (kind === undefined || other !== undefined || typeof start !== 'string' || start === '')
    throw invalidOption(
      `The entry ${name} must be a collection, or one of { document }, { files }, { key } and { prefix } with a key that is not empty.`,
    );
  return { name, kind, start };
}
