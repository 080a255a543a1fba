/** Creates and verifies tokens (token.ts). Both need the cluster key. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { AppClaims, SpaceRight } from '../../core/cluster/grants.ts';
import { type Revocable, USER_TOKEN_MS_MAX } from '../../core/cluster/revocations.ts';
import { isSpaceName } from '../../core/cluster/space-name.ts';
import { hex } from '../../core/protocol/terms.ts';
import { ClusterKey, parseKey } from './key.ts';
import { nodePrimitives } from './node-primitives.ts';
import {
  decodeClaims,
  encodeClaims,
  invalidToken,
  newClaims,
  parseToken,
  pskOf,
  Token,
  TOKEN_PREFIXES_MAX,
  type TokenClaims,
} from './token.ts';

/** `expiresMs` is rounded up to a whole second. Throws `InvalidToken` for invalid claims. */
export function createToken(key: ClusterKey, wanted: Omit<TokenClaims, 'id'>, id: string = randomId()): Token {
  const [claims, bytes] = newClaims({ ...wanted, id });
  return new Token(claims, bytes, secretOf(key, bytes));
}

export interface IssueOptions {
  /** The application's id of the user: 1–255 bytes of UTF-8, without control characters. It is not secret. */
  readonly user: string;
  /**
   * Key prefixes that the user may read. One that ends with an id ends there: `user:1` covers that key, `user:1/…` and
   * `user:1:…`, but not `user:10`. `read` and `write` together have up to 100. Default: none.
   */
  readonly read?: readonly string[] | undefined;
  /** Key prefixes that the user may read and write. */
  readonly write?: readonly string[] | undefined;
  /** The life of the token, at most 30 days. Default: one hour. The expiry is rounded up to a whole second. */
  readonly ttlMs?: number | undefined;
  /** The size quota, which members enforce in each space separately. Default: none. */
  readonly quotaBytes?: number | undefined;
  /**
   * Up to 100 named spaces, or prefixes of their names, such as `{ name: 'team:7', mode: 'write' }`. `keys` limits a
   * right to some key prefixes. For any other space, members ask `authorize`.
   */
  readonly spaces?: readonly SpaceRight[] | undefined;
  /** How many spaces each member creates for this user, 0–10,000. Default: 100 with `spaces`, otherwise 1,000. */
  readonly spacesMax?: number | undefined;
  /**
   * Your own claims, as a JSON object such as `{ role: 'admin' }`. Write rules get them. The user can read them but not
   * change them. They count against the token's 4,096 bytes.
   */
  readonly claims?: AppClaims | undefined;
}

const ISSUE_OPTIONS = ['user', 'read', 'write', 'ttlMs', 'quotaBytes', 'spaces', 'spacesMax', 'claims'];
const TTL_MS_DEFAULT = 3_600_000;
const USER_BYTES_MAX = 255;
const SPACE_RIGHTS_MAX = 100;
/** The nesting of an application's claims. It also stops a cycle. */
const CLAIM_LEVELS_MAX = 8;
/**
 * The defaults and the limit of `spacesMax`. There is a limit because a member reads a user's whole count for each
 * space that it creates. `listed` is for a token that lists spaces. `authorized` is for one that does not. It is
 * higher, because the app's `authorize` approves each of those spaces.
 */
export const SPACES_MAX = { listed: 100, authorized: 1_000, max: 10_000 } as const;

/**
 * Issues a token to a user. It needs only the cluster key, and stores nothing. Throws `InvalidKey`, or `InvalidToken`
 * for invalid options.
 */
export function issueToken(key: ClusterKey | string, options: IssueOptions): string {
  return issueUserToken(key instanceof ClusterKey ? key : parseKey(String(key ?? '')), options, Date.now()).text();
}

