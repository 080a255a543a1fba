/**
 * The definition of a collection: its name and schema. It belongs to no store, so a module can export it as a constant.
 *
 * A row is the map under the key `<name>/<id>`, with one map field per field of the schema and these:
 *
 *     id        a register. The row exists while it is set. Only `insert` writes it, so a delete beats an edit
 *     ~edited   a flag that each update enables. Without `id`, it proves that the other fields are leftovers
 *     ~order    a register with the row's position in the manual order (crdts/lists/positions.ts)
 *     ~d        a register with the marks of the row's deletes, which hide what they have seen (crdts/deletes/mark.ts)
 *     ~trashed  a register that a restore sets to false. In the trash of 0.6.0, it has the time of the delete
 *     ~purged   a flag that 0.6.0 leaves in place of a purged row, until members have removed its children
 *
 * `~edited` sorts after `id`, so an import that is cut into batches never shows it first.
 *
 * These field names are stored and replicated, so they must not change. A definition may be passed to another copy of
 * hearsay, so its members are part of the numbered interface, also those marked as internal.
 */
import { Opaque } from '../../../../crdts/handles/opaque.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { ID, isId } from '../../../../crdts/rows/row-layout.ts';
import type { KeySet } from '../../../core/feed/change.ts';
import { WeakCache } from '../../live/weak-cache.ts';
import type { Column, TrashOptions } from './column.ts';
import { conversionOf } from './conversion.ts';
import { decodeRow } from '../reading/decode-row.ts';
import { isDevelopment } from '../development.ts';
import {
  type ClearableField,
  type Field,
  type Fields,
  ofType,
  type ReferenceField,
  type ReferenceOptions,
  type Row,
  schemaOf,
} from './fields.ts';
import { type OrderBy, type Sorts, sortsOf } from '../queries/sorting.ts';
import { allGroups, canLookUp, checkedGroups, isSameGroup } from '../relations/unique-groups.ts';
import { describe } from './validation.ts';
import type { Validator } from './validator.ts';
import { mayHaveText } from './value-kinds.ts';
import { numbered, checkNumber } from '../../../../crdts/handles/interface-number.ts';

export interface DefinitionOptions<F extends Fields = Record<never, never>> {
  /** Keeps the rows in a manual order, which `move` changes. Default: false, which sorts them by id. */
  readonly isOrdered?: boolean | undefined;
  /**
   * At most 16. Each is written like an `orderBy`: the fields that a query compares for equality, then those that it
   * sorts by, as in `[['done', 'rank'], ['owner', ['due', 'desc']]]`.
   */
  readonly indexes?: readonly OrderBy<F>[] | undefined;
  /**
   * If a validator has a function of yours, each start compares the indexes with all rows. With this option it does not,
   * and you must change it whenever a constant or a helper of such a function changes.
   */
  readonly indexVersion?: string | number | undefined;
  /** Groups of fields in which no two rows have the same values, as in `[['task', 'label']]`. Each gets an index. */
  readonly unique?: readonly (readonly (keyof F & string)[])[] | undefined;
  /** The text fields, or sets of text, in which the query option `search` looks. Their words get an index. */
  readonly search?: readonly (keyof F & string)[] | undefined;
  /**
   * For `isRanked`: a match in a field with a higher weight comes first, as in `{ title: 2, tags: 2 }`. Other fields have 1.
   * Default: each field of `search` outweighs those after it.
   */
  readonly searchWeights?: { readonly [Name in keyof F & string]?: number } | undefined;
  /** The names of each row's documents. `body` stands for the key `<name>/<id>/body`. They are deleted with the row. */
  readonly documents?: readonly string[] | undefined;
  /** The names of each row's folders of files. `files` stands for the keys under `<name>/<id>/files/`. They are deleted with the row. */
  readonly files?: readonly string[] | undefined;
  /** The text field that names a row to users. A leaf keeps it for the rows that it writes, so that `explainRow` can name a deleted one. */
  readonly title?: (keyof F & string) | undefined;
  /**
   * How long `restore` can bring back a deleted row. Default: 30 days, also with false.
   */
  readonly trash?: TrashOptions | false | undefined;
}

