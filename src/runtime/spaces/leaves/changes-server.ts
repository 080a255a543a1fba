/**
 * Tells a leaf when the spaces change that it keeps up to date. It loads no space. A member watches the spaces that it
 * holds, and opens one tunnel to a holder of each of the others. src/core/protocol/space-changes.ts describes the
 * messages, and the *version* of a space.
 *
 * A channel ends when the user's rights change. Holders are looked up once, so it lasts five minutes at most.
 */
import { setMaxListeners } from 'node:events';
import { digestOf } from '../../../../crdts/encoding/text-hashes.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { userOf } from '../../../core/cluster/fair-share.ts';
import { isSpaceName } from '../../../core/cluster/space-name.ts';
import { ASK_AGAIN, decodeNames, encodeNames } from '../../../core/protocol/lost-spaces.ts';
import { decodeVersions, encodeVersions, VERSION_BYTES } from '../../../core/protocol/space-changes.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { FeatureServer } from '../../leaves/feature-server.ts';
import type { Node } from '../../node/node.ts';
import type { Config } from '../../options/options.ts';
import type { MemberSpaces } from '../member-spaces.ts';
import type { Follow, SpaceRights } from '../rights/space-rights.ts';
import { readable } from './lost-spaces-server.ts';
import { CONNECTIONS_DEFAULT } from './server.ts';

/** `partial` applies if the rights or the holders of some space are unknown. */
const LIFE_MS = { whole: 5 * 60_000, partial: 30_000 } as const;
/** The least time between two messages to a leaf. Each can make it load a space. */
const PAUSE_MS = 5_000;
/** A device has one channel, which holds up to 52 kB of names. */
const CHANNELS_OF_USER_MAX = 32;
/** The same as `PAUSE_MS`, between members. It only bundles the changes of one moment. */
const TUNNEL_PAUSE_MS = 100;

interface Readable {
  /** The readable key prefixes of each space that has any. */
  readonly prefixes: ReadonlyMap<string, readonly string[]>;
  /** False if the rights to some space are unknown. */
  readonly isWhole: boolean;
}

type Filter = (names: readonly string[], follow: Follow) => Promise<Readable>;

const everything = (names: readonly string[]): Readable => ({
  prefixes: new Map(names.map((name) => [name, ['']])),
  isWhole: true,
});

class Watcher {
  readonly #channel: Connection;
  readonly #server: Parts;
  readonly #pauseMs: number;
  readonly #tunnels: Connection[] = [];
  readonly #ended = new AbortController();
  #readable: Readable['prefixes'] = new Map();
  #names: readonly string[] = [];
  #held: readonly string[] = [];
  /** The versions to send. Null stands for that of the local copy. */
  readonly #changed = new Map<string, string | null>();
  #pause: NodeJS.Timeout | undefined;
  #life: NodeJS.Timeout | undefined;

