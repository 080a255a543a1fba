/**
 * Issues and revokes user tokens on a member. Issuing stores nothing. Revoking stores one cutoff per user
 * (src/core/cluster/revocations.ts).
 *
 * A revocation must end every token issued before it and none issued after it. Issuers have their own wall clocks, and
 * a backend that has only the cluster key cannot read the cutoff. So, for a revocation that begins at time T:
 *
 *     T        the cutoff is set to T + 1 s    it covers earlier tokens from a clock that is up to 1 s ahead
 *     T + 2 s  the call returns                later tokens from a clock that is up to 1 s behind are past the cutoff
 *
 * A member that has the cutoff needs no clock for the second half: it dates the user's new tokens after the cutoff.
 *
 * Source for waiting out the uncertainty: Corbett et al., *Spanner* (2012), "commit wait".
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { checkUser, type IssueOptions, issueUserToken } from '../../platform/auth/issuer.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import type { Token } from '../../platform/auth/token.ts';
import { cutoffOf, setCutoff } from '../../core/cluster/revocations.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Node } from '../node/node.ts';

/** How far an issuer's wall clock may differ from this member's. A revocation takes twice as long. */
const SKEW_MS = 1_000;

export class UserTokens {
  readonly #node: Node;
  readonly #engine: Engine;
  readonly #keyring: Keyring | null;

  constructor(node: Node, keyring: Keyring | null) {
    this.#node = node;
    this.#engine = node.subject().engine;
    this.#keyring = keyring;
  }

  /** Throws `InvalidToken`, `KeyMissing`. */
  issue(options: IssueOptions): Token {
    const key = this.#keyFor('issue a token');
    checkUser(options?.user);
    return issueUserToken(key, options, Date.now(), cutoffOf(this.#engine, options.user));
  }

  /** Resolves after two seconds, once the revocation is durable here. Throws `InvalidToken`, `KeyMissing`. */
  async revoke(user: string): Promise<void> {
    this.#keyFor("revoke a user's tokens");
    checkUser(user);
    // Tokens that were issued since the last revocation can be dated 1 ms after its cutoff.
    const cutoffMs = Math.max(Date.now() + SKEW_MS, cutoffOf(this.#engine, user) + 1);
    // The 10 ms allow for a timer that fires early.
    await Promise.all([this.#node.write([setCutoff(user, cutoffMs)]), delay(2 * SKEW_MS + 10)]);
  }

  #keyFor(action: string): ClusterKey {
    if (this.#keyring !== null) return this.#keyring.current;
    throw new HearsayError('KeyMissing', `Cannot ${action} without a cluster key. Use a member that has the key.`);
  }
}
