/** The route that lists connected leaves. A member may have thousands, so the node does the searching and paging. */
import { writableOf } from '../../../core/cluster/grants.ts';
import type { ListedLeaf } from '../../../runtime/mesh/arrivals.ts';
import { runningNodeOf } from '../../types/running-node.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { COUNT, ID, integer, list, NUMBER, object, oneOf, orNull, TEXT } from '../schema.ts';

const LIMIT_DEFAULT = 100;
const LIMIT_MAX = 1_000;

const LEAF = object(
  {
    link: COUNT,
    node: ID,
    name: TEXT,
    state: oneOf('hello', 'comparing', 'syncing', 'equal'),
    address: TEXT,
    'space?': { ...TEXT, description: 'Absent for the default space.' },
    sinceMs: NUMBER,
    eventsToSend: COUNT,
    eventsToReceive: COUNT,
    token: orNull(
      object({
        id: TEXT,
        name: orNull(TEXT),
        user: orNull(TEXT),
        mode: oneOf('read', 'write', 'admin'),
        prefixes: list(TEXT),
        writable: list(TEXT),
      }),
    ),
  },
  { title: 'ConnectedLeaf' },
);

export const LEAF_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/leaves',
    summary: 'List the leaves that are connected to this node, oldest connection first',
    needs: 'admin',
    query: {
      search: {
        schema: TEXT,
        description:
          'Only leaves whose name, id, address, space, user, token or prefixes contain this text, in any case.',
      },
      after: { schema: { ...TEXT, pattern: '^[0-9]{1,15}$' }, description: 'The `next` value of the previous page.' },
      limit: { schema: integer(1, LIMIT_MAX), description: `The most items to return. Default: ${LIMIT_DEFAULT}.` },
    },
    answer: json(
      object({
        items: list(LEAF),
        next: orNull(TEXT),
        total: { ...COUNT, description: 'The number of leaves that match, on all pages.' },
      }),
    ),
    handle: listLeaves,
  },
];

function listLeaves({ store, query }: Call): Answer {
  const running = runningNodeOf(store);
  const tokens = store.tokens() as readonly { readonly id: string; readonly name: string }[];
  const tokenNames = new Map(tokens.map(({ id, name }) => [id, name]));
  const search = (query.text('search') ?? '').toLowerCase();
  const links = (running?.links() ?? []).filter(({ role }) => role === 'leaf');
  const leaves: ListedLeaf[] = links.map((status) => ({ status, arrival: running?.arrivalOf(status.link) }));
  const matching = leaves
    .concat(running?.spaceLeaves?.() ?? [])
    .flatMap(({ status: { link, node, name, state, eventsToSend, eventsToReceive }, arrival, space }) => {
      if (arrival === undefined) return [];
      const { address, sinceMs, grant } = arrival;
      const token = grant && {
        id: grant.id,
        name: tokenNames.get(grant.id) ?? null,
        user: grant.user ?? null,
        mode: grant.mode,
        prefixes: grant.prefixes,
        writable: writableOf(grant),
      };
      const texts = [name, node, address, space, token?.id, token?.name, token?.user, ...(token?.prefixes ?? [])];
      if (!texts.some((text) => text?.toLowerCase().includes(search))) return [];
      return [{ link, node, name, state, address, sinceMs, eventsToSend, eventsToReceive, token, space }];
    });
  const after = Number(query.text('after') ?? 0);
  const rest = matching.filter(({ link }) => link > after);
  const items = rest.slice(0, query.number('limit') ?? LIMIT_DEFAULT);
  const next = rest.length > items.length ? String(items.at(-1)?.link) : null;
  return { json: { items, next, total: matching.length } };
}