/** The token is dated after `cutoffMs`, the cutoff of the user's latest revocation. Throws `InvalidToken`. */
export function issueUserToken(key: ClusterKey, options: IssueOptions, nowMs: number, cutoffMs = -1): Token {
  checkUser(options?.user);
  const { user, read = [], write = [], ttlMs = TTL_MS_DEFAULT, quotaBytes } = options;
  // A misspelled limit would otherwise grant more than intended.
  const unknown = Object.keys(options).find((name) => !ISSUE_OPTIONS.includes(name));
  if (unknown !== undefined) throw invalidToken(`${JSON.stringify(unknown)} is not one of ${ISSUE_OPTIONS.join(', ')}`);
  if (!Array.isArray(read) || !Array.isArray(write)) throw invalidToken('read and write must be arrays of prefixes');
  if (!(typeof ttlMs === 'number' && ttlMs > 0 && ttlMs <= USER_TOKEN_MS_MAX))
    throw invalidToken('its life must be longer than 0 and at most 30 days');
  if (quotaBytes !== undefined && !(Number.isInteger(quotaBytes) && quotaBytes >= 0 && quotaBytes <= 2 ** 52))
    throw invalidToken('the quota must be a whole number of bytes, from 0 to 2^52');
  const claims = {
    mode: write.length > 0 ? 'write' : 'read',
    expiresMs: nowMs + ttlMs,
    prefixes: [...read, ...write],
    writable: write,
    user,
    issuedMs: Math.max(nowMs, cutoffMs + 1),
    ...(quotaBytes !== undefined && { quotaBytes }),
    ...spaceClaimsOf(options, read.length + write.length > 0),
    ...appClaimsOf(options),
  } as const;
  return createToken(key, claims, randomId(12));
}

/** Throws `InvalidToken`. */
function spaceClaimsOf(
  { spaces = [], spacesMax }: IssueOptions,
  hasPrefixes: boolean,
): Pick<TokenClaims, 'spaces' | 'spacesMax'> {
  if (!Array.isArray(spaces) || spaces.length > SPACE_RIGHTS_MAX)
    throw invalidToken(`spaces must be an array of at most ${SPACE_RIGHTS_MAX} rights`);
  const wrong = spaces.findIndex((right) => !isSpaceRight(right));
  if (wrong >= 0) {
    throw invalidToken(
      `spaces[${wrong}] must be { name, mode } or { prefix, mode }, with a valid space name and the mode "read" or "write". Its optional keys must be an array of one or more key prefixes`,
    );
  }
  if (spacesMax !== undefined && !(Number.isInteger(spacesMax) && spacesMax >= 0 && spacesMax <= SPACES_MAX.max))
    throw invalidToken(`spacesMax must be a whole number from 0 to ${SPACES_MAX.max}`);
  if (new Set(spaces.flatMap(({ keys = [] }: SpaceRight) => keys)).size > TOKEN_PREFIXES_MAX)
    throw invalidToken(`its spaces may have at most ${TOKEN_PREFIXES_MAX} different key prefixes`);
  if (spaces.length === 0 && spacesMax === undefined && hasPrefixes) return {};
  if (spaces.length === 0) return { spacesMax: spacesMax ?? SPACES_MAX.authorized };
  return { spaces, spacesMax: spacesMax ?? SPACES_MAX.listed };
}

/** A token without any keeps version 2, which earlier releases accept. Throws `InvalidToken`. */
function appClaimsOf({ claims = {} }: IssueOptions): Pick<TokenClaims, 'claims'> {
  if (!isPlainObject(claims) || !isJson(claims, CLAIM_LEVELS_MAX))
    throw invalidToken(`claims must be an object of JSON values, at most ${CLAIM_LEVELS_MAX} levels deep`);
  return JSON.stringify(claims) === '{}' ? {} : { claims };
}

const isPlainObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));

/** False for what JSON would change, such as a Date, a Set or NaN. An undefined property is left out. */
function isJson(value: unknown, levelsLeft: number): boolean {
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return true;
  if (levelsLeft === 0) return false;
  if (Array.isArray(value)) return value.every((item) => isJson(item, levelsLeft - 1));
  return (
    isPlainObject(value) && Object.values(value).every((item) => item === undefined || isJson(item, levelsLeft - 1))
  );
}

