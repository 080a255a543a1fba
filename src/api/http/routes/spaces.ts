/** Routes about named spaces, and the copy of each data route that runs inside one. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { type Grant } from '../../../core/cluster/grants.ts';
import { COPIES_MAX, type CopyCount } from '../../../core/protocol/spaces.ts';
import type { NamesPage } from '../../../core/spaces/operations.ts';
import { type SpacesSummary, summarize } from '../../../core/spaces/summary.ts';
import type { SpaceChange } from '../../../runtime/spaces/operator.ts';
import type { ApiSpaces } from '../../types/api-spaces.ts';
import { runningNodeOf } from '../../types/running-node.ts';
import { connectedLeaves } from '../data/connected-leaves.ts';
import { coversSpace } from '../server/callers.ts';
import { TIMEOUT_PARAMETER } from '../consistency-options.ts';
import { type Answer, type Call, isWrite, json, type Route, type ServerEvent } from '../route.ts';
import {
  BOOLEAN,
  COUNT,
  ID,
  integer,
  list,
  NUMBER,
  object,
  oneOf,
  orNull,
  type Schema,
  table,
  TEXT,
} from '../schema.ts';
import { bothOf, prefixesFrom } from '../../../core/cluster/prefixes.ts';
import { KEY_END } from '../../../../crdts/encoding/path.ts';

/** Returns the route as it is served under `/v1/spaces/{name}/`. The pipeline gives its handler that space as the store. */
export function inSpace(route: Route): Route {
  const { path, summary, codes = [] } = route;
  return {
    ...route,
    path: path.replace('/v1/', '/v1/spaces/{name}/'),
    summary: `${summary} (in a space)`,
    scope: 'space',
    codes: [
      ...codes,
      ...NAME_CODES,
      'SpaceDeleted',
      'SpaceUnavailable',
      ...(isWrite(route) ? ['OutcomeUnknown', 'TooManySpaces'] : []),
    ],
  };
}

/** Returns a route of agreed keys, leases or queues for a named space. Every member has the table, so none forwards it. */
export function agreedInSpace(route: Route): Route {
  const codes = [...(route.codes ?? []), ...NAME_CODES, 'SpaceDeleted', 'AgreementRefused', 'TooManySpaces'];
  return { ...inSpace(route), scope: 'named', codes };
}

const NAME_CODES = ['AuthorizeFailed', 'InvalidSpace', 'SpacesOff'];
const LIMIT = { ...integer(1, 10_000), default: 1_000 };
const PREFIX = { schema: TEXT, description: 'Only spaces whose names begin with this prefix.' };

const COPIES: Schema = {
  type: ['integer', 'string'],
  minimum: 1,
  maximum: COPIES_MAX,
  pattern: '^all$',
  description: `a number of members from 1 to ${COPIES_MAX}, or "all"`,
};

const STATE = oneOf('released', 'pending', 'ready', 'draining');

const WHERE = object(
  {
    name: TEXT,
    slot: COUNT,
    holders: list(object({ node: ID, state: STATE, isOwner: BOOLEAN, isReachable: BOOLEAN })),
  },
  { title: 'SpaceLocation' },
);

const DIRECTION = oneOf('in', 'out', 'removed', 'copies');

const SHARES = {
  copies: COPIES,
  slots: COUNT,
  unknownSlots: COUNT,
  unavailableSlots: COUNT,
  oneZoneSlots: { ...COUNT, description: 'The slots in which the holders of one zone are a write quorum.' },
  members: list(
    object({
      node: ID,
      standing: oneOf('active', 'joining', 'leaving', 'removed', 'unaware'),
      isReachable: BOOLEAN,
      zone: orNull(TEXT),
      weight: NUMBER,
      owned: COUNT,
      ready: COUNT,
      pending: COUNT,
      draining: COUNT,
      alone: { ...COUNT, description: 'The slots that it serves, and no other reachable member does.' },
    }),
  ),
};

export const SPACES_SUMMARY = object(
  {
    ...SHARES,
    moves: list(
      object({
        node: ID,
        direction: DIRECTION,
        slots: COUNT,
        stuckSlots: COUNT,
        waitsFor: list(object({ node: ID, slots: COUNT, isReachable: BOOLEAN })),
      }),
    ),
    local: object({ stored: COUNT, loaded: COUNT, guests: COUNT }),
  },
  { title: 'SpacesSummary', description: 'The placement, with moves grouped by member.' },
);

