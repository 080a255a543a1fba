/**
 * A member's cluster keys. Whatever uses a key asks for it here each time, so a change needs no restart. Outside a
 * rotation (core/cluster/key-rotation.ts) there is one key.
 *
 * Invariants: a change is on disk before it has any effect. Nothing that was authenticated with a key outlasts the key:
 * connections close (key-connections.ts), and `hasEnded` tells the HTTP API.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { applyStep, isOld, type Ring, ringOf, type Step } from '../../core/cluster/key-rotation.ts';
import { createToken, isTokenOf, type TokenCheck } from '../../platform/auth/issuer.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import {
  copyCurrentKey,
  currentOf,
  isKnown,
  loadRing,
  loadSuppliedKey,
  removeSuppliedKey,
  type SavedRing,
  saveRing,
  withDropped,
} from '../../platform/auth/keyring-file.ts';
import type { Token, TokenClaims } from '../../platform/auth/token.ts';
import type { Logger } from '../node/logger.ts';
import { KeyConnections } from './key-connections.ts';
import { TokenCache } from './token-cache.ts';
import { TokenUses } from './token-uses.ts';

export class Keyring {
  readonly uses: TokenUses = new TokenUses();
  readonly connections: KeyConnections = new KeyConnections(this);
  /** Called when a token is handed out with this key, or when its holder has proved the key (`isSeen`). */
  onToken: (claims: TokenClaims, key: string, isSeen: boolean) => void = () => {};
  readonly #logger: Logger;
  readonly #listeners = new Set<(isReplaced: boolean) => void>();
  /** The id of the key with which `verify` has accepted these claims. */
  readonly #verified = new WeakMap<object, string>();
  readonly #tokens = new TokenCache();
  #saved: SavedRing;
  #dir: string | null = null;
  #previous: readonly string[] = [];

  constructor(key: ClusterKey, logger: Logger) {
    this.#logger = logger;
    this.#saved = { ring: ringOf(key.id), secrets: new Map([[key.id, key]]), dropped: [], sinceMs: 0 };
  }

  /** Call once the directory is locked. Without this call, changes are kept only in memory. Throws the errors of key files. */
  load(dir: string): void {
    const given = this.current;
    this.#dir = dir;
    this.#saved = loadRing(dir, given) ?? this.#saved;
    if (this.current.id !== given.id) this.#copyCurrent();
    this.takeSupplied();
    if (!this.has(given.id))
      this.#logger.warn({ key: this.current.id }, 'the given cluster key has ended; using its saved successor');
  }

  /** The key that makes new tokens, and that dialers must prove. */
  get current(): ClusterKey {
    return currentOf(this.#saved);
  }

  /** The accepted keys, the current one first. */
  all(): ClusterKey[] {
    return [...new Set([this.current, ...this.#saved.secrets.values()])];
  }

  get ring(): Ring {
    return this.#saved.ring;
  }

  /** The ids of the accepted keys. */
  get ids(): string[] {
    return [...this.#saved.secrets.keys()];
  }

  /** `ids` before the latest change. Empty if there was none since the start. */
  get previous(): readonly string[] {
    return this.#previous;
  }

  get dropped(): readonly string[] {
    return this.#saved.dropped;
  }

  get sinceMs(): number {
    return this.#saved.sinceMs;
  }

  get isSaved(): boolean {
    return this.#dir !== null;
  }

  get(id: string): ClusterKey | undefined {
    return this.#saved.secrets.get(id);
  }

  has(id: string): boolean {
    return this.#saved.secrets.has(id);
  }

  /** `isReplaced`: the operator has supplied a key, and nothing granted before can be trusted. */
  onChange(listener: (isReplaced: boolean) => void): void {
    this.#listeners.add(listener);
  }

  // ---------------------------------------------------------------- changes

  /** The step `add` needs its `secret`. Throws `KeyFileNotWritable`, and then changes nothing. */
  apply(step: Step, secret?: ClusterKey): void {
    const before = this.#saved;
    if (before.dropped.includes(step.key.id)) return;
    const ring = applyStep(before.ring, step);
    if (ring !== before.ring) this.#change(ring, secret, false);
  }

  /**
   * Replaces all keys with the one in `cluster.supplied`, and removes that file. Returns false if there is none, or if it
   * is the only key already. Throws `KeyChangeRefused` and the errors of key files.
   */
  takeSupplied(): boolean {
    const dir = this.#dir;
    const key = dir === null ? undefined : loadSuppliedKey(dir);
    if (dir === null || key === undefined) return false;
    const isNew = !isKnown(this.#saved, key);
    if (isNew) this.#change(ringOf(key.id), key, true);
    removeSuppliedKey(dir);
    if (isNew || (this.has(key.id) && this.ring.keys.length === 1)) return isNew;
    const text = `This member has had the key ${key.id} before, so a stolen machine may have it too. Nothing was changed. Create another with "hearsay key create".`;
    throw new HearsayError('KeyChangeRefused', text, { key: key.id });
  }

  #change(ring: Ring, secret: ClusterKey | undefined, isReplaced: boolean): void {
    const before = this.#saved;
    const secrets = new Map(ring.keys.map(({ id }) => [id, before.secrets.get(id) ?? (secret as ClusterKey)]));
    const gone = [...before.secrets.keys()].filter((id) => !secrets.has(id));
    const isSwitch = ring.current !== before.ring.current;
    const sinceMs = isSwitch ? Date.now() : before.sinceMs;
    const saved = { ring, secrets, dropped: withDropped(before.dropped, gone), sinceMs };
    if (this.#dir !== null) saveRing(this.#dir, saved);
    this.#previous = this.ids;
    this.#saved = saved;
    this.#logger.info({ current: ring.current, accepted: [...secrets.keys()] }, 'cluster keys changed');
    if (isSwitch) {
      this.#copyCurrent();
      this.uses.clear();
    }
    this.connections.keysChanged(isSwitch);
    for (const listener of this.#listeners) listener(isReplaced);
  }

  /** The ring decides which key is used, so a stale copy must not fail the change. */
  #copyCurrent(): void {
    try {
      if (this.#dir !== null) copyCurrentKey(this.#dir, this.#saved);
    } catch (error) {
      this.#logger.warn({ error }, 'cannot update cluster.key; it still has an earlier key');
    }
  }

  // ---------------------------------------------------------------- tokens

  /** Verifies the token of an HTTP request. Throws like `verifyToken`. */
  verify(text: string, check: TokenCheck): TokenClaims {
    const { ring, secrets } = this.#saved;
    const key = (secrets.size > 1 && this.all().find((each) => isTokenOf(each, text))) || this.current;
    const claims = this.#tokens.verify(text, key, check);
    this.#verified.set(claims, key.id);
    if (ring.keys[0]?.id !== ring.current) this.uses.note('http', claims, isOld(ring, key.id));
    this.proved(claims, key.id);
    return claims;
  }

  /** Reports that a token's holder has proved this key. */
  proved(claims: TokenClaims, key: string): void {
    if (key === this.ring.current) this.onToken(claims, key, true);
  }

  /** Whether `verify` has returned these claims, and their key has been dropped since. */
  hasEnded(claims: object): boolean {
    const id = this.#verified.get(claims);
    return id !== undefined && !this.has(id);
  }

  /** Returns the token for claims from `verify`, made with the current key or a later one. Undefined if their key has ended. */
  exchange(claims: TokenClaims): Token | undefined {
    const key = this.get(this.#verified.get(claims) ?? '');
    if (key === undefined || !isOld(this.ring, key.id)) return key && createToken(key, claims, claims.id);
    this.onToken(claims, this.current.id, false);
    return createToken(this.current, claims, claims.id);
  }
}
