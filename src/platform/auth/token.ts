/**
 * Tokens authenticate leaves, which do not hold the cluster key, and remote clients of the HTTP API. A token grants
 * read or write access under some key prefixes. It can expire and can be revoked by its id. An `admin` token also
 * allows store-wide and cluster operations over HTTP; for a leaf, it acts as a write token.
 *
 * A token consists of its *claims*, which say what it grants, and a *secret*:
 *
 *     text    `ht1_` + base64url(claims ‖ secret)
 *     claims  version (1) · id (8 bytes) · mode (0 read, 1 write, 2 admin) · expiry (in s, 0 for never) ·
 *             number of prefixes · the sorted prefixes
 *     secret  HMAC-SHA256(token key, claims); the token key is derived from the cluster key (key.ts)
 *
 * A *user token* has version 2. It names a user, always expires, and is never `admin`. Its id has 12 bytes, so an id
 * alone shows that its revocation may expire. Its claims continue after the prefixes:
 *
 *     one byte per prefix (1 if it is writable) · user · issue time (in ms) · quota (in bytes plus 1, 0 for none) ·
 *     number of spaces · per space: flags (1 writable, 2 a name prefix, 4 limited), the name, and if it is limited its
 *     number of key prefixes and those · if there are any spaces, `spacesMax`
 *
 * A user token may have no prefixes. If it has `spacesMax` but no spaces, it lists the empty name, which no space has.
 * One with the application's own claims has version 3, and ends with those as JSON text. A right to a space is
 * *limited* if it has `keys`. A token with such a right has version 4, with or without the application's claims, so
 * that earlier releases refuse it.
 *
 * The text always begins with `ht1_`, so a node that does not know a version reports that as
 * the reason for its refusal.
 *
 * A member can derive any token's secret from its claims, so verifying a token needs no stored state except
 * revocations. Changing a claim invalidates the secret. The claims are public: a leaf sends them before it proves that
 * it knows the secret.
 *
 * This file has what a token's holder needs, and also runs in web pages. Members create and verify tokens in issuer.ts.
 *
 * Known weakness: a token's holder knows the same secret as the members, and can impersonate a member to another leaf
 * that uses *the same* token. Give each leaf its own token.
 *
 * Source for using a MAC of the claims as the secret: Birgisson et al., *Macaroons* (2014), without the chaining.
 */
