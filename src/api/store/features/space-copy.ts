/**
 * One loaded copy of a space: an ordinary `Store`, with a storage inside the member's, and channels in place of a network.
 * The state machine of the member's spaces starts it, connects it and ends it.
 */
import { randomBytes } from 'node:crypto';
import { HearsayError } from '../../../../crdts/error.ts';
import { backupOf } from '../../../runtime/backup/backup.ts';
import { decodeSince } from '../../../runtime/backup/format.ts';
import type { Proven } from '../../../core/cluster/grants.ts';
import type { SpacesWait } from '../../../runtime/spaces/operator.ts';
import type { ApiSpace } from '../../types/api-spaces.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import type { Log, Logger } from '../../../runtime/node/logger.ts';
import type { Network } from '../../../runtime/mesh/network.ts';
import { type Node, now } from '../../../runtime/node/node.ts';
import type { Config } from '../../../runtime/options/options.ts';
import { CopyStorage } from '../../../runtime/spaces/copy-storage.ts';
import { Driver } from '../../../runtime/spaces/driver.ts';
import type { AttachedLeaf, NodeCopy, SpacesRuntime } from '../../../runtime/spaces/contract.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import type { Replica } from '../../../core/replica/replica.ts';
import type { Channel, CopyParts } from '../../../core/spaces/contract.ts';
import { type SpaceHost, spaceOptions, SpaceReplica } from '../../../core/spaces/space-replica.ts';
import { sha256 } from '../../../platform/system/hash.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { Inspector } from '../space/inspector.ts';
import { KeptWriterIds } from './kept-writer-ids.ts';
import { opened } from '../space/context.ts';
import type { Platform } from '../platform.ts';
import { closedError, type SharedCopy, SpaceHandle } from './space-handle.ts';
import { SpaceReadiness } from './space-readiness.ts';
import { Store } from '../store.ts';
import type { StoreHost } from '../space/store-host.ts';

/** What all copies of a member have in common. */
export interface CopySetting extends Pick<Platform, 'makeRole' | 'spans'> {
  /** The configuration of the default space. */
  readonly config: Config;
  readonly host: SpaceHost;
  readonly peers: Network['status'];
  readonly isConnected: (node: string) => boolean;
  /** Throws if a write through this host must be refused. */
  readonly guard: (host: StoreHost) => void;
}

export const runtimeOf = (setting: CopySetting): SpacesRuntime<ApiSpace> => {
  const keptIds = new KeptWriterIds();
  return {
    newDriver: (options) => new Driver(options),
    newCopy: (...parts) => new SpaceCopy(setting, keptIds, ...parts),
  };
};

/** `Store.begin` sets these before it first awaits. */
interface Started {
  readonly store: Store;
  readonly host: StoreHost;
  readonly node: Node;
  readonly replica: Replica;
  readonly space: SpaceReplica;
  readonly readiness: SpaceReadiness;
}

export class SpaceCopy implements NodeCopy, SharedCopy {
  readonly name: string;
  readonly w: Level | undefined;
  failure: HearsayError | undefined;
  readonly #storage: CopyStorage;
  readonly #keptIds: KeptWriterIds;
  readonly #ended: () => void;
  readonly #state = (): Uint8Array | null => this.#started.space.summary().state;
  #started!: Started;
  #hasHandles = false;
  #hasLeaves = false;

