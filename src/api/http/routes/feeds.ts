/** The routes of change feeds: listing and deleting them, and the sessions in which a consumer pulls batches. */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { abortWith } from '../../../platform/system/abort.ts';
import type { FeedGateway, FeedSession, SessionOptions } from '../../../runtime/feed/contract.ts';
import { checkScope, feedsOf, tokenRefusalOf, visibleFeeds } from '../feeds/access.ts';
import { relay } from '../feeds/relay.ts';
import { type RemoteSession, RemoteSessions, sessionEnded } from '../feeds/sessions.ts';
import { BATCH, batchJson, FEED_STATUS } from '../feeds/shapes.ts';
import { invalidRequest } from '../request.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, integer, list, object, orNull, TEXT } from '../schema.ts';

const TTL_MS = 30_000;
/** Below the 60 s after which nginx and most load balancers give up on a response. */
const WAIT_MS = integer(0, 50_000);
const CHANGES_MAX = integer(1, Number.MAX_SAFE_INTEGER);

const SESSION_ID = /^([0-9a-f]{32})[0-9a-f]{32}$/;

const OUTAGE_CODES = ['NoMajority', 'NotReady', 'OutcomeUnknown', 'QuorumNotReached', 'StorageFull', 'Timeout'];
const FEED_CODES = ['AgreementOff', 'FeedInUse', 'InvalidOption', 'StorageReadOnly', ...OUTAGE_CODES];

export const FEED_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/feeds',
    summary: 'List the change feeds and their lag',
    needs: 'read',
    answer: json(object({ items: list(FEED_STATUS) })),
    codes: ['StorageReadOnly'],
    handle: (call) => {
      feedsOf(call);
      return { json: { items: visibleFeeds(call) } };
    },
  },
  {
    method: 'DELETE',
    path: '/v1/feeds',
    summary: 'Forget a feed and its position',
    needs: 'admin',
    query: { name: { schema: TEXT, description: 'The name of the feed. Required.' } },
    answer: json(object({ name: TEXT, isDeleted: { ...BOOLEAN, description: 'False if there was no such feed.' } })),
    codes: FEED_CODES,
    handle: deleteFeed,
  },
  {
    method: 'POST',
    path: '/v1/feed-sessions',
    /**
     * It fails with `FeedInUse` if another consumer still has the feed after `waitMs`. See
     * [feed sessions](docs/backend/HTTP-API.md#feed-sessions).
     *
     * `from` can be 1 MiB long, which is just over nginx's default `client_max_body_size`.
     */
    summary: 'Become the one consumer of a feed; its first use creates it',
    needs: 'write',
    body: object({
      name: { ...TEXT, examples: ['mailer'] },
      'spaces?': { ...TEXT, description: 'The prefix of the names of the spaces. It needs mode admin.' },
      'defaultSpace?': { ...BOOLEAN, description: 'Include the default space. Default: only without `spaces`.' },
      'prefix?': { ...TEXT, description: 'The prefix of the keys.' },
      'from?': {
        type: ['string', 'null'],
        description:
          'The `position` that the consumer has stored, or null if it has none. Default: after the last ack.',
      },
      'changesMax?': { ...CHANGES_MAX, description: 'The most keys in one batch. Default: a few thousand.' },
      'ttlMs?': {
        ...integer(1_000, 600_000),
        default: TTL_MS,
        description: 'The session ends when no request for it has arrived for this long.',
      },
      'waitMs?': { ...WAIT_MS, default: 0, description: 'How long to wait while another consumer has the feed.' },
    }),
    answer: json(object({ session: TEXT, ttlMs: COUNT })),
    codes: [...FEED_CODES, 'InvalidClock', 'LeaseLost', 'PathTooLong', 'SpacesOff', 'TooManyFeeds'],
    handle: openSession,
  },
  inSession(
    {
      method: 'POST',
      path: '/v1/feed-sessions/{session}/next',
      /**
       * `batch` is null if nothing came in `waitMs`. Each session counts `sequence` from 1.
       *
       * Each change has a `type`. `set`, `delete` and `unreadable` have `space` (null for the default space), `key` and
       * `writer`, and `set` has `valueType` and [`value`](docs/backend/HTTP-API.md#values-in-json). A map with fields
       * that are not registers also has `fieldTypes`, such as `{"votes": ["counter"]}`. The others are `reset`,
       * `listing-begins`, `listing-ends` and `space-deleted`.
       */
      summary: 'Wait for the next batch; a repeated request returns the same batch',
      body: object({
        'after?': { ...COUNT, default: 0, description: 'The sequence of the last batch received.' },
        'waitMs?': { ...WAIT_MS, description: 'How long to wait for a batch. Default: half of `ttlMs`, at most 15 s.' },
        'changesMax?': { ...CHANGES_MAX, description: 'A new limit, for the batches that are not read yet.' },
      }),
      answer: json(object({ batch: orNull(BATCH) })),
      codes: ['FeedUnacknowledged'],
    },
    async (session, { body, signal }) => {
      const { after = 0, waitMs = Math.min(session.ttlMs, TTL_MS) / 2 } = body as { after?: number; waitMs?: number };
      const batch = await session.next(after, waitMs, signal(), body['changesMax'] as number | undefined);
      return { batch: batch && batchJson(batch) };
    },
  ),
  inSession(
    {
      method: 'POST',
      path: '/v1/feed-sessions/{session}/ack',
      summary: 'Acknowledge a batch and all earlier ones',
      body: object({ sequence: COUNT }),
      answer: json(object({ sequence: COUNT })),
    },
    async (session, { body }) => {
      await session.ack(body['sequence'] as number);
      return body;
    },
  ),
  inSession(
    {
      method: 'POST',
      path: '/v1/feed-sessions/{session}/renew',
      /** `heldMs` is at most 5,000. */
      summary: 'Keep a session open, and learn for how long no other consumer can get the feed',
      body: object({}),
      answer: json(object({ heldMs: { ...COUNT, description: 'Count it from before the request was sent.' } })),
    },
    async (session) => ({ heldMs: await session.renew() }),
  ),
  inSession(
    {
      method: 'DELETE',
      path: '/v1/feed-sessions/{session}',
      summary: 'End a session, which releases the feed',
      answer: json(object({})),
    },
    async (session) => {
      await session.close();
      return {};
    },
  ),
];

