/** Cluster routes: status, membership, leaving and tokens. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { parseToken, TOKEN_MODES, type TokenMode } from '../../../platform/auth/token.ts';
import { REPORT, statusOf } from '../agreement/report.ts';
import { BACKUPS_STATUS, UNHEARD } from './backups.ts';
import { FEED_STATUS } from '../feeds/shapes.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import {
  BOOLEAN,
  COUNT,
  DEVICE_NAME,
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
import { APP_SERVER } from './app-servers.ts';
import { RECOVERY_STATUS } from './recovery.ts';
import { PROVIDER_STATUS } from './sign-in.ts';
import { SPACES_SUMMARY } from './spaces.ts';

const ROLE = oneOf('member', 'leaf');
const LINK_STATE = oneOf('hello', 'comparing', 'syncing', 'equal');
const COUNTS = table(COUNT);

const PEER = object(
  {
    state: orNull(oneOf('alive', 'suspect', 'down')),
    phi: orNull(NUMBER),
    silenceS: orNull(NUMBER),
    reason: orNull(TEXT),
    'heardBy?': list(ID),
    link: orNull(LINK_STATE),
    'failedLinks?': COUNT,
    'release?': orNull(TEXT),
    eventsToSend: orNull(COUNT),
    eventsToReceive: orNull(COUNT),
    secondsSinceEqual: orNull(NUMBER),
    'heardMs?': orNull(NUMBER),
    'seenMs?': orNull(NUMBER),
    'seenAs?': orNull(oneOf('running', 'stopped', 'vanished')),
    bytesSent: COUNT,
    bytesReceived: COUNT,
  },
  {
    title: 'Peer',
    description:
      'Another member, as seen from this node. `heardMs`: the time up to which this node has its writes. `seenMs` and `seenAs`: when any member last saw it, and its state then. `heardBy`: the members that hear it while this node does not. `failedLinks`: the links in a row that opened but carried no missing event. `release`: its release of hearsay on its last link.',
  },
);

const MEMBER = object(
  {
    node: ID,
    name: TEXT,
    role: ROLE,
    incarnation: COUNT,
    status: oneOf('joining', 'up', 'leaving', 'left', 'removed'),
    addresses: list(TEXT),
    'replacedBy?': { ...ID, description: 'The member that took its place in the restore of a lost cluster.' },
    isSelf: BOOLEAN,
    isCurrent: BOOLEAN,
    peer: orNull(PEER),
  },
  { title: 'Member' },
);

const LINK = object(
  {
    link: COUNT,
    state: LINK_STATE,
    node: orNull(ID),
    name: orNull(TEXT),
    'deviceName?': DEVICE_NAME,
    role: orNull(ROLE),
    'release?': TEXT,
    'isQuiet?': {
      type: 'boolean',
      description: 'The two members are not neighbours, and hear each other only every 25 s.',
    },
    eventsToSend: COUNT,
    eventsToReceive: COUNT,
    bytesSent: COUNT,
    bytesReceived: COUNT,
    clockSkewMs: orNull(NUMBER),
  },
  { title: 'Link' },
);

const TARGET = object({
  node: orNull(ID),
  state: oneOf('linked', 'dialling', 'waiting', 'idle'),
  sources: list(TEXT),
  addresses: list(TEXT),
  failures: COUNT,
  lastError: orNull(TEXT),
  failedAt: list(object({ address: TEXT, code: TEXT })),
  refusal: orNull(TEXT),
  nextAttemptMs: orNull(NUMBER),
});

const WARNING = object(
  { kind: TEXT, subject: TEXT, state: oneOf('warning', 'bad'), text: TEXT, todo: TEXT },
  { title: 'Warning', description: 'Something that will stop the node or its cluster. User tokens do not see it.' },
);

const FRESHNESS = object(
  {
    state: oneOf('current', 'unconfirmed', 'catching up', 'stale'),
    asOfMs: orNull(NUMBER),
    unheard: list(UNHEARD),
    switchedOff: list(ID),
    isRestSwitchedOff: BOOLEAN,
  },
  {
    title: 'Freshness',
    description:
      "Present on a member, for one space. `current` covers the members in `switchedOff` up to their shutdown. `asOfMs`: the time up to which it has every member's writes; null if it is current or the time is unknown. `unheard`: the members whose writes may be missing. `switchedOff`: the absent members that need no attention.",
  },
);

const PROGRESS = object(
  { events: COUNT, eventsTotal: COUNT, percent: COUNT },
  { description: 'Present while a connected member has events that this node lacks, as during a first sync.' },
);

const STATUS: Schema = object(
  {
    cluster: orNull(ID),
    node: ID,
    name: TEXT,
    role: ROLE,
    'release?': TEXT,
    actor: orNull(TEXT),
    fingerprint: TEXT,
    'fingerprintVersion?': COUNT,
    clock: { ...TEXT, description: 'A hash of the clock. Equal hashes mean equal clocks.' },
    actors: COUNT,
    hasResidue: BOOLEAN,
    wentBack: BOOLEAN,
    clockTrouble: orNull(object({ kind: oneOf('unset', 'set back', 'future writes'), offsetMs: orNull(NUMBER) })),
    members: list(MEMBER),
    isReturning: BOOLEAN,
    isRemoved: BOOLEAN,
    blockedBy: list(ID),
    sync: orNull(oneOf('in sync', 'catching up', 'cut off')),
    'freshness?': FRESHNESS,
    'progress?': PROGRESS,
    links: list(LINK),
    counts: COUNTS,
    state: oneOf('open', 'failed', 'closing', 'closed', 'read-only'),
    failure: orNull(object({ code: TEXT, message: TEXT, 'isRetrying?': BOOLEAN, 'space?': TEXT })),
    storage: object({ kind: TEXT, dir: orNull(TEXT), pendingBytes: COUNT }),
    listening: orNull(object({ host: TEXT, port: COUNT, 'consolePort?': COUNT })),
    isReady: BOOLEAN,
    'leaf?': object(
      {
        onlyHere: COUNT,
        savedOn: COUNT,
        offlineSinceMs: orNull(COUNT),
        'waitingFor?': { type: 'array', items: TEXT },
        'keepsLostUntilMs?': COUNT,
      },
      {
        description:
          'Present on a leaf. `onlyHere`: writes that no member is known to have. `savedOn`: members that have all writes. `offlineSinceMs`: since when no member has been connected. `waitingFor`: the members that the next write waits for. `keepsLostUntilMs`: until when the leaf keeps writes of other devices that the members have lost.',
      },
    ),
    'catchUp?': object(
      { state: oneOf('caught up', 'catching up', 'offline'), asOfMs: orNull(COUNT) },
      { description: 'Present on a leaf: whether it has what the members have, or else when it last had.' },
    ),
    'device?': object(
      { isSaved: BOOLEAN, unsent: COUNT, withheld: COUNT, refused: COUNT, uncounted: COUNT, spaces: COUNT },
      { description: 'Present on a leaf: its unsaved work in all spaces, and the number of its named spaces.' },
    ),
    'spaceLeaves?': object(
      { attached: COUNT, relayed: COUNT },
      {
        description:
          'Present while spaces are enabled: the links of leaves that sync with a space here, and those that this member relays.',
      },
    ),
    peers: object({
      targets: list(TARGET),
      dialling: COUNT,
      refusedTargets: COUNT,
      refusedAddresses: COUNT,
      refusedSightings: COUNT,
      refusedProofs: orNull(COUNTS),
      discovery: orNull({ type: 'object' }),
      swarmConnections: orNull(COUNT),
      'swarm?': object({
        dht: oneOf('connecting', 'reachable', 'unreachable'),
        hasRandomNat: BOOLEAN,
        isPublic: BOOLEAN,
      }),
      'machineAddresses?': list(TEXT),
      'outdated?': list(object({ node: orNull(ID), name: orNull(TEXT), role: oneOf('member', 'leaf') })),
      'isPaused?': BOOLEAN,
    }),
    refused: COUNTS,
    'warnings?': list(WARNING),
    'agreement?': REPORT,
    'spaces?': SPACES_SUMMARY,
    'feeds?': list(FEED_STATUS),
    'appServers?': list(APP_SERVER),
    'backups?': BACKUPS_STATUS,
    'writeRules?': {
      ...oneOf('on', 'missing'),
      description: 'Absent if the cluster has no write rules. A member that was started without them says `missing`.',
    },
    'recovery?': RECOVERY_STATUS,
    'turnedAway?': list(
      object(
        { user: TEXT, space: TEXT, atMs: NUMBER },
        {
          description:
            'A user whose device claims saved data that the cluster lacks. `space` is empty for the default space. Only mode `admin` sees it.',
        },
      ),
    ),
    'suspended?': list(
      object(
        { user: TEXT, space: TEXT, atMs: NUMBER },
        {
          description:
            'A right that was changed after the backup from which the cluster was restored. `space` is empty for all spaces. Only mode `admin` sees it.',
        },
      ),
    ),
    'stock?': object(
      { overdrawn: COUNT, unpaid: COUNT, stranded: COUNT, 'short?': COUNT, 'spaces?': list(TEXT) },
      {
        description:
          'Present on a member with something to report. It counts the stocks with an overdraft, with one that is not covered yet, and with a share of a replica that has left or was removed. `short` counts those with a shortfall. `spaces` names up to 10 of the named spaces that it includes.',
      },
    ),
    'keyRotation?': {
      ...oneOf('spreading', 'switched'),
      description: 'Present while this member accepts several cluster keys. User tokens do not see it.',
    },
    'oidc?': PROVIDER_STATUS,
    'oidcProviders?': list(PROVIDER_STATUS),
    'leafCount?': {
      ...COUNT,
      description: 'Present with `spaces`: the connected leaves. A device with several spaces is one.',
    },
  },
  { title: 'Status', description: 'The status of the node: `StoreStatus` in the library.' },
);

/** Handing over a full disk of spaces can take days. */
const LEAVE_MS_MAX = 7 * 86_400_000;

