/** Reads from the state of a key whether it is a row that refers to others or may be referred to. It does no I/O. */
import type { TypeName } from '../../../crdts/path.ts';
import { ID, isId } from '../../../crdts/row-layout.ts';
import type { KeyDeleted, KeySet, KeyUnreadable } from '../../core/feed/change.ts';
import type { Definition } from '../collections/definition.ts';
import { own } from '../collections/equality.ts';
import { isCascading } from '../collections/relations.ts';
import { escaped } from './cells.ts';
import { patternOf } from './names.ts';

export interface Link {
  /** The name of the field in the app. */
  readonly field: string;
  /** The key of the referenced row, as a cell. */
  readonly parent: string;
  readonly isCascading: boolean;
}

export interface Related {
  readonly mayHaveChildren: boolean;
  /** Undefined if there is no row. A row that is invalid or too large still exists for its children. */
  readonly links: readonly Link[] | undefined;
}

export class References {
  /** Changes if the same data may have other orphans. Empty without references. */
  readonly traits: readonly unknown[];
  /** All referenced collections, also those without a table. */
  readonly #parents: readonly Definition[];
  readonly #patterns: ReadonlyMap<Definition, RegExp | undefined>;

  constructor(mirrored: readonly Definition[]) {
    const all = new Set(mirrored);
    for (const { references } of all) for (const { parent } of references) all.add(parent);
    const references = [...all].flatMap((definition) => definition.references);
    this.traits = references.map((each) => [each.child.name, each.column.storedName, each.parent.name, each.onDelete]);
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
    const exists = change.type === 'set' && change.valueType === 'map' && registerIn(change, ID) !== undefined;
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
      return { field: reference.column.name, parent, isCascading: isCascading(reference) };
    });
  }
}

function registerIn({ value, fieldTypes }: KeySet, name: string): unknown {
  const index = ((own(fieldTypes, name) ?? ['register']) as readonly TypeName[]).indexOf('register');
  return index < 0 ? undefined : own(Object(value), index === 0 ? name : `${name} (register)`);
}
