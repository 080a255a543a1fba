/**
 * Which tokens a member has seen with an old key and with the new one, from the switch until the old key is retired. The
 * operator thereby learns whom retiring would lock out.
 *
 * It is kept in memory. Only that a listed token was seen with the new key outlasts a restart (token-key-records.ts).
 *
 * The *switch* is the step `use` of a key rotation (src/core/cluster/key-rotation.ts). A *listed* token is one in the
 * cluster's list of tokens (src/core/cluster/tokens.ts). `TokenUse` and `UsesPage` are sent to other members as JSON
 * (key-messages.ts), so their field names must not change.
 */
import type { Revocable } from '../../core/cluster/revocations.ts';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import type { TokenClaims } from '../../platform/auth/token.ts';

/** Twice the number of listed tokens, at about 200 bytes each. The least recent is forgotten. */
const USES_MAX = 20_000;
/** A page must fit into one message. */
const PAGE_BYTES = 48_000;
/** Enough for `USES_MAX` with the longest user ids. */
export const PAGES_MAX = 400;

export interface TokenUse extends Revocable {
  /** `backend`: of the user tokens of an old key, this one was issued last. */
  readonly way: 'device' | 'http' | 'backend';
  readonly isOld: boolean;
  readonly expiresMs: number | null;
  /** For a backend, when it issued the token. */
  readonly atMs: number;
}

export interface UsesPage {
  readonly items: readonly TokenUse[];
  /** The argument for the next page, if there is one. */
  readonly next?: string | undefined;
}

/** Something that stops working when the old key is retired. */
export interface LockedOut {
  /**
   * - `device`, `http`: its latest connection or request had a token of the old key.
   * - `unseen`: a listed token that no member has seen with the new key, nor with the old one since the switch or its own start.
   * - `backend`: a program has issued this user token with the old key after the switch.
   */
  readonly kind: 'device' | 'http' | 'unseen' | 'backend';
  /** The token's id. */
  readonly id: string;
  /** The name of a listed token, or the user. */
  readonly name: string;
  /** When that happened, as wall-clock time. Null for `unseen`. */
  readonly atMs: number | null;
}

const nameOf = ({ way, id }: Pick<TokenUse, 'way' | 'id'>): string => (way === 'backend' ? way : `${way} ${id}`);

export class TokenUses {
  /** The last use of each token in each way, least recent first. */
  readonly #uses = new Map<string, TokenUse>();

  note(way: 'device' | 'http', { id, user, issuedMs = 0, expiresMs }: TokenClaims, isOld: boolean): void {
    const token = { id, isOld, expiresMs, ...(isOld && user !== undefined && { user, issuedMs }) };
    this.#put({ ...token, way, atMs: Date.now() });
    if (isOld && issuedMs > (this.#uses.get('backend')?.atMs ?? 0))
      this.#put({ ...token, way: 'backend', atMs: issuedMs });
  }

  #put(use: TokenUse): void {
    this.#uses.delete(nameOf(use));
    this.#uses.set(nameOf(use), use);
    if (this.#uses.size > USES_MAX) this.#uses.delete(this.#uses.keys().next().value as string);
  }

  clear(): void {
    this.#uses.clear();
  }

  /** The first page is after the empty string. */
  page(after: string): UsesPage {
    const items: TokenUse[] = [];
    let bytes = 0;
    for (const name of [...this.#uses.keys()].filter((each) => each > after).toSorted()) {
      const use = this.#uses.get(name) as TokenUse;
      items.push(use);
      bytes += Buffer.byteLength(JSON.stringify(use));
      if (bytes > PAGE_BYTES) return { items, next: name };
    }
    return { items };
  }
}

/** Combines what all members have seen. `switchedMs` is when the last member switched. */
export function lockedOutOf(
  uses: readonly TokenUse[],
  listed: readonly ListedToken[],
  switchedMs: number,
  needsOldKey: (token: ListedToken) => boolean,
  isValid: (token: Revocable & Pick<TokenClaims, 'expiresMs'>) => boolean,
): LockedOut[] {
  const latest = new Map(uses.toSorted((a, b) => a.atMs - b.atMs).map((use) => [nameOf(use), use]));
  const names = new Map(listed.map(({ id, name }) => [id, name]));
  const old = [...latest.values()]
    .filter((use) => use.isOld && (use.way !== 'backend' || use.atMs > switchedMs) && isValid(use))
    .map(({ way, id, user, atMs }) => ({ kind: way, id, name: user ?? names.get(id) ?? '', atMs }));
  const seen = new Set(uses.map(({ id }) => id));
  const unseen = listed.filter(
    (token) => token.createdMs <= switchedMs && !seen.has(token.id) && needsOldKey(token) && isValid(token),
  );
  return [...old, ...unseen.map(({ id, name }) => ({ kind: 'unseen' as const, id, name, atMs: null }))];
}
