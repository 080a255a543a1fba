/** The route table, and route lookup. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { documentOf } from './openapi.ts';
import type { Target } from './request.ts';
import { json, type Route } from './route.ts';
import { AGREED_ROUTES } from './routes/agreed.ts';
import { AGREEMENT_ROUTES } from './routes/agreement.ts';
import { GATEWAY_ROUTES } from './routes/agreement-gateway.ts';
import { BACKUP_ROUTES, forUsers, MAINTENANCE_ROUTES, NODE_BACKUP_ROUTES } from './routes/maintenance.ts';
import { BATCH_ROUTE } from './routes/batch.ts';
import { HISTORY_ROUTES, withBackup } from './routes/backups.ts';
import { CALL_ROUTE } from './routes/call.ts';
import { CLUSTER_ROUTES, SPACE_FRESHNESS_ROUTE } from './routes/cluster.ts';
import { CLUSTER_KEY_ROUTES } from './routes/cluster-key.ts';
import { FEED_ROUTES } from './routes/feeds.ts';
import { FILE_ROUTES } from './routes/files.ts';
import { INSPECT_ROUTES } from './routes/inspect.ts';
import { INVITATION_ROUTES } from './routes/invitations.ts';
import { KEY_ROUTES } from './routes/keys.ts';
import { LEAF_ROUTES } from './routes/leaves.ts';
import { MOVE_ROUTE } from './routes/move.ts';
import { NODE_ROUTES } from './routes/node.ts';
import { RECOVERY_ROUTES } from './routes/recovery.ts';
import { RIGHTS_ROUTE, SPACE_RIGHTS_ROUTE } from './routes/rights.ts';
import { afterFirstSync } from './first-sync.ts';
import { agreedInSpace, inSpace, SPACES_ROUTES } from './routes/spaces.ts';
import { SPACE_USAGE_ROUTE, USAGE_ROUTES } from './routes/usage.ts';
import { RESOLVE_ROUTE } from './routes/resolve.ts';
import { SIGN_IN_ROUTE } from './routes/sign-in.ts';
import { ROW_ROUTES } from './routes/rows.ts';
import { SCHEMA_ROUTES } from './routes/schema.ts';
import { STOCK_ROUTES } from './routes/stocks.ts';
import { USER_TOKEN_ROUTES } from './routes/user-tokens.ts';

let document: Uint8Array | undefined;

const DOCUMENT_ROUTE: Route = {
  method: 'GET',
  path: '/v1/openapi.json',
  summary: 'Get this OpenAPI document',
  needs: 'nobody',
  answer: json({ type: 'object' }),
  // Cached, because the route is public and the document is about 200 kB.
  handle: () => ({ shared: (document ??= Buffer.from(`${JSON.stringify(documentOf(ROUTES))}\n`)) }),
};

const VALUE_ROUTES = [...KEY_ROUTES, RESOLVE_ROUTE, ...ROW_ROUTES, ...STOCK_ROUTES, BATCH_ROUTE, ...FILE_ROUTES];

/** The routes that every named space has too. */
const DATA_ROUTES = [
  ...VALUE_ROUTES,
  ...INSPECT_ROUTES,
  ...MAINTENANCE_ROUTES.map(forUsers),
  ...BACKUP_ROUTES,
  ...HISTORY_ROUTES,
].map(withBackup);

export const ROUTES: readonly Route[] = [
  ...VALUE_ROUTES.map(afterFirstSync),
  ...AGREED_ROUTES,
  ...AGREEMENT_ROUTES,
  ...GATEWAY_ROUTES,
  ...INSPECT_ROUTES,
  ...CLUSTER_ROUTES,
  ...SCHEMA_ROUTES,
  RIGHTS_ROUTE,
  ...USAGE_ROUTES,
  ...USER_TOKEN_ROUTES,
  ...CLUSTER_KEY_ROUTES,
  SIGN_IN_ROUTE,
  ...INVITATION_ROUTES,
  CALL_ROUTE,
  ...LEAF_ROUTES,
  ...NODE_ROUTES,
  ...MAINTENANCE_ROUTES,
  ...NODE_BACKUP_ROUTES,
  ...RECOVERY_ROUTES,
  ...HISTORY_ROUTES,
  ...SPACES_ROUTES,
  ...FEED_ROUTES,
  ...DATA_ROUTES.map(inSpace),
  inSpace(SPACE_USAGE_ROUTE),
  inSpace(SPACE_FRESHNESS_ROUTE),
  SPACE_RIGHTS_ROUTE,
  ...[...AGREED_ROUTES, ...GATEWAY_ROUTES].map(agreedInSpace),
  inSpace(MOVE_ROUTE),
  DOCUMENT_ROUTE,
].map(withBackup);

