/**
 * `POST /v1/collection/import`: checks rows against their description, and writes them in one batch.
 *
 * A file takes many requests, and the member keeps nothing between them. The sender carries what spans requests: the
 * parents that other requests bring, the unique values that a dry run reports, and the end of the manual order.
 *
 * A description is the app's schema as plain data (src/core/schema/description.ts). The fields of the response, such as
 * `claims` and `unshown`, are public. src/api/text/collection-file.ts explains them.
 */
import { createHash } from 'node:crypto';
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import { isPosition } from '../../../../../crdts/lists/positions.ts';
import { ID, isId } from '../../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import type { ExportedItem } from '../../../../core/replica/data/exported-item.ts';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { invalidRow, type RowIssue } from '../../../../core/schema/row-input.ts';
import { type ImportAnswer, type ImportCounts, noCounts, type RowReport } from '../../../text/collection-file.ts';
import { fromJson } from '../../json.ts';
import { invalidRequest } from '../../request.ts';
import type { Answer, Call } from '../../route.ts';
import { checkKey } from '../../server/callers.ts';
import { catalogOf } from '../catalog.ts';
import { signatureOf } from '../../../rows/lookups.ts';
import { prepareUniques, RowRelations } from '../rows/relations.ts';
import { importingStocks, recountedKeys, checkRestarts } from '../stock-import.ts';
import { batchingHostOf } from '../store-host.ts';
import { allColumns, collectionNamed } from './columns.ts';
import { type EmptyCells, type GivenRow, RowPlan } from './row-plan.ts';
import { idPages, StoredRow } from './stored-row.ts';

/** Cells and elements of sets in one request. A batch has no more operations. */
const VALUES_MAX = 10_000;

interface SentRow {
  readonly id: string;
  readonly values: object;
  readonly emptyCells?: readonly string[];
}

interface Request {
  readonly call: Call;
  readonly collection: DescribedCollection;
  readonly rows: readonly GivenRow[];
}

export async function importRows(call: Call): Promise<Answer> {
  const { body, caller } = call;
  const name = body['collection'] as string;
  checkKey(caller, `${name}/`, true, true);
  const collection = collectionNamed(catalogOf(call), name);
  const request = { call, collection, rows: givenRows(collection, body['rows'] as readonly SentRow[]) };
  if (body['isDryRun'] === true) return { json: await checkRows(request) };
  const stocks = stocksIn(request);
  const write = (skipped: ReadonlySet<ExportedItem>): Promise<ImportAnswer> => {
    for (const [item, leaveOut] of stocks) if (skipped.has(item)) leaveOut();
    return writeRows(request);
  };
  return { json: await importingStocks(call, [...stocks.keys()], write) };
}

function givenRows(collection: DescribedCollection, sent: readonly SentRow[]): GivenRow[] {
  const columns = new Map(allColumns(collection).map((column) => [column.name, column]));
  const ids = new Set<string>();
  let valueCount = 0;
  return sent.map(({ id, values, emptyCells = [] }) => {
    const refusal = (field: string, message: string): Error => invalidRow(collection, id, [{ field, message }]);
    if (!isId(id)) throw refusal(ID, 'expected text without a slash');
    if (ids.has(id)) throw refusal(ID, 'the request has this row twice');
    ids.add(id);
    const cells = new Map<string, Value | undefined>(emptyCells.map((name) => [name, undefined]));
    for (const [name, json] of Object.entries(values)) cells.set(name, fromJson(json));
    for (const [name, value] of cells) {
      if (!columns.has(name)) throw refusal(name, 'no such field');
      valueCount += columns.get(name)?.type === 'set' && Array.isArray(value) ? value.length : 1;
    }
    if (valueCount <= VALUES_MAX) return { id, cells };
    throw new HearsayError('BatchTooLarge', `The rows have more than ${VALUES_MAX} values and elements of sets.`);
  });
}

/** Returns an item for each cell of a stock, with a function that removes the cell from its row. */
function stocksIn({ collection, rows }: Request): Map<ExportedItem, () => void> {
  const stocks = new Map<ExportedItem, () => void>();
  for (const { name, storedName, type } of collection.fields.map(({ description }) => description)) {
    for (const { id, cells } of type === 'stock' ? rows : []) {
      const [key, value] = [`${collection.name}/${id}`, cells.get(name)];
      if (value !== undefined)
        stocks.set({ key, fields: [storedName], type: 'stock', value }, () => cells.delete(name));
    }
  }
  return stocks;
}

