/**
 * The definition of a collection: its name and schema. It belongs to no store, so a module can export it as a constant.
 *
 * A row is the map under the key `<name>/<id>`, with one map field per field of the schema and these three:
 *
 *     id        a register. The row exists while it is set. Only `insert` writes it, so a delete beats an edit
 *     ~edited   a flag that each update enables. Without `id`, it proves that the other fields are leftovers
 *     ~order    a register with the row's position in the manual order (crdts/positions.ts)
 *
 * `~edited` sorts after `id`, so an import that is cut into batches never shows it first.
 */
import { HearsayError } from '../../../crdts/error.ts';
import { ID } from '../../../crdts/row-layout.ts';
import type { KeySet } from '../../core/feed/change.ts';
import { WeakCache } from '../live/weak-cache.ts';
import type { Column } from './column.ts';
import { decodeRow } from './decode-row.ts';
import { type Field, type Fields, type Row, schemaOf } from './fields.ts';
import { describe } from './validation.ts';
import type { Validator } from './validator.ts';

export interface DefinitionOptions {
  /** Keeps the rows in a manual order, which `move` changes. Default: false, which sorts them by id. */
  readonly isOrdered?: boolean | undefined;
}

export type { Column };

export type RowOf<D> = D extends Definition<infer F> ? Row<F> : never;

export class Definition<F extends Fields = Fields> {
  /** The keys of the rows start with this name and a slash. */
  readonly name: string;
  readonly fields: F;
  readonly isOrdered: boolean;
  /** Internal. */
  readonly columns: ReadonlyMap<string, Column>;
  readonly #prefixed = new WeakCache<Definition<F>>();

  /** Internal: use `defineCollection`. */
  constructor(name: string, fields: F, { isOrdered = false }: DefinitionOptions) {
    if (typeof name !== 'string' || name === '') throw invalid('A collection needs a name.');
    if (typeof fields !== 'object' || fields === null || '~standard' in fields)
      throw invalid(`The fields of ${name} must be an object with one entry per field. With zod, pass schema.shape.`);
    this.name = name;
    this.fields = fields;
    this.isOrdered = isOrdered;
    this.columns = new Map(Object.entries(fields).map(([name, field]) => [name, columnOf(name, name, field)]));
    const stored = new Set<string>();
    for (const { name, storedName, type } of this.columns.values()) {
      if ([name, storedName].some((each) => each === ID || each === '__proto__' || each.startsWith('~')))
        throw invalid(
          `The field ${name} has a reserved name. Rows get their id by themselves, and ~ marks internal fields.`,
        );
      if (stored.has(`${type} ${storedName}`)) throw invalid(`Two fields of ${this.name} are stored as ${storedName}.`);
      stored.add(`${type} ${storedName}`);
    }
  }

  /** Returns the same collection with `prefix` before its keys, such as `user:7/`. It is safe to call in a render. */
  under(prefix: string): Definition<F> {
    if (typeof prefix !== 'string') throw invalid(`The prefix of ${this.name} must be a string.`);
    return this.#prefixed.get(prefix, () => new Definition(prefix + this.name, this.fields, this));
  }

  /** Internal: decodes a key for a feed. It returns the row that a collection shows, or the reason why it shows none. */
  fromFeed(
    key: string,
    map: Pick<KeySet, 'value' | 'fieldTypes'> | undefined,
  ): { id: string; row?: Row<F>; reason?: string } | null {
    const decoded = decodeRow(this, key, map?.value, map?.fieldTypes);
    if (decoded.status === 'foreign') return null;
    const { id } = decoded;
    if (decoded.status === 'absent') return { id };
    if (decoded.status === 'valid') return { id, row: decoded.row };
    return decoded.row === undefined ? { id, reason: describe(decoded.issues) } : { id, row: decoded.row };
  }
}

/**
 * Defines a collection of typed rows. Throws `InvalidOption`.
 *
 *     const todos = defineCollection('todos', { title: z.string(), done: false, votes: counter(), tags: set<string>() });
 */
export const defineCollection = <F extends Fields>(
  name: string,
  fields: F,
  options: DefinitionOptions = {},
): Definition<F> => new Definition(name, fields, options);

const invalid = (text: string): HearsayError => new HearsayError('InvalidOption', text);

const ofType = (fallback: string | number | boolean): Validator =>
  schemaOf((value = fallback) =>
    typeof value === typeof fallback ? { value } : { issues: [{ message: `expected a ${typeof fallback}` }] },
  );

const INTEGER: Validator = schemaOf((value = 0) =>
  Number.isSafeInteger(value) ? { value } : { issues: [{ message: 'expected an integer' }] },
);

function columnOf(name: string, storedName: string, field: Field): Column {
  if (typeof field === 'string' || typeof field === 'number' || typeof field === 'boolean')
    return { name, storedName, type: 'register', schema: ofType(field) };
  if (field !== null && field !== undefined) {
    if ('~standard' in field) return { name, storedName, type: 'register', schema: field };
    if (field.kind === 'renamed') return columnOf(name, field.storedName, field.field);
    if (field.kind === 'counter') return { name, storedName, type: 'counter', schema: INTEGER };
    if (field.kind === 'set') return { name, storedName, type: 'set', schema: field.element };
  }
  throw invalid(
    `The field ${name} must be a validator, a default string, number or boolean, field(), counter() or set().`,
  );
}
