/**
 * Reads from the state of a key whether it is a row that refers to others or may be referred to. It does no I/O.
 *
 * A `Link` here is one reference of a row, not a connection between nodes. Except for `field`, its fields are stored by
 * name in a `Copy` (related-rows.ts). orphans.ts says what the mirror does with links.
 */
import type { TypeName } from '../../../crdts/encoding/path.ts';
import { ID, PURGED } from '../../../crdts/rows/row-layout.ts';
import {
  isAbsent,
  isCascading,
  leadsToTrash,
  parentIdOf,
  placeOf,
  type RowSource,
} from '../../core/schema/row-state.ts';
import type { Definition, Reference } from '../collections/schema/definition.ts';
import { own } from '../collections/schema/equality.ts';
import { escaped } from './cells.ts';
import { patternOf } from './names.ts';
import type { KeyDeleted, KeySet, KeyUnreadable } from '../../index.ts';

export interface Link {
  /** The name of the field in the app. */
  readonly field: string;
  /** The key of the referenced row, as a cell. */
  readonly parent: string;
  readonly isCascading: boolean;
  /** Set if a trash can hide the row through this link. */
  readonly leadsToTrash?: true;
}

export interface Related {
  readonly mayHaveChildren: boolean;
  /** Undefined if there is no row, or if it is in the trash. A row that is invalid or too large still exists for its children. */
  readonly links: readonly Link[] | undefined;
}

export class References {
  /** Changes if the same data may have other orphans. Empty without references. */
  readonly traits: readonly unknown[];
  /** The names of the collections with a trash, also of those without a table. */
  readonly trashes: readonly string[];
  /** The references through which a trash can hide a row. */
  readonly #hiding: ReadonlySet<Reference>;
  /** All referenced collections, also those without a table. */
  readonly #parents: readonly Definition[];
  readonly #patterns: ReadonlyMap<Definition, RegExp | undefined>;

  constructor(mirrored: readonly Definition[]) {
    const all = new Set(mirrored);
    for (const { references } of all) for (const { parent } of references) all.add(parent);
    const references = [...all].flatMap((definition) => definition.references);
    this.traits = references.map((each) => [each.child.name, each.column.storedName, each.parent.name, each.onDelete]);
    this.trashes = [...all].filter(({ trash }) => trash !== undefined).map(({ name }) => name);
    this.#hiding = new Set(references.filter((each) => isCascading(each) && leadsToTrash(each.parent, isCascading)));
    this.#parents = [...new Set(references.map(({ parent }) => parent))];
    this.#patterns = new Map(Array.from(all, (definition) => [definition, patternOf(definition.name)]));
  }

  /** `name` is the key without its id, and `mirrored` the definition of its table, if that has one. */
  of(change: KeySet | KeyDeleted | KeyUnreadable, name: string, mirrored: Definition | undefined): Related | undefined {
    const asParent = this.#parents.find((each) => each.name === name || this.#patterns.get(each)?.test(name));
    const definition = mirrored?.references.length ? mirrored : asParent;
    if (definition === undefined) return undefined;
    const mayHaveChildren = asParent !== undefined;
    if (change.type === 'unreadable') return { mayHaveChildren, links: [] };
    if (change.type !== 'set') return { mayHaveChildren, links: undefined };
    const [source, row] = [rowOf(change), placeOf(definition, change.key.slice(name.length + 1))];
    return {
      mayHaveChildren,
      links: isAbsent(source, row) ? undefined : this.#linksOf(source, name, definition, row.id),
    };
  }

  #linksOf(source: RowSource, name: string, definition: Definition, childId: string): Link[] {
    return definition.references.flatMap((reference) => {
      const id = parentIdOf(source, reference, childId);
      if (id === undefined) return [];
      // A row of `user:7/comments` refers to one of `user:7/tasks`, so each `*` stands for the same text in both names.
      const wildcards = this.#patterns.get(definition)?.exec(name)?.slice(1) ?? [];
      const collection = reference.parent.name.replaceAll('*', () => wildcards.shift() ?? '*');
      // No key has a lone surrogate, and `jsonb` would refuse it.
      const parent = escaped(`${collection}/${id}`).replaceAll(/\p{Surrogate}/gu, '␀?');
      const link = { field: reference.column.name, parent, isCascading: isCascading(reference) };
      return this.#hiding.has(reference) ? { ...link, leadsToTrash: true } : link;
    });
  }
}

/** A change has only one row, so this gives that for every key. */
const rowOf = (change: KeySet): RowSource => ({
  exists: () => change.valueType === 'map' && registerIn(change, ID) !== undefined,
  isPurged: () => own(Object(change.value), PURGED) !== undefined,
  register: (_, storedName) => registerIn(change, storedName),
});

function registerIn({ value, fieldTypes }: KeySet, name: string): unknown {
  const index = ((own(fieldTypes, name) ?? ['register']) as readonly TypeName[]).indexOf('register');
  return index < 0 ? undefined : own(Object(value), index === 0 ? name : `${name} (register)`);
}
