/** The route that lists connected leaves. A member may have thousands, so the node does the searching and paging. */
import { type Grant, writeRightsOf } from '../../../core/cluster/grants.ts';
import type { ConnectedLeaf, LeafPage } from '../../types/responses.ts';
import { type RunningNode, runningNodeOf } from '../../types/running-node.ts';
import { connectedLeaves, type LeafLinks } from '../data/connected-leaves.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { COUNT, DEVICE_NAME, ID, integer, list, NUMBER, object, oneOf, orNull, TEXT } from '../schema.ts';

const LIMIT_DEFAULT = 100;
const LIMIT_MAX = 1_000;

const LEAF = object(
  {
    link: COUNT,
    node: ID,
    name: TEXT,
    'deviceName?': DEVICE_NAME,
    state: oneOf('hello', 'comparing', 'syncing', 'equal'),
    address: TEXT,
    'appVersion?': COUNT,
    'space?': {
      ...TEXT,
      description: 'The space of `link` and of the rights in `token`. Absent for the default space.',
    },
    'spaces?': {
      ...list(object({ name: TEXT, prefixes: list(TEXT), writable: list(TEXT) })),
      description: 'The named spaces that the leaf syncs with or through this node, and its rights in each.',
    },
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

const OUTDATED_LEAF = object(
  {
    node: orNull(ID),
    address: TEXT,
    appVersion: COUNT,
    'minRelease?': { ...TEXT, description: 'Present if the release of hearsay is too old: the release that it needs.' },
    tokenId: orNull(TEXT),
    tokenName: orNull(TEXT),
    user: orNull(TEXT),
    lastMs: NUMBER,
  },
  { title: 'OutdatedLeaf' },
);

export const LEAF_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/leaves',
    /**
     * `token` is null without a cluster key. A device is one item. Its `spaces` are `{ name, prefixes, writable }` for
     * each named space that it syncs with or through this node, and its lag is the sum over those that sync here.
     * Leaves without a link to the default space come last, and `token` has their rights in `space`. A leaf that is
     * only relayed is listed by its holder. `leafCount` in `GET /v1/status` is their number. `total` counts the matches
     * on all pages. `outdated` has the last 1,000 leaves that the node has turned away, because their app is below
     * `minAppVersion` or their release of hearsay is too old. The search and the page do not apply to it.
     */
    summary: 'List the leaves that are connected to this node, oldest connection first',
    needs: 'admin',
    query: {
      search: {
        schema: TEXT,
        description:
          'Only leaves whose name, id, address, spaces, user, token or prefixes contain this text, in any case.',
      },
      after: { schema: { ...TEXT, pattern: '^[0-9]{1,15}$' }, description: 'The `next` value of the previous page.' },
      limit: { schema: integer(1, LIMIT_MAX), description: `The most items to return. Default: ${LIMIT_DEFAULT}.` },
    },
    answer: json(
      object({
        items: list(LEAF),
        next: orNull(TEXT),
        total: { ...COUNT, description: 'The number of leaves that match, on all pages.' },
        'minAppVersion?': COUNT,
        'outdated?': list(OUTDATED_LEAF),
      }),
    ),
    handle: listLeaves,
  },
];

function listLeaves({ store, query }: Call): Answer {
  const tokens = store.tokens() as readonly { readonly id: string; readonly name: string }[];
  const tokenNames = new Map(tokens.map(({ id, name }) => [id, name]));
  const search = (query.text('search') ?? '').toLowerCase();
  const matching = connectedLeaves(runningNodeOf(store))
    .flatMap((links) => leafOf(links, tokenNames) ?? [])
    .filter(({ name, node, address, token, spaces = [] }) => {
      const ofToken = [token?.id, token?.name, token?.user, ...(token?.prefixes ?? [])];
      const texts = [name, node, address, ...ofToken, ...spaces.flatMap((space) => [space.name, ...space.prefixes])];
      return texts.some((text) => text?.toLowerCase().includes(search));
    });
  const after = Number(query.text('after') ?? 0);
  const rest = matching.filter(({ link }) => link > after);
  const items = rest.slice(0, query.number('limit') ?? LIMIT_DEFAULT);
  const next = rest.length > items.length ? String(items.at(-1)?.link) : null;
  return { json: { items, next, total: matching.length, ...outdatedOf(runningNodeOf(store), tokenNames) } };
}

function outdatedOf(
  running: RunningNode | undefined,
  tokenNames: ReadonlyMap<string, string>,
): Pick<LeafPage, 'minAppVersion' | 'outdated'> {
  const gate = running?.versionGate;
  if (gate === undefined) return {};
  const outdated = gate.outdated().map((leaf) => ({ ...leaf, tokenName: tokenNames.get(leaf.tokenId ?? '') ?? null }));
  if (gate.minimum > 0) return { minAppVersion: gate.minimum, outdated };
  return outdated.length > 0 ? { outdated } : {};
}

/** Returns undefined before the leaf's hello. */
function leafOf(links: LeafLinks, tokenNames: ReadonlyMap<string, string>): ConnectedLeaf | undefined {
  const [{ link, space, arrival, status }] = links;
  const { node, name, deviceName } = status?.() ?? {};
  if (typeof node !== 'string' || typeof name !== 'string') return undefined;
  const { address, appVersion, sinceMs, grant } = arrival;
  const statuses = links.flatMap((each) => each.status?.() ?? []);
  const spaces = new Map(links.map((each) => [each.space, each.arrival.grant]));
  const named = [...spaces].flatMap(([each, inside]) =>
    each === undefined ? [] : { name: each, ...rightsOf(inside) },
  );
  return {
    link,
    node,
    name,
    ...(deviceName !== undefined && { deviceName }),
    state: statuses.find(({ state }) => state !== 'equal')?.state ?? 'equal',
    address,
    sinceMs,
    eventsToSend: statuses.reduce((sum, { eventsToSend }) => sum + eventsToSend, 0),
    eventsToReceive: statuses.reduce((sum, { eventsToReceive }) => sum + eventsToReceive, 0),
    token: grant && {
      id: grant.id,
      name: tokenNames.get(grant.id) ?? null,
      user: grant.user ?? null,
      mode: grant.mode,
      ...rightsOf(grant),
    },
    ...(appVersion !== undefined && { appVersion }),
    ...(space !== undefined && { space }),
    ...(named.length > 0 && { spaces: named.toSorted((a, b) => (a.name < b.name ? -1 : 1)) }),
  };
}

/** Without a token, a leaf may write everything. */
const rightsOf = (grant: Grant | null): { prefixes: readonly string[]; writable: readonly string[] } =>
  grant === null ? { prefixes: [''], writable: [''] } : { prefixes: grant.prefixes, writable: writeRightsOf(grant) };
