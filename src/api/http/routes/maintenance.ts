/** Maintenance routes: verify, backup, export and import. */
import { setImmediate } from 'node:timers/promises';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { endsLoser, type ExportedItem } from '../../../core/replica/data/exported-item.ts';
import { FILE_FORMATS } from '../../text/collection-file.ts';
import { decodeItems, IMPORT_ITEMS } from '../data/import-body.ts';
import { catalogForWrites } from '../data/catalog.ts';
import { knownRows } from '../data/known-rows.ts';
import { cellsOf, importPlainRows } from '../data/rows/import.ts';
import { importingStocks, STOCK_IMPORT_ANSWER, STOCK_IMPORT_BODY } from '../data/stock-import.ts';
import { SHORTAGE_CODES } from '../data/stocks.ts';
import { importKeepingExpiry, importKeepingTypes, withStockTypes } from '../data/table-import.ts';
import { storedFilesOf } from '../data/transfer.ts';
import { downloadsOf } from '../downloads.ts';
import { toJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import { type Answer, type Call, json, type Route, type ServerEvent } from '../route.ts';
import { BOOLEAN, COUNT, list, NUMBER, object, oneOf, orNull, type Schema, table, TEXT } from '../schema.ts';
import { checkKey } from '../server/callers.ts';
import { TYPES, VALUE } from '../data/values.ts';
import { spacesOf } from './spaces.ts';

const ITEM_TYPES = TYPES.filter((type) => type !== 'map');

const PROGRESS = object({ phase: oneOf('records', 'indexes'), records: COUNT, entries: COUNT, findings: COUNT });

const REPORT = object(
  {
    isGood: BOOLEAN,
    records: COUNT,
    dots: COUNT,
    ghosts: COUNT,
    bytes: COUNT,
    counts: table(COUNT),
    fingerprint: TEXT,
    storedFingerprint: orNull(TEXT),
    findings: list(
      object({
        what: TEXT,
        means: { ...TEXT, description: 'A human-readable explanation.' },
        'key?': orNull(TEXT),
        'fields?': list(TEXT),
        'type?': oneOf(...ITEM_TYPES, 'system'),
        'element?': VALUE,
        'about?': TEXT,
        'bytes?': { ...TEXT, description: 'The raw bytes in hexadecimal, if the key cannot be decoded.' },
        'dot?': TEXT,
        'space?': TEXT,
      }),
    ),
    'spaces?': COUNT,
    'notRepaired?': { ...TEXT, description: 'Why a requested repair did not run.' },
    'missingFiles?': object(
      { count: COUNT, files: list(object({ 'space?': TEXT, key: TEXT, file: TEXT, name: TEXT, size: COUNT })) },
      { description: 'Files that are listed without contents, up to 1,000. They do not affect `isGood`.' },
    ),
  },
  { title: 'VerifyReport' },
);

const SINCE: Schema = {
  ...TEXT,
  description: "The result of the library's `backupSince` for an earlier backup file.",
};

const BACKUP = {
  type: 'bytes',
  media: 'application/vnd.hearsay.backup',
  description: 'A backup file; see docs/lan/BACKUP.md. It is complete only if it has its end marker.',
} as const;
const BACKUP_CODES = ['BackupAhead', 'RecordDamaged', 'StorageMissing'];

/** Buffered lines are sent once they reach this many characters. */
const CHUNK_CHARS = 32 * 1024;

export const MAINTENANCE_ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/v1/verify',
    /**
     * The report is that of [`hearsay verify`](docs/reference/CLI.md#hearsay-verify). After a repair, `repaired` holds
     * the report from before it.
     */
    summary: 'Check all stored data for consistency; with `repair`, fetch corrupt data again from other members',
    needs: 'admin',
    body: object({ 'repair?': BOOLEAN }),
    answer: { type: 'events', events: { progress: PROGRESS, repaired: REPORT, report: REPORT } },
    handle: ({ store, body, signal }) => ({
      events: verified(store.inspect().verify({ repair: body['repair'] === true, signal: signal() })),
    }),
  },
  {
    method: 'GET',
    path: '/v1/export',
    /**
     * [FORMATS.md](docs/reference/FORMATS.md) describes the format. In a space, the export has the keys that the caller
     * may read.
     *
     * With `collection`, it has the [rows that the app shows](docs/inspect/IMPORT.md#export-a-collection). Without `format`,
     * they are between a line with the `columns` and an end line, which counts the `orphans`, `hidden` and `trashed` rows left out.
     */
    summary: 'Export the data under a key prefix as JSON Lines, one item per line',
    needs: 'admin',
    query: {
      prefix: { schema: TEXT, description: 'Only keys that begin with this prefix. Default: all keys.' },
      files: { schema: { ...BOOLEAN, default: true }, description: 'Include the contents of files.' },
      collection: { schema: TEXT, description: 'A collection of the published schema, in place of `prefix`.' },
      format: { schema: oneOf(...FILE_FORMATS), description: 'With `collection`: a plain file, without an end line.' },
    },
    answer: {
      type: 'bytes',
      media: 'application/jsonl',
      otherMedia: ['application/json', 'text/csv'],
      description: 'JSON Lines; see docs/inspect/IMPORT.md. The export is complete only if its last line says so.',
    },
    codes: ['InvalidValue', 'NotFound', 'PathTooLong', 'RecordDamaged'],
    handle: exportItems,
  },
  {
    method: 'POST',
    path: '/v1/import',
    /**
     * It takes up to 1,000 items. Files are written after that batch. With `keep: "types"`, stored fields
     * [keep their types](docs/backend/HTTP-API.md#whole-maps). With `keep: "expiry"`, unchanged values keep their
     * expiry. A stock that exists keeps its amount, and counts in `keptStocks` if that differs. By default, stocks need a quorum.
     *
     * An item of type `row` has only `key`, `names` and `values`. It stands for one register item per name, with that
     * name as its only field. Each value counts as an item, in the limit and in the response.
     * A row of a collection needs `id` among the names, and `keep: "types"` if it has a counter, stock or set.
     */
    summary: 'Import exported items in one batch, skipping those that already match',
    needs: 'admin',
    body: object({
      items: IMPORT_ITEMS,
      'keep?': {
        ...oneOf('types', 'expiry'),
        description: 'What the source of the items cannot express. The stored data keeps it.',
      },
      ...STOCK_IMPORT_BODY,
    }),
    answer: json(
      object({
        written: COUNT,
        unchanged: COUNT,
        expired: COUNT,
        'keptStocks?': COUNT,
        ...STOCK_IMPORT_ANSWER,
        'skippedFiles?': list(TEXT),
      }),
    ),
    codes: [
      ...SHORTAGE_CODES,
      'BatchTooLarge',
      'FileUnavailable',
      'InvalidAmount',
      'InvalidItem',
      'InvalidValue',
      'PathTooLong',
      'QuorumNotReached',
      'StorageReadOnly',
      'TypeMismatch',
      'ValueTooLarge',
    ],
    handle: importItems,
  },
  {
    method: 'POST',
    path: '/v1/import/known',
    /**
     * [`import --make-ids`](docs/inspect/IMPORT.md#rows-without-ids) leaves out these rows. The key of a row is `prefix` and
     * its id. An id is `deleted` if its row is in the trash, or if it has no row and is in the set `~imported:PREFIX`.
     */
    summary: 'Find the ids whose rows are stored, or were deleted after an import',
    needs: 'admin',
    body: object({ prefix: TEXT, ids: list(TEXT, { maxItems: 1_000 }) }),
    answer: json(object({ stored: list(TEXT), deleted: list(TEXT) })),
    codes: ['PathTooLong', 'RecordDamaged'],
    handle: knownRows,
  },
  {
    method: 'POST',
    path: '/v1/collection/import',
    /**
     * This is the request of [`import --collection`](docs/inspect/IMPORT.md#import-into-a-collection). `values` has the app's
     * names and values. One invalid row refuses the whole request. A dry run instead lists the `issues` of each row in
     * `reports`, and the `columns` that a row may have. Like the import, it fails with `ShareUnreachable` at a deleted
     * stock of which a device has a share.
     */
    summary: 'Create or update rows of a collection in one batch, checked by its schema',
    needs: 'admin',
    body: object({
      collection: TEXT,
      rows: list(object({ id: TEXT, values: table(VALUE), 'emptyCells?': list(TEXT) }), { maxItems: 1_000 }),
      'isDryRun?': BOOLEAN,
      'empty?': {
        ...oneOf('keep', 'clear'),
        description: 'What happens to the fields in `emptyCells`. Default: keep.',
      },
      'otherIds?': {
        ...list(TEXT, { maxItems: 1_000 }),
        description: 'Rows that other requests bring. These rows may refer to them.',
      },
      'lastPosition?': {
        ...TEXT,
        description: 'From the previous response. It saves a scan of an ordered collection.',
      },
      ...STOCK_IMPORT_BODY,
    }),
    answer: json(
      object({
        created: COUNT,
        updated: COUNT,
        unchanged: COUNT,
        keptStocks: COUNT,
        ...STOCK_IMPORT_ANSWER,
        keptValues: COUNT,
        'lastPosition?': TEXT,
        'columns?': list({ type: 'object' }),
        'reports?': list({ type: 'object' }),
      }),
    ),
    codes: [
      ...SHORTAGE_CODES,
      'BatchTooLarge',
      'InvalidRow',
      'InvalidValue',
      'NotFound',
      'PathTooLong',
      'QuorumNotReached',
      'RecordDamaged',
      'StorageReadOnly',
      'ValueTooDeep',
      'ValueTooLarge',
    ],
    handle: async (call) => (await import('../data/collection-files/import.ts')).importRows(call),
  },
];

