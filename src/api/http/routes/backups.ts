/** Routes about the backups that a member takes by itself: list and take them, read from them, and undelete. */
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { ApiBackups, LiveSpace } from '../../types/api-backups.ts';
import { runningNodeOf } from '../../types/running-node.ts';
import { transferOf } from '../data/transfer.ts';
import { VALUE } from '../data/values.ts';
import { toJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, ID, list, NUMBER, object, oneOf, orNull, TEXT } from '../schema.ts';
import { checkMode } from '../server/callers.ts';

export const UNHEARD = object(
  { node: ID, name: TEXT, reason: oneOf('sending', 'connecting', 'stopped', 'absent'), heardMs: orNull(NUMBER) },
  { title: 'UnheardMember', description: 'A member whose writes after `heardMs` may be missing.' },
);

const BACKUP = object(
  {
    id: ID,
    file: TEXT,
    member: TEXT,
    createdMs: NUMBER,
    bytes: COUNT,
    isIncremental: BOOLEAN,
    'unheard?': list(UNHEARD),
  },
  { title: 'KeptBackup' },
);

export const BACKUPS_STATUS = object({
  everyMs: COUNT,
  count: COUNT,
  bytes: COUNT,
  oldestMs: orNull(NUMBER),
  ageMs: orNull(COUNT),
  isOverdue: BOOLEAN,
  isFailing: BOOLEAN,
  failure: orNull(object({ code: TEXT, message: TEXT, atMs: NUMBER })),
  'isOnDataDisk?': BOOLEAN,
});

const KEYS = object({ count: COUNT, keys: { ...list(TEXT), description: 'The first 20.' } });
const SIDE = orNull(object({ 'value?': VALUE, 'valueBytes?': COUNT }));

const CODES = ['BackupsOff', 'BackupFailed'];
const READ_CODES = [...CODES, 'BackupBroken', 'BackupLacksSpace', 'NotFound', 'StorageFull'];
const BACKUP_PARAMETER = { schema: ID, description: 'Read this backup, from `GET /v1/backups`. Needs `admin`.' };

