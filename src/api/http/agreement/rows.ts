/**
 * Rows of the agreement table as JSON: their schemas, pages of them, and the events of a watch.
 *
 * `rowJson` passes on every field of an `AgreedRow`, so the names of those fields are part of the public HTTP API.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { decodeValue } from '../../../../crdts/types/register.ts';
import type { AgreedRow, RowId, ViewedRows } from '../../../core/protocol/agreement.ts';
import { type Json, toJson } from '../json.ts';
import type { ServerEvent } from '../route.ts';
import { BOOLEAN, COUNT, object, oneOf, type Schema, TEXT } from '../schema.ts';
import { VALUE } from '../data/values.ts';

export const KIND = oneOf('key', 'lease', 'job');
export const JOB_STATE = oneOf('delayed', 'ready', 'claimed', 'dead');

/** The fields that only some kinds of rows have. */
export const ROW_FIELDS = {
  'value?': VALUE,
  'isDamaged?': { ...BOOLEAN, description: 'Present in place of a value that cannot be decoded.' },
  'owner?': TEXT,
  'ttlMs?': COUNT,
  'token?': { type: 'integer', description: 'The fencing token. It is -1 if a recovery made it unrenewable.' },
  'job?': TEXT,
  'added?': COUNT,
  'state?': JOB_STATE,
  'attempts?': COUNT,
  'attemptsMax?': COUNT,
  'error?': TEXT,
} satisfies Record<string, Schema>;

export const ROW = object(
  { kind: KIND, name: TEXT, version: COUNT, ...ROW_FIELDS },
  { title: 'AgreedRow', description: 'An agreed key, a lease or a job. The name of a job is its queue.' },
);

export function rowJson(row: AgreedRow): Readonly<Record<string, Json>> {
  if (row.kind === 'lease') return { ...row };
  // The `owner` of an unclaimed job holds internal data instead (src/core/agreement/job-annotations.ts).
  const { value, ...rest } = row.kind === 'job' && row.state !== 'claimed' ? { ...row, owner: '' } : row;
  try {
    return { ...rest, value: toJson(decodeValue(value)) };
  } catch (error) {
    // Voters do not decode values, so a leaf can store any bytes. They must not hide the other rows.
    if (!(error instanceof HearsayError)) throw error;
    return { ...rest, isDamaged: true };
  }
}

/** A page ends early once its values exceed this size. */
const PAGE_BYTES = 2 ** 20;

/** Returns the first rows and, if there are more, the cursor of the last one. */
export function pageOf<Row extends AgreedRow>(rows: readonly Row[], limit: number, cursorOf: (row: Row) => string) {
  const page: Row[] = [];
  let bytes = 0;
  for (const row of rows) {
    if (page.length === limit || bytes > PAGE_BYTES) break;
    page.push(row);
    bytes += row.kind === 'lease' ? 0 : row.value.length;
  }
  const last = page.at(-1);
  return { items: page.map(rowJson), next: last !== undefined && page.length < rows.length ? cursorOf(last) : null };
}

export const WATCH_EVENTS = {
  row: ROW,
  deleted: object({ kind: KIND, name: TEXT, 'job?': TEXT }),
  revision: object({ revision: COUNT }),
};

/** Yields the differences between successive views. A `revision` event ends each, when the reader's rows are complete. */
export async function* eventsOf(views: AsyncIterable<ViewedRows> | Iterable<ViewedRows>): AsyncGenerator<ServerEvent> {
  let known = new Map<string, AgreedRow>();
  for await (const { revision, rows } of views) {
    const current = new Map(rows.map((row) => [JSON.stringify(idOf(row)), row]));
    for (const [id, row] of known) if (!current.has(id)) yield { event: 'deleted', data: idOf(row) };
    for (const [id, row] of current) {
      if (known.get(id)?.version !== row.version) yield { event: 'row', data: rowJson(row) };
    }
    known = current;
    yield { event: 'revision', data: { revision } };
  }
}

const idOf = (row: AgreedRow): RowId => ({
  kind: row.kind,
  name: row.name,
  ...(row.kind === 'job' && { job: row.job }),
});
