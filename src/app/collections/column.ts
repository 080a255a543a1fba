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
}

/** The result of `defineCollection`. */
export interface Shape<F extends Fields = Fields> {
  readonly name: string;
  readonly fields: F;
  readonly columns: ReadonlyMap<string, Column>;
}
