/**
 * What the cluster stores about access tokens: which tokens are revoked, and a list of the created tokens for operators
 * to read.
 *
 * Nothing else needs storing, because a member can verify a token without looking it up (src/platform/auth/token.ts). Both kinds
 * of record are system records that replicate to all members and to no leaf, and they contain no secrets. A revocation
 * spreads like any other write, so a partitioned member accepts the token until the revocation reaches it.
 *
 * Creating a token also removes the records of tokens that expired long ago, including their revocations. This is safe,
 * because an expired token is refused in any case. User tokens are not listed, and their revocations expire
 * (revocations.ts).
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import type { Grant } from './grants.ts';
import { itemsOf } from './recovery-window.ts';
import { REVOCATION_MS, REVOKED } from './revocations.ts';
import { addTokenKeys, hasTokenEnded, lacksKeyOf, TOKEN_KEYS } from './token-keys.ts';

export { REVOKED };
/**
 * Followed by the token's id. The value is a list that other releases read by position, so only append to it. The
 * records of token-keys.ts share this prefix, and sort after all ids.
 */
export const CREATED_TOKENS: Path = `${SYSTEM}T`;

/** The maximum number of listed tokens. Each is a record of at least a hundred bytes on every member. */
const TOKENS_MAX = 10_000;
const NAME_CHARS_MAX = 64;
/** How long an expired token stays listed, so that operators can still identify it. */
const KEPT_MS = 30 * 24 * 60 * 60_000;

export interface TokenEntry extends Grant {
  /** A display name of at most 64 characters. */
  readonly name: string;
  readonly createdMs: number;
}

export interface NewToken extends TokenEntry {
  /** Whether lists show the leaf that uses the token under its name (device-names.ts). */
  readonly namesDevice?: boolean;
}

export interface ListedToken extends TokenEntry {
  readonly isRevoked: boolean;
  /** Present if the token's cluster key was retired or replaced, and the token was not exchanged before. */
  readonly isEnded?: boolean;
  /** Present if this member refuses the token because it lacks its cluster key, which is not known to have ended. */
  readonly lacksKey?: boolean;
}

export class Tokens {
  readonly #engine: Engine;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  isRevoked(id: string): boolean {
    return isLive(this.#engine.read(REVOKED + id));
  }

  /** Throws `InvalidToken` for a malformed id. Unlisted tokens can be revoked too. Idempotent. */
  revoke(id: string, apply: (edit: Edit) => void, wallMs: number): void {
    checkId(id);
    const atMs = Math.floor(wallMs);
    // Only user tokens have long ids. Any other token may be valid for ever.
    if (!this.isRevoked(id)) apply(setRegister(REVOKED + id, [atMs], id.length > 16 ? atMs + REVOCATION_MS : 0));
  }

  /** Adds a newly created token to the list. `key` is the id of its key. Throws `InvalidToken`, `TooManyTokens`. */
  note(token: NewToken, apply: (edit: Edit) => void, wallMs: number, key?: string): void {
    const { id, name, mode, prefixes, expiresMs, createdMs, namesDevice = false } = token;
    checkId(id);
    if (name.length > NAME_CHARS_MAX)
      throw new HearsayError('InvalidToken', `A token name is limited to ${NAME_CHARS_MAX} characters.`, { id });
    const tokens = this.list();
    for (const { id: old, expiresMs: endMs } of tokens) {
      if (endMs === null || endMs + KEPT_MS > wallMs) continue;
      apply(removeRecord(CREATED_TOKENS + old));
      if (isLive(this.#engine.read(TOKEN_KEYS + old))) apply(removeRecord(TOKEN_KEYS + old));
      if (this.isRevoked(old)) apply(removeRecord(REVOKED + old));
    }
    if (tokens.length >= TOKENS_MAX) {
      const text = `The limit of ${TOKENS_MAX} tokens is reached. Tokens with an expiry are dropped 30 days after it.`;
      throw new HearsayError('TooManyTokens', text, { limit: TOKENS_MAX });
    }
    if (key !== undefined) for (const edit of addTokenKeys(this.#engine, id, [key], false)) apply(edit);
    const value = [name, mode, [...prefixes], expiresMs, Math.floor(createdMs), namesDevice];
    apply(setRegister(CREATED_TOKENS + id, value, 0));
  }

  /** Returns the tokens, oldest first. `held` are the ids of the keys that this member accepts. */
  list(held: readonly string[] = []): ListedToken[] {
    const tokens: ListedToken[] = [];
    for (const [path, row] of this.#engine.storedRows(CREATED_TOKENS, TOKEN_KEYS)) {
      const id = path.slice(CREATED_TOKENS.length);
      const token = row === null ? null : readToken(id, row);
      if (token === null) continue;
      const isEnded = hasTokenEnded(this.#engine, id, held);
      const lacksKey = !isEnded && lacksKeyOf(this.#engine, id, held);
      tokens.push({
        ...token,
        isRevoked: this.isRevoked(id),
        ...(isEnded && { isEnded }),
        ...(lacksKey && { lacksKey }),
      });
    }
    return tokens.toSorted((a, b) => a.createdMs - b.createdMs);
  }
}

/** The name of a token whose invitation had none. */
export const UNNAMED_INVITATION = 'invited';

/** Returns the name of the device that has this token, if the token is listed and names one. */
export function deviceNameOfToken(engine: Engine, id: string): string | undefined {
  const entry = engine.storedRecord(CREATED_TOKENS + id)?.entries.find(({ kind }) => kind === 'live');
  const [name, mode, prefixes, expiresMs, , namesDevice] = entry === undefined ? [] : itemsOf(entry.body);
  if (typeof name !== 'string' || name.trim() === '') return undefined;
  // Releases up to 0.4.0 did not mark the tokens of invitations, which all have these rights.
  const hasRights = mode === 'write' && Array.isArray(prefixes) && prefixes[0] === '' && expiresMs === null;
  return (namesDevice ?? (hasRights && name !== UNNAMED_INVITATION)) === true ? name : undefined;
}

const isLive = ({ entries }: StoredRecord): boolean => entries.some(({ kind }) => kind === 'live');

function checkId(id: string): void {
  if (/^([0-9a-f]{8}){2,3}$/.test(id)) return;
  throw new HearsayError('InvalidToken', 'A token id is 16 or 24 hexadecimal digits. See the token list.', { id });
}

/** Returns null if the record is malformed, which is possible because it came from a peer. */
function readToken(id: string, { entries }: StoredRecord): TokenEntry | null {
  const entry = entries.find(({ kind }) => kind === 'live');
  if (entry === undefined) return null;
  const [name, mode, prefixes, expiresMs, createdMs] = itemsOf(entry.body);
  const isOne =
    typeof name === 'string' &&
    (mode === 'read' || mode === 'write' || mode === 'admin') &&
    Array.isArray(prefixes) &&
    prefixes.every((prefix) => typeof prefix === 'string') &&
    (expiresMs === null || typeof expiresMs === 'number') &&
    typeof createdMs === 'number';
  return isOne ? { id, name, mode, prefixes, expiresMs, createdMs } : null;
}
