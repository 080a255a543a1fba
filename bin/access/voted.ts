/** Requests of the commands for agreed keys and queues. */
import { ClientError, type Query, type RemoteSpace } from '../../src/api/client/index.ts';
import { connect } from './client.ts';
import { EXIT, Failure, HINTS } from '../output/failure.ts';
import { isTerminal, print, printJson, table } from '../output/output.ts';
import { dataOf, type NodeOptions } from './source.ts';

export interface VotedOptions extends NodeOptions {
  /** ms */
  readonly timeout?: number;
}

/** After these errors, the node may have received the request. */
const IN_DOUBT = new Set(['OutcomeUnknown', 'Unreachable', 'AnswerInvalid', 'Internal']);

/** Sends a change. A connection that breaks meanwhile is an unknown outcome, and not an unreachable node. */
export async function change<Answer extends object>(
  options: VotedOptions,
  method: string,
  path: string,
  { query, body }: { readonly query?: Query; readonly body?: Readonly<Record<string, unknown>> },
): Promise<Answer> {
  const { timeout: timeoutMs } = options;
  const client = connect(options);
  await client.health();
  const waitMs = (timeoutMs ?? 0) + Number(body?.['waitMs'] ?? 0);
  try {
    return (
      await dataOf(client, options.space).request<Answer>(method, path, {
        query: { ...query, timeoutMs },
        body,
        waitMs,
      })
    ).json;
  } catch (error) {
    if (!(error instanceof ClientError) || !IN_DOUBT.has(error.code)) throw error;
    const why = error.code === 'OutcomeUnknown' ? 'The voters did not answer in time.' : error.message;
    throw new Failure(EXIT.outcomeUnknown, 'OutcomeUnknown', `The change may or may not have been made. ${why}`, {
      hint: HINTS['OutcomeUnknown'] as string,
      cause: error,
    });
  }
}

interface Listing<Item> {
  readonly path: string;
  readonly query: Query;
  readonly head: readonly string[];
  readonly rowOf: (item: Item) => string[];
}

/**
 * Prints all result pages, and returns the number of items. They fit in memory, because the agreement table has a size
 * limit.
 */
export async function printListing<Item>(
  options: NodeOptions,
  { head, rowOf, ...from }: Listing<Item>,
): Promise<number> {
  const items = await itemsOf<Item>(dataOf(connect(options), options.space), from.path, from.query);
  if (options.json) for (const item of items) await printJson(item);
  else if (items.length > 0) {
    const rows = items.map(rowOf);
    for (const line of isTerminal ? table(head, rows) : rows.map((row) => row.join('\t'))) await print(line);
  }
  return items.length;
}

async function itemsOf<Item>(client: RemoteSpace, path: string, query: Query): Promise<Item[]> {
  type Page = { readonly items: readonly Item[]; readonly next: string | null };
  const items: Item[] = [];
  for (let after: string | undefined; ; ) {
    const { json } = await client.request<Page>('GET', path, { query: { ...query, after, limit: 1_000 } });
    items.push(...json.items);
    if (json.next === null) return items;
    after = json.next;
  }
}