interface Pattern {
  readonly segments: readonly string[];
  readonly route: Route;
}

const PATTERNS: readonly Pattern[] = ROUTES.map((route) => ({ segments: route.path.slice(1).split('/'), route }));

/** The patterns by their second segment, which is never a parameter. */
const PATTERNS_BY_SEGMENT = new Map(
  PATTERNS.map(({ segments: [, second] }) => [second, PATTERNS.filter(({ segments }) => segments[1] === second)]),
);

/** Carries the path's methods for the `allow` header. */
export class MethodNotAllowed extends HearsayError {
  readonly allowed: readonly string[];

  constructor(allowed: readonly string[]) {
    super('MethodNotAllowed', `Method not allowed. This route accepts ${allowed.join(', ')}.`);
    this.allowed = allowed;
  }
}

export interface Found {
  readonly route: Route;
  /** The path parameter `{name}`. */
  readonly space: string | undefined;
  /** The other path parameter. */
  readonly part: string;
}

/** Throws `RouteUnknown`, `MethodNotAllowed`. */
export function findRoute(method: string, { segments }: Target): Found {
  const here = (PATTERNS_BY_SEGMENT.get(segments[1]) ?? [])
    .filter((pattern) => isMatch(pattern, segments))
    .map(({ route }) => route);
  if (here.length === 0) throw unknown('See /v1/openapi.json for all routes, or try /v1/status.');
  // HEAD runs the GET route, and node:http omits the body. That would be useless for a stream.
  const isMet = (each: Route): boolean =>
    each.method === method || (method === 'HEAD' && each.method === 'GET' && hasHead(each));
  const route = here.find(isMet);
  if (route === undefined) throw new MethodNotAllowed(here.map((each) => each.method));
  const space = route.scope === undefined ? undefined : segments[2];
  const rest = segments.slice(space === undefined ? 2 : 4);
  return { route, space, part: route.path.endsWith('/{key}') ? keyOf(rest) : (rest[0] ?? '') };
}

const hasHead = ({ answer }: Route): boolean =>
  answer.type === 'bytes' ? answer.hasRanges === true : answer.type !== 'events';

const unknown = (hint: string): HearsayError => new HearsayError('RouteUnknown', `No route matches this path. ${hint}`);

/** Returns true if the path belongs to the API. All of /v1 is reserved for future routes. */
export const isOfApi = (segments: readonly string[]): boolean =>
  segments[0] === 'v1' || PATTERNS.some((pattern) => isMatch(pattern, segments));

function isMatch({ segments: pattern }: Pattern, segments: readonly string[]): boolean {
  // A key takes the rest of the path, so no route can have a segment after its key.
  const hasSlashes = segments.length > pattern.length && pattern.at(-1) === '{key}';
  if (pattern.length !== segments.length && !hasSlashes) return false;
  return pattern.every((part, i) =>
    part.startsWith('{') ? segments[i] !== '' || (hasSlashes && part === '{key}') : part === segments[i],
  );
}

/**
 * Returns the key for the rest of a path. A leading `~` is dropped. This escapes the keys that cannot be a URL segment: the
 * empty key (`~`), and `.` and `..` (`~.`, `~..`), which clients normalise away. The key `~a` is written `~~a`.
 *
 * Every slash is part of the key. `a/../b` is refused, because a client or proxy may or may not change it to `b`.
 */
function keyOf(segments: readonly string[]): string {
  if (segments.length > 1 && segments.some((segment) => segment === '.' || segment === '..'))
    throw unknown('If a key has . or .. between slashes, write each / as %2F.');
  const text = segments.join('/');
  return text.startsWith('~') ? text.slice(1) : text;
}