  /** Throws `StorageFailed` if the replica cannot start. The log has the reason. */
  constructor(setting: CopySetting, keptIds: KeptWriterIds, parts: CopyParts, driver: Driver, ended: () => void) {
    const { name } = parts;
    this.name = name;
    this.w = setting.config.consistency.w;
    this.#keptIds = keptIds;
    this.#ended = ended;
    this.#storage = new CopyStorage(driver, parts, () => this.#started.space.summary());
    const demand = (isSloppy?: boolean): void => {
      driver.machine.setNow(now());
      parts.demand(isSloppy);
    };
    const platform = this.#platformOf(setting, parts, driver, demand);
    Store.begin(platform).catch((cause: unknown) => {
      if (this.failure !== undefined) return;
      platform.config.logger.error({ cause }, 'cannot start the replica of a space');
      if (this.#started !== undefined) this.#storage.abandon(loadError(name, cause));
    });
    this.#storage.isLoading = false;
    if (this.#started === undefined) {
      this.#storage.end(loadError(name));
      throw loadError(name);
    }
    this.#started.replica.writerIds?.adopt(keptIds.take(name, this.#state));
  }

  #platformOf(setting: CopySetting, parts: CopyParts, driver: Driver, demand: (isSloppy?: boolean) => void): Platform {
    const { name, slot, actor } = parts;
    const { makeRole, spans, guard, isConnected } = setting;
    const logger = this.#loggerOf(setting.config.logger);
    const config = { ...setting.config, ...AS_SPACE, logger };
    return {
      ...NOT_IN_SPACES,
      config,
      storage: this.#storage,
      makeRole,
      spans,
      space: spaceOptions({ name, slot, actor, host: setting.host, demand }),
      hosted: (host, node) => {
        const replica = host.slot.observed as Replica;
        const readiness = new SpaceReadiness(config, node, { slot, demand, isConnected });
        const store = host.slot.store as Store;
        this.#started = { store, host, node, replica, space: new SpaceReplica(replica), readiness };
        node.guard = () => guard(host);
      },
      backup: ({ since, signal }) => {
        const earlier = since === undefined ? null : decodeSince(since);
        // The copy's own snapshot lacks the directory and the member's identity.
        return async function* () {
          const snapshot = driver.storage.snapshot();
          try {
            yield* backupOf(snapshot, earlier, signal, name);
          } finally {
            snapshot.close();
          }
        };
      },
      readiness: () => this.#started.readiness,
      network: () => ({ ...NO_NETWORK, status: setting.peers }),
      warn: ({ message, code }) => {
        // A member's own failure is reported once, by the default space.
        if (this.failure === undefined)
          process.emitWarning(`Space ${JSON.stringify(name)}: ${message}`, { type: 'HearsayWarning', code });
      },
    };
  }

