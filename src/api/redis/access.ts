/**
 * Decides who gets in, and to which space.
 *
 *     the node has no key ─▶ it listens only on loopback, and every client may do everything
 *     the node has a key  ─▶ the password is a token. The user name is a space, or `default`.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { SYSTEM } from '../../../crdts/encoding/path.ts';
import { userOf } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { Replica } from '../../core/replica/replica.ts';
import { Catalog } from '../../core/schema/catalog.ts';
import { QUORUM_TIMEOUT_MS } from '../../runtime/node/limits.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { MemberSpaces } from '../../runtime/spaces/member-spaces.ts';
import type { Caller } from '../http/route.ts';
import { type Authority, callerAs, hasEnded, OWNER } from '../http/server/callers.ts';
import { schemaOf } from '../types/api-schema.ts';
import type { ApiSpace } from '../types/api-spaces.ts';
import type { ApiStore } from '../types/api-store.ts';
import { Keyspace } from './data/keyspace.ts';
import { LiveRecords } from './data/live-records.ts';
import { COUNTED_LISTS_MAX } from './limits.ts';
import { loadingError, watchLoading } from './loading.ts';
import { Permits } from './permits.ts';
import { RedisError } from './replies.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import type { RunningHost } from '../types/hosts.ts';

export interface AccessParts {
  readonly store: ApiStore;
  readonly node: Node;
  readonly spaces: MemberSpaces<ApiSpace>;
  /** Undefined if the node has no key. */
  readonly authority: Authority | undefined;
  readonly hasRules: boolean;
  readonly w: Level | undefined;
}

export interface Login {
  /** The name under which it counts for the shared limits. */
  readonly user: string;
  readonly keyspace: Keyspace;
  /** Whether it may read the whole default space. To others, the node's totals would reveal writes that they may not read. */
  readonly seesTotals: boolean;
  /** Throws if the token, the right or this member's copy of the space has ended. */
  check(): void;
  /** Idempotent. */
  release(): void;
}

export class Access {
  /** See loading.ts. */
  readonly isLoading: () => boolean;
  readonly #parts: AccessParts;
  readonly #permits: Permits;
  readonly #liveRecords = new WeakMap<Replica, LiveRecords>();

  constructor(parts: AccessParts) {
    const { store, node } = parts;
    const { holders } = this.#replicaOf(store);
    this.#parts = parts;
    this.#permits = new Permits(node, parts.spaces);
    this.isLoading = watchLoading({
      isReady: () => store.status().isReady,
      isConnected: () => node.hasMember,
      isBehind: () => holders.isBehind(),
    });
  }

  /** Returns the login of a client that has sent no token, or undefined if it needs one. */
  withoutToken(): Login | undefined {
    const { authority, store } = this.#parts;
    if (authority !== undefined) return undefined;
    return { user: userOf(null), keyspace: this.#keyspaceOf(store, OWNER), seesTotals: true, check() {}, release() {} };
  }

  /** `end` is called if the login must end before its next `check`. Throws the errors of a token, and of opening a space. */
  async logIn(userName: string | undefined, password: string, end: (reason: Error) => void): Promise<Login> {
    const { authority, store } = this.#parts;
    if (authority === undefined) {
      checkUserWithoutKey(userName);
      return this.withoutToken()!;
    }
    const token = authority.keyring.verify(password.trim(), { isRevoked: authority.isRevoked, nowMs: Date.now() });
    const caller = callerAs(token);
    const check = (): void => {
      if (hasEnded(caller, authority) || authority.keyring.hasEnded(token))
        throw new RedisError('NOAUTH The token has expired or was revoked. Connect with a new one');
    };
    const space = spaceOf(userName ?? 'default', token);
    if (space !== undefined) return this.#enter(space, token, check, end);
    return {
      user: userOf(token),
      keyspace: this.#keyspaceOf(store, caller),
      seesTotals: caller.prefixes === null,
      check,
      release() {},
    };
  }

  async #enter(space: string, token: Grant, checkToken: () => void, end: (reason: Error) => void): Promise<Login> {
    const { spaces } = this.#parts;
    const user = userOf(token);
    if (this.isLoading()) throw loadingError();
    const lifetime = new AbortController();
    const changed = (): void => end(new RedisError('NOPERM The right to the space has changed. Connect again'));
    try {
      const grant = await spaces.rights.grant(token, space, { signal: lifetime.signal, changed });
      this.#checkHeld(space);
      const opened = await spaces.open(space, {}, { user, revoke: end });
      lifetime.signal.addEventListener('abort', () => opened.release());
      await this.#catchUp(opened.store, space);
      const keyspace = this.#keyspaceOf(opened.store, callerAs(grant), space);
      const check = (): void => {
        checkToken();
        this.#checkHeld(space);
        // Any read throws once the copy has ended. A new connection opens it again.
        keyspace.parts.host.entries(SYSTEM);
      };
      return { user, keyspace, seesTotals: false, check, release: () => lifetime.abort() };
    } catch (error) {
      lifetime.abort();
      if (!hasCode(error, ['NotPermitted', 'SpacesOff', 'InvalidSpace'])) throw error;
      const { code, message } = error as HearsayError;
      throw new HearsayError(code, `${message} The user name selects the space. For the default one, send "default".`);
    }
  }