/** By gateway, because a member's servers and tunnels may each have their own API. */
const tables = new WeakMap<FeedGateway, RemoteSessions>();

function sessionsOf(call: Call): RemoteSessions {
  const feeds = feedsOf(call);
  const sessions = tables.get(feeds) ?? new RemoteSessions(call.store.status().node);
  tables.set(feeds, sessions);
  return sessions;
}

/** Returns a route that runs on the member that has the session. */
function inSession(
  definition: Omit<Route, 'needs' | 'handle'>,
  run: (session: RemoteSession, call: Call) => Promise<object>,
): Route {
  const route: Route = {
    ...definition,
    needs: 'write',
    codes: [...(definition.codes ?? []), 'FeedElsewhere', 'LeaseLost', 'StorageReadOnly'],
    async handle(call) {
      const sessions = sessionsOf(call);
      const [, node] = SESSION_ID.exec(call.part) ?? [];
      if (node === undefined) throw invalidRequest('Invalid session id. Get one from POST /v1/feed-sessions.');
      if (node !== sessions.node) return relay(route, call, node);
      const session = sessions.get(call.part);
      if (session === undefined) throw sessionEnded('It has expired or was closed, or its member has restarted.');
      checkScope(call.caller, session.scope);
      if (route.method !== 'DELETE') session.touch(tokenRefusalOf(call));
      return { json: await run(session, call) };
    },
  };
  return route;
}

type OpenBody = SessionOptions & { readonly name: string; readonly ttlMs?: number; readonly waitMs?: number };

async function openSession(call: Call): Promise<Answer> {
  const { name, ttlMs = TTL_MS, waitMs = 0, from, changesMax, ...scope } = call.body as unknown as OpenBody;
  const feeds = feedsOf(call);
  checkScope(call.caller, scope);
  checkExisting(call, name);
  const signal = call.signal();
  const session = await acquire(feeds, name, { ...scope, from, changesMax, signal }, waitMs);
  const refusal = tokenRefusalOf(call);
  const failure: unknown = signal.aborted ? signal.reason : refusal();
  if (failure === undefined) return { json: { session: sessionsOf(call).add(session, scope, ttlMs, refusal), ttlMs } };
  await session.close();
  throw failure;
}

/** Tries without a wait first, so that an outage is not reported as `FeedInUse`. */
async function acquire(
  feeds: FeedGateway,
  name: string,
  options: SessionOptions,
  waitMs: number,
): Promise<FeedSession> {
  const stop = new AbortController();
  const stopListening = abortWith(stop, options.signal);
  let timer: NodeJS.Timeout | undefined;
  try {
    return await feeds.open(name, { ...options, ifAvailable: true, signal: stop.signal });
  } catch (error) {
    if (waitMs === 0 || !hasCode(error, ['FeedInUse'])) throw error;
    timer = setTimeout(() => stop.abort(error), waitMs);
    return await feeds.open(name, { ...options, signal: stop.signal });
  } finally {
    clearTimeout(timer);
    stopListening();
  }
}

async function deleteFeed(call: Call): Promise<Answer> {
  const name = call.query.text('name');
  if (name === undefined) throw invalidRequest(`The query needs 'name': the name of the feed.`);
  checkExisting(call, name);
  return { json: { name, isDeleted: await feedsOf(call).delete(name) } };
}

/** Throws `NotPermitted` if the name belongs to a feed that the caller does not cover. */
function checkExisting(call: Call, name: string): void {
  for (const feed of feedsOf(call).list()) if (feed.name === name) checkScope(call.caller, feed);
}
