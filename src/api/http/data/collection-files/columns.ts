/**
 * The columns that a CSV, JSON or JSONL file of a collection may have, for its export and import. The command line gets
 * them over HTTP (src/api/text/collection-file.ts), and needs nothing else of the schema.
 *
 * src/core/schema/described-field.ts defines a field's *description* and *code*, and its *shown* and *stored* values.
 */
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import type { Catalog, DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import type { ValueType } from '../../../../core/schema/description.ts';
import { valueKindOf } from '../../../../core/schema/value-types.ts';
import { type FileColumn, STORED_SUFFIX } from '../../../text/collection-file.ts';

/** Throws `NotFound`. */
export function collectionNamed(catalog: Catalog, name: string): DescribedCollection {
  const collection = catalog.collection(name);
  if (collection !== undefined) return collection;
  const [prefix] = catalog.otherSpacesOf(name);
  if (prefix !== undefined) {
    const text = `The collection ${JSON.stringify(name)} is not in this space, but in the named spaces that start with ${JSON.stringify(prefix)}. Choose one with --space NAME. "hearsay spaces list" shows them.`;
    throw new HearsayError('NotFound', text, { collection: name });
  }
  const text = `This node knows no collection ${JSON.stringify(name)} in this space. On a member, "hearsay schema" lists the collections, and "hearsay schema push FILE" publishes them.`;
  throw new HearsayError('NotFound', text, { collection: name });
}

/** Whether the app may show another value than the stored one. */
export const hasTwoForms = ({ description }: DescribedField): boolean => description.shows !== undefined;

export const allColumns = (collection: DescribedCollection): FileColumn[] =>
  collection.fields.flatMap((field) => [
    shownColumn(collection, field),
    ...(hasTwoForms(field) ? [storedColumn(field)] : []),
  ]);

export function shownColumn(collection: DescribedCollection, field: DescribedField): FileColumn {
  const { name, storedName, type, accepts, shows = accepts, defaultValue, reference } = field.description;
  const column = { name, type, ...(!hasTwoForms(field) && { storedName }), ...lacksOf(field) };
  if (reference !== undefined) {
    const own = reference.onDelete === 'cascade' ? 'tree' : 'self';
    return {
      ...column,
      kinds: ['string'],
      reference: reference.collection === collection.description.name ? own : 'other',
      parent: collection.under + reference.collection,
    };
  }
  const { kinds, isUntyped } = kindsOf(shows);
  // Most transforms keep the kind of their input.
  const likely =
    defaultValue === undefined || defaultValue === null ? kindsOf(accepts).kinds : [valueKindOf(defaultValue)];
  return {
    ...column,
    ...(isUntyped ? { kinds: likely, isUntyped } : { kinds }),
    ...(defaultValue === '' && { isBlankByDefault: true }),
  };
}

export function storedColumn({ description }: DescribedField): FileColumn {
  const { name, storedName, type, accepts } = description;
  return { name: name + STORED_SUFFIX, storedName, type, ...kindsOf(accepts) };
}

const kindsOf = (type: ValueType): Pick<FileColumn, 'kinds' | 'isUntyped'> =>
  type === 'any' ? { kinds: [], isUntyped: true } : { kinds: [...new Set(type.map(({ kind }) => kind))] };

function lacksOf(field: DescribedField): Pick<FileColumn, 'lacks'> {
  const { isPartial, hasVaryingDefault } = field.description;
  const needs = { transform: hasTwoForms(field), check: isPartial, default: hasVaryingDefault };
  const lacks = (['transform', 'check', 'default'] as const).filter((each) => needs[each]);
  return field.hasCode || lacks.length === 0 ? {} : { lacks };
}