/** Returns the fields `spaces` and `leafCount` of the status. A data directory has no connections, so it has no placement. */
export function spacesStatusOf(
  { context, store }: Call,
  state: string,
): { readonly spaces?: SpacesSummary; readonly leafCount?: number } {
  const spaces = context.spaces();
  if (spaces === undefined || spaces.copies === null || state !== 'open') return {};
  return { spaces: summarize(spaces.placement()), leafCount: connectedLeaves(runningNodeOf(store)).length };
}

const PLACEMENT = object(
  {
    ...SHARES,
    moves: list(object({ slot: COUNT, node: ID, direction: DIRECTION, state: STATE, waitsFor: list(ID) })),
    local: object({ stored: COUNT, loaded: COUNT, guests: COUNT, fetching: COUNT, counts: table(COUNT) }),
  },
  { title: 'Placement' },
);

export const SPACES_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/spaces',
    /** A page may be empty and still have a `next`. */
    summary: "List a page of the cluster's spaces that the caller may read",
    needs: 'read',
    scope: 'spaces',
    query: {
      prefix: PREFIX,
      after: { schema: TEXT, description: 'The `next` of the previous page.' },
      limit: { schema: LIMIT, description: 'The maximum number of names.' },
    },
    answer: json(object({ names: list(TEXT), next: orNull(TEXT) })),
    codes: ['InvalidOption', 'QuorumNotReached', 'SpacesOff'],
    handle: async (call) => ({ json: await listSpaces(call) }),
  },
  {
    method: 'POST',
    path: '/v1/spaces',
    /** `copies` is `"all"` by default. */
    summary: 'Enable spaces, once per cluster',
    needs: 'admin',
    scope: 'spaces',
    query: TIMEOUT_PARAMETER,
    body: object({ 'copies?': COPIES }),
    answer: json(object({ copies: COPIES })),
    codes: ['SpacesOff', 'SpacesRefused', 'StorageReadOnly', 'Timeout'],
    handle: enable,
  },
  {
    method: 'GET',
    path: '/v1/spaces/{name}',
    /** It answers whether or not the space exists. */
    summary: 'List the members that hold a space, or are about to',
    needs: 'read',
    scope: 'spaces',
    answer: json(WHERE),
    codes: [...NAME_CODES, 'StorageReadOnly'],
    handle: (call) => ({ json: { name: call.space, ...spacesOf(call).where(call.space ?? '') } }),
  },
  {
    method: 'DELETE',
    path: '/v1/spaces/{name}',
    /** Later requests fail with `SpaceDeleted`. */
    summary: 'Delete a space for good; its name cannot be used again',
    needs: 'admin',
    scope: 'spaces',
    query: TIMEOUT_PARAMETER,
    answer: json(object({ name: TEXT, acknowledged: list(ID) })),
    codes: [...NAME_CODES, 'QuorumNotReached', 'StorageReadOnly'],
    handle: async (call) => ({
      json: { name: call.space, ...(await spacesOf(call).delete(call.space ?? '', waitOf(call))) },
    }),
  },
  {
    method: 'POST',
    path: '/v1/reauthorize',
    summary: "Make every member ask the app's `authorize` again about a user, a space, both or everything",
    needs: 'admin',
    query: TIMEOUT_PARAMETER,
    body: object({ 'user?': TEXT, 'space?': TEXT }),
    answer: json(object({ acknowledged: list(ID), missing: list(ID) })),
    codes: ['InvalidOption', 'InvalidSpace', 'SpacesOff', 'StorageReadOnly'],
    handle: async (call) => ({ json: await spacesOf(call).reauthorize({ ...call.body, ...waitOf(call) }) }),
  },
  {
    method: 'GET',
    path: '/v1/space-changes',
    /** The stream cannot be resumed. */
    summary: 'Stream the names of the spaces that change on this member',
    needs: 'read',
    scope: 'spaces',
    query: { prefix: PREFIX },
    answer: { type: 'events', events: { change: object({ name: TEXT, isDeleted: BOOLEAN }) } },
    codes: ['SpacesOff', 'StorageReadOnly'],
    handle: (call) => {
      const options = { prefix: call.query.text('prefix'), signal: call.signal() };
      return { events: eventsOf(spacesOf(call).watch(options, (name) => coversSpace(call.caller, name))) };
    },
  },
  {
    method: 'GET',
    path: '/v1/placement',
    /**
     * `members` counts each member's slots: `owned`, `ready`, `pending`, `draining`, and `alone` (no other reachable
     * member serves them). It also has each member's [`standing`](docs/reference/CLI.md#hearsay-placement),
     * `isReachable`, `weight` and `zone` (null until the member has announced itself). Each of `moves` names a `slot`, the `node` that
     * gains it (`direction: "in"`), loses it (`"out"`, `"removed"`) or has yet to adopt the number of copies
     * (`"copies"`), and the members that it `waitsFor`. `unavailableSlots` have too few reachable holders for a quorum
     * read. In `oneZoneSlots`, one zone holds a write quorum. `local` counts this member's copies.
     */
    summary: "Get each member's share of the slots, and the unfinished moves",
    needs: 'read',
    answer: json(PLACEMENT),
    codes: ['SpacesOff', 'StorageReadOnly'],
    handle: (call) => ({ json: spacesOf(call).placement() }),
  },
  {
    method: 'PUT',
    path: '/v1/placement',
    /**
     * The data moves afterwards. See
     * [changing the number of copies](docs/lan/PLACEMENT.md#change-the-number-of-copies).
     */
    summary: 'Change how many members hold each space',
    needs: 'admin',
    query: TIMEOUT_PARAMETER,
    body: object({ copies: COPIES }),
    answer: json(object({ copies: COPIES })),
    codes: ['Leaving', 'SpacesOff', 'SpacesRefused', 'StorageReadOnly', 'Timeout'],
    handle: async (call) => {
      const copies = call.body['copies'] as CopyCount;
      await spacesOf(call).setCopies(copies, waitOf(call));
      return { json: { copies } };
    },
  },
];