  /** Channels open and close all the time, so what a store logs as a change of state is a detail here. */
  #loggerOf(logger: Logger): Logger {
    const at =
      (level: keyof Logger): Log =>
      (fields, message) => {
        if (this.failure === undefined) logger[level]({ space: this.name, ...fields }, message);
      };
    const debug = at('debug');
    return { debug, info: debug, warn: at('warn'), error: at('error') };
  }

  get store(): Store {
    return this.#started.store;
  }

  get host(): StoreHost {
    return this.#started.host;
  }

  // ---------------------------------------------------------------- for the state machine

  attach(channel: Channel, { isDialer, isMuted }: { readonly isDialer: boolean; readonly isMuted: boolean }): void {
    const { node, space } = this.#started;
    const link = node.connect(channel, { isDialer });
    if (isMuted && link !== undefined) node.run(() => space.mute(link));
  }

  holdersChanged(): void {
    this.#started.node.run(() => this.#started.space.holdersChanged(now()));
  }

  hasCaughtUpWith(node: string): boolean {
    return this.#isRunning && this.#started.space.hasCaughtUpWith(node);
  }

  isContainedBy(node: string): boolean {
    return this.#isRunning && this.#started.space.isContainedBy(node);
  }

  /** A failed replica's memory is ahead of the store, so it vouches for nothing. */
  get #isRunning(): boolean {
    return this.#started.node.failure === undefined;
  }

  get isDirty(): boolean {
    return this.#started.replica.isDirty;
  }

  get isWaiting(): boolean {
    return this.#started.space.isWaiting || this.#started.readiness.isWaiting;
  }

  scrub(): boolean {
    let isDone = true;
    this.#started.node.run(() => (isDone = this.#started.space.scrub(now())));
    return isDone;
  }

  end(error: HearsayError | null): void {
    const { node, replica, store } = this.#started;
    if (error === null && this.#isRunning)
      this.#keptIds.keep(this.name, replica.writerIds?.takeAll() ?? [], this.#state);
    this.failure = error ?? (this.#hasHandles ? closedError(this.name) : UNLOADED);
    this.#ended();
    this.#storage.end(this.failure);
    node.end(this.failure);
    // Listeners run outside the state machine.
    if (this.#hasHandles) queueMicrotask(() => void store.close().catch(() => {}));
  }

  // ---------------------------------------------------------------- for the member

  attachLeaf(connection: Connection, proven: Proven | undefined): AttachedLeaf {
    this.#hasLeaves = true;
    const { node } = this.#started;
    return { node, link: node.connect(connection, { isDialer: false, proven }) };
  }

  revocationsChanged(): void {
    if (this.#hasLeaves) this.#started.node.run(() => this.#started.space.revocationsChanged(now()));
  }

  async flush(): Promise<void> {
    if (this.#hasHandles || this.isDirty) await this.store.flush().catch(() => {});
  }

  refresh(wait: SpacesWait): Promise<unknown> {
    return this.store.refresh('', { ...wait, isPrefix: true, r: 'quorum' });
  }

  /** Loading the copy has corrected its directory row already. */
  async repair(signal: AbortSignal | undefined): Promise<string | undefined> {
    // A repair needs a connected holder. Without one, its report says so.
    await this.store.synced({ timeoutMs: QUORUM_TIMEOUT_MS, signal }).catch(() => {});
    let notRepaired: string | undefined;
    for await (const { event, data } of this.store.inspect().verify({ repair: true, signal }))
      if (event === 'report') notRepaired = data.notRepaired;
    return notRepaired;
  }

  async close(): Promise<void> {
    if (this.#hasHandles || this.#hasLeaves || this.isDirty) await this.store.close().catch(() => {});
  }

  open(release: () => void): ApiSpace {
    if (!this.#hasHandles) opened(this.store);
    this.#hasHandles = true;
    const space = Object.assign(new SpaceHandle(this, release), NOT_ON_SPACES);
    return { store: space, release: () => void space.close().catch(() => {}) };
  }
}

/** Ends a copy that no caller has seen. Creating an error for each would slow down unloading. */
const UNLOADED = new HearsayError('StorageClosed', 'The space was unloaded.');

function notInSpaces(): never {
  throw new HearsayError('InvalidOption', 'This operation acts on the cluster. Call it on the store, not on a space.');
}

/** The operations on the cluster that the HTTP API expects of a store. */
const NOT_ON_SPACES = { remove: notInSpaces, tokens: notInSpaces, createToken: notInSpaces, revokeToken: notInSpaces };

const AS_SPACE = {
  listen: null,
  join: [],
  discovery: null,
  swarm: null,
  alone: false,
  rejoin: false,
  cluster: undefined,
  isNameGiven: false,
} satisfies Partial<Config>;

const NOT_IN_SPACES = {
  hash: sha256,
  randomBytes,
  founding: undefined,
  inspector: (host) => new Inspector(host),
  destroy: notInSpaces,
  serve: notInSpaces,
  createToken: notInSpaces,
  exporter: () => notInSpaces,
} satisfies Partial<Platform>;

const nothing = (): void => {};
const done = async (): Promise<void> => {};

const NO_NETWORK: Omit<Network, 'status'> = {
  start: nothing,
  join: notInSpaces,
  redial: nothing,
  membersChanged: nothing,
  suspected: nothing,
  listening: done,
  joinSwarm: done,
  stop: done,
};

const loadError = (space: string, cause?: unknown): HearsayError =>
  new HearsayError(
    'StorageFailed',
    `The space ${JSON.stringify(space)} cannot be loaded. See the log, and run "hearsay verify".`,
    { space },
    cause,
  );
