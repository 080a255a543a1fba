/** The collections that a mirror has tables for, and which of them a key belongs to. */
import type { TypeName } from '../../../crdts/encoding/path.ts';
import { ID } from '../../../crdts/rows/row-layout.ts';
import { defineCollection, type Definition, isDefinition } from '../collections/schema/definition.ts';
import { definitionsIn, isSchema } from '../collections/schema/schema.ts';
import { COLUMN_TYPES, type ColumnType } from './cells.ts';
import { traitsOf, typeOfField } from './field-types.ts';
import { hashOf, patternOf, tableName } from './names.ts';
import { invalidOption, type MirrorOptions } from './options.ts';
import { References } from './references.ts';

export interface Mirrored {
  readonly definition: Definition;
  /** False if only its name was given. */
  readonly hasSchema: boolean;
  readonly table: string;
  /** The columns of the primary key. */
  readonly keys: readonly string[];
  /** Set if the name has a `*`, which matches any text without a slash. */
  readonly pattern: RegExp | undefined;
  /** The fields whose types are known in advance. */
  readonly types: ReadonlyMap<string, ColumnType>;
  /** The stored fields that the definition reads, and the types that it reads of each. */
  readonly storedTypes: ReadonlyMap<string, readonly TypeName[]>;
}

export class Collections {
  readonly all: readonly Mirrored[];
  readonly references: References;
  /**
   * Changes if the same data may give other rows. It is part of the signature in `mirror_state` (state.ts), so a
   * release that computes another value makes existing mirrors copy all data again.
   */
  readonly signature: string;
  readonly #byName: ReadonlyMap<string, Mirrored>;
  readonly #withPatterns: readonly Mirrored[];

  /** Throws `InvalidOption`. */
  constructor({ collections = [], types = {} }: Pick<MirrorOptions, 'collections' | 'types'>) {
    const all = isSchema(collections) ? [collections] : collections;
    if (!Array.isArray(all) || !all.every((each) => typeof each === 'string' || isDefinition(each) || isSchema(each)))
      throw invalidOption(
        'The collections of a mirror must be a schema, or an array of schemas, collections and names.',
      );
    const listed = all.flatMap((each) => (isSchema(each) ? definitionsIn(each) : each));
    const given = [...new Set<Definition | string>(listed)].sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
    const names = given.map(nameOf);
    const twice = names.find((name, i) => name === names[i + 1]);
    if (twice !== undefined) throw invalidOption(`Two collections are named ${twice}. Pass only one to the mirror.`);
    const overrides = new Map(Object.entries(types));
    this.all = given.map((each) => mirrored(each, tableName(nameOf(each), names), overrides));
    const [unused] = overrides.keys();
    if (unused !== undefined)
      throw invalidOption(`A type is given for ${unused}, but no collection has that field. Write COLLECTION.FIELD.`);
    this.#byName = new Map(this.all.map((each) => [each.definition.name, each]));
    this.#withPatterns = this.all.filter(({ pattern }) => pattern !== undefined);
    const traits = this.all.map(({ definition: { name, isOrdered, columns }, hasSchema, types: known }) => {
      return [name, isOrdered, hasSchema, [...known], Array.from(columns.values(), traitsOf)];
    });
    this.references = new References(this.all.map(({ definition }) => definition));
    this.signature = hashOf(JSON.stringify([...traits, ...this.references.traits, ...this.references.trashes]));
  }

  /** `name` is a key without its last slash and the id. An exact name comes before a pattern. */
  find(name: string): Mirrored | undefined {
    return this.#byName.get(name) ?? this.#withPatterns.find(({ pattern }) => pattern?.test(name));
  }
}

const nameOf = (given: Definition | string): string => (typeof given === 'string' ? given : given.name);

/** Removes the overrides that it uses. */
function mirrored(given: Definition | string, table: string, overrides: Map<string, ColumnType>): Mirrored {
  const hasSchema = typeof given !== 'string';
  const definition = hasSchema ? given : defineCollection(given, {});
  const { name, columns } = definition;
  const types = new Map<string, ColumnType>();
  for (const column of columns.values()) {
    const type = typeOfField(column);
    if (type !== undefined) types.set(column.name, type);
  }
  for (const [path, type] of overrides) {
    const field = path.slice(name.length + 1);
    if (!path.startsWith(`${name}.`) || (hasSchema && !columns.has(field))) continue;
    if (!COLUMN_TYPES.includes(type))
      throw invalidOption(`The type of ${path} must be one of ${COLUMN_TYPES.join(', ')}.`);
    types.set(field, type);
    overrides.delete(path);
  }
  const pattern = patternOf(name);
  const keys = pattern === undefined ? ['space', ID] : ['space', 'collection', ID];
  const storedTypes = new Map<string, TypeName[]>();
  for (const { storedName, type } of columns.values())
    storedTypes.set(storedName, [...(storedTypes.get(storedName) ?? []), type === 'stock' ? 'map' : type]);
  return { definition, hasSchema, table, keys, pattern, types, storedTypes };
}
