/**
 * What a token allows in a named space. A user token lists its spaces by name or by the prefix of their names, and each
 * right covers all keys of a space. An `admin` token covers every space, and other listed tokens cover none.
 *
 * The rights inside a space are an ordinary grant, so a space's replica enforces them as the default space's does.
 */
import { HearsayError } from '../../../crdts/error.ts';
import type { Grant } from './grants.ts';

/** Returns the rights inside the space, or null if the token does not cover it. Rights add up. */
export function grantIn(grant: Grant, space: string): Grant | null {
  if (grant.mode === 'admin') return grant;
  const rights = (grant.spaces ?? []).filter(({ name, prefix }) =>
    prefix === undefined ? space === name : space.startsWith(prefix),
  );
  if (rights.length === 0) return null;
  const isWritable = rights.some(({ mode }) => mode === 'write');
  return { ...grant, mode: isWritable ? 'write' : 'read', prefixes: [''], writable: isWritable ? [''] : [] };
}

export const spaceNotCovered = (space: string): HearsayError =>
  new HearsayError(
    'NotPermitted',
    `The token does not cover the space ${JSON.stringify(space)}. Issue one that lists it in "spaces".`,
    { space },
  );
