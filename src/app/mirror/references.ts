/**
 * Reads from the state of a key whether it is a row that refers to others or may be referred to. It does no I/O.
 *
 * A `Link` here is one reference of a row, not a connection between nodes. Except for `field`, its fields are stored by
 * name in a `Copy` (related-rows.ts). orphans.ts says what the mirror does with links.
 */
import type { TypeName } from '../../../crdts/encoding/path.ts';
import { ID, isId, isTrashMark, TRASHED } from '../../../crdts/rows/row-layout.ts';
import type { KeyDeleted, KeySet, KeyUnreadable } from '../../core/feed/change.ts';
import type { Definition } from '../collections/schema/definition.ts';
import { own } from '../collections/schema/equality.ts';
import { isCascading } from '../collections/relations/relations.ts';
import { escaped } from './cells.ts';
import { patternOf } from './names.ts';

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
  /** The collections that have a trash, or cascade from one that has. */
  readonly #hideable: ReadonlySet<Definition>;
  /** All referenced collections, also those without a table. */
  readonly #parents: readonly Definition[];
  readonly #patterns: ReadonlyMap<Definition, RegExp | undefined>;

  constructor(mirrored: readonly Definition[]) {
    const all = new Set(mirrored);
    for (const { references } of all) for (const { parent } of references) all.add(parent);
    const references = [...all].flatMap((definition) => definition.references);
    this.traits = references.map((each) => [each.child.name, each.column.storedName, each.parent.name, each.onDelete]);
    this.trashes = [...all].filter(hasTrash).map(({ name }) => name);
    this.#hideable = new Set([...all].filter((definition) => withAncestors(definition).some(hasTrash)));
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
    const exists = change.type === 'set' && isRow(change, definition);
    return { mayHaveChildren, links: exists ? this.#linksOf(change, name, definition) : undefined };
  }

  #linksOf(change: KeySet, name: string, definition: Definition): Link[] {
    return definition.references.flatMap((reference) => {
      const id = registerIn(change, reference.column.storedName);
      if (!isId(id)) return [];
      // A row of `user:7/comments` refers to one of `user:7/tasks`, so each `*` stands for the same text in both names.
      const wildcards = this.#patterns.get(definition)?.exec(name)?.slice(1) ?? [];
      const collection = reference.parent.name.replaceAll('*', () => wildcards.shift() ?? '*');
      // No key has a lone surrogate, and `jsonb` would refuse it.
      const parent = escaped(`${collection}/${id}`).replaceAll(/\p{Surrogate}/gu, '␀?');
      const link = { field: reference.column.name, parent, isCascading: isCascading(reference) };
      return link.isCascading && this.#hideable.has(reference.parent) ? { ...link, leadsToTrash: true } : link;
    });
  }
}

const hasTrash = ({ trash }: Definition): boolean => trash !== undefined;

function withAncestors(definition: Definition): Definition[] {
  const all = new Set([definition]);
  for (const { references } of all) for (const { parent } of references.filter(isCascading)) all.add(parent);
  return [...all];
}

function isRow(change: KeySet, definition: Definition): boolean {
  if (change.valueType !== 'map' || registerIn(change, ID) === undefined) return false;
  return !(hasTrash(definition) && isTrashMark(registerIn(change, TRASHED)));
}

function registerIn({ value, fieldTypes }: KeySet, name: string): unknown {
  const index = ((own(fieldTypes, name) ?? ['register']) as readonly TypeName[]).indexOf('register');
  return index < 0 ? undefined : own(Object(value), index === 0 ? name : `${name} (register)`);
}
