/**
 * One loaded copy of a named space on a member: a `LocalSpace` with a storage inside the member's. The *state machine*
 * of the member's spaces starts it, connects it through channels, and ends it. src/core/spaces/contract.ts describes
 * the calls in both directions.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { findMissingFiles } from '../../../runtime/files/missing.ts';
import { backupOf } from '../../../runtime/backup/backup.ts';
import { decodeSince } from '../../../runtime/backup/format.ts';
import { spaceClosed } from '../../../core/cluster/space-name.ts';
import type { Proven } from '../../../core/cluster/grants.ts';
import type { Freshness } from '../../../core/replica/members/freshness.ts';
import { freshnessOfCopy, isDialling } from '../../../core/spaces/freshness.ts';
import { Arrival } from '../../../runtime/spaces/arrival.ts';
import type { Retention } from '../../../core/feed/retention.ts';
import type { SpacesWait } from '../../../runtime/spaces/operator.ts';
import { type Api, type ApiStore, createApi } from '../../http/api.ts';
import type { ApiSpace } from '../../types/api-spaces.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import type { Log, Logger } from '../../../runtime/node/logger.ts';
import type { Network } from '../../../runtime/mesh/network.ts';
import { now } from '../../../runtime/node/node.ts';
import type { Config } from '../../../runtime/options/options.ts';
import { CopyStorage } from '../../../runtime/spaces/copy-storage.ts';
import { Driver } from '../../../runtime/spaces/driver.ts';
import type { AttachedLeaf, NodeCopy, SpacesRuntime } from '../../../runtime/spaces/contract.ts';
import type { Channel, CopyParts } from '../../../core/spaces/contract.ts';
import { type SpaceHost, spaceOptions, SpaceReplica } from '../../../core/spaces/space-replica.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import type { FileSite } from '../../../runtime/files/copy-files.ts';
import type { FilesFeature } from './feature.ts';
import { Inspector } from '../space/inspector.ts';
import type { AgreementCalls } from './feature.ts';
import { KeptWriterIds } from './kept-writer-ids.ts';
import { lastSync } from './last-sync.ts';
import { lastWrites } from './last-writes.ts';
import { LocalSpace } from '../space/local-space.ts';
import { SpaceApi } from '../space/space-api.ts';
import type { Platform } from '../platform.ts';
import { type SharedCopy, SpaceHandle } from './space-handle.ts';
import { SpaceReadiness } from './space-readiness.ts';
import { attachTrash, type TrashParts } from './trash.ts';
import type { StoreHost } from '../space/store-host.ts';

/** How long a copy that lacks a leaf's events waits for the other holders. */
const CATCH_UP_MS = 2_000;

/** What all copies of a member have in common. */
export interface CopySetting {
  readonly platform: Platform;
  /** The configuration of the default space. */
  readonly config: Config;
  readonly host: SpaceHost;
  readonly store: () => ApiStore;
  readonly retention: Retention;
  readonly peers: Network['status'];
  /** Returns the agreed keys, locks and queues for one handle of a space. */
  readonly callsIn: (space: string) => AgreementCalls;
  readonly isConnected: (node: string) => boolean;
  /** That of the default space. */
  readonly freshness: () => Freshness;
  /** Creates the files feature of a copy. */
  readonly files: (site: FileSite) => FilesFeature;
  readonly trash: TrashParts;
  /** Called after each turn in which something happened in a copy. */
  readonly moved: (copy: SpaceCopy) => void;
  /** Throws if a write through this host must be refused. */
  readonly guard: (host: StoreHost) => void;
}

export interface MemberRuntime extends SpacesRuntime<ApiSpace> {
  /** Answers an HTTP request that another member has forwarded. */
  answer(channel: Channel): void;
}

export const runtimeOf = (setting: CopySetting): MemberRuntime => {
  const { config, platform, store } = setting;
  const keptIds = new KeptWriterIds();
  let api: Api | undefined;
  return {
    newDriver: (options) => new Driver(options),
    newCopy: (...parts) => new SpaceCopy(setting, keptIds, ...parts),
    answer: (channel) => (api ??= createApi(store(), { logger: config.logger, spans: platform.spans })).accept(channel),
  };
};

export class SpaceCopy implements NodeCopy, SharedCopy {
  readonly name: string;
  readonly space: LocalSpace;
  readonly coordinate: () => AgreementCalls;
  readonly arrival: Arrival;
  failure: HearsayError | undefined;
  readonly #storage: CopyStorage;
  readonly #keptIds: KeptWriterIds;
  readonly #ended: () => void;
  readonly #replica: SpaceReplica;
  readonly #state = (): Uint8Array | null => this.#replica.summary().state;
  #hasHandles = false;
  #hasLeaves = false;

