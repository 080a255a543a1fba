/**
 * Tokens: what a leaf proves instead of the cluster key, and what a client of the HTTP API shows that is on another machine.
 * A token lets one app read, or read and write, what is under some prefixes, until some time, and can be revoked by its id.
 * One for `admin` may besides do over HTTP what concerns the whole store or cluster; for a leaf it is one for writing.
 *
 *     text    `ht1_` + base64url(claims ‖ secret)
 *     claims  version 1 · id, 8 bytes · 0 read, 1 write, 2 admin · expiry in s, 0 for never · count · prefixes in order
 *     secret  HMAC-SHA256(token key of the cluster, claims)
 *
 * So a member knows the secret of every token from its claims alone: nothing is stored to make one, only to revoke one.
 * Whoever changes a claim has no secret for it. The claims are no secret: a leaf shows them before it proves the token.
 *
 * Here is what its bearer needs, also in a web page. Members make and check tokens in issuer.ts.
 *
 * Known weakness: who holds a token knows what members know of it, and can play a member towards another leaf that uses
 * *the same* token. One token for each leaf.
 *
 * The idea of a secret that is a MAC of what it stands for: Birgisson et al., *Macaroons* (2014), without the chain.
 */
import { concat, decodeUtf8, Reader, Writer } from '../../crdts/bytes.ts';
import { HearsayError } from '../../crdts/error.ts';
import { hex, unhex } from '../protocol/terms.ts';
import { fromBase64Url, toBase64Url } from '../system/base64url.ts';
import { hide } from './hide.ts';
import type { Primitives } from './primitives.ts';

export const TOKEN_MODES = ['read', 'write', 'admin'] as const;
export type TokenMode = (typeof TOKEN_MODES)[number];

export interface TokenClaims {
  /** 16 hexadecimal digits. */
  readonly id: string;
  /** Each may what those before it may. */
  readonly mode: TokenMode;
  /** Wall time, whole seconds; null: it does not expire. */
  readonly expiresMs: number | null;
  /** 1–100, sorted, each once; the empty prefix is everything. */
  readonly prefixes: readonly string[];
}

/** As many as a leaf may have interests; each is looked at for every record. */
export const TOKEN_PREFIXES_MAX = 100;

/** All claims together: what a stranger may send before it has proven anything, and what a person can still paste. */
export const CLAIMS_BYTES_MAX = 4096;

const VERSION = 1;
const ID_BYTES = 8;
const SECRET_BYTES = 32;
const PREFIX = 'ht1_';
const TEXT_CHARS_MAX = PREFIX.length + Math.ceil(((CLAIMS_BYTES_MAX + SECRET_BYTES) * 4) / 3);
/** The year 9999, in s. */
const EXPIRY_S_MAX = 253_402_300_799;

const NO_SALT = new Uint8Array(0);
const encoder = new TextEncoder();

export class Token {
  readonly claims: TokenClaims;
  /** As they are shown to a member. */
  readonly claimBytes: Uint8Array;
  readonly #secret: Uint8Array;

  constructor(claims: TokenClaims, claimBytes: Uint8Array, secret: Uint8Array) {
    this.claims = claims;
    this.claimBytes = claimBytes;
    this.#secret = secret;
    hide(this, 'Token');
  }

