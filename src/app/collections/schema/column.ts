/** What decoding and validation need of a collection's definition. */
import type { Fields, ReferenceField } from './fields.ts';
import type { Validator } from './validator.ts';

/** A field in a uniform shape. The schema of a set is that of its elements. */
export interface Column {
  readonly name: string;
  readonly storedName: string;
  readonly type: 'register' | 'counter' | 'stock' | 'set';
  readonly schema: Validator;
  readonly reference?: Pick<ReferenceField, 'parent' | 'onDelete'>;
  readonly isUnique?: true;
  /** A stored null reads as no value, and an update that empties the field stores null. */
  readonly isClearable?: true;
  readonly conversion?: Conversion;
}

/** Of a field that the app reads and writes in another type than the stored one. `Column.schema` converts to the app's. */
export interface Conversion {
  /** Validates the stored form. */
  readonly stored: Validator;
  /** Validates the app's form. */
  readonly shown: Validator;
  /** From an output of `stored` to an input of `shown`. */
  readonly toShown: (stored: unknown) => unknown;
  /** From an output of `shown` to an input of `stored`. `storedFor` also checks the round trip. */
  readonly toStored: (shown: unknown) => unknown;
}

export interface TrashOptions {
  /** How long members keep a deleted row, from the time at which they learn of the delete. */
  readonly retentionMs: number;
}

/** The result of `defineCollection`. */
export interface Shape<F extends Fields = Fields> {
  readonly name: string;
  readonly fields: F;
  readonly columns: ReadonlyMap<string, Column>;
  readonly trash?: TrashOptions | undefined;
}
