/**
 * The data source of a read-only command: a running node (`--url`) or a data directory (`--dir`). Both answer the same
 * requests with the same JSON (docs/reference/HTTP.md), so commands treat them alike.
 *
 *     await using source = await sourceOf(options);
 *     const status = await source.client.status();
 */
import { setImmediate } from 'node:timers/promises';
import { Client, type Fetch, type Query, type RemoteSpace, type SendOptions } from '../../src/api/client/index.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import { BACKUP_WAIT_MS, backupAt, backupText } from './backup-at.ts';
import { connect, connectToBackup, type NodeAddress } from './client.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { note } from '../output/output.ts';
import { shellSession } from '../shell/session.ts';
import type { At } from '../input/times.ts';

export interface SourceOptions extends NodeAddress {
  /** Read this data directory instead of contacting a node. */
  readonly dir?: string;
  /** Read one of the node's backups. */
  readonly at?: At | undefined;
  /** Absent or empty for the default space. */
  readonly space?: string | undefined;
  /** See freshness.ts. */
  readonly requireCurrent?: boolean | undefined;
}

/** Options of a command that queries a node or a directory. */
export interface NodeOptions extends SourceOptions {
  readonly json?: boolean;
}

export interface Source extends AsyncDisposable {
  readonly client: Client;
  /** The data of the chosen space. */
  readonly data: RemoteSpace;
  /** Sends a request to the chosen space, and returns the response's JSON, with tagged values left undecoded. */
  ask<Answer extends object>(
    method: string,
    path: string,
    query?: Query,
    body?: unknown,
    options?: SendOptions,
  ): Promise<Answer>;
}

/** A command may open its source several times, and must read one backup. */
const backups = new WeakMap<At, string>();

export async function sourceOf({ dir, space, at, ...node }: SourceOptions): Promise<Source> {
  if (at !== undefined) {
    if (dir !== undefined) throw usageFailure('--at needs a running member, not a directory.');
    if (!backups.has(at)) {
      const backup = await backupAt(dataOf(connect(node), space), at);
      note(`Reading the backup ${backupText(backup)}.`);
      backups.set(at, backup.id);
    }
    return sourceOver(connectToBackup(node, backups.get(at) as string, BACKUP_WAIT_MS), space, async () => {});
  }
  if (dir === undefined) return sourceOver(connect(node), space, async () => {});
  const opened = shellSession()?.opened;
  if (opened?.dir === dir) return sourceOver(opened.client, space, async () => {});
  // Imported lazily, so that a command that queries a node does not wait for the database to load.
  const { openReadOnly } = await import('../../src/index.ts');
  const store = await openReadOnly({ dir });
  const fetch: Fetch = async (url, init) => {
    // Nothing else here waits for input, so a long listing would not notice Ctrl-C in the shell.
    await setImmediate();
    const signals = [init.signal, shellSession()?.signal].filter((each) => each !== undefined);
    const signal = AbortSignal.any(signals);
    signal.throwIfAborted();
    return store.fetch(url, { ...init, signal });
  };
  return sourceOver(new Client('http://directory', { fetch }), space, () => store.close());
}

/** For commands about one node's own copy. Throws if the node would forward their requests to another member. */
export async function checkHolder({ client }: Source, space: string | undefined): Promise<void> {
  if (!space) return;
  const { node, name, state, role } = await client.status();
  if (state === 'read-only' || role === 'leaf') return;
  const own = (await client.spaces.where(space)).holders.find((holder) => holder.node === node);
  if (own?.state === 'ready' || own?.state === 'draining') return;
  throw new Failure(EXIT.failed, 'NotFound', `${name} does not hold the space ${jsonText(space)}.`, {
    hint: `Use a member that does. See: hearsay spaces where ${shellQuote(space)}`,
  });
}

/** For commands that read a whole store. On a leaf they cover one space, so this says how many others it has. */
export async function noteLeafSpaces({ client }: Source, { dir, space, at }: SourceOptions): Promise<void> {
  if (space || at) return;
  // The token may not allow the request.
  const count = (await client.status().catch(() => undefined))?.device?.spaces ?? 0;
  if (count === 0) return;
  const where = `--dir ${dir === undefined ? 'DIR' : shellQuote(dir)}`;
  note(
    `This leaves out the leaf's ${counted(count, 'named space')}. For each, use ${where} --space NAME. See: hearsay spaces list ${where}`,
  );
}

export const NO_KEYS = 'The space has no keys. Check its name.';

export async function hasKeys(data: RemoteSpace): Promise<boolean> {
  const { json } = await data.request<{ items: unknown[] }>('GET', '/v1/keys', { query: { limit: 1 } });
  return json.items.length > 0;
}

/** A mistyped name is a valid name of an empty space. */
export async function warnOfEmptySpace({ data }: Source, { space }: SourceOptions): Promise<void> {
  // The caller's rights may not allow the request.
  if (space && !(await hasKeys(data).catch(() => true))) note(NO_KEYS);
}

export const dataOf = (client: Client, space: string | undefined): RemoteSpace =>
  space ? client.space(space) : client;

function sourceOver(client: Client, space: string | undefined, close: () => Promise<void>): Source {
  const data = dataOf(client, space);
  return {
    client,
    data,
    ask: async <Answer extends object>(
      method: string,
      path: string,
      query?: Query,
      body?: unknown,
      further?: SendOptions,
    ) => (await data.request<Answer>(method, path, { query, body, ...further })).json,
    [Symbol.asyncDispose]: close,
  };
}