export const BACKUP_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/backup',
    /**
     * A backup with `cluster` takes no `since`. A store with a corrupt record cannot be backed up.
     *
     * During a backup, export or verify, the data file cannot reuse free space, so it grows with every write. The node
     * disconnects a client that reads nothing for a minute.
     */
    summary: 'Download a full backup, or the changes since an earlier backup',
    needs: 'admin',
    query: {
      since: {
        schema: SINCE,
        description: 'Identifies an earlier backup. If the value is too long for a URL, use POST.',
      },
    },
    answer: BACKUP,
    codes: [...BACKUP_CODES, 'InvalidClock'],
    handle: ({ store, query, signal }) => ({
      bytes: held(store.backup({ since: query.text('since'), signal: signal() })),
    }),
  },
  {
    method: 'POST',
    path: '/v1/backup',
    summary: 'Download a backup, with `since` in the body',
    needs: 'admin',
    body: object({ 'since?': SINCE }),
    answer: BACKUP,
    codes: [...BACKUP_CODES, 'InvalidClock'],
    handle: ({ store, body, signal }) => ({
      bytes: held(store.backup({ since: body['since'] as string | undefined, signal: signal() })),
    }),
  },
];

/** Adds the parameter `cluster` to a backup route. */
const withCluster = (route: Route): Route => ({
  ...route,
  query: {
    ...route.query,
    cluster: { schema: BOOLEAN, description: "Include all spaces of the cluster, not only this node's copies." },
  },
  codes: [...(route.codes ?? []), 'QuorumNotReached', 'SpacesOff', 'StorageReadOnly'],
  handle: (call) => (call.query.flag('cluster') ? clusterBackup(call) : route.handle(call)),
});