function plansOf({ call: { store, body }, collection, rows }: Request): RowPlan[] {
  const host = batchingHostOf(store);
  const plans = rows.map((row) => new RowPlan(host, collection, row, (body['empty'] ?? 'keep') as EmptyCells));
  const relations = new RowRelations(host);
  // `otherIds` are the parents that other requests bring. They count as present and as having no parents themselves,
  // because the request that brings one checks its references.
  const references = collection.fields.filter(({ description }) => description.reference?.onDelete === 'cascade');
  const registers = new Map(references.map(({ description }) => [description.storedName, undefined]));
  for (const id of (body['otherIds'] ?? []) as string[]) relations.propose({ collection, id, registers });
  for (const plan of plans) relations.propose(plan);
  for (const plan of plans) if (plan.issues.length === 0) plan.issues.push(...relations.issuesOf(plan));
  return plans;
}

function countsOf(request: Request, plans: readonly RowPlan[]): ImportCounts {
  const { call, collection } = request;
  const recounted = recountedKeys(call, batchingHostOf(call.store), [...stocksIn(request).keys()]);
  const counts = noCounts();
  for (const { id, outcome, keptStocks, keptValues } of plans) {
    counts[outcome === 'unchanged' && recounted.has(`${collection.name}/${id}`) ? 'updated' : outcome]++;
    counts.keptStocks += keptStocks;
    counts.keptValues += keptValues;
  }
  return counts;
}

async function writeRows(request: Request): Promise<ImportAnswer> {
  const { call, collection } = request;
  const host = batchingHostOf(call.store);
  let lastPosition = collection.description.isOrdered ? await endOfOrder(request) : undefined;
  await prepareUniques(host, collection);
  // Nothing waits between the check and the batch, so no other write comes between them.
  const plans = plansOf(request);
  const refused = plans.find(({ issues }) => issues.length > 0);
  if (refused !== undefined) throw invalidRow(collection, refused.id, refused.issues);
  await host.batch(() => {
    for (const plan of plans) {
      const isAppended = lastPosition !== undefined && plan.outcome === 'created';
      if (isAppended) lastPosition = host.positions!.between(lastPosition || null, null);
      plan.write(host, isAppended ? lastPosition : undefined);
    }
  });
  return { ...countsOf(request, plans), lastPosition };
}

/** Returns '' if no row has a position. */
async function endOfOrder({ call: { store, body, signal }, collection }: Request): Promise<string> {
  const given = body['lastPosition'] as string | undefined;
  if (given && !isPosition(given)) throw invalidRequest("'lastPosition' must be that of an earlier response.");
  if (given !== undefined) return given;
  const host = batchingHostOf(store);
  let last = '';
  for await (const ids of idPages(store, collection, signal())) {
    for (const id of ids) {
      const { position } = new StoredRow(host, collection, id);
      if (position > last) last = position;
    }
  }
  return last;
}

async function checkRows(request: Request): Promise<ImportAnswer> {
  const { call, collection, rows } = request;
  const host = batchingHostOf(call.store);
  await prepareUniques(host, collection);
  const plans = plansOf(request);
  const restarts = checkRestarts(call, host, [...stocksIn(request).keys()]);
  const reports = plans
    .map((plan, at) => ({
      id: plan.id,
      issues: plan.issues,
      unshown: unshownOf(plan, rows[at]!),
      claims: claimsOf(plan),
    }))
    .filter(({ issues, unshown, claims }) => issues.length + unshown.length + claims.length > 0);
  return { ...countsOf(request, plans), ...restarts, columns: allColumns(collection), reports };
}

function claimsOf(plan: RowPlan): RowReport['claims'] {
  const { collection, stored, issues } = plan;
  if (issues.length > 0) return [];
  return collection.description.uniques.flatMap((names) => {
    const group = names.map((name) => collection.named(name)!);
    const signature = signatureOf(group, (name) => plan.register(name));
    const isKept = stored.state === 'present' && signature === signatureOf(group, (name) => stored.register(name));
    if (signature === undefined || isKept) return [];
    const field = names.join(' and ');
    return [{ field, hash: createHash('sha256').update(`${field}\0${signature}`).digest('base64') }];
  });
}

function unshownOf({ collection, stored }: RowPlan, { cells }: GivenRow): RowIssue[] {
  if (stored.state !== 'present') return [];
  const whyUnshown = (field: DescribedField): string | undefined => {
    const { name, storedName, type, isRequired } = field.description;
    const value = cells.has(name) || isRequired ? undefined : stored.register(storedName);
    if (value === undefined) return undefined;
    if (type === 'register') return field.toShown(value).issue;
    const isRead = collection.storedAs(storedName).length > 1 || stored.value(field) !== undefined;
    return isRead ? undefined : `it is stored as a register, and the app reads a ${type}`;
  };
  return collection.fields.flatMap((field) => {
    const message = whyUnshown(field);
    return message === undefined ? [] : [{ field: field.description.name, message }];
  });
}
