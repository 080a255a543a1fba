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
import { ID, isId } from '../../../crdts/row-layout.ts';
import type { KeySet } from '../../core/feed/change.ts';
import { WeakCache } from '../live/weak-cache.ts';
import type { Column } from './column.ts';
import { decodeRow } from './decode-row.ts';
import { isDevelopment } from './development.ts';
import { type Field, type Fields, type Row, schemaOf } from './fields.ts';
import { type OrderBy, type Sorts, sortsOf } from './sorting.ts';
import { describe } from './validation.ts';
import type { Validator } from './validator.ts';

export interface DefinitionOptions<F extends Fields = Record<never, never>> {
  /** Keeps the rows in a manual order, which `move` changes. Default: false, which sorts them by id. */
  readonly isOrdered?: boolean | undefined;
  /**
   * At most 16. Each is written like an `orderBy`: the fields that a query compares for equality, then those that it
   * sorts by, as in `[['done', 'rank'], ['owner', ['due', 'desc']]]`.
   */
  readonly indexes?: readonly OrderBy<F>[] | undefined;
  /** Change it to rebuild the indexes, when a validator depends on something outside its own code that has changed. */
  readonly indexVersion?: string | number | undefined;
  /** The names of each row's documents. `body` stands for the key `<name>/<id>/body`. They are deleted with the row. */
  readonly documents?: readonly string[] | undefined;
  /** The names of each row's folders of files. `files` stands for the keys under `<name>/<id>/files/`. They are deleted with the row. */
  readonly files?: readonly string[] | undefined;
}

export type { Column };

/** Each index costs a stored entry per row. */
const INDEXES_MAX = 16;

export type RowOf<D> = D extends Definition<infer F> ? Row<F> : never;

export class Definition<F extends Fields = Fields> {
  /** The keys of the rows start with this name and a slash. */
  readonly name: string;
  readonly fields: F;
  readonly isOrdered: boolean;
  readonly documents: readonly string[];
  readonly files: readonly string[];
  /** Internal. */
  readonly columns: ReadonlyMap<string, Column>;
  /** Internal. */
  readonly indexes: readonly Sorts[];
  /** Internal. */
  readonly indexVersion: string | number | undefined;
  readonly #prefixed = new WeakCache<Definition<F>>();

  /** Internal: use `defineCollection`. */
  constructor(name: string, fields: F, options: DefinitionOptions<Fields>) {
    const { isOrdered = false, indexes = [], indexVersion, documents = [], files = [] } = options;
    if (typeof name !== 'string' || name === '') throw invalid('A collection needs a name.');
    if (typeof fields !== 'object' || fields === null || '~standard' in fields)
      throw invalid(`The fields of ${name} must be an object with one entry per field. With zod, pass schema.shape.`);
    this.name = name;
    this.fields = fields;
    this.isOrdered = isOrdered;
    if (![documents, files].every((names) => Array.isArray(names) && names.every(isId)))
      throw invalid(`The documents and files of ${name} must be arrays of names without a slash.`);
    this.documents = [...documents];
    this.files = [...files];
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
    if (!Array.isArray(indexes) || indexes.length > INDEXES_MAX)
      throw invalid(`The indexes of ${name} must be an array of at most ${INDEXES_MAX} indexes.`);
    this.indexVersion = indexVersion;
    this.indexes = indexes.map((index: OrderBy<Fields>) => this.#checkedIndex(index));
  }

  #checkedIndex(index: OrderBy<Fields>): Sorts {
    const sorts = sortsOf(this, 'An index', index);
    for (const [i, [name]] of sorts.entries())
      if (sorts.findIndex(([other]) => other === name) < i) throw invalid(`An index names ${name} twice.`);
    const sets = sorts.map(([name]) => name).filter((name) => this.columns.get(name)?.type === 'set');
    if (sets.length > 1) throw invalid(`An index can have only one set, not ${sets.join(' and ')}.`);
    return sorts;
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
export function defineCollection<F extends Fields>(
  name: string,
  fields: F,
  options: DefinitionOptions<NoInfer<F>> = {},
): Definition<F> {
  const definition = new Definition(name, fields, options as DefinitionOptions<Fields>);
  // Earlier releases ignored unknown options, so they are no error. Another definition may stand for its options.
  const unknown =
    options instanceof Definition ? undefined : Object.keys(options).find((key) => !OPTIONS.includes(key));
  if (unknown !== undefined && isDevelopment())
    console.warn(`hearsay: the option ${unknown} of the collection ${name} is ignored. Use ${OPTIONS.join(', ')}.`);
  return definition;
}

const OPTIONS = ['isOrdered', 'indexes', 'indexVersion', 'documents', 'files'];

const invalid = (text: string): HearsayError => new HearsayError('InvalidOption', text);

const ofType = (fallback: string | number | boolean): Validator =>
  schemaOf((value = fallback) =>
    typeof value === typeof fallback ? { value } : { issues: [{ message: `expected a ${typeof fallback}` }] },
  );

const INTEGER: Validator = schemaOf((value = 0) =>
  Number.isSafeInteger(value) ? { value } : { issues: [{ message: 'expected an integer' }] },
);

const AMOUNT: Validator = schemaOf((value = 0) =>
  Number.isSafeInteger(value) && (value as number) >= 0
    ? { value }
    : { issues: [{ message: 'expected a whole number from 0' }] },
);

function columnOf(name: string, storedName: string, field: Field): Column {
  if (typeof field === 'string' || typeof field === 'number' || typeof field === 'boolean')
    return { name, storedName, type: 'register', schema: ofType(field) };
  if (field !== null && field !== undefined) {
    if ('~standard' in field) return { name, storedName, type: 'register', schema: field };
    if (field.kind === 'renamed') return columnOf(name, field.storedName, field.field);
    if (field.kind === 'counter') return { name, storedName, type: 'counter', schema: INTEGER };
    if (field.kind === 'stock') return { name, storedName, type: 'stock', schema: AMOUNT };
    if (field.kind === 'set') return { name, storedName, type: 'set', schema: field.element };
  }
  throw invalid(
    `The field ${name} must be a validator, a default string, number or boolean, field(), counter(), stock() or set().`,
  );
}