  #checkHeld(space: string): void {
    if (this.#parts.spaces.route(space).isHere) return;
    const text =
      'This member does not hold the space, or not yet. Connect to one that "hearsay spaces where" lists, or wait for "hearsay placement --wait".';
    throw new HearsayError('SpaceUnavailable', text, { space });
  }

  #replicaOf(data: ApiStore): Replica {
    return hostOf(data).context!.observed as Replica;
  }

  /** A space is synced apart from the default one, so it may still be behind when the member has loaded. */
  async #catchUp(data: ApiStore, space: string): Promise<void> {
    if (!this.#replicaOf(data).holders.isBehind() || this.#parts.spaces.route(space).nodes.length === 0) return;
    await data.synced?.({ timeoutMs: QUORUM_TIMEOUT_MS }).catch((error: unknown) => {
      throw hasCode(error, ['Timeout']) ? loadingError() : error;
    });
  }

  #keyspaceOf(data: ApiStore, caller: Caller, space?: string): Keyspace {
    const { store, node, spaces, hasRules, w } = this.#parts;
    // A read-only store has no Redis port.
    const host = hostOf(data) as RunningHost;
    const replica = this.#replicaOf(data);
    const live = this.#liveRecords.get(replica) ?? new LiveRecords(replica);
    this.#liveRecords.set(replica, live);
    replica.engine.lists.capacity = COUNTED_LISTS_MAX;
    const catalog = (): Catalog => new Catalog(schemaOf(store)?.known.lastReadable() ?? [], space);
    const beforeWrite = (): void => {
      node.checkGuards();
      if (space !== undefined && !spaces.has(space)) spaces.countCreation(space, caller.token!);
    };
    const permits = this.#permits;
    return new Keyspace({
      space: space ?? '',
      host,
      replica,
      live,
      permits,
      caller,
      w,
      hasRules,
      catalog,
      beforeWrite,
    });
  }
}

/** Like a Redis without a password, it takes any password for `default`. ioredis knows the first text, and carries on after it. */
function checkUserWithoutKey(userName: string | undefined): void {
  if (userName === undefined)
    throw new RedisError(
      'ERR AUTH <password> called without any password configured for the default user. This node has no cluster key',
    );
  if (userName !== 'default')
    throw new RedisError('WRONGPASS The user name selects a space, which needs a cluster key. Send "default", or none');
}

/** Returns undefined for the default space. A token that covers only one named space needs no user name. */
function spaceOf(userName: string, { prefixes, spaces = [] }: Grant): string | undefined {
  if (userName !== 'default' && userName !== '') return userName;
  if (prefixes.length > 0) return undefined;
  const [name, ...others] = new Set(spaces.map((right) => right.name));
  if (name !== undefined && others.length === 0) return name;
  throw new HearsayError('NotPermitted', 'The token covers only named spaces. Send the name of one as the user name.');
}
