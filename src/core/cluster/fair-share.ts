/**
 * A limit that users share, with one rule: a user below a fair share is always served.
 *
 * The *fair share* is the limit divided by the number of users who hold any of it, counting the one who asks. While
 * there is room, anyone may take it, so one user alone can use the whole limit. When there is none, a user who would
 * exceed the share is refused. Any other user is served, and the room is taken back from the user who holds most.
 *
 *     limit 6; ann holds 6     bob asks for 1: his share is 3. Ann's oldest claim is revoked.
 *     ann holds 5, bob 1       ann asks for 1: refused.
 *
 * Some things cannot be taken back, such as a write in progress. Their claims have no `revoke`, and the total then
 * exceeds the limit until they end. The k-th user to arrive gets at most 1/k of the limit, so n users hold at most
 * (2 + ln n) times the limit.
 */

/** The user of the node's own program, and of every client that needs no token. */
export const OWNER_USER = 'owner';

/** The node's own program, where it counts apart from local clients because its claims are never revoked. */
export const PROGRAM_USER = 'program';

/**
 * The name under which a token counts. A user can get any number of tokens, so they all count as one. The text must not
 * change: notices store it (notices.ts), and notes of deletes store its digest
 * (src/core/replica/rules/validation/restores.ts).
 */
export function userOf(token: { readonly id: string; readonly user?: string | undefined } | null | undefined): string {
  if (!token) return OWNER_USER;
  return token.user === undefined ? `token ${token.id}` : `user ${token.user}`;
}

/** Returns the id of the user in a result of `userOf`, if it has one. */
export const userNamedIn = (name: string | undefined): string | undefined =>
  name?.startsWith('user ') ? name.slice('user '.length) : undefined;

/** What one connection or request holds of a limit. It starts empty. */
export interface Claim {
  /** Takes `amount` more, by the rule. Returns false, and changes nothing, if it is refused. Default: 1. */
  take(amount?: number): boolean;
  /** Counts something that cannot be refused. It revokes nothing; see `FairShare.trim`. Default: 1. */
  add(amount?: number): void;
  /** Gives back `amount`, or everything. It never gives back more than the claim holds, so repeating it is safe. */
  release(amount?: number): void;
}

interface Account {
  used: number;
  /** The claims that hold something and can be revoked, oldest first, each with its `revoke`. */
  readonly revocable: Map<Claim, () => void>;
}

/** It has no closures, because a node keeps a claim for each idempotency key. */
class UserClaim implements Claim {
  readonly #room: FairShare;
  readonly user: string;
  readonly revoke: (() => void) | undefined;
  held = 0;

  constructor(room: FairShare, user: string, revoke: (() => void) | undefined) {
    this.#room = room;
    this.user = user;
    this.revoke = revoke;
  }

  take(amount = 1): boolean {
    if (amount === 0) return true;
    if (!this.#room.admits(this.user, amount)) return false;
    this.add(amount);
    this.#room.trim();
    return true;
  }

  add(amount = 1): void {
    this.#room.change(this, amount);
  }

  release(amount = this.held): void {
    this.#room.change(this, -Math.min(amount, this.held));
  }
}

export class FairShare {
  /** After lowering it, call `trim`. */
  limit: number;
  #used = 0;
  /** The users who hold something. */
  readonly #accounts = new Map<string, Account>();
  /** Those of them who have a revocable claim. */
  readonly #revocable = new Set<Account>();

  constructor(limit: number) {
    this.limit = limit;
  }

  get used(): number {
    return this.#used;
  }

  /** Whether the rule lets the user take `amount` more now. */
  admits(user: string, amount: number): boolean {
    if (this.#used + amount <= this.limit) return true;
    const account = this.#accounts.get(user);
    const userCount = this.#accounts.size + (account === undefined ? 1 : 0);
    return (account?.used ?? 0) + amount <= this.limit / userCount;
  }

  /** `revoke` must end whatever the claim stands for. The claim is already released when it is called. */
  claim(user: string, revoke?: () => void): Claim {
    return new UserClaim(this, user, revoke);
  }

  /** Only for `UserClaim`: changes what the claim holds by `amount`. */
  change(claim: UserClaim, amount: number): void {
    if (amount === 0) return;
    const { user, revoke } = claim;
    const account = this.#accounts.get(user) ?? { used: 0, revocable: new Map() };
    claim.held += amount;
    account.used += amount;
    this.#used += amount;
    if (account.used > 0) this.#accounts.set(user, account);
    else this.#accounts.delete(user);
    if (revoke === undefined) return;
    if (claim.held > 0) account.revocable.set(claim, revoke);
    else account.revocable.delete(claim);
    if (account.revocable.size > 0) this.#revocable.add(account);
    else this.#revocable.delete(account);
  }

  /** Revokes claims of users above the fair share, until the total is within the limit or no such claim is left. */
  trim(): void {
    while (this.#used > this.limit) {
      let largest: Account | undefined;
      for (const account of this.#revocable) if (account.used > (largest?.used ?? 0)) largest = account;
      if (largest === undefined || largest.used <= this.limit / this.#accounts.size) return;
      const [claim, revoke] = largest.revocable.entries().next().value as [Claim, () => void];
      claim.release();
      revoke();
    }
  }
}
