/** The laws about rows: saving a shown row changes nothing (law 3), a row is whole (law 2), and a deleted one reserves nothing (law 12). */
import { hasCode } from '../../../crdts/errors/error.ts';
import { endOfPrefix, keyPrefix, parsePath, type Path } from '../../../crdts/encoding/path.ts';
import { namesOf } from '../../../crdts/records/record.ts';
import { EDITED, ID } from '../../../crdts/rows/row-layout.ts';
import { type Collection, collection } from '../../app/collections/collection.ts';
import type { Definition } from '../../app/collections/schema/definition.ts';
import type { Fields, Patch } from '../../app/collections/schema/fields.ts';
import { ORPHANED, type Problem } from '../../app/collections/reading/rows.ts';
import { valuesIn } from '../../app/collections/relations/unique-groups.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { violation } from './laws.ts';
import type { Ledger } from './ledger.ts';
import type { Version } from './options.ts';
import { isReadable, rowAt, rowNamed, StoredRows } from './stored-rows.ts';
import { nameOf, printed, shown } from './values.ts';

interface Found {
  readonly key: string;
  readonly id: string;
  readonly rows: Collection<Fields>;
}

/** Finds the rows of a collection, also those of `definition.under(prefix)`. */
function rowsOf(store: Store | Space, definition: Definition): Found[] {
  return [...store.keys('')].flatMap((key) => {
    const slash = key.lastIndexOf('/');
    const [name, id] = [key.slice(0, Math.max(0, slash)), key.slice(slash + 1)];
    if (!`/${name}`.endsWith(`/${definition.name}`) || store.map(key).field(ID).register().get() !== id) return [];
    const prefix = name.slice(0, -definition.name.length);
    return { key, id, rows: collection(store, prefix === '' ? definition : definition.under(prefix)) };
  });
}

/**
 * Saves each row as it is shown, and again with one field taken from the row before it. The batches are abandoned, so the
 * app's data stays as it is. Returns the number of rows.
 */
export function checkSaving(user: string, store: Store | Space, { collections }: Version): number {
  let count = 0;
  for (const definition of Object.values(collections)) {
    let other: Readonly<Record<string, unknown>> | undefined;
    for (const found of rowsOf(store, definition)) {
      const row: Readonly<Record<string, unknown>> | undefined = found.rows.get(found.id);
      if (row === undefined) continue;
      const check = (changes: object, field?: string): void => {
        const result = trySaving(store, found, { ...row, ...changes }, field);
        // The shown value of another row need not be a valid input.
        if (result === undefined || (field !== undefined && hasCode(result, ['InvalidRow']))) return;
        const what = field === undefined ? 'unchanged' : `with ${printed(changes)}`;
        const outcome = typeof result === 'string' ? `writes ${result}` : `throws ${result.message}`;
        throw violation(3, `On the device of ${user}, saving ${printed(row)} ${what} ${outcome}.`);
      };
      check({});
      const columns = [...definition.columns.values()].filter(
        ({ name }) => printed(other?.[name]) !== printed(row[name]),
      );
      const column = other && columns[count % columns.length];
      if (column !== undefined) check({ [column.name]: other?.[column.name] }, column.storedName);
      other = row;
      count++;
    }
  }
  return count;
}

/** Whether the issue says that another row has a unique value. */
export const isTakenIssue = ({ message }: Problem['issues'][number]): boolean =>
  / has (this value|the same )/.test(message);

/** Inserts each row of the trash again, in a batch that is abandoned. Only a shown row may have its unique values. */
export function checkFree(user: string, store: Store | Space, { collections }: Version): void {
  for (const definition of Object.values(collections)) {
    const rows = collection(store, definition);
    for (const { row } of rows.trashed.get()) {
      // The list may not have a remote insert or restore yet.
      if (StoredRows.of(store).hasId(rowNamed(definition, row.id))) continue;
      const values: Readonly<Record<string, unknown>> = row;
      const isFree = (fields: readonly string[]): boolean =>
        fields.every((name) => (values[name] ?? '') !== '') && rows.getBy(valuesIn(fields, row) as never) === undefined;
      const free = definition.uniqueGroups.filter(isFree).flat();
      try {
        store.batch(() => {
          rows.insert(row as never);
          throw ABANDON;
        });
      } catch (error) {
        // A shown value need not be a valid input, and the user need not have the right to insert.
        const issues = hasCode(error, ['InvalidRow']) ? (error.facts['issues'] as Problem['issues']) : [];
        if (hasCode(error, ['RowExists']) || issues.some((issue) => free.includes(issue.field) && isTakenIssue(issue)))
          throw violation(
            12,
            `On the device of ${user}, the deleted ${definition.name}/${row.id} blocks an insert: ${String(error)}`,
          );
      }
    }
  }
}

const ABANDON = new Error('The batch was only a trial.');

/** Returns the error of the update, or describes a write to any field but `field`. */
function trySaving(
  store: Store | Space,
  { key, id, rows }: Found,
  values: object,
  field?: string,
): Error | string | undefined {
  const start = keyPrefix(key);
  const read = () => new Map(hostOf(store).scan(start, endOfPrefix(start)));
  const isAllowed = (path: Path): boolean =>
    field !== undefined && [field, EDITED].includes(parsePath(path).fields[0] ?? '');
  const before = read();
  let written: string | undefined;
  try {
    store.batch(() => {
      rows.update(id, values as Patch<Fields>);
      for (const [path, entries] of read()) {
        const old = before.get(path) ?? [];
        if (isAllowed(path) || entries.every(({ actor, n }) => namesOf(old).has(actor + n))) continue;
        written ??= `${shown(path, entries)} to ${nameOf(path)}, which was ${shown(path, old)}`;
      }
      throw ABANDON;
    });
  } catch (error) {
    if (error !== ABANDON) return error as Error;
  }
  return written;
}

/** Each row on a member must have the required fields of at least one version. Law 11 checks the orphans. */
export function checkRowsWhole(store: Store | Space, versions: readonly Version[], ledger: Ledger): void {
  const found = versions.flatMap(({ collections }) =>
    Object.values(collections).flatMap((each) => rowsOf(store, each)),
  );
  // A restore must not show half of a row.
  for (const { key } of ledger.markings.map(({ write }) => write)) {
    const rows = versions.flatMap((version) => rowAt(version, key) ?? []);
    if (rows[0] !== undefined && StoredRows.of(store).isInTrash(rows[0]) && !rows.some((row) => isReadable(store, row)))
      throw violation(2, `The row ${key} is in the trash, but no version of the app could read it after a restore.`);
  }
  const isOrphan = ({ id, rows: { definition } }: Found): boolean =>
    StoredRows.of(store).isMissing(rowNamed(definition, id)) && isReadable(store, rowNamed(definition, id));
  const isShown = ({ id, rows }: Found): boolean =>
    rows.get(id) !== undefined ||
    rows.problems.get().some((each) => each.id === id && each.issues.every(({ message }) => message === ORPHANED));
  const whole = new Set(found.filter((each) => isShown(each) || isOrphan(each)).map(({ key }) => key));
  const broken = found.find(({ key }) => !whole.has(key));
  if (broken === undefined) return;
  const issues = broken.rows.problems.get().find(({ id }) => id === broken.id)?.issues;
  throw violation(2, `The row ${broken.key} exists, but no version of the app can read it: ${printed(issues)}.`);
}
