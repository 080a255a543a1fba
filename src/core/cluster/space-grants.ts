/**
 * What a caller may do in a named space. A user token lists spaces by name or by the prefix of their names, each with all
 * keys or some key prefixes. An `admin` token covers every space, and other listed tokens cover none. For a space that a
 * user's token does not cover, a member asks the app (src/runtime/spaces/rights/).
 *
 * The rights inside a space are an ordinary *grant* (grants.ts), so a space's replica enforces them as the default
 * space's does. A *listed* token is one in the cluster's list of tokens (tokens.ts), which has no user tokens.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { SpaceAccess } from '../protocol/space-preamble.ts';
import { type Grant, writeRightsOf } from './grants.ts';
import { coversKey, holdsAll, idPrefixes, prefixesFrom } from './prefixes.ts';

export type { SpaceAccess };

export const NO_ACCESS: SpaceAccess = { read: [], write: [], isFromApp: false };

/** Returns the rights inside the space, or null if the token does not cover it. Rights add up. */
export function grantIn(grant: Grant, space: string): Grant | null {
  if (grant.mode === 'admin') return grant;
  const rights = (grant.spaces ?? []).filter(({ name, prefix }) =>
    prefix === undefined ? space === name : coversKey(prefixesFrom([prefix], grant.user), space),
  );
  if (rights.length === 0) return null;
  const keysOf = (some: typeof rights): readonly string[] => outermost(some.flatMap(({ keys = [''] }) => keys));
  return grantWith(grant, {
    read: keysOf(rights),
    write: keysOf(rights.filter(({ mode }) => mode === 'write')),
  });
}

/** Returns the grant that a token's holder has inside the space. */
export function grantWith({ spaces: _, ...token }: Grant, access: Omit<SpaceAccess, 'isFromApp'>): Grant {
  const { read: prefixes, write: writable } = access;
  const mode = writable.length > 0 ? 'write' : 'read';
  return { ...token, mode, prefixes, writable };
}

export const accessOf = (grant: Grant): SpaceAccess => ({
  read: grant.prefixes,
  write: writeRightsOf(grant),
  isFromApp: false,
});

/** Sorts the rights, and drops those that another one contains. */
export function outermost(rights: readonly string[]): readonly string[] {
  const kept: string[] = [];
  for (const right of rights.toSorted()) if (!containsRights(kept, [right])) kept.push(right);
  return kept;
}

const containsRights = (outer: readonly string[], inner: readonly string[]): boolean =>
  inner.every((right) => outer.includes(right) || holdsAll(outer.flatMap(idPrefixes), [right]));

/** Whether `outer` allows all that `inner` does. */
export const containsAccess = (outer: Omit<SpaceAccess, 'isFromApp'>, inner: Omit<SpaceAccess, 'isFromApp'>): boolean =>
  containsRights(outer.read, inner.read) && containsRights(outer.write, inner.write);

/** Why a device does not sync a space, although it keeps it. */
export const HISTORY_LOST = {
  code: 'HistoryLost',
  message:
    'The server lacks saved work of a space, and refuses the access to it that you had. Your copy stays on this device. Ask for access again.',
} as const;

export const spaceNotCovered = (space: string, isFromApp = false): HearsayError =>
  new HearsayError(
    'NotPermitted',
    isFromApp
      ? `The app's authorize function gives the user no right to the space ${JSON.stringify(space)}.`
      : `The token does not cover the space ${JSON.stringify(space)}. Issue one that lists it in "spaces".`,
    { space },
  );
