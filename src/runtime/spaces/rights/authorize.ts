/** The option `authorize`: its public types, and the check of what it returns. */
import type { AppClaims } from '../../../core/cluster/grants.ts';
import { outermost, type SpaceAccess } from '../../../core/cluster/space-grants.ts';
import { TOKEN_PREFIXES_MAX } from '../../../platform/auth/token.ts';

export interface AuthorizeRequest {
  readonly user: string;
  /** The app's own claims in the user's token. Empty if it has none. */
  readonly claims: AppClaims;
  readonly space: string;
  /** Aborted when the member stops waiting for the answer. */
  readonly signal: AbortSignal;
}

/** A right to all keys, a right to some key prefixes, or no right. `write` includes reading. */
export type Authorization =
  | 'read'
  | 'write'
  | { readonly read?: readonly string[] | undefined; readonly write?: readonly string[] | undefined }
  | false
  | null
  | undefined
  | void;

/** Says what a user may do in a space. If it throws or hangs, the user is refused for now and keeps their data. */
export type Authorize = (request: AuthorizeRequest) => Authorization | PromiseLike<Authorization>;

export interface ReauthorizeOptions {
  /** Default: all users. */
  readonly user?: string | undefined;
  /** Default: all spaces. */
  readonly space?: string | undefined;
}

/** The size of the key prefixes in one answer. A relay sends them twice in a header of 16 kB, with the token's claims. */
const PREFIX_BYTES_MAX = 2_048;

/** Throws a `TypeError` for anything but an `Authorization`, because a mistake in the app must not take a right away. */
export function accessFrom(answer: unknown): SpaceAccess {
  const lists = answer === 'read' || answer === 'write' ? { [answer]: [''] } : answer === false ? {} : (answer ?? {});
  const { read = [], write = [], ...others } = lists as Record<string, unknown>;
  const isPlain = Object.getPrototypeOf(lists) === Object.prototype && Object.keys(others).length === 0;
  if (!isPlain || !isTexts(read) || !isTexts(write))
    throw new TypeError(
      "authorize must return 'read', 'write', { read, write } with arrays of key prefixes, or nothing.",
    );
  const all = [...new Set([...read, ...write])];
  if (all.length > TOKEN_PREFIXES_MAX || Buffer.byteLength(all.join('')) > PREFIX_BYTES_MAX)
    throw new TypeError(`authorize may return ${TOKEN_PREFIXES_MAX} prefixes, of ${PREFIX_BYTES_MAX} bytes in total.`);
  return { read: outermost(all), write: outermost(write), isFromApp: true };
}

const isTexts = (list: unknown): list is readonly string[] =>
  Array.isArray(list) && [...list].every((each) => typeof each === 'string' && !/\p{Surrogate}/u.test(each));
