/**
 * Tokens, as the cluster remembers them: which were revoked, and, for people, which were made.
 *
 * Members need to store nothing to verify a token (src/auth/token.ts); so what is kept are two kinds of records of the
 * store itself, replicated to all members and to no leaf. A revocation is as current as the clocks are: a member that is cut
 * off takes the token until it hears of it. Nothing secret is among them.
 *
 * What expired long ago is removed when another token is made: an expired token is refused, revoked or not.
 */
import type { Edit, Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import { decodeValue, removeRecord, setRegister } from '../../crdts/types/register.ts';
import type { Grant } from './grants.ts';

export const REVOKED: Path = `${SYSTEM}t`;
export const MADE: Path = `${SYSTEM}T`;

/** Tokens on the list; each is a record of a hundred bytes or more on every member. */
const TOKENS_MAX = 10_000;
const NAME_CHARS_MAX = 64;
/** How long after its expiry a token stays on the list, so that people can still see what it was. */
const KEPT_MS = 30 * 24 * 60 * 60_000;

export interface TokenEntry extends Grant {
  /** What people call it, at most 64 characters. */
  readonly name: string;
  readonly createdMs: number;
}

export interface ListedToken extends TokenEntry {
  readonly isRevoked: boolean;
}

export class Tokens {
  readonly #engine: Engine;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  isRevoked(id: string): boolean {
    return isLive(this.#engine.read(REVOKED + id));
  }

  /** Throws `InvalidToken` for what is no id. A token that is on no list can be revoked as well, and twice is fine. */
  revoke(id: string, apply: (edit: Edit) => void, wallMs: number): void {
    checkId(id);
    if (!this.isRevoked(id)) apply(setRegister(REVOKED + id, [Math.floor(wallMs)], 0));
  }

  /** Puts a token that was made on the list. Throws `InvalidToken`, `TooManyTokens`. */
  note(token: TokenEntry, apply: (edit: Edit) => void, wallMs: number): void {
    const { id, name, mode, prefixes, expiresMs, createdMs } = token;
    checkId(id);
    if (name.length > NAME_CHARS_MAX)
      throw new HearsayError('InvalidToken', `the name of a token has at most ${NAME_CHARS_MAX} characters`, { id });
    const tokens = this.list();
    for (const { id: old, expiresMs: endMs } of tokens) {
      if (endMs === null || endMs + KEPT_MS > wallMs) continue;
      apply(removeRecord(MADE + old));
      if (this.isRevoked(old)) apply(removeRecord(REVOKED + old));
    }
    if (tokens.length >= TOKENS_MAX) {
      const text = `${TOKENS_MAX} tokens were made: give them an expiry, and they go from the list a month after it`;
      throw new HearsayError('TooManyTokens', text, { limit: TOKENS_MAX });
    }
    apply(setRegister(MADE + id, [name, mode, [...prefixes], expiresMs, Math.floor(createdMs)], 0));
  }

  /** The oldest first. */
  list(): ListedToken[] {
    const tokens: ListedToken[] = [];
    for (const [path, row] of this.#engine.storedRows(MADE, endOfPrefix(MADE))) {
      const id = path.slice(MADE.length);
      const token = row === null ? null : readToken(id, row);
      if (token !== null) tokens.push({ ...token, isRevoked: this.isRevoked(id) });
    }
    return tokens.toSorted((a, b) => a.createdMs - b.createdMs);
  }
}

const isLive = ({ entries }: Row): boolean => entries.some(({ kind }) => kind === 'live');

function checkId(id: string): void {
  if (/^[0-9a-f]{16}$/.test(id)) return;
  throw new HearsayError('InvalidToken', 'a token is named by 16 hexadecimal digits: see the list of tokens', { id });
}

/** null for what is no such record: it came from a peer. */
function readToken(id: string, { entries }: Row): TokenEntry | null {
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

function itemsOf(body: Uint8Array): unknown[] {
  const value = decodeValue(body);
  return Array.isArray(value) ? value : [];
}