  constructor(server: Parts, channel: Connection, filter: Filter | null, ended?: () => void) {
    this.#server = server;
    this.#channel = channel;
    this.#pauseMs = filter === null ? TUNNEL_PAUSE_MS : PAUSE_MS;
    this.#endAfter(LIFE_MS.partial);
    channel.onClose = () => {
      this.#end();
      ended?.();
    };
    channel.onMessage = (bytes) => {
      channel.onMessage = () => channel.close('Malformed', 'A channel carries one list of names.');
      this.#start(bytes, filter).catch((cause: unknown) => {
        if (cause instanceof HearsayError) return channel.close(cause.code, cause.message);
        server.config.logger.error({ cause }, 'cannot watch spaces for a leaf');
        channel.close('InternalError', 'The member cannot answer. See its log.');
      });
    };
  }

  /** Without `filter`, the channel is a tunnel from a member, which has checked the rights and chosen this holder. */
  async #start(bytes: Uint8Array, filter: Filter | null): Promise<void> {
    const names = (this.#names = decodeNames(bytes)).filter(isSpaceName);
    const { signal } = this.#ended;
    setMaxListeners(0, signal);
    const changed = (): void => this.#channel.close(ASK_AGAIN, "The user's rights have changed.");
    // A tunnel delivers within a call to `Spaces`, which must return before it is called again. So this `await` is
    // needed even without a filter.
    const allowed = await (filter?.(names, { signal, changed }) ?? everything(names));
    if (signal.aborted) return;
    this.#readable = allowed.prefixes;
    const { held, elsewhere } =
      filter === null ? { held: names, elsewhere: new Map() } : this.#place([...allowed.prefixes.keys()]);
    const areAsked = Array.from(elsewhere, ([holder, its]) => this.#ask(holder, its));
    if (allowed.isWhole && !areAsked.includes(false)) this.#endAfter(LIFE_MS.whole);
    this.#held = held;
    for (const name of held) {
      this.#server.watchers.set(name, (this.#server.watchers.get(name) ?? new Set<Watcher>()).add(this));
      this.note(name, null);
    }
  }

  #place(names: readonly string[]): { held: string[]; elsewhere: Map<string | undefined, string[]> } {
    const places = { held: [] as string[], elsewhere: new Map<string | undefined, string[]>() };
    for (const name of names) {
      try {
        const { isHere, nodes } = this.#server.spaces.route(name);
        if (isHere) places.held.push(name);
        else addToGroup(places.elsewhere, nodes[0], name);
      } catch (error) {
        if (!hasCode(error, ['SpaceDeleted'])) throw error;
      }
    }
    return places;
  }

  /** Returns false if the holder cannot be reached. */
  #ask(holder: string | undefined, names: readonly string[]): boolean {
    const tunnel = holder === undefined ? undefined : this.#server.spaces.tunnel(holder, 'changes', new Uint8Array(0));
    if (tunnel === undefined) return false;
    this.#tunnels.push(tunnel);
    tunnel.onMessage = (bytes) => {
      for (const [name, version] of decodeVersions(names, bytes)) this.note(name, version);
    };
    tunnel.onClose = () => queueMicrotask(() => this.#channel.close(ASK_AGAIN, 'A holder has stopped reporting.'));
    tunnel.send(encodeNames(names));
    return true;
  }

  note(name: string, version: string | null): void {
    this.#changed.set(name, version);
    // The call may come from within `Spaces`, which `#send` calls. So even the first message waits for a timer.
    this.#pause ??= setTimeout(() => this.#send(), TUNNEL_PAUSE_MS).unref();
  }

  #send(): void {
    this.#pause = undefined;
    if (this.#changed.size === 0 || this.#ended.signal.aborted) return;
    this.#pause = setTimeout(() => this.#send(), this.#pauseMs).unref();
    // A leaf that does not read gets the latest versions later.
    if (this.#channel.bufferedBytes > 0) return;
    const versions = new Map<string, string>();
    for (const [name, given] of this.#changed) {
      const version = given ?? versionOf(this.#server.spaces, name);
      // The version includes the readable prefixes, because a device that may read more has to fetch the space again.
      // Devices store the version, so a change of this formula makes each fetch these spaces once more.
      if (version !== undefined) versions.set(name, digestOf(JSON.stringify([version, this.#readable.get(name)])));
    }
    this.#changed.clear();
    if (versions.size > 0) this.#channel.send(encodeVersions(this.#names, versions));
  }

  #endAfter(ms: number): void {
    clearTimeout(this.#life);
    this.#life = setTimeout(() => this.#channel.close(ASK_AGAIN, 'Rights and holders may have changed.'), ms).unref();
  }

  #end(): void {
    const { watchers } = this.#server;
    this.#ended.abort();
    for (const timer of [this.#pause, this.#life]) clearTimeout(timer);
    for (const name of this.#held)
      if (watchers.get(name)?.delete(this) && watchers.get(name)?.size === 0) watchers.delete(name);
    queueMicrotask(() => {
      for (const tunnel of this.#tunnels) tunnel.close('Closing', 'The leaf has stopped watching.');
    });
  }
}

interface Parts {
  readonly spaces: MemberSpaces;
  readonly config: Config;
  /** By the name of a space that this member holds. */
  readonly watchers: Map<string, Set<Watcher>>;
}

function versionOf({ running }: MemberSpaces, name: string): string | undefined {
  const row = running.isStopped ? undefined : running.driver?.machine.rowOf(name);
  return row?.isDeleted === false ? row.digest.toString(16).padStart(2 * VERSION_BYTES, '0') : undefined;
}

export function changesServer(node: Node, spaces: MemberSpaces, config: Config): FeatureServer {
  const parts: Parts = { spaces, config, watchers: new Map() };
  const countOfUser = new Map<string, number>();
  const changed = (name: string): void => parts.watchers.get(name)?.forEach((watcher) => watcher.note(name, null));
  spaces.running.watches.add({ changed, end: () => {} });
  spaces.onTunnel('changes', (tunnel) => void new Watcher(parts, tunnel, null));
  const server: FeatureServer = new FeatureServer(node, config.keyring, config.logger, {
    connectionsMax: config.listen?.connectionsMax ?? CONNECTIONS_DEFAULT,
    tooMany: 'Too many leaves are waiting for changes of their spaces.',
    open: (channel, grant, ended) => {
      const user = userOf(grant);
      const count = (change: number): void => {
        const total = (countOfUser.get(user) ?? 0) + change;
        if (total === 0) countOfUser.delete(user);
        else countOfUser.set(user, total);
      };
      const filter: Filter = async (names, follow) => {
        if (grant === undefined) return everything(names);
        const refusal = server.refusalOf(grant);
        if (refusal !== undefined) throw refusal;
        if ((countOfUser.get(user) ?? 0) > CHANNELS_OF_USER_MAX)
          throw new HearsayError('Overloaded', 'Too many devices of this user keep spaces up to date.');
        const rightsIn = (name: string): ReturnType<SpaceRights['access']> => spaces.rights.access(grant, name, follow);
        const known = await readable(names, rightsIn, () => follow.signal.aborted);
        return {
          prefixes: new Map([...known].filter(([, read]) => read.length > 0)),
          isWhole: names.every((name) => known.has(name)),
        };
      };
      count(1);
      void new Watcher(parts, channel, filter, () => {
        count(-1);
        ended();
      });
      return channel;
    },
  });
  return server;
}