  /** Throws `StorageFailed` if the replica cannot start. The log has the reason. */
  constructor(setting: CopySetting, keptIds: KeptWriterIds, parts: CopyParts, driver: Driver, ended: () => void) {
    const { name } = parts;
    this.name = name;
    this.coordinate = () => setting.callsIn(name);
    this.#keptIds = keptIds;
    this.#ended = ended;
    this.#storage = new CopyStorage(driver, parts, () => this.#replica.summary());
    const config = { ...setting.config, ...AS_SPACE, logger: this.#loggerOf(setting.config.logger) };
    const logFailure = (cause: unknown): void => config.logger.error({ cause }, 'cannot start the replica of a space');
    const demand = (isSloppy?: boolean): void => {
      driver.machine.setNow(now());
      parts.demand(isSloppy);
    };
    try {
      this.space = this.#createSpace(setting, config, parts, driver, demand);
      this.#replica = new SpaceReplica(this.space.replica);
      const { node, storage, context } = this.space;
      this.arrival = new Arrival({
        name,
        node,
        holders: () => parts.holders(),
        isServing: () => isServing(parts, node.id),
        isDialling: (id) => isDialling(setting.freshness(), id),
      });
      const files = setting.files({ name, node, storage, work: this.#replica.fileWork, demand });
      this.space.attach(files);
      this.space.attach(lastSync(this.space));
      this.space.attach(lastWrites(this.space));
      this.space.attach({
        moved: () => {
          setting.moved(this);
          return false;
        },
      });
      context.features = { files };
      attachTrash(this.space, setting.trash);
    } catch (cause) {
      logFailure(cause);
      this.#storage.isLoading = false;
      this.#storage.end(loadError(name));
      throw loadError(name);
    }
    this.#start().catch((cause: unknown) => {
      if (this.failure !== undefined) return;
      logFailure(cause);
      this.#storage.abandon(loadError(name, cause));
    });
    this.#storage.isLoading = false;
    this.space.replica.writerIds?.adopt(keptIds.take(name, this.#state));
  }

  #createSpace(
    setting: CopySetting,
    config: Config,
    parts: CopyParts,
    driver: Driver,
    demand: CopyParts['demand'],
  ): LocalSpace {
    const { name, slot, actor } = parts;
    const { host, isConnected } = setting;
    const freshness = (): Freshness =>
      freshnessOfCopy({
        ofMember: setting.freshness(),
        isServing: isServing(parts, space.node.id),
        holders: parts.holders(),
        links: space.node.status().links,
        nameOf: (node) => host.memberOf(node)?.name ?? node,
      });
    const space: LocalSpace = new LocalSpace(
      {
        config,
        storage: this.#storage,
        platform: this.#platformOf(setting, driver, freshness),
        space: spaceOptions({ name, slot, actor, host, demand }),
        readiness: (node) => new SpaceReadiness(config, node, { slot, demand, isConnected, freshness }),
      },
      { status: () => ({ listening: null, peers: setting.peers(), refused: {} }) },
    );
    space.context.space = new SpaceApi(space);
    space.node.addGuard(() => setting.guard(space.host));
    return space;
  }

  #platformOf({ platform, retention }: CopySetting, driver: Driver, freshness: () => Freshness): Platform {
    const { name } = this;
    return {
      ...platform,
      isUnread: retention.in(name, () => driver.machine.slotOf(name)),
      inspector: (host) => new Inspector({ ...host, findMissingFiles }),
      backup: ({ since, signal }) => {
        const earlier = since === undefined ? null : decodeSince(since);
        const { unheard } = freshness();
        // The copy's own snapshot lacks the directory and the member's identity.
        return async function* () {
          const snapshot = driver.storage.snapshot();
          try {
            yield* backupOf(snapshot, earlier, signal, name, { unheard });
          } finally {
            snapshot.close();
          }
        };
      },
      warn: ({ message, code }) => {
        // A member's own failure is reported once, by the default space.
        if (this.failure === undefined)
          process.emitWarning(`Space ${JSON.stringify(name)}: ${message}`, { type: 'HearsayWarning', code });
      },
    };
  }

  async #start(): Promise<void> {
    const { space } = this;
    try {
      space.start();
      await space.node.flush();
    } catch (error) {
      await space.close();
      throw error;
    }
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

  // ---------------------------------------------------------------- for the state machine

  attach(channel: Channel, { isDialer, isMuted }: { readonly isDialer: boolean; readonly isMuted: boolean }): void {
    const { node } = this.space;
    const link = node.connect(channel, { isDialer });
    if (isMuted && link !== undefined) node.run(() => this.#replica.mute(link));
  }

  holdersChanged(): void {
    this.space.node.run(() => this.#replica.holdersChanged(now()));
  }

  hasCaughtUpWith(node: string): boolean {
    return this.#isRunning && this.#replica.hasCaughtUpWith(node);
  }

  isContainedBy(node: string): boolean {
    return this.#isRunning && this.#replica.isContainedBy(node);
  }

  /** A failed replica's memory may be ahead of its storage, so it must not confirm that it or a peer has any data. */
  get #isRunning(): boolean {
    return this.space.node.failure === undefined;
  }

  get isDirty(): boolean {
    return this.space.replica.isDirty;
  }

  get isWaiting(): boolean {
    return this.#replica.isWaiting || (this.space.readiness as SpaceReadiness).isWaiting;
  }

  scrub(): boolean {
    let isDone = true;
    this.space.node.run(() => (isDone = this.#replica.scrub(now())));
    return isDone;
  }

  end(error: HearsayError | null): void {
    const { node, replica } = this.space;
    if (error === null && this.#isRunning)
      this.#keptIds.keep(this.name, replica.writerIds?.takeAll() ?? [], this.#state);
    this.failure = error ?? (this.#hasHandles ? spaceClosed(this.name) : UNLOADED);
    this.#ended();
    this.#storage.end(this.failure);
    node.end(this.failure);
    // Listeners run outside the state machine.
    if (this.#hasHandles) queueMicrotask(() => void this.space.close().catch(() => {}));
    else if (!this.space.isOver) for (const feature of this.space.features) void feature.close?.();
  }

  // ---------------------------------------------------------------- for the member

  attachLeaf(connection: Connection, proven: Proven | undefined): AttachedLeaf {
    this.#hasLeaves = true;
    const { node } = this.space;
    return { node, link: node.connect(connection, { isDialer: false, proven }) };
  }

  revocationsChanged(): void {
    if (this.#hasLeaves) this.space.node.run(() => this.#replica.revocationsChanged(now()));
  }

  async flush(): Promise<void> {
    if (this.#hasHandles || this.isDirty) await this.space.flush().catch(() => {});
  }

  refresh(wait: SpacesWait): Promise<unknown> {
    return this.space.refresh('', { ...wait, isPrefix: true, r: 'quorum' });
  }

  async hasEvents(events: Clock, signal: AbortSignal | undefined): Promise<boolean> {
    const { engine } = this.space.replica;
    if (engine.clock.contains(events)) return true;
    await this.space.synced({ timeoutMs: CATCH_UP_MS, signal }).catch(() => {});
    return engine.clock.contains(events);
  }

  /** Repairs only the records. Loading the copy has corrected its directory row (src/core/spaces/directory.ts). */
  async repair(signal: AbortSignal | undefined): Promise<string | undefined> {
    // A repair needs a connected holder. Without one, its report says so.
    await this.space.synced({ timeoutMs: QUORUM_TIMEOUT_MS, signal }).catch(() => {});
    let notRepaired: string | undefined;
    for await (const { event, data } of this.space.inspect().verify({ repair: true, signal }))
      if (event === 'report') notRepaired = data.notRepaired;
    return notRepaired;
  }

  async close(): Promise<void> {
    if (this.#hasHandles || this.#hasLeaves || this.isDirty) await this.space.close().catch(() => {});
  }

  open(release: () => void, isSloppy = false): ApiSpace {
    if (!this.#hasHandles) this.space.context.opened();
    this.#hasHandles = true;
    const space = new SpaceHandle(this, release, isSloppy ? undefined : this.arrival.checkReadable);
    return { store: space, release: () => void space.close().catch(() => {}) };
  }
}

const isServing = ({ slot }: CopyParts, node: string): boolean => slot.quorums()?.serving.has(node) === true;

/** Ends a copy that no caller has seen. Creating an error for each would slow down unloading. */
const UNLOADED = new HearsayError('StorageClosed', 'The space was unloaded.');

/** What does not carry over from the options of the default space. */
const AS_SPACE = { alone: false, rejoin: false, cluster: undefined, isNameGiven: false } satisfies Partial<Config>;

const loadError = (space: string, cause?: unknown): HearsayError =>
  new HearsayError(
    'StorageFailed',
    `The space ${JSON.stringify(space)} cannot be loaded. See the log, and run "hearsay verify".`,
    { space },
    cause,
  );