import { concat, decodeUtf8, Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { AppClaims, SpaceRight } from '../../core/cluster/grants.ts';
import { hex, unhex } from '../../core/protocol/terms.ts';
import { fromBase64Url, toBase64Url } from '../system/base64.ts';
import { hide } from './hide.ts';
import { isJwt } from './jwt.ts';
import type { Primitives } from './primitives.ts';

/** A token encodes its mode as the index in this list, so the order must not change. */
export const TOKEN_MODES = ['read', 'write', 'admin'] as const;
export type TokenMode = (typeof TOKEN_MODES)[number];

export interface TokenClaims {
  /** 16 hexadecimal digits, or 24 for a user token. */
  readonly id: string;
  /** Each mode includes the earlier ones in `TOKEN_MODES`. */
  readonly mode: TokenMode;
  /** Wall-clock expiry time, a whole number of seconds in ms. Null if the token never expires. */
  readonly expiresMs: number | null;
  /** Up to 100 sorted, distinct key prefixes that may be read in the default space. The empty prefix covers all keys. */
  readonly prefixes: readonly string[];
  /** The prefixes that may be written, a subset of `prefixes`. If absent, `mode` applies to all of `prefixes`. */
  readonly writable?: readonly string[];
  /** The application's id of the user who holds the token. */
  readonly user?: string;
  /** When the token was issued, as wall-clock time. Every user token has it. */
  readonly issuedMs?: number;
  /** The size quota of the token's holder. */
  readonly quotaBytes?: number;
  /** The named spaces that the token covers. Absent if there are none. */
  readonly spaces?: readonly SpaceRight[];
  /** How many spaces each member creates for the user. Always present with `spaces`. */
  readonly spacesMax?: number;
  /** The application's own claims. Absent if there are none. */
  readonly claims?: AppClaims;
}

/** The same as the limit on a leaf's interests. Each prefix is checked for every record. */
export const TOKEN_PREFIXES_MAX = 100;

/** The size limit of the encoded claims. It bounds unauthenticated input and keeps a token short enough to paste. */
export const CLAIMS_BYTES_MAX = 4096;

export const SECRET_BYTES = 32;
const PREFIX = 'ht1_';
const TEXT_CHARS_MAX = PREFIX.length + Math.ceil(((CLAIMS_BYTES_MAX + SECRET_BYTES) * 4) / 3);
/** The year 9999, in s. */
const EXPIRY_S_MAX = 253_402_300_799;

const NO_SALT = new Uint8Array(0);
const encoder = new TextEncoder();

export class Token {
  readonly claims: TokenClaims;
  /** The encoded claims, as sent to a member. */
  readonly claimBytes: Uint8Array;
  readonly #secret: Uint8Array;

  constructor(claims: TokenClaims, claimBytes: Uint8Array, secret: Uint8Array) {
    this.claims = claims;
    this.claimBytes = claimBytes;
    this.#secret = secret;
    hide(this, 'Token');
  }

  /** Returns the token as text, including its secret. */
  text(): string {
    return PREFIX + toBase64Url(concat([this.claimBytes, this.#secret]));
  }

  /** Returns the leaf's pre-shared key for the handshake. Secret. */
  sealPsk(primitives: Primitives): Uint8Array {
    return pskOf(primitives, this.#secret);
  }

  /** Compares in constant time. */
  hasSecret(primitives: Primitives, secret: Uint8Array): boolean {
    return primitives.isEqual(this.#secret, secret);
  }

  toJSON(): string {
    return `Token(${this.claims.id}, hidden)`;
  }
}

/** Ignores surrounding whitespace. Throws `InvalidToken`, which never quotes the input. Does not verify the secret. */
export function parseToken(text: string): Token {
  const trimmed = text.trim();
  if (trimmed.startsWith('hk1_')) {
    throw invalidToken('this is a cluster key. A leaf needs a token from "hearsay token create"');
  }
  if (isJwt(trimmed))
    throw invalidToken('this is a JWT. Exchange it at /v1/sign-in, or pass a function that returns it');
  if (!trimmed.startsWith(PREFIX)) throw invalidToken(`it does not begin with ${PREFIX}`);
  if (trimmed.length > TEXT_CHARS_MAX) throw invalidToken('it is too long');
  const bytes = fromBase64Url(trimmed.slice(PREFIX.length));
  if (bytes === undefined) throw invalidToken('it is truncated or has extra text');
  const at = Math.max(0, bytes.length - SECRET_BYTES);
  const claimBytes = bytes.slice(0, at);
  return new Token(parseClaims(claimBytes), claimBytes, bytes.slice(at));
}

/** Derives the handshake's pre-shared key from a token's secret. */
export const pskOf = (primitives: Primitives, secret: Uint8Array): Uint8Array =>
  primitives.hkdf(secret, NO_SALT, 'hearsay seal 1', 32);

/**
 * Returns the claims of a new token and their encoding. `expiresMs` is rounded up to a whole second. Throws
 * `InvalidToken` for invalid claims.
 */
export function newClaims(wanted: TokenClaims): [TokenClaims, Uint8Array] {
  const { id, mode, expiresMs } = wanted;
  const prefixes = [...new Set(wanted.prefixes)].toSorted();
  const expiresS = expiresMs === null ? 0 : Math.ceil(expiresMs / 1000);
  const isNew =
    (wanted.writable ?? wanted.issuedMs ?? wanted.quotaBytes ?? wanted.spaces ?? wanted.claims) !== undefined;
  // Version 1 cannot hold these claims, and would grant more without them.
  if (isNew && wanted.user === undefined) throw invalidToken('these claims need a user');
  const idDigits = wanted.user === undefined ? 16 : 24;
  const wrong =
    (id.length === idDigits && /^[0-9a-f]+$/.test(id) ? undefined : `the id must be ${idDigits} hexadecimal digits`) ??
    wrongWith({ mode, expiresS, prefixes }, wanted.spacesMax ?? wanted.spaces?.[0]) ??
    (expiresMs !== null && expiresS === 0 ? 'the expiry is out of range' : undefined);
  if (wrong !== undefined) throw invalidToken(wrong);
  const bytes = encodeClaims({ ...wanted, expiresMs: expiresS * 1000, prefixes });
  if (bytes.length > CLAIMS_BYTES_MAX) {
    throw invalidToken(
      `the prefixes, names and claims are too long (${bytes.length} bytes, limit ${CLAIMS_BYTES_MAX})`,
    );
  }
  return [decodeClaims(bytes), bytes];
}

/** Throws `InvalidToken` for anything that `encodeClaims` would not produce. */
export function decodeClaims(bytes: Uint8Array): TokenClaims {
  const claims = parseClaims(bytes);
  // Require the canonical encoding, so that a revoked token cannot be reused in another encoding.
  if (!isSame(encodeClaims(claims), bytes)) throw invalidToken('its claims are corrupt');
  return claims;
}

/** Does not check that the encoding is canonical. Members do that, so a web page needs no encoder. */
function parseClaims(bytes: Uint8Array): TokenClaims {
  const reader = new Reader(bytes);
  try {
    const claims = readClaims(reader);
    if (reader.done) return claims;
  } catch (error) {
    if (error instanceof HearsayError && error.code === 'InvalidToken') throw error;
  }
  throw invalidToken('its claims are corrupt');
}

function readClaims(reader: Reader): TokenClaims {
  const version = reader.byte();
  if (version < 1 || version > 4) throw invalidToken(`it has version ${version}, but this node supports 1 to 4`);
  const id = hex(reader.bytes(version === 1 ? 8 : 12));
  const mode = TOKEN_MODES[reader.byte()] ?? 'none';
  const expiresS = reader.varint();
  const prefixes = readTexts(reader);
  const ofUser = version === 1 ? undefined : readUserClaims(reader, prefixes);
  if (
    mode === 'none' ||
    wrongWith({ mode, expiresS, prefixes }, ofUser?.spacesMax) !== undefined ||
    (ofUser && (expiresS === 0 || mode !== (ofUser.writable.length > 0 ? 'write' : 'read')))
  )
    throw invalidToken('its claims are invalid');
  return {
    id,
    mode,
    expiresMs: expiresS === 0 ? null : expiresS * 1000,
    prefixes,
    ...ofUser,
    ...((version === 3 || (version === 4 && !reader.done)) && { claims: readAppClaims(reader) }),
  };
}

const readTexts = (reader: Reader): string[] => Array.from({ length: reader.byte() }, () => decodeUtf8(reader.blob()));

/** The result is frozen, because every rule on a link gets the same object. */
function readAppClaims(reader: Reader): AppClaims {
  const text = decodeUtf8(reader.blob());
  if (!text.startsWith('{')) throw invalidToken('its claims are invalid');
  return JSON.parse(text, (_, value: unknown) => Object.freeze(value)) as AppClaims;
}

type UserClaims = Partial<TokenClaims> & { readonly writable: readonly string[] };

function readUserClaims(reader: Reader, prefixes: readonly string[]): UserClaims {
  const writable = prefixes.filter(() => reader.byte() === 1);
  const user = decodeUtf8(reader.blob());
  const issuedMs = reader.varint();
  const quotaBytes = reader.varint() - 1;
  const spaces = Array.from({ length: reader.byte() }, () => {
    const flags = reader.byte();
    return {
      mode: TOKEN_MODES[flags & 1],
      [flags & 2 ? 'prefix' : 'name']: decodeUtf8(reader.blob()),
      ...(flags & 4 && { keys: readTexts(reader) }),
    } as unknown as SpaceRight;
  });
  return {
    writable,
    user,
    issuedMs,
    ...(quotaBytes >= 0 && { quotaBytes }),
    ...(spaces.some(({ name }) => name !== '') && { spaces }),
    ...(spaces.length > 0 && { spacesMax: reader.varint() }),
  };
}

/** The inverse of `decodeClaims`. */
export function encodeClaims(claims: TokenClaims): Uint8Array {
  const { id, mode, expiresMs, prefixes, writable = [], user, issuedMs = 0, quotaBytes = -1 } = claims;
  const { spaces = claims.spacesMax === undefined ? [] : [{ name: '', mode: 'read' } as SpaceRight] } = claims;
  const writer = new Writer();
  writer.byte(user === undefined ? 1 : spaces.some(({ keys }) => keys) ? 4 : claims.claims === undefined ? 2 : 3);
  writer.bytes(unhex(id));
  writer.byte(TOKEN_MODES.indexOf(mode));
  writer.varint((expiresMs ?? 0) / 1000);
  writer.byte(prefixes.length);
  for (const prefix of prefixes) writer.blob(encoder.encode(prefix));
  if (user !== undefined) {
    for (const prefix of prefixes) writer.byte(writable.includes(prefix) ? 1 : 0);
    writer.blob(encoder.encode(user));
    writer.varint(issuedMs);
    writer.varint(quotaBytes + 1);
    writer.byte(spaces.length);
    for (const right of spaces) {
      writer.byte((right.mode === 'write' ? 1 : 0) + (right.prefix === undefined ? 0 : 2) + (right.keys ? 4 : 0));
      writer.blob(encoder.encode(right.prefix ?? right.name));
      if (right.keys) writer.byte(right.keys.length);
      for (const prefix of right.keys ?? []) writer.blob(encoder.encode(prefix));
    }
    if (spaces.length > 0) writer.varint(claims.spacesMax ?? 0);
    if (claims.claims !== undefined) writer.blob(encoder.encode(JSON.stringify(claims.claims)));
  }
  return writer.finish();
}

interface Raw {
  readonly mode: TokenMode;
  readonly expiresS: number;
  readonly prefixes: readonly string[];
}

/** `forSpaces` is defined if the token may be used in named spaces. It then needs no prefix. */
function wrongWith({ mode, expiresS, prefixes }: Raw, forSpaces: unknown): string | undefined {
  if (!TOKEN_MODES.includes(mode)) return `the mode must be one of ${TOKEN_MODES.join(', ')}`;
  if (!Number.isInteger(expiresS) || expiresS < 0 || expiresS > EXPIRY_S_MAX) return 'the expiry is out of range';
  if ((prefixes.length === 0 && forSpaces === undefined) || prefixes.length > TOKEN_PREFIXES_MAX)
    return `it needs 1–${TOKEN_PREFIXES_MAX} prefixes`;
  if (prefixes.some((prefix) => !isWellFormed(prefix))) return 'prefixes must be valid Unicode';
  if (prefixes.some((prefix, i) => i > 0 && prefix <= (prefixes[i - 1] as string))) return 'prefixes must be sorted';
  if (mode === 'admin' && prefixes[0] !== '') return 'an admin token must cover all keys';
  return undefined;
}

const isWellFormed = (text: string): boolean => typeof text === 'string' && !/\p{Surrogate}/u.test(text);

const isSame = (a: Uint8Array, b: Uint8Array): boolean => a.length === b.length && a.every((byte, i) => byte === b[i]);

export const invalidToken = (what: string): HearsayError => new HearsayError('InvalidToken', `Invalid token: ${what}.`);