  /** The token itself, secret and all. */
  text(): string {
    return PREFIX + toBase64Url(concat([this.claimBytes, this.#secret]));
  }

  /** What the leaf mixes into its handshake. Secret. */
  sealPsk(primitives: Primitives): Uint8Array {
    return pskOf(primitives, this.#secret);
  }

  /** In a time that does not tell how nearly. */
  hasSecret(primitives: Primitives, secret: Uint8Array): boolean {
    return primitives.isEqual(this.#secret, secret);
  }

  toJSON(): string {
    return `Token(${this.claims.id}, hidden)`;
  }
}

/** White space around it is ignored. Throws `InvalidToken`, which never quotes it. Does not tell whether a cluster accepts it. */
export function parseToken(text: string): Token {
  const trimmed = text.trim();
  if (trimmed.startsWith('hk1_')) {
    throw invalidToken('this is the key of a cluster: a leaf needs a token, made by "hearsay token create"');
  }
  if (!trimmed.startsWith(PREFIX)) throw invalidToken(`it does not begin with ${PREFIX}`);
  if (trimmed.length > TEXT_CHARS_MAX) throw invalidToken('it is too long');
  const bytes = fromBase64Url(trimmed.slice(PREFIX.length));
  if (bytes === undefined) throw invalidToken('it was cut, or something was added');
  const at = Math.max(0, bytes.length - SECRET_BYTES);
  const claimBytes = bytes.slice(0, at);
  return new Token(decodeClaims(claimBytes), claimBytes, bytes.slice(at));
}

/** What both sides of a handshake with a token mix in, from its secret. */
export const pskOf = (primitives: Primitives, secret: Uint8Array): Uint8Array =>
  primitives.hkdf(secret, NO_SALT, 'hearsay seal 1', 32);

/**
 * The claims of a new token, and their bytes. `expiresMs` is rounded up to a second. Throws `InvalidToken` for claims that no
 * token can have.
 */
export function newClaims({ id, mode, expiresMs, prefixes: wanted }: TokenClaims): [TokenClaims, Uint8Array] {
  const prefixes = [...new Set(wanted)].toSorted();
  const expiresS = expiresMs === null ? 0 : Math.ceil(expiresMs / 1000);
  const wrong =
    wrongWith({ id, mode, expiresS, prefixes }) ?? (expiresMs !== null && expiresS === 0 ? 'its expiry' : undefined);
  if (wrong !== undefined) throw invalidToken(`no token can be made with this: ${wrong}`);
  const claims: TokenClaims = { id, mode, expiresMs: expiresMs === null ? null : expiresS * 1000, prefixes };
  const bytes = encodeClaims(claims);
  if (bytes.length > CLAIMS_BYTES_MAX) {
    throw invalidToken(`the prefixes take ${bytes.length} bytes with the rest, and ${CLAIMS_BYTES_MAX} is the most`);
  }
  return [claims, bytes];
}

/** Throws `InvalidToken` for whatever `encodeClaims` has not made. */
export function decodeClaims(bytes: Uint8Array): TokenClaims {
  let claims: TokenClaims;
  try {
    claims = readClaims(new Reader(bytes));
  } catch (error) {
    throw error instanceof HearsayError && error.code === 'InvalidToken'
      ? error
      : invalidToken('its claims are damaged');
  }
  // One encoding for each: a token cannot be revoked in one and used in another.
  if (!isSame(encodeClaims(claims), bytes)) throw invalidToken('its claims are damaged');
  return claims;
}

function readClaims(reader: Reader): TokenClaims {
  const version = reader.byte();
  if (version !== VERSION) throw invalidToken(`it is of version ${version}, and this node knows version ${VERSION}`);
  const id = hex(reader.bytes(ID_BYTES));
  const mode = TOKEN_MODES[reader.byte()] ?? 'none';
  const expiresS = reader.varint();
  const prefixes = Array.from({ length: reader.byte() }, () => decodeUtf8(reader.blob()));
  if (mode === 'none' || wrongWith({ id, mode, expiresS, prefixes }) !== undefined)
    throw invalidToken('its claims make no sense');
  return { id, mode, expiresMs: expiresS === 0 ? null : expiresS * 1000, prefixes };
}

function encodeClaims({ id, mode, expiresMs, prefixes }: TokenClaims): Uint8Array {
  const writer = new Writer();
  writer.byte(VERSION);
  writer.bytes(unhex(id));
  writer.byte(TOKEN_MODES.indexOf(mode));
  writer.varint((expiresMs ?? 0) / 1000);
  writer.byte(prefixes.length);
  for (const prefix of prefixes) writer.blob(encoder.encode(prefix));
  return writer.finish();
}

interface Raw {
  readonly id: string;
  readonly mode: TokenMode;
  readonly expiresS: number;
  readonly prefixes: readonly string[];
}

function wrongWith({ id, mode, expiresS, prefixes }: Raw): string | undefined {
  if (!/^[0-9a-f]{16}$/.test(id)) return 'an id has 16 hexadecimal digits';
  if (!TOKEN_MODES.includes(mode)) return `a mode is one of ${TOKEN_MODES.join(', ')}`;
  if (!Number.isInteger(expiresS) || expiresS < 0 || expiresS > EXPIRY_S_MAX) return 'its expiry';
  if (prefixes.length === 0 || prefixes.length > TOKEN_PREFIXES_MAX) return `it has 1–${TOKEN_PREFIXES_MAX} prefixes`;
  if (prefixes.some((prefix) => !isWellFormed(prefix))) return 'a prefix is well-formed text';
  if (prefixes.some((prefix, i) => i > 0 && prefix <= (prefixes[i - 1] as string))) return 'prefixes are in order';
  if (mode === 'admin' && prefixes[0] !== '') return 'one for admin is for all keys';
  return undefined;
}

const isWellFormed = (text: string): boolean => typeof text === 'string' && !/\p{Surrogate}/u.test(text);

const isSame = (a: Uint8Array, b: Uint8Array): boolean => a.length === b.length && a.every((byte, i) => byte === b[i]);

export const invalidToken = (what: string): HearsayError =>
  new HearsayError('InvalidToken', `this is not a token that can be used: ${what}`);
