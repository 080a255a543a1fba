/**
 * Finds the description of the collection that a key belongs to. A catalog is for one space and never changes, so a
 * request that keeps one sees one schema.
 *
 * description.ts defines *description*, and the properties that are used here.
 */
import { DescribedField } from './described-field.ts';
import type { CollectionDescription, KnownCollection } from './description.ts';
import type { RowCollection, RowReference } from './row-state.ts';

export class DescribedCollection implements RowCollection {
  readonly description: CollectionDescription;
  /** The argument of `definition.under`, or ''. */
  readonly under: string;
  /** With that prefix, such as `user:7/tasks`. The keys of the rows start with it and a slash. */
  readonly name: string;
  readonly fields: readonly DescribedField[];
  /** See `KnownCollection`. */
  readonly hasRowRules: boolean;
  readonly trash: CollectionDescription['trash'];
  readonly documents: readonly string[];
  readonly files: readonly string[];
  readonly #catalog: Catalog | undefined;
  #references: readonly DescribedReference[] | undefined;

  /** `catalog` has the collections that this one refers to. */
  constructor({ description, code, hasRowRules = false }: KnownCollection, under: string, catalog?: Catalog) {
    this.description = description;
    this.under = under;
    this.hasRowRules = hasRowRules;
    this.name = under + description.name;
    this.fields = description.fields.map((field) => new DescribedField(field, code?.get(field.name)));
    this.trash = description.trash;
    this.documents = description.documents;
    this.files = description.files;
    this.#catalog = catalog;
  }

  /** A parent that the catalog lacks counts as a collection without a trash or references. */
  get references(): readonly DescribedReference[] {
    return (this.#references ??= this.fields.flatMap((field) => {
      const column = field.description;
      if (column.reference === undefined) return [];
      const name = this.under + column.reference.collection;
      const known = name === this.name ? this : this.#catalog?.collection(name);
      const parent = known ?? { name, trash: undefined, references: [] };
      return { column, field, child: this, parent, onDelete: column.reference.onDelete };
    }));
  }

  /** Returns the field that has this name in the app. */
  named(name: string): DescribedField | undefined {
    return this.fields.find(({ description }) => description.name === name);
  }

  /** Returns the fields with this stored name. There are several if it has several types. */
  storedAs(storedName: string): DescribedField[] {
    return this.fields.filter(({ description }) => description.storedName === storedName);
  }
}

/** A field of `child` that refers to the rows of another collection. */
export interface DescribedReference extends RowReference {
  readonly child: DescribedCollection;
  readonly field: DescribedField;
}

export class Catalog {
  /** By name. */
  readonly #known = new Map<string, KnownCollection>();
  /** The collections of other spaces. */
  readonly #elsewhere: CollectionDescription[] = [];
  /** The rows of a request are usually of one collection. */
  #lastFound: DescribedCollection | undefined;

  /**
   * `space` is undefined for the default space. Of the collections with one name, the catalog takes the one with the
   * longest matching `spaces`, and then the first.
   */
  constructor(collections: readonly KnownCollection[], space?: string) {
    const rankOf = ({ description }: KnownCollection): number => description.spaces?.length ?? -1;
    for (const each of collections) {
      const { name, spaces } = each.description;
      if (spaces !== undefined && space?.startsWith(spaces) !== true) {
        this.#elsewhere.push(each.description);
        continue;
      }
      const rival = this.#known.get(name);
      if (rival === undefined || rankOf(each) > rankOf(rival)) this.#known.set(name, each);
    }
  }

  get descriptions(): CollectionDescription[] {
    return Array.from(this.#known.values(), ({ description }) => description);
  }

  /** `name` may have a prefix, as in `user:7/tasks`. */
  collection(name: string): DescribedCollection | undefined {
    if (this.#known.size === 0) return undefined;
    if (this.#lastFound?.name !== name) this.#lastFound = this.#find(name);
    return this.#lastFound;
  }

  /** Returns the prefixes of the other spaces that have a collection with this name. */
  otherSpacesOf(name: string): string[] {
    const isMeant = (each: CollectionDescription): boolean =>
      each.name === name || (each.isUnderAnyPrefix === true && name.endsWith(`/${each.name}`));
    return this.#elsewhere.filter(isMeant).map(({ spaces }) => spaces!);
  }

  /** Returns the collection in which `key` is the key of a row. */
  collectionAt(key: string): DescribedCollection | undefined {
    const slash = key.lastIndexOf('/');
    return slash > 0 && slash < key.length - 1 ? this.collection(key.slice(0, slash)) : undefined;
  }

  /** Returns the references to the rows of `parent`. */
  referrersOf(parent: DescribedCollection): DescribedReference[] {
    const refersToParent = ({ description }: KnownCollection): boolean =>
      description.fields.some(({ reference }) => reference?.collection === parent.description.name);
    return [...this.#known.values()]
      .filter(refersToParent)
      .flatMap((known) => new DescribedCollection(known, parent.under, this).references)
      .filter((reference) => reference.parent.name === parent.name);
  }

  #find(name: string): DescribedCollection | undefined {
    const exact = this.#known.get(name);
    if (exact !== undefined) return new DescribedCollection(exact, '', this);
    for (let slash = name.indexOf('/'); slash >= 0; slash = name.indexOf('/', slash + 1)) {
      const known = this.#known.get(name.slice(slash + 1));
      if (known?.description.isUnderAnyPrefix) return new DescribedCollection(known, name.slice(0, slash + 1), this);
    }
    return undefined;
  }
}