export type { Column };

/** A field of `child` that holds the id of a row of `parent`. */
export interface Reference extends Pick<ReferenceOptions, 'onDelete'> {
  readonly column: Column;
  readonly child: Definition;
  readonly parent: Definition;
}

/** Each index costs a stored entry per row. */
const INDEXES_MAX = 16;

export type RowOf<D> = D extends Definition<infer F> ? Row<F> : never;

/** What `under` has made a definition from. */
interface Origin {
  readonly base: Definition;
  readonly prefix: string;
}

export class Definition<F extends Fields = Fields> extends Opaque {
  static {
    numbered(this.prototype, 'A collection', 'uniques');
  }

  /** The keys of the rows start with this name and a slash. */
  readonly name: string;
  readonly fields: F;
  readonly isOrdered: boolean;
  readonly documents: readonly string[];
  readonly files: readonly string[];
  readonly trash: TrashOptions | undefined;
  readonly title: string | undefined;
  /** Internal. */
  readonly columns: ReadonlyMap<string, Column>;
  /** Internal. The declared indexes, and one for each reference or unique group that none of those begins with, and for the manual order. */
  readonly indexes: readonly Sorts[];
  /** Internal. */
  readonly indexVersion: string | number | undefined;
  /** Internal. */
  readonly search: readonly string[];
  /** Internal. */
  readonly searchWeights: Readonly<Record<string, number>> | undefined;
  /** Internal: the option, so that a definition can stand for its options. */
  readonly unique: readonly (readonly string[])[];
  /** Internal: the names of the fields of every unique group. A field in `unique()` is a group of one. */
  readonly uniqueGroups: readonly (readonly string[])[];
  /** Internal: the references of this collection's rows. */
  readonly references: readonly Reference[];
  readonly #options: DefinitionOptions<Fields>;
  readonly #origin: Origin | undefined;
  readonly #prefixed = new WeakCache<Definition<F>>();
  /** By the child's name and field. A later definition, as after a hot reload, replaces an earlier one. */
  readonly #referrers = new Map<string, Reference>();

  /** Internal: use `defineCollection`. */
  constructor(name: string, fields: F, options: DefinitionOptions<Fields>, origin?: Origin) {
    super();
    const { isOrdered = false, indexes = [], indexVersion, search = [], documents = [], files = [] } = options;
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
    this.trash = checkedTrash(name, options.trash);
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
    const isText = (each: string): boolean => ['register', 'set'].includes(this.columns.get(each)?.type ?? '');
    if (!Array.isArray(search) || !search.every(isText))
      throw invalid(`The option search of ${name} must be an array with the names of its text fields.`);
    this.search = [...new Set<string>(search)];
    this.searchWeights = checkedWeights(name, this.search, options.searchWeights);
    this.title = options.title;
    if (this.title !== undefined && this.columns.get(this.title)?.type !== 'register')
      throw invalid(`The option title of ${name} must be the name of one of its text fields.`);
    const unique = checkedGroups(this, options.unique ?? []);
    this.unique = unique;
    this.uniqueGroups = allGroups(this, unique);
    if (!Array.isArray(indexes)) throw invalid(`The indexes of ${name} must be an array.`);
    this.indexVersion = indexVersion;
    this.indexes = this.#withImplied(indexes.map((index: OrderBy<Fields>) => this.#checkedIndex(index)));
    if (this.indexes.length > INDEXES_MAX + +isOrdered)
      throw invalid(`${name} can have at most ${INDEXES_MAX} indexes, with those of references and unique fields.`);
    const checked = { indexes: this.indexes, unique, search: this.search, trash: this.trash ?? options.trash };
    this.#options = {
      isOrdered,
      indexVersion,
      documents,
      files,
      searchWeights: this.searchWeights,
      title: this.title,
      ...checked,
    };
    this.#origin = origin;
    this.references = [...this.columns.values()].flatMap((column) => this.#referenceOf(column) ?? []);
    for (const each of origin === undefined ? this.references : [])
      each.parent.#referrers.set(JSON.stringify([name, each.column.storedName]), each);
  }

