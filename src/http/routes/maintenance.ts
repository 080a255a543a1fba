/** The routes that take care of what is on the disk: verify, backups, export and import. */
import { setImmediate } from 'node:timers/promises';
import { HearsayError } from '../../../crdts/error.ts';
import type { Value } from '../../../crdts/value.ts';
import type { ApiItem } from '../api-store.ts';
import { fromJson, type Json, toJson } from '../json.ts';
import { type Answer, type Call, json, type Route, type ServerEvent } from '../route.ts';
import { BOOLEAN, COUNT, list, NUMBER, object, oneOf, orNull, type Schema, table, TEXT } from '../schema.ts';
import { TYPES, VALUE } from '../values.ts';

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
        means: { ...TEXT, description: 'For people.' },
        'key?': orNull(TEXT),
        'fields?': list(TEXT),
        'type?': oneOf(...ITEM_TYPES, 'system'),
        'element?': VALUE,
        'about?': TEXT,
        'bytes?': { ...TEXT, description: 'In the place of a key that cannot be read; hexadecimal.' },
        'dot?': TEXT,
      }),
    ),
    'notRepaired?': { ...TEXT, description: 'Why there was no repair, where one was asked for.' },
  },
  { title: 'VerifyReport' },
);

const SINCE: Schema = {
  ...TEXT,
  description: 'What `backupSince` of the library says of the file of an earlier backup.',
};

const BACKUP = {
  type: 'bytes',
  media: 'application/vnd.hearsay.backup',
  description: 'A backup file, docs/guides/BACKUP.md. Whole only if it ends with its end.',
} as const;
const BACKUP_CODES = ['BackupAhead', 'RecordDamaged', 'StorageMissing'];

/** Items in one request: one batch. */
const ITEMS_MAX = 1_000;
/** Lines are sent as soon as they are so many characters. */
const CHUNK_CHARS = 32 * 1024;

const ITEM = object({
  key: TEXT,
  'fields?': list(TEXT),
  type: oneOf(...ITEM_TYPES),
  'element?': VALUE,
  'value?': VALUE,
  'expiresMs?': NUMBER,
});

export const CARE_ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/v1/verify',
    summary:
      'Reads everything on the disk, and holds it against itself; with `repair`, members send again what is damaged',
    needs: 'admin',
    body: object({ 'repair?': BOOLEAN }),
    answer: { type: 'events', events: { progress: PROGRESS, repaired: REPORT, report: REPORT } },
    handle: ({ store, body, signal }) => ({
      events: verified(store.inspect().verify({ repair: body['repair'] === true, signal: signal() })),
    }),
  },
  {
    method: 'GET',
    path: '/v1/backup',
    summary: 'A backup of everything, or of what has changed since an earlier one',
    needs: 'admin',
    query: {
      since: { schema: SINCE, description: 'Of an earlier backup; one that is long goes into the body of a POST.' },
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
    summary: 'The same, where what has changed is told in the body',
    needs: 'admin',
    body: object({ 'since?': SINCE }),
    answer: BACKUP,
    codes: [...BACKUP_CODES, 'InvalidClock'],
    handle: ({ store, body, signal }) => ({
      bytes: held(store.backup({ since: body['since'] as string | undefined, signal: signal() })),
    }),
  },
  {
    method: 'GET',
    path: '/v1/export',
    summary: 'What lives under the keys that begin with a prefix, a line of JSON for each thing',
    needs: 'admin',
    query: { prefix: { schema: TEXT, description: 'Default: all keys.' } },
    answer: {
      type: 'bytes',
      media: 'application/jsonl',
      description: 'Lines of JSON, docs/guides/BACKUP.md. Whole only if the last one says so.',
    },
    codes: ['InvalidValue', 'PathTooLong', 'RecordDamaged'],
    handle: ({ store, query, signal }) => ({
      bytes: lines(store.export({ prefix: query.text('prefix') ?? '', signal: signal() })),
    }),
  },
  {
    method: 'POST',
    path: '/v1/import',
    summary: 'Makes things be as an export says, in one batch; what is so already is left alone',
    needs: 'admin',
    body: object({ items: list(ITEM, { maxItems: ITEMS_MAX }) }),
    answer: json(object({ written: COUNT, unchanged: COUNT, expired: COUNT })),
    codes: [
      'BatchTooLarge',
      'InvalidAmount',
      'InvalidItem',
      'InvalidValue',
      'PathTooLong',
      'StorageReadOnly',
      'ValueTooLarge',
    ],
    handle: importItems,
  },
];

async function* verified(
  events: AsyncIterable<{ readonly event: string; readonly data: object }>,
): AsyncGenerator<ServerEvent> {
  for await (const { event, data } of events) yield { event, data: toJson(data as Value) };
}

/** What fails before so much is there can still be said; later, the answer breaks off. Most stores have less. */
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

/** With a first one that says what this is, and a last one that says that it is whole. */
async function* lines(items: AsyncIterable<ApiItem>): AsyncGenerator<Uint8Array> {
  let text = `${JSON.stringify({ export: 1, createdMs: Date.now() })}\n`;
  let count = 0;
  let missing: unknown;
  try {
    for await (const item of items) {
      text += `${JSON.stringify(toJson(item as unknown as Value))}\n`;
      count++;
      if (text.length < CHUNK_CHARS) continue;
      yield Buffer.from(text);
      text = '';
    }
  } catch (error) {
    // All that can be read was.
    if (!(error instanceof HearsayError) || error.code !== 'RecordDamaged') throw error;
    missing = error.facts;
  }
  yield Buffer.from(`${text}${JSON.stringify({ end: count, missing })}\n`);
}

async function importItems({ store, body }: Call): Promise<Answer> {
  const items = (body['items'] as readonly Record<string, Json>[]).map(
    ({ element, value, ...rest }) =>
      ({
        ...rest,
        ...(element !== undefined && { element: fromJson(element) }),
        ...(value !== undefined && { value: fromJson(value) }),
      }) as unknown as ApiItem,
  );
  // Others have a turn between reading so many and writing them.
  await setImmediate();
  return { json: await store.import(items) };
}