export const NODE_BACKUP_ROUTES: readonly Route[] = [
  ...BACKUP_ROUTES.map(withCluster),
  {
    method: 'POST',
    path: '/v1/backup-tickets',
    /**
     * A link in a web page cannot send a token, so it passes a ticket to `GET /v1/backup-download`. A ticket works
     * once, within a minute, and only while the token that created it is valid; otherwise the download fails with
     * `TokenRefused`. The newest 100 tickets are kept. Four downloads can run at once (`Overloaded`). If one fails
     * midway, the node closes the connection, so the browser marks it as failed.
     */
    summary: 'Create a ticket with which a browser can download one full backup within a minute',
    needs: 'admin',
    body: object({}),
    answer: json(object({ ticket: TEXT, expiresMs: NUMBER })),
    handle: ({ store, caller }) => ({ json: downloadsOf(store).createTicket(caller) }),
  },
  {
    method: 'GET',
    path: '/v1/backup-download',
    summary: 'Download a full backup as a file; this uses up the ticket',
    needs: 'nobody',
    query: { ticket: { schema: TEXT, description: 'A ticket from `POST /v1/backup-tickets`.' } },
    answer: BACKUP,
    codes: [...BACKUP_CODES, 'Closing', 'Overloaded', 'TokenRefused'],
    handle: downloadBackup,
  },
];

function clusterBackup(call: Call): Answer {
  if (call.query.has('since') || 'since' in call.body)
    throw invalidRequest("A backup of the cluster is always full. Remove 'since' or 'cluster'.");
  return { bytes: held(spacesOf(call).backup({ signal: call.signal() })) };
}

