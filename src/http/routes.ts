/** The table of all routes, and how a request finds its own. */
import { HearsayError } from '../../crdts/error.ts';
import { documentOf } from './openapi.ts';
import type { Target } from './request.ts';
import { json, type Route } from './route.ts';
import { CARE_ROUTES } from './routes/maintenance.ts';
import { CLUSTER_ROUTES } from './routes/cluster.ts';
import { INSPECT_ROUTES } from './routes/inspect.ts';
import { INVITATION_ROUTES } from './routes/invitations.ts';
import { KEY_ROUTES } from './routes/keys.ts';
import { NODE_ROUTES } from './routes/node.ts';

let document: Uint8Array | undefined;

const DOCUMENT_ROUTE: Route = {
  method: 'GET',
  path: '/v1/openapi.json',
  summary: 'This document',
  needs: 'nobody',
  answer: json({ type: 'object' }),
  // Strangers may ask for it as often as they like: it is a hundred kilobytes.
  handle: () => ({ shared: (document ??= Buffer.from(`${JSON.stringify(documentOf(ROUTES))}\n`)) }),
};

export const ROUTES: readonly Route[] = [
  ...KEY_ROUTES,
  ...INSPECT_ROUTES,
  ...CLUSTER_ROUTES,
  ...INVITATION_ROUTES,
  ...NODE_ROUTES,
  ...CARE_ROUTES,
  DOCUMENT_ROUTE,
];

interface Pattern {
  readonly segments: readonly string[];
  readonly route: Route;
}

const PATTERNS: readonly Pattern[] = ROUTES.map((route) => ({ segments: route.path.slice(1).split('/'), route }));

/** The other methods that a path has are for the header `allow`. */
export class MethodNotAllowed extends HearsayError {
  readonly allowed: readonly string[];

  constructor(allowed: readonly string[]) {
    super('MethodNotAllowed', `this route knows the methods ${allowed.join(', ')}`);
    this.allowed = allowed;
  }
}

/** `part`: what the path leaves open. Throws `RouteUnknown`, `MethodNotAllowed`. */
export function findRoute(method: string, { segments }: Target): { route: Route; part: string } {
  const here = PATTERNS.filter((pattern) => isMatch(pattern, segments)).map(({ route }) => route);
  if (here.length === 0) {
    const isSlash = segments[0] === 'v1' && segments[1] === 'keys' && segments.length > 3;
    const hint = isSlash ? 'a / in a key is written %2F' : '/v1/openapi.json lists the routes; try /v1/status';
    throw new HearsayError('RouteUnknown', `there is nothing at this path: ${hint}`);
  }
  // HEAD is GET without the body, which node:http leaves away by itself; of a stream nothing would be left.
  const isMet = (each: Route): boolean =>
    each.method === method ||
    (method === 'HEAD' && each.method === 'GET' && (each.answer.type === 'json' || each.answer.type === 'text'));
  const route = here.find(isMet);
  if (route === undefined) throw new MethodNotAllowed(here.map((each) => each.method));
  const part = segments[2] ?? '';
  return { route, part: route.path.endsWith('/{key}') ? keyOf(part) : part };
}

/** Whether a path is the API's, also where there is no route: what comes later has its place below /v1. */
export const isOfApi = (segments: readonly string[]): boolean =>
  segments[0] === 'v1' || PATTERNS.some((pattern) => isMatch(pattern, segments));

function isMatch({ segments: pattern }: Pattern, segments: readonly string[]): boolean {
  if (pattern.length !== segments.length) return false;
  return pattern.every((part, i) => (part.startsWith('{') ? segments[i] !== '' : part === segments[i]));
}

/**
 * The key that a segment of the path stands for. A leading `~` is dropped: it makes room for the keys that no URL can
 * hold as a segment, the empty one (`~`) and `.` and `..` (`~.`, `~..`), which clients resolve away. `~a` is `~~a`.
 */
const keyOf = (segment: string): string => (segment.startsWith('~') ? segment.slice(1) : segment);
