/**
 * One tab's copy of a named space. The tabs share it as they share a store, with the same database and channels as
 * `open({ space })`. The app's handles use it, and in the store's leader so does the list of spaces (led-copy.ts).
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type ConnectedSpace, connectSpace, type DeviceHome, inSpace } from '../../api/store/device/connected-space.ts';
import type { SpaceFeatures } from '../../api/store/features/feature.ts';
import type { SharedCopy } from '../../api/store/features/space-handle.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import { SpaceApi } from '../../api/store/space/space-api.ts';
import { spaceClosed } from '../../core/cluster/space-name.ts';
import type { StoreId } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import type { OpenStore, TabConfig } from '../leader/leader-term.ts';
import type { LedStore } from '../leader/leading.ts';
import * as seal from '../sign-in/seal.ts';
import { nameInSpace } from './space-names.ts';
import { TabCoordinator } from '../tabs/tab-coordinator.ts';
import { TabSpace } from '../store/tab-space.ts';
import { SpaceElection } from './space-election.ts';

export interface TabCopyParts {
  /** That of the store, with its current user. */
  readonly config: TabConfig;
  /** That of the store too. */
  readonly storeId: StoreId | undefined;
  /** Creates this tab's files and agreement for the space. */
  readonly equip: (context: SpaceContext, space: string, name: string) => SpaceFeatures;
  /** No tab has answered as the space's leader for a while. */
  readonly leaderless: () => void;
  /** The copy's unwritten work has changed. */
  readonly workChanged: () => void;
  /** Called with the copy's `error` events, once it is open. */
  readonly failed: (error: HearsayError) => void;
}

export class TabCopy implements SharedCopy {
  readonly name: string;
  /** The name of its database. */
  readonly storedName: string;
  readonly tabs: TabCoordinator;
  readonly space: TabSpace;
  /** The data API that lasts as long as the copy. */
  readonly api: SpaceApi;
  /** A copy that has failed stays readable, like a page's store. */
  readonly failure = undefined;
  /** The copy closes when its last user has released it. */
  userCount = 0;
  /** The replica of this tab's latest term as leader. */
  connected: ConnectedSpace | undefined;
  #election!: SpaceElection;
  #home: DeviceHome | undefined;
  #begun: Promise<void> | undefined;

  constructor(name: string, { config: ofStore, storeId, equip, leaderless, workChanged, failed }: TabCopyParts) {
    this.name = name;
    this.storedName = nameInSpace(ofStore.name, name);
    const config: TabConfig = {
      ...ofStore,
      name: this.storedName,
      parent: { name: ofStore.name, storeId },
      space: name,
      interests: undefined,
      fetchToken: undefined,
    };
    // The store holds the token and the addresses, so the tabs have no options to share here.
    this.tabs = new TabCoordinator(
      config,
      this.#open,
      '{}',
      (parts) => (this.#election = new SpaceElection(parts, leaderless)),
    );
    this.space = new TabSpace(config, this.tabs);
    const { context } = this.tabs.host;
    context.unwritten.changed = workChanged;
    this.tabs.emitter.on('error', (error) => this.tabs.hasStatus && failed(inSpace(name, error)));
    context.features = equip(context, name, this.storedName);
    this.api = context.space = new SpaceApi(this.space);
  }

  /** False once it has failed or has begun to close. */
  get isUsable(): boolean {
    return !this.space.isOver && this.tabs.failure === undefined;
  }

  /** Resolves when the copy can be read and written. That needs a leader. Idempotent. */
  begin(): Promise<void> {
    return (this.#begun ??= this.unlessEnded(this.tabs.begin(seal)));
  }

  /** Rejects if the copy fails or closes first. */
  async unlessEnded<Result>(work: Promise<Result>): Promise<Result> {
    const { emitter } = this.tabs;
    let end = (): void => {};
    const ended = new Promise<never>((_, reject) => {
      end = () => void (this.isUsable || reject(this.tabs.failure ?? spaceClosed(this.name)));
    });
    emitter.on('stopped', end);
    emitter.on('error', end);
    end();
    try {
      return await Promise.race([ended, work]);
    } finally {
      emitter.off('stopped', end);
      emitter.off('error', end);
    }
  }

  /** Lets this tab lead the space, with the token and the connections of `home`. */
  lead(home: DeviceHome): void {
    this.#home = home;
    void this.#election.allow(true);
  }

  /** Resolves when this tab has stopped leading for `home`. */
  async resign(home: DeviceHome): Promise<void> {
    if (this.#home !== home) return;
    this.#home = undefined;
    await this.#election.allow(false);
  }

  readonly #open: OpenStore = async (storage, { memory, warn }) => {
    const home = this.#home;
    if (home === undefined || home.space.isOver) {
      await storage.close();
      throw new HearsayError('StorageLocked', 'Another tab leads the store.');
    }
    const connected = await connectSpace(home, this.name, storage, { memory, ...(warn && { warn }) });
    this.connected = connected;
    return { store: new SpaceAsStore(connected), space: connected.space };
  };
}

function refuse(): never {
  throw new HearsayError(
    'InvalidOption',
    'Another tab has opened this space with store.space(). Call this on the store.',
  );
}

/** What the leader's code needs of a store. Only a tab that has used `open({ space })` can ask for more than data. */
class SpaceAsStore extends SpaceApi implements LedStore {
  readonly #connected: ConnectedSpace;
  readonly join = refuse;
  readonly pauseSync = refuse;
  readonly resumeSync = refuse;
  readonly remove = refuse;
  readonly revokeToken = refuse;
  readonly renewToken = async (): Promise<void> => {};
  readonly tokens = (): [] => [];

  constructor(connected: ConnectedSpace) {
    super(connected.space);
    this.#connected = connected;
  }

  hold(prefixes: readonly string[]): Promise<void> {
    return this.#connected.space.hold(prefixes);
  }

  override async close(): Promise<void> {
    await this.#connected.close();
    // This rejects if the last commit has failed.
    await super.close();
  }
}
