/** The routes that tell a caller what it may do. */
import { TOKEN_MODES } from '../../../platform/auth/token.ts';
import { writeRightsOf } from '../../../core/cluster/grants.ts';
import { type Caller, json, type Route } from '../route.ts';
import { list, NUMBER, object, oneOf, orNull, TEXT } from '../schema.ts';

const RIGHTS = object(
  {
    mode: oneOf(...TOKEN_MODES),
    prefixes: orNull(list(TEXT)),
    writable: orNull(list(TEXT)),
    'spaces?': list(object({ 'name?': TEXT, 'prefix?': TEXT, mode: oneOf('read', 'write'), 'keys?': list(TEXT) })),
    token: orNull(object({ id: TEXT, expiresMs: orNull(NUMBER) })),
  },
  { title: 'Rights', description: 'The key prefixes that the caller may read and write. Null means all keys.' },
);

function rightsOf({ mode, prefixes, token }: Caller): object {
  if (token === null) return { mode, prefixes, writable: null, token };
  const writable = writeRightsOf(token);
  const { id, expiresMs, spaces } = token;
  return {
    mode,
    prefixes: prefixes && token.prefixes,
    writable: writable.includes('') ? null : writable,
    ...(spaces && { spaces }),
    token: { id, expiresMs },
  };
}

export const RIGHTS_ROUTE: Route = {
  method: 'GET',
  path: '/v1/rights',
  summary: "Get the caller's mode and key prefixes",
  needs: 'read',
  answer: json(RIGHTS),
  handle: ({ caller }) => ({ json: rightsOf(caller) }),
};

/** It needs no holder, so any member answers. */
export const SPACE_RIGHTS_ROUTE: Route = {
  ...RIGHTS_ROUTE,
  path: '/v1/spaces/{name}/rights',
  summary: "Get the caller's mode and key prefixes in a space",
  scope: 'spaces',
  codes: ['AuthorizeFailed', 'InvalidSpace'],
  handle: ({ caller }) => ({ json: { ...rightsOf(caller), spaces: undefined } }),
};