function downloadBackup({ store, query, signal, context }: Call): Answer {
  const bytes = downloadsOf(store).start(query.text('ticket') ?? '', context.isClosing, () =>
    held(store.backup({ since: undefined, signal: signal() })),
  );
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
  const name = `hearsay-${store.status().node.slice(0, 8)}-${time}.backup`;
  // A browser cannot check the end marker, so it needs chunks to notice a node that crashes. Node would omit them for
  // HTTP/1.0. On this route that version means a proxy, and nginx decodes chunks whichever version it has asked for.
  return {
    bytes,
    headers: { 'content-disposition': `attachment; filename="${name}"`, 'transfer-encoding': 'chunked' },
  };
}

async function* verified(
  events: AsyncIterable<{ readonly event: string; readonly data: object }>,
): AsyncGenerator<ServerEvent> {
  for await (const { event, data } of events) yield { event, data: toJson(data as Value) };
}

/**
 * This much is buffered before the response starts, so that an early failure becomes an error response. A later failure
 * truncates the response. Most stores are smaller than this.
 */
const HELD_BYTES = 2 ** 20;

async function* held(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const waiting: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    waiting.push(chunk);
    bytes += chunk.length;
    if (bytes >= HELD_BYTES) yield* waiting.splice(0);
  }
  yield* waiting;
}

/** In a named space, whoever may read keys may export them. */
export const forUsers = (route: Route): Route =>
  route.handle === exportItems ? { ...route, needs: 'read', isUserExport: true } : route;

async function exportItems(call: Call): Promise<Answer> {
  const { store, query, caller, signal } = call;
  const collection = query.text('collection');
  if (collection !== undefined)
    return (await import('../data/collection-files/export.ts')).exportRows(call, collection);
  if (query.has('format')) throw invalidRequest("'format' needs 'collection'.");
  const prefix = query.text('prefix') ?? '';
  const within = caller.prefixes ?? undefined;
  // A wider prefix selects all that the caller may read under it.
  if (!within?.some((each) => each.startsWith(prefix))) checkKey(caller, prefix, false, true);
  const files = !query.has('files') || query.flag('files');
  // Only an export with contents has version 2.
  const version = files && (await storedFilesOf(store)?.mayHaveFiles(prefix)) ? 2 : 1;
  return { bytes: lines(version, store.export({ prefix, within, files, signal: signal() })) };
}

/**
 * Yields a header line, the items, and an end line that marks the export as complete. The format is public
 * (docs/reference/FORMATS.md). A *losing* file is one that has lost to a concurrent value of its key.
 */
async function* lines(version: number, items: AsyncIterable<ExportedItem>): AsyncGenerator<Uint8Array> {
  let text = `${JSON.stringify({ export: version, createdMs: Date.now() })}\n`;
  let count = 0;
  const files = { whole: 0, lines: 0, withoutContents: 0 };
  let followsContents = false;
  let missing: unknown;
  try {
    for await (const { lacksContents, ...item } of items) {
      const isContents = item.type.startsWith('file-');
      if (lacksContents) files.withoutContents++;
      else if (isContents) files.lines++;
      if (!lacksContents && (isContents ? endsLoser(item) : followsContents)) files.whole++;
      followsContents = isContents && !endsLoser(item);
      // A losing file cannot be imported without its hashes.
      if (lacksContents && isContents) continue;
      text += `${JSON.stringify(toJson(item as unknown as Value))}\n`;
      count++;
      if (text.length < CHUNK_CHARS) continue;
      yield Buffer.from(text);
      text = '';
    }
  } catch (error) {
    // Everything readable has been exported by this point.
    if (!(error instanceof HearsayError) || error.code !== 'RecordDamaged') throw error;
    missing = error.facts;
  }
  const hasFiles = files.lines + files.withoutContents > 0;
  yield Buffer.from(`${text}${JSON.stringify({ end: count, missing, ...(hasFiles && { files }) })}\n`);
}

async function importItems(call: Call): Promise<Answer> {
  const { store, body } = call;
  const sent = decodeItems(body['items']);
  // Let other requests run between parsing the items and writing them.
  await setImmediate();
  const catalog = catalogForWrites(call);
  const result = body['keep'] === 'types' ? await importPlainRows(store, catalog, sent) : undefined;
  if (result !== undefined) return { json: result };
  const given = sent.flatMap(cellsOf);
  const items = body['keep'] === 'types' ? withStockTypes(store, catalog, given) : given;
  const write = (skipped: ReadonlySet<object>): Promise<object> => {
    const rest = items.filter((item) => !skipped.has(item));
    if (body['keep'] === 'types') return importKeepingTypes(store, catalog, rest);
    return body['keep'] === 'expiry' ? importKeepingExpiry(store, rest) : store.import(rest);
  };
  return { json: await importingStocks(call, items, write) };
}
