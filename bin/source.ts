/**
 * What a looking command asks: a running node (`--url`), or a data directory (`--dir`). Both answer the same requests with
 * the same JSON (docs/reference/HTTP.md), so that a command does not know which it is.
 *
 *     await using source = await sourceOf(options);
 *     const status = await source.client.status();
 */
import { Client, type Query, type SendOptions } from '../src/client/index.ts';
import { connect, type NodeAddress } from './client.ts';

export interface SourceOptions extends NodeAddress {
  /** Look into this data directory, and ask no node. */
  readonly dir?: string;
}

/** Of a command that asks a node, or a directory. */
export interface NodeOptions extends SourceOptions {
  readonly json?: boolean;
}

export interface Source extends AsyncDisposable {
  readonly client: Client;
  /** The answer's JSON as the API gives it, tags and all. */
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
  // Only here: a command that asks a node need not wait for a database to load.
  const { openReadOnly } = await import('../src/index.ts');
  const store = await openReadOnly({ dir });
  return sourceOver(new Client('http://directory', { fetch: store.fetch }), () => store.close());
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