/** Throws `SpacesOff` on a leaf. */
export function spacesOf({ context }: Pick<Call, 'context'>): ApiSpaces {
  const spaces = context.spaces();
  if (spaces !== undefined) return spaces;
  throw new HearsayError('SpacesOff', 'This node serves no named spaces. Send the request to a member.');
}

const waitOf = ({ query, signal }: Call) => ({ timeoutMs: query.number('timeoutMs'), signal: signal() });

async function enable(call: Call): Promise<Answer> {
  const spaces = spacesOf(call);
  await spaces.enable({ copies: call.body['copies'] as CopyCount | undefined, ...waitOf(call) });
  return { json: { copies: spaces.copies } };
}

/** A user's spaces are listed right by right. Filtering a page of all spaces would reveal other names in its `next`. */
async function listSpaces(call: Call): Promise<NamesPage> {
  const { query, caller } = call;
  const spaces = spacesOf(call);
  const [prefix = '', after = ''] = [query.text('prefix'), query.text('after')];
  const limit = query.number('limit') ?? LIMIT.default;
  if (caller.mode === 'admin') return spaces.list({ prefix, after, limit });
  const names: string[] = [];
  for (const { start, isExact } of rangesOf(caller.token ?? {}, prefix)) {
    if (byBytes(start, after) <= 0 && (isExact || !after.startsWith(start))) continue;
    if (names.length === limit) return { names, next: names.at(-1) ?? null };
    const page = await spaces.list({ prefix: start, after, limit: isExact ? 1 : limit - names.length });
    names.push(...page.names.filter((name) => !isExact || name === start));
    if (!isExact && page.next !== null) return { names, next: page.next };
  }
  return { names, next: null };
}

/** One name, or all names that begin with `start`. */
interface NameRange {
  readonly start: string;
  readonly isExact: boolean;
}

/** Returns the names that the rights cover under `prefix`, as sorted ranges that do not overlap. */
function rangesOf({ spaces = [], user }: Partial<Grant>, prefix: string): NameRange[] {
  const covered = spaces.flatMap((right) =>
    right.prefix === undefined ? right.name + KEY_END : prefixesFrom([right.prefix], user),
  );
  return (bothOf(covered, [prefix]) ?? [''])
    .map((each) =>
      each.endsWith(KEY_END) ? { start: each.slice(0, -1), isExact: true } : { start: each, isExact: false },
    )
    .toSorted((a, b) => byBytes(a.start, b.start));
}

const byBytes = (a: string, b: string): number => Buffer.compare(encodeUtf8(a), encodeUtf8(b));

async function* eventsOf(changes: AsyncIterable<SpaceChange>): AsyncGenerator<ServerEvent> {
  for await (const { name, isDeleted } of changes) yield { event: 'change', data: { name, isDeleted } };
}