  #referenceOf(column: Column): Reference | undefined {
    if (column.reference === undefined) return undefined;
    const { parent, onDelete } = column.reference;
    if (parent === 'self') return { column, child: this, parent: this, onDelete };
    if (!(parent instanceof Definition))
      throw invalid(`The field ${column.name} must refer to the result of defineCollection(), or to 'self'.`);
    const origin = this.#origin;
    const moved = origin?.base.references.find((each) => each.column.name === column.name)!.parent.under(origin.prefix);
    return { column, child: this, parent: moved ?? parent, onDelete };
  }

  /** Internal: the references to this collection's rows, from all collections that are defined so far. */
  get referrers(): Reference[] {
    const origin = this.#origin;
    const moved = origin?.base.referrers.map(
      ({ child, column }) => child.under(origin.prefix).references.find((each) => each.column.name === column.name)!,
    );
    return [...this.#referrers.values(), ...(moved ?? [])];
  }

  #withImplied(declared: readonly Sorts[]): Sorts[] {
    const indexes = [...declared];
    const isUnique = (name: string): boolean => this.uniqueGroups.some((group) => isSameGroup(group, [name]));
    const singles = [...this.columns.values()].filter(({ name, reference }) => reference ?? isUnique(name));
    // Groups come first, because the index of [task, label] also serves the reference `task`.
    for (const names of [...this.uniqueGroups.filter(({ length }) => length > 1), ...singles.map(({ name }) => [name])])
      if (!indexes.some((sorts) => canLookUp(this, sorts, names))) indexes.push(names.map((name) => [name, 'asc']));
    const order = this.isOrdered && !declared.some(({ length }) => length === 0) ? [[]] : [];
    return [...indexes, ...order];
  }

  #checkedIndex(index: OrderBy<Fields>): Sorts {
    const sorts = sortsOf(this, 'An index', index);
    for (const [i, [name]] of sorts.entries())
      if (sorts.findIndex(([other]) => other === name) < i) throw invalid(`An index names ${name} twice.`);
    const sets = sorts.map(([name]) => name).filter((name) => this.columns.get(name)?.type === 'set');
    if (sets.length > 1) throw invalid(`An index can have only one set, not ${sets.join(' and ')}.`);
    return sorts;
  }

  /**
   * Returns the same collection with `prefix` before its keys, such as `user:7/`. Its references lead to rows under that
   * prefix too. It is safe to call in a render.
   */
  under(prefix: string): Definition<F> {
    if (typeof prefix !== 'string') throw invalid(`The prefix of ${this.name} must be a string.`);
    const create = (): Definition<F> =>
      new Definition(prefix + this.name, this.fields, this.#options, { base: this, prefix });
    return this.#prefixed.get(prefix, create);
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

/** A definition may come from another copy of hearsay. Throws `VersionMismatch` if that has another interface. */
export function isDefinition(value: unknown): value is Definition {
  if (!(Object(value).columns instanceof Map)) return false;
  checkNumber(value as object, 'A collection');
  return true;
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
  // An unknown option is only a warning. Another definition may stand for its options.
  const unknown =
    options instanceof Definition ? undefined : Object.keys(options).find((key) => !OPTIONS.includes(key));
  if (unknown !== undefined && isDevelopment())
    console.warn(`hearsay: the option ${unknown} of the collection ${name} is ignored. Use ${OPTIONS.join(', ')}.`);
  // A search still finds the words of the other fields. It throws if there are none.
  for (const field of isDevelopment() ? definition.search : [])
    if (!mayHaveText(definition.columns.get(field)!))
      console.warn(`hearsay: a search of ${name} finds nothing in the field ${field}, which is not text.`);
  return definition;
}

const OPTIONS = [
  'isOrdered',
  'indexes',
  'indexVersion',
  'unique',
  'search',
  'searchWeights',
  'documents',
  'files',
  'title',
  'trash',
];

const invalid = (text: string): HearsayError => new HearsayError('InvalidOption', text);

function checkedTrash(name: string, trash: DefinitionOptions['trash']): TrashOptions | undefined {
  if (trash === undefined || trash === false) return undefined;
  const retentionMs = trash?.retentionMs;
  if (Number.isSafeInteger(retentionMs) && retentionMs >= 0) return Object.freeze({ retentionMs });
  throw invalid(`The trash of ${name} needs a whole number of ms, as in trash: { retentionMs: 30 * 86_400_000 }.`);
}

function checkedWeights(
  name: string,
  search: readonly string[],
  weights: object | undefined,
): Readonly<Record<string, number>> | undefined {
  if (weights === undefined) return undefined;
  const isValid = ([field, weight]: [string, unknown]): boolean => search.includes(field) && Number.isFinite(weight);
  if (typeof weights === 'object' && weights !== null && Object.entries(weights).every(isValid))
    return Object.freeze({ ...Object.fromEntries(search.map((field) => [field, 1])), ...weights });
  throw invalid(`The searchWeights of ${name} must be numbers for fields of its option search, as in { title: 2 }.`);
}

const INTEGER: Validator = schemaOf((value = 0) =>
  Number.isSafeInteger(value) ? { value } : { issues: [{ message: 'expected an integer' }] },
);

const AMOUNT: Validator = schemaOf((value = 0) =>
  Number.isSafeInteger(value) && (value as number) >= 0
    ? { value }
    : { issues: [{ message: 'expected a whole number from 0' }] },
);

function validatedBy(schema: Validator): Pick<Column, 'schema' | 'conversion'> {
  const conversion = conversionOf(schema);
  return conversion === undefined ? { schema } : { schema, conversion };
}

function columnOf(name: string, storedName: string, field: Field): Column {
  if (typeof field === 'string' || typeof field === 'number' || typeof field === 'boolean')
    return { name, storedName, type: 'register', schema: ofType(field) };
  if (field !== null && field !== undefined) {
    if ('~standard' in field) {
      if ('clearable' in field)
        return { ...columnOf(name, storedName, (field as ClearableField).clearable), isClearable: true };
      const reference = field['~standard'].vendor === 'hearsay' && 'onDelete' in field && (field as ReferenceField);
      return { name, storedName, type: 'register', ...validatedBy(field), ...(reference && { reference }) };
    }
    if (field.kind === 'unique') {
      const column = columnOf(name, storedName, field.field);
      if (column.type === 'register') return { ...column, isUnique: true };
      throw invalid(`The field ${name} is a ${column.type}, which cannot be unique.`);
    }
    if (field.kind === 'renamed') return columnOf(name, field.storedName, field.field);
    if (field.kind === 'counter') return { name, storedName, type: 'counter', schema: INTEGER };
    if (field.kind === 'stock') return { name, storedName, type: 'stock', schema: AMOUNT };
    if (field.kind === 'set' && 'onDelete' in Object(field.element))
      throw invalid(`The field ${name} is a set, which cannot hold references. Use a collection with two references.`);
    if (field.kind === 'set' && 'clearable' in Object(field.element))
      throw invalid(`The field ${name} is a set, whose elements cannot be clearable.`);
    if (field.kind === 'set') return { name, storedName, type: 'set', ...validatedBy(field.element) };
  }
  throw invalid(
    `The field ${name} must be a validator, a default string, number or boolean, field(), counter(), stock() or set().`,
  );
}
