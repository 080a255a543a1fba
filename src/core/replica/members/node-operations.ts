/**
 * The operations that concern a node as a whole: its membership in the cluster, its view of other members, and tokens.
 * Their records are in the default space, so call them only on that space's replica.
 */
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { ListedToken, NewToken } from '../../cluster/tokens.ts';
import type { Now } from '../../protocol/terms.ts';
import type { Components } from '../components.ts';
import type { ReplicaAdmin } from '../contract.ts';
import type { Progress } from '../progress.ts';

export class NodeOperations implements ReplicaAdmin {
  readonly #parts: Components;
  readonly #progress: Progress;

  constructor(parts: Components, progress: Progress) {
    this.#parts = parts;
    this.#progress = progress;
  }

  // ---------------------------------------------------------------- membership

  announce(addresses: readonly string[], now: Now): void {
    this.#parts.enter(now).cluster.announce(addresses);
  }

  register(now: Now): void {
    this.#parts.enter(now).writing.ensureActor();
  }

  standAlone(now: Now): void {
    this.#parts.enter(now).cluster.standAlone();
  }

  leave(now: Now): void {
    this.#parts.enter(now).cluster.leave();
    this.#progress.advance(now);
  }

  stay(now: Now): void {
    this.#parts.enter(now).cluster.stay();
  }

  remove(node: string, isForced: boolean, now: Now, isReplaced?: boolean): void {
    this.#parts.enter(now).cluster.remove(node, isForced, now, isReplaced);
    this.#progress.advance(now);
  }

  rejoin(now: Now): void {
    const { cluster, engine, liveness } = this.#parts.enter(now);
    engine.end();
    cluster.rejoin(now);
    liveness.tableChanged();
  }

  writeSystem(edit: Edit, now: Now): void {
    this.#parts.enter(now).writing.applyWhole([edit]);
    this.#progress.advance(now);
  }

  // ---------------------------------------------------------------- failure detection

  isSuspect(node: string): boolean {
    return !this.#parts.liveness.isTrusted(node);
  }

  isWatched(node: string): boolean {
    return this.#parts.links.to(node).every(({ isWatched }) => isWatched);
  }

  dialFailed(node: string, now: Now): void {
    this.#parts.enter(now).liveness.dialFailed(node, now);
  }

  // ---------------------------------------------------------------- tokens

  isRevoked(token: string): boolean {
    return this.#parts.roleHooks.tokens?.isRevoked(token) ?? false;
  }

  revoke(token: string, now: Now): void {
    const { roleHooks, writing } = this.#parts.enter(now);
    if (roleHooks.tokens === null)
      throw new HearsayError('NotPermitted', 'A leaf cannot revoke a token. Use a member.');
    writing.ensureActor();
    roleHooks.tokens.revoke(token, (edit) => writing.apply(edit), now.wallMs);
    this.#progress.advance(now);
  }

  noteToken(token: NewToken, now: Now, key?: string): void {
    const { roleHooks, writing } = this.#parts.enter(now);
    // Tokens are made with the cluster key, which only members have.
    if (roleHooks.tokens === null) return;
    writing.ensureActor();
    roleHooks.tokens.note(token, (edit) => writing.apply(edit), now.wallMs, key);
  }

  noteTokenKeys(edits: readonly Edit[], now: Now): void {
    const { roleHooks, writing } = this.#parts.enter(now);
    if (roleHooks.tokens === null) return;
    writing.ensureActor();
    for (const edit of edits) writing.apply(edit);
  }

  tokens(held?: readonly string[]): ListedToken[] {
    return this.#parts.roleHooks.tokens?.list(held) ?? [];
  }
}