/** These exist in every space. There, a holder answers from its own backups. */
export const HISTORY_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/backups',
    summary: 'List the backups that the member has taken by itself, oldest first',
    needs: 'admin',
    answer: json(object({ items: list(BACKUP) })),
    codes: CODES,
    handle: async (call) => ({ json: { items: await backupsOf(call).list() } }),
  },
  {
    method: 'POST',
    path: '/v1/backups',
    summary: 'Take the next scheduled backup at once',
    needs: 'admin',
    body: object({
      'acceptDisk?': { ...BOOLEAN, description: 'From now on, back up without the disk that is not mounted.' },
    }),
    answer: json(BACKUP),
    codes: [...CODES, 'RecordDamaged', 'StorageFull'],
    handle: async (call) => ({ json: await backupsOf(call).take({ acceptDisk: call.body['acceptDisk'] === true }) }),
  },
  {
    method: 'GET',
    path: '/v1/backup-changes',
    /** A page compares 1,000 records, so it may be empty and still have a `next`. `before` or `now` is null if absent. */
    summary: 'List the records whose values differ from those in a backup',
    needs: 'admin',
    query: {
      backup: BACKUP_PARAMETER,
      prefix: { schema: TEXT, description: 'Only keys that begin with this prefix. Default: all keys.' },
      after: { schema: TEXT, description: 'The `next` of the previous page.' },
    },
    answer: json(
      object({
        items: list(object({ key: TEXT, fields: list(TEXT), type: TEXT, 'element?': VALUE, before: SIDE, now: SIDE })),
        next: orNull(TEXT),
      }),
    ),
    codes: [...READ_CODES, 'InvalidCursor', 'InvalidValue', 'PathTooLong', 'RecordDamaged'],
    handle: async (call) => {
      const { query } = call;
      const id = query.text('backup');
      if (id === undefined) throw invalidRequest("The query parameter 'backup' is required.");
      const page = await backupsOf(call).changes(id, liveOf(call), query.text('prefix') ?? '', query.text('after'));
      return { json: toJson(page as unknown as Value) };
    },
  },
  {
    method: 'POST',
    path: '/v1/undelete',
    /**
     * [BACKUP.md](docs/lan/BACKUP.md#undelete) says what comes back. Send `dryRun` first, and then the `backup` of its
     * answer. The request is safe to repeat. Write rules do not apply.
     */
    summary: 'Bring back the keys under a prefix that a backup has and that are missing now',
    needs: 'admin',
    body: object({
      prefix: TEXT,
      'exact?': { ...BOOLEAN, description: 'Treat `prefix` as one whole key.' },
      'backup?': { ...ID, description: 'Default: the one before the latest delete under the prefix.' },
      'parts?': { ...BOOLEAN, description: 'Also bring back what is missing inside keys that exist.' },
      'addAmounts?': { ...BOOLEAN, description: 'Add the old amount to a counter or stock that has begun again.' },
      'addCounters?': { ...BOOLEAN, description: 'Do so only for counters.' },
      'dryRun?': { ...BOOLEAN, description: 'Change nothing, and answer what would be done.' },
    }),
    answer: json(
      object({
        backup: orNull(BACKUP),
        restored: KEYS,
        files: COUNT,
        summed: { ...KEYS, description: 'Keys whose old amounts are added to amounts entered after the delete.' },
        recounted: {
          ...KEYS,
          description: 'Keys with a counter or stock that has begun again, and keeps its new amount.',
        },
        expiring: {
          ...KEYS,
          description: 'Restored keys that got a deadline after the backup. What comes back ends with them.',
        },
        kept: { ...KEYS, description: 'Keys that exist, and lack parts that the backup has.' },
        withoutContents: { ...KEYS, description: 'Files whose contents the backup lacks.' },
        withoutParent: {
          ...KEYS,
          description: 'Rows that stay deleted, because they would not show without a parent.',
        },
        missingParents: { ...KEYS, description: 'Those parents. Bring them back first.' },
        earlier: { ...list(object({ backup: BACKUP, count: COUNT })), description: 'Earlier deletes, newest first.' },
      }),
    ),
    codes: [...READ_CODES, 'AnswerTooLarge', 'InvalidValue', 'PathTooLong', 'QuorumNotReached', 'RecordDamaged'],
    handle: async (call) => ({
      json: await backupsOf(call).undelete(liveOf(call), {
        prefix: call.body['prefix'] as string,
        isExact: call.body['exact'] === true,
        backup: call.body['backup'] as string | undefined,
        withParts: call.body['parts'] === true,
        addsAmounts: call.body['addAmounts'] === true,
        addsCounters: call.body['addCounters'] === true,
        isDryRun: call.body['dryRun'] === true,
        signal: call.signal(),
      }),
    }),
  },
];

const liveOf = ({ space, store }: Call): LiveSpace => ({
  space,
  target: transferOf(store),
  catalog: hostOf(store).context?.trash?.catalog,
});

function backupsOf({ context: { store } }: Call): ApiBackups {
  const backups = runningNodeOf(store)?.backups;
  if (backups !== undefined) return backups;
  const text = `${JSON.stringify(store.status().name)} takes no backups by itself. Use a member that was started with --backups DIR.`;
  throw new HearsayError('BackupsOff', text);
}

const READABLE = /^\/v1\/(keys(\/\{key\})?|(documents|explain)\/\{key\}|export)$/;

/** Adds the parameter `backup` to the routes that can read one. */
export function withBackup(route: Route): Route {
  if (route.method !== 'GET' || !READABLE.test(route.path)) return route;
  return {
    ...route,
    query: { ...route.query, backup: BACKUP_PARAMETER },
    codes: [...new Set([...(route.codes ?? []), ...READ_CODES, 'StorageReadOnly'])],
    handle: (call) => (call.query.has('backup') ? readBackup(route, call) : route.handle(call)),
  };
}

async function readBackup(route: Route, call: Call): Promise<Answer> {
  // A backup has what was deleted, perhaps because the caller should not see it.
  checkMode(call.caller, { needs: 'admin' });
  const signal = call.signal();
  const opened = await backupsOf(call).open(call.query.text('backup') ?? '', call.space);
  const release = (): void => opened.release();
  let isStream = false;
  try {
    signal.throwIfAborted();
    const answer = await route.handle({ ...call, store: opened.store });
    if (!('bytes' in answer)) return answer;
    signal.throwIfAborted();
    signal.addEventListener('abort', release, { once: true });
    isStream = true;
    return { ...answer, bytes: ending(answer.bytes, release) };
  } finally {
    if (!isStream) release();
  }
}

async function* ending(chunks: AsyncIterable<Uint8Array>, end: () => void): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks;
  } finally {
    end();
  }
}