const PREFIXES: Schema = {
  ...list(TEXT),
  description: '1–100 key prefixes. The default, the empty prefix, covers all keys.',
};
const EXPIRY: Schema = {
  type: ['number', 'null'],
  description: 'Expiry time in milliseconds since 1970. The default, null, means never.',
};
const MODE = oneOf(...TOKEN_MODES);

/** routes.ts mounts it only under `/v1/spaces/{name}`. */
export const SPACE_FRESHNESS_ROUTE: Route = {
  method: 'GET',
  path: '/v1/freshness',
  /** `node` and `name` identify the holder that answered. `freshness` in `GET /v1/status` is that of the default space. */
  summary: 'Get whose writes the data may lack',
  needs: 'read',
  answer: json(object({ node: ID, name: TEXT, 'freshness?': FRESHNESS, 'progress?': PROGRESS })),
  handle: ({ store, context }) => {
    const { node, name } = context.store.status();
    const { freshness, progress } = store.status();
    return { json: { node, name, freshness, progress } };
  },
};

export const CLUSTER_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/status',
    /**
     * With a sign-in provider, `GET /v1/status` has `oidc`: the `provider`, its `keyCount`, when the keys were fetched
     * (`fetchedMs`), and the `error` of the latest fetch. With a list of providers, that is the first, and
     * `oidcProviders` has all. User tokens see neither, nor `appServers`, which lists the members that serve a web app.
     *
     * `warnings` lists [what will stop the cluster](docs/lan/OPERATIONS.md#warnings) unless somebody acts.
     *
     * `agreement`, `spaces` and `feeds` match `GET /v1/agreement`, `GET /v1/placement` and `GET /v1/feeds`. `spaces`
     * groups the moves by member and direction.
     */
    summary: 'Get the status of the node',
    needs: 'read',
    answer: json(STATUS),
    handle: (call) => ({ json: statusOf(call) }),
  },
  {
    method: 'GET',
    path: '/v1/members',
    summary: 'List current and former members, as seen from this node',
    needs: 'read',
    answer: json(object({ items: list(MEMBER) })),
    handle: ({ store }) => ({ json: { items: store.status().members } }),
  },
  {
    method: 'GET',
    path: '/v1/topology',
    /** The list is empty on a leaf. */
    summary: 'List the members that each connected member cannot reach',
    needs: 'read',
    answer: json(object({ items: list(object({ node: ID, unreachable: list(ID) })) })),
    handle: async ({ store }) => ({ json: await store.inspect().topology() }),
  },
  {
    method: 'DELETE',
    path: '/v1/members/{node}',
    summary: 'Remove a member permanently',
    needs: 'admin',
    query: {
      force: {
        schema: BOOLEAN,
        description: 'Remove the member even if it is connected, or the last reachable holder of spaces.',
      },
    },
    answer: json(object({ node: ID, status: oneOf('removed') })),
    codes: ['AgreementRefused', 'MemberAlive', 'MemberUnknown', 'RemoveSelf', 'SpacesRefused', 'StorageReadOnly'],
    handle: removeMember,
  },
  {
    method: 'POST',
    path: '/v1/leave',
    /**
     * Without `timeoutMs`, it waits [while data moves](docs/reference/CLI.md#hearsay-leave). After `LeaveFailed`, the
     * node stays a member.
     */
    summary: 'Leave the cluster: respond once the other members have all data, then stop the node',
    needs: 'admin',
    body: object({ 'timeoutMs?': integer(1, LEAVE_MS_MAX) }),
    answer: json(object({ node: ID, status: oneOf('left') })),
    codes: ['AgreementRefused', 'NoMajority', 'LeaveFailed', 'Leaving'],
    handle: leaveCluster,
  },
  {
    method: 'GET',
    path: '/v1/tokens',
    summary: 'List tokens, without their secrets',
    needs: 'admin',
    answer: json(
      object({
        items: list(
          object({
            id: TEXT,
            name: TEXT,
            mode: MODE,
            prefixes: list(TEXT),
            expiresMs: orNull(NUMBER),
            createdMs: NUMBER,
            isRevoked: BOOLEAN,
            'isEnded?': { ...BOOLEAN, description: 'Its cluster key was retired or replaced.' },
            'lacksKey?': {
              ...BOOLEAN,
              description: 'This member refuses it for lack of its key, which is not known to have ended.',
            },
          }),
        ),
      }),
    ),
    handle: ({ store }) => ({ json: { items: store.tokens() } }),
  },
  {
    method: 'POST',
    path: '/v1/tokens',
    summary: 'Create a token; only this response contains its secret',
    needs: 'admin',
    body: object({
      name: { ...TEXT, description: 'A human-readable label.' },
      mode: MODE,
      'prefixes?': PREFIXES,
      'expiresMs?': EXPIRY,
    }),
    answer: json(object({ token: TEXT, id: TEXT, name: TEXT, mode: MODE, prefixes: list(TEXT), expiresMs: EXPIRY })),
    codes: ['InvalidToken', 'KeyMissing', 'StorageReadOnly', 'TooManyTokens'],
    handle: makeToken,
  },
  {
    method: 'DELETE',
    path: '/v1/tokens/{id}',
    summary: 'Revoke a token',
    needs: 'admin',
    answer: json(object({ id: TEXT, isRevoked: BOOLEAN })),
    codes: ['InvalidToken', 'StorageReadOnly'],
    handle: revokeToken,
  },
];

async function removeMember({ store, part, query }: Call): Promise<Answer> {
  await store.remove(part, { isForced: query.flag('force') });
  return { json: { node: part, status: 'removed' } };
}

async function leaveCluster({ store, body, signal, context: { leave } }: Call): Promise<Answer> {
  if (leave === undefined) throw new HearsayError('RouteUnknown', 'This node is not in a cluster that it can leave.');
  const { node } = store.status();
  const after = await leave({ timeoutMs: body['timeoutMs'] as number | undefined, signal: signal() });
  return { json: { node, status: 'left' }, after };
}

interface TokenBody {
  readonly name: string;
  readonly mode: TokenMode;
  readonly prefixes?: readonly string[];
  readonly expiresMs?: number | null;
}

async function makeToken({ store, body }: Call): Promise<Answer> {
  const { name, mode, prefixes = [''], expiresMs = null } = body as unknown as TokenBody;
  const token = await store.createToken({ name, mode, prefixes, expiresMs });
  return { json: { token, id: parseToken(token).claims.id, name, mode, prefixes, expiresMs } };
}

async function revokeToken({ store, part }: Call): Promise<Answer> {
  await store.revokeToken(part);
  return { json: { id: part, isRevoked: true } };
}