function isSpaceRight(right: unknown): boolean {
  const { mode, name, prefix, keys = [''], ...others } = (right ?? {}) as Record<string, unknown>;
  if ((mode !== 'read' && mode !== 'write') || Object.keys(others).length > 0) return false;
  if (!Array.isArray(keys) || keys.length === 0 || keys.length > TOKEN_PREFIXES_MAX) return false;
  if (![...keys].every((key) => typeof key === 'string' && !/\p{Surrogate}/u.test(key))) return false;
  if (prefix === undefined) return isSpaceName(name);
  return name === undefined && typeof prefix === 'string' && (isSpaceName(prefix) || /^\.{0,2}$/.test(prefix));
}

export const isUser = (user: unknown): boolean =>
  typeof user === 'string' && /^[^\p{Cc}\p{Surrogate}]+$/u.test(user) && Buffer.byteLength(user) <= USER_BYTES_MAX;

/** Throws `InvalidToken`. */
export function checkUser(user: unknown): void {
  if (isUser(user)) return;
  const text = `A user id is a string of 1–${USER_BYTES_MAX} bytes without control characters.`;
  throw new HearsayError('InvalidToken', text);
}

/** Returns the secret pre-shared key for a handshake with a leaf that presents these claims, valid or not. */
export const pskOfClaims = (key: ClusterKey, claimBytes: Uint8Array): Uint8Array =>
  pskOf(nodePrimitives, secretOf(key, claimBytes));

/** Returns the secret that a token with these claims has under `key`. */
export const secretFor = (key: ClusterKey, claims: TokenClaims): Uint8Array => secretOf(key, encodeClaims(claims));

/** Whether the token was created with `key`. Throws `InvalidToken`. */
export function isTokenOf(key: ClusterKey, text: string): boolean {
  const token = parseToken(text);
  return token.hasSecret(nodePrimitives, secretOf(key, token.claimBytes));
}

/** The inputs for checking revocation and expiry. */
export interface TokenCheck {
  /** `token` has the claims of the token with this id. */
  readonly isRevoked: (id: string, token: Revocable) => boolean;
  /** Wall-clock time. */
  readonly nowMs: number;
}

/** Verifies a bearer token, as sent in an HTTP request. Throws `InvalidToken`, `TokenExpired`, `TokenRevoked`. */
export function verifyToken(text: string, key: ClusterKey, check: TokenCheck): TokenClaims {
  const token = parseToken(text);
  if (!token.hasSecret(nodePrimitives, secretOf(key, token.claimBytes))) {
    throw invalidToken('it was not created with the key of this cluster');
  }
  const claims = decodeClaims(token.claimBytes);
  const refusal = refusalOf(claims, check);
  if (refusal !== undefined) throw refusal;
  return claims;
}

/** Returns a `TokenRevoked` or `TokenExpired` error for an authentic token, or undefined if it is still valid. */
export function refusalOf(
  token: Revocable & Pick<TokenClaims, 'expiresMs'>,
  { isRevoked, nowMs }: TokenCheck,
): HearsayError | undefined {
  const { id, expiresMs } = token;
  if (isRevoked(id, token)) return new HearsayError('TokenRevoked', `Token ${id} was revoked. Get a new one.`, { id });
  if (expiresMs === null || nowMs < expiresMs) return undefined;
  const when = new Date(expiresMs).toISOString();
  return new HearsayError('TokenExpired', `Token ${id} expired at ${when}. Get a new one.`, {
    id,
    expiresMs,
  });
}

const secretOf = (key: ClusterKey, claimBytes: Uint8Array): Uint8Array => nodePrimitives.hmac(key.tokenKey, claimBytes);

const randomId = (byteCount = 8): string => hex(nodePrimitives.randomBytes(byteCount));
