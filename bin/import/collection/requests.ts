/** Sends rows to `POST /v1/collection/import`, in requests that a member handles in a few milliseconds. */
import { toJson } from '../../../src/api/client/index.ts';
import type { ImportAnswer } from '../../../src/api/text/collection-file.ts';
import type { Value } from '../../../src/index.ts';
import type { Source } from '../../access/source.ts';
import { CELLS_A_REQUEST, CHARS_A_REQUEST } from '../requests.ts';
import type { Row } from '../table.ts';

export const postRows = (
  source: Source,
  collection: string,
  rows: readonly Row[],
  further: object,
): Promise<ImportAnswer> =>
  source.ask<ImportAnswer>('POST', '/v1/collection/import', {}, { collection, rows: rows.map(sentRow), ...further });

function sentRow({ key, cells }: Row): object {
  const filled = cells.filter(({ value }) => value !== undefined);
  return {
    id: key,
    values: Object.fromEntries(filled.map(({ fields, value }) => [fields?.[0], toJson(value as Value)])),
    emptyCells: cells.filter(({ value }) => value === undefined).map(({ fields }) => fields?.[0]),
  };
}

/** A row is never split, so the app sees it whole or not at all. */
export function* batchesOf(rows: Iterable<Row>): Generator<Row[], void> {
  let batch: Row[] = [];
  let load = 0;
  for (const row of rows) {
    const valueCount = row.cells.reduce((sum, { value }) => sum + 1 + (Array.isArray(value) ? value.length : 0), 2);
    const share = Math.max(valueCount / CELLS_A_REQUEST, JSON.stringify(sentRow(row)).length / CHARS_A_REQUEST);
    if (batch.length > 0 && load + share > 1) {
      yield batch;
      batch = [];
      load = 0;
    }
    batch.push(row);
    load += share;
  }
  if (batch.length > 0) yield batch;
}
