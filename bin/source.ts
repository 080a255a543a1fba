/**
 * The data source of a read-only command: a running node (`--url`) or a data directory (`--dir`). Both answer the same
 * requests with the same JSON (docs/reference/HTTP.md), so commands treat them alike.
 *
 *     await using source = await sourceOf(options);
 *     const status = await source.client.status();
 */
import { setImmediate } from 'node:timers/promises';
import { Client, type Fetch, type Query, type SendOptions } from '../src/client/index.ts';
import { connect, type NodeAddress } from './client.ts';
import { shellSession } from './shell/session.ts';

export interface SourceOptions extends NodeAddress {
  /** Read this data directory instead of contacting a node. */
  readonly dir?: string;
}

/** Options of a command that queries a node or a directory. */
export interface NodeOptions extends SourceOptions {
  readonly json?: boolean;
}

export interface Source extends AsyncDisposable {
  readonly client: Client;
  /** Sends a request and returns the response's JSON, with tagged values left undecoded. */
  ask<Answer extends object>(
    method: string,
    path: string,
    query?: Query,
    body?: unknown,
    options?: SendOptions,
  ): Promise<Answer>;
}

export async function sourceOf({ dir, ...node }: SourceOptions): Promise<Source> {
  if (dir === undefined) return sourceOver(connect(node), async () => {});
  const opened = shellSession()?.opened;
  if (opened?.dir === dir) return sourceOver(opened.client, async () => {});
  // Imported lazily, so that a command that queries a node does not wait for the database to load.
  const { openReadOnly } = await import('../src/index.ts');
  const store = await openReadOnly({ dir });
  const fetch: Fetch = async (url, init) => {
    // Nothing else here waits for input, so a long listing would not notice Ctrl-C in the shell.
    await setImmediate();
    const signals = [init.signal, shellSession()?.signal].filter((each) => each !== undefined);
    const signal = AbortSignal.any(signals);
    signal.throwIfAborted();
    return store.fetch(url, { ...init, signal });
  };
  return sourceOver(new Client('http://directory', { fetch }), () => store.close());
}

function sourceOver(client: Client, close: () => Promise<void>): Source {
  return {
    client,
    ask: async <Answer extends object>(
      method: string,
      path: string,
      query?: Query,
      body?: unknown,
      further?: SendOptions,
    ) => (await client.request<Answer>(method, path, { query, body, ...further })).json,
    [Symbol.asyncDispose]: close,
  };
}
