/**
 * Decides who gets in, and to which space.
 *
 *     the node has no key ─▶ it listens only on loopback, and every client may do everything
 *     the node has a key  ─▶ the password is a token. The user name is a space, or `default`.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { ClientSpace, RedisStore, SpaceCopy, Token } from './contract.ts';
import { Keyspace } from './data/keyspace.ts';
import { LiveRecords } from './data/live-records.ts';
import { COUNTED_LISTS_MAX } from './limits.ts';
import { loadingError, watchLoading } from './loading.ts';
import { Permits } from './permits.ts';
import { RedisError } from './replies.ts';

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
  readonly #store: RedisStore;
  readonly #permits: Permits;
  readonly #liveRecords = new WeakMap<SpaceCopy, LiveRecords>();

  constructor(store: RedisStore) {
    this.#store = store;
    this.#permits = new Permits(store);
    this.isLoading = watchLoading(store);
  }

  /** Returns the login of a client that has sent no token, or undefined if it needs one. */
  withoutToken(): Login | undefined {
    const space = this.#store.withoutToken();
    return space && this.#loginTo(space, () => {});
  }

  /** `end` is called if the login must end before its next `check`. Throws the errors of a token, and of opening a space. */
  async logIn(userName: string | undefined, password: string, end: (reason: Error) => void): Promise<Login> {
    const withoutToken = this.withoutToken();
    if (withoutToken !== undefined) {
      checkUserWithoutKey(userName);
      return withoutToken;
    }
    const token = this.#store.verify(password.trim());
    const name = spaceOf(userName ?? 'default', token.rights);
    if (name !== undefined) return this.#enter(name, token, end);
    return this.#loginTo(token.inDefaultSpace(), () => checkToken(token));
  }

  async #enter(name: string, token: Token, revoke: (reason: Error) => void): Promise<Login> {
    if (this.isLoading()) throw loadingError();
    const lifetime = new AbortController();
    const changed = (): void => revoke(new RedisError('NOPERM The right to the space has changed. Connect again'));
    try {
      const space = await token.inSpace(name, { signal: lifetime.signal, changed, revoke });
      // A space is synced apart from the default one, so it may still be behind when the member has loaded.
      await space.catchUp().catch((error: unknown) => {
        throw hasCode(error, ['Timeout']) ? loadingError() : error;
      });
      const check = (): void => {
        checkToken(token);
        space.checkOpen();
      };
      return this.#loginTo(space, check, () => lifetime.abort());
    } catch (error) {
      lifetime.abort();
      if (!hasCode(error, ['NotPermitted', 'SpacesOff', 'InvalidSpace'])) throw error;
      const { code, message } = error as HearsayError;
      throw new HearsayError(code, `${message} The user name selects the space. For the default one, send "default".`);
    }
  }

  #loginTo(space: ClientSpace, check: () => void, release = (): void => {}): Login {
    const { name, user, prefixes, copy } = space;
    const live = this.#liveRecords.get(copy) ?? new LiveRecords(copy);
    this.#liveRecords.set(copy, live);
    copy.countLists(COUNTED_LISTS_MAX);
    const keyspace = new Keyspace(space, live, this.#permits);
    return { user, keyspace, seesTotals: name === '' && prefixes === null, check, release };
  }
}

function checkToken(token: Token): void {
  if (token.hasEnded()) throw new RedisError('NOAUTH The token has expired or was revoked. Connect with a new one');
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
function spaceOf(userName: string, { prefixes, spaces = [] }: Token['rights']): string | undefined {
  if (userName !== 'default' && userName !== '') return userName;
  if (prefixes.length > 0) return undefined;
  const [name, ...others] = new Set(spaces.map((right) => right.name));
  if (name !== undefined && others.length === 0) return name;
  throw new HearsayError('NotPermitted', 'The token covers only named spaces. Send the name of one as the user name.');
}
