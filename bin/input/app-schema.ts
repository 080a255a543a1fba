/**
 * `--schema FILE` of `export` and `import`: runs the app's conversions and transforms in this process. A node that has only a
 * pushed schema, a backup and a data directory lack that code, so they give and take only the stored form of such fields.
 */
import { fromJson, toJson } from '../../src/api/client/index.ts';
import { hasTwoForms, shownColumn } from '../../src/api/http/data/collection-files/columns.ts';
import { inputOf, shownValue } from '../../src/api/http/data/collection-files/shown-values.ts';
import { type FileColumn, type JsonRow, jsonName, STORED_SUFFIX } from '../../src/api/text/collection-file.ts';
import { describeAll } from '../../src/app/collections/schema-description/publish.ts';
import { Catalog, type DescribedCollection } from '../../src/core/schema/catalog.ts';
import type { DescribedField } from '../../src/core/schema/described-field.ts';
import { type Cell, quoted, refusal, type Row } from '../import/table.ts';
import { usageFailure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';
import { collectionsIn } from './rules-file.ts';

export async function appSchemaOf(file: string, name: string, space: string | undefined): Promise<AppSchema> {
  const known = describeAll(await collectionsIn(file), { isUnderAnyPrefix: true });
  const collection = new Catalog(known, space || undefined).collection(name);
  if (collection === undefined) throw usageFailure(`${oneLine(file)} exports no collection ${quoted(name)}.`);
  return new AppSchema(collection);
}

export class AppSchema {
  readonly #collection: DescribedCollection;
  readonly #fields: readonly DescribedField[];

  constructor(collection: DescribedCollection) {
    this.#collection = collection;
    this.#fields = collection.fields.filter(hasTwoForms);
  }

  /** Adds the columns that the node's export has only in their stored form. `rowOf` fills them. */
  completing(given: readonly FileColumn[]): { columns: FileColumn[]; rowOf: (row: JsonRow) => JsonRow } {
    const lacking = new Map(
      this.#fields
        .filter(({ description }) => !given.some(({ name }) => name === description.name))
        .map((field) => [field.description.name + STORED_SUFFIX, field]),
    );
    const columns = given.flatMap((column) => {
      const field = lacking.get(column.name);
      return field === undefined ? column : [shownColumn(this.#collection, field), column];
    });
    const rowOf = (row: JsonRow): JsonRow => {
      const complete = { ...row };
      for (const [name, field] of lacking) {
        const stored = row[jsonName(name)];
        const shown = shownValue(field, stored === undefined ? stored : fromJson(stored));
        if (shown !== undefined) complete[jsonName(field.description.name)] = toJson(shown);
      }
      return complete;
    };
    return { columns, rowOf };
  }

  /** Whether `withStoredForms` runs the code of this column. */
  converts = (column: FileColumn): boolean => this.#fields.some(({ description }) => description.name === column.name);

  /** Replaces each shown value by what the app would store for it. Throws if there is no such value. */
  withStoredForms(row: Row): Row {
    const cells = new Map(row.cells.map((cell) => [cell.fields?.[0], cell]));
    for (const field of this.#fields) {
      const { name } = field.description;
      const [shown, storedName] = [cells.get(name)?.value, name + STORED_SUFFIX];
      if (shown === undefined) continue;
      const { value, issue } = inputOf(field, shown, cells.get(storedName)?.value);
      if (issue !== undefined)
        throw refusal(
          `Line ${row.line}, row ${quoted(row.key)}, field ${quoted(name)}: ${oneLine(issue)}.`,
          'Correct the file, or leave a column out with --ignore.',
        );
      cells.delete(name);
      cells.set(storedName, { fields: [storedName], type: 'register', value } satisfies Cell);
    }
    return { ...row, cells: [...cells.values()] };
  }
}
