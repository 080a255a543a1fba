/**
 * Begins a *term*: one period in which this tab is the leader. There are two steps:
 *
 *     openTerm   opens the storage and the store, and begins to answer the other tabs (leading.ts)
 *     takeOver   applies the writes that are pending from earlier pages and from this tab
 *
 * Another tab may take the store during either step. The step then throws `StorageLocked`, and the writes stay pending.
 * Until both are done, this tab keeps reading its mirror.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { type IndexedDbStorage, openIndexedDb } from '../../platform/storage/indexeddb/indexeddb.ts';
import type { ParentStore, StoreId } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import { soon } from '../../platform/system/timers.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { Config, TokenFunction } from '../../runtime/options/options.ts';
import type { StoreParts } from '../../api/store/local-store.ts';
import type { Platform } from '../../api/store/platform.ts';
import { failureStatusOf, type LocalSpace } from '../../api/store/space/local-space.ts';
import type { StoreHost } from '../../api/store/space/store-host.ts';
import type { ConnectionOptions } from '../tabs/connection-options.ts';
import type { Following } from '../follower/following.ts';
import { watchMembers } from './file-returns.ts';
import { Leading, type LedStore, memoryIn } from './leading.ts';
import { OwnWrites } from './own-writes.ts';
import { rescued } from '../storage/rescue.ts';
import type * as Seal from '../sign-in/seal.ts';
import { type SpacesHome, type SpacesOfTab, USES_SPACES_KEY } from '../spaces/spaces-of-tab.ts';
import type { TabSignIn } from '../sign-in/tab-sign-in.ts';
import { isTaken, leaderChannel, tabVersionOf } from '../tabs/tabs.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { unlessStalled } from '../../platform/storage/stall.ts';

export interface TabConfig extends Config {
  /** As of when the page opened the store. See `WorkLock.hasOlderTab`. */
  readonly hasOlderTab: Promise<boolean | undefined>;
  /** Set for a space of `store.space`. */
  readonly parent?: ParentStore;
}

export interface Opened {
  readonly store: LedStore;
  readonly space: LocalSpace;
  /** Missing for a named space. */
  readonly home?: SpacesHome;
}

/** Opens the underlying store, which takes ownership of `storage`. */
export type OpenStore = (
  storage: Storage,
  parts: Pick<StoreParts, 'memory' | 'signInChanged' | 'updateChanged'> &
    Partial<Pick<Platform, 'warn'>> & {
      /** True if this page has already opened the store, here or through another tab. */
      readonly isOpen?: boolean;
      /** The latest connection options from any tab (connection-options.ts). Defaults to this tab's own. */
      readonly connectionOptions?: string;
      /** Returns the function that fetches a token for all tabs. */
      readonly relay?: (seal: typeof Seal) => TokenFunction;
    },
) => Promise<Opened>;

export interface TermParts {
  readonly config: TabConfig;
  readonly tab: string;
  /** See `FromLeader`. */
  readonly leader: string;
  /** The store that this tab has read so far, if any. */
  readonly storeId: StoreId | undefined;
  readonly openStore: OpenStore;
  readonly options: ConnectionOptions;
  readonly signIn: TabSignIn;
  readonly following: Following;
  /** Returns true once the page can read the store. */
  readonly hasBegun: () => boolean;
  /** Returns the failure of the store, which an earlier leader may have reported. */
  readonly failure: () => HearsayError | undefined;
  /** Returns true once this tab is closing the store. */
  readonly isOver: () => boolean;
  /** Adds the page's listeners to the new store. */
  readonly listen: (store: LedStore) => void;
  /** Another tab has passed new connection options, so the store must be reopened. */
  readonly optionsChanged: () => void;
  /** See `StoreParts`. */
  readonly updateChanged: () => void;
  /** The store has failed, or another tab has taken it. */
  readonly failed: (error: HearsayError) => void;
  /** Makes all tabs close and forget the store. */
  readonly abandon: () => void;
  /** The tab's named spaces, if their code has been loaded. */
  readonly spaces: () => SpacesOfTab | undefined;
  readonly loadSpaces: () => Promise<SpacesOfTab>;
}

export interface Term {
  readonly home: SpacesHome;
  readonly store: LedStore;
  readonly host: StoreHost;
  readonly node: Node;
  readonly own: OwnWrites;
  readonly leading: Leading;
  /** Returns false if the connection options have changed since the store began to open. */
  hasLatestOptions(): boolean;
  /**
   * Applies the pending writes. Calls `switchOver` in the same turn in which none is left, so that no write falls
   * between the old location and the new. Closes the store instead if it throws.
   */
  takeOver(switchOver: () => void): Promise<void>;
}

/** Throws the same errors as opening a store. */
export async function openTerm(parts: TermParts): Promise<Term> {
  const { config, tab, leader, options, signIn, following } = parts;
  const { name, parent, durability, interests } = config;
  const made: { own?: OwnWrites; leading?: Leading } = {};
  let lose = (_: HearsayError): void => {};
  const taken = new Promise<never>((_, reject) => (lose = reject));
  taken.catch(() => {});
  // Keep answering: opening a large store takes longer than the other tabs wait for a silent leader.
  const opening = leaderChannel(name, ({ type }) => {
    if (type === 'who') soon(() => opening.send({ type: 'comes', leader }));
  });
  opening.send({ type: 'comes', leader });
  let storage: IndexedDbStorage;
  let opened: Opened;
  let openedWith = '';
  // Writes left by an earlier page are for the prefixes that it held. Apply them before this page sets its own.
  let isHoldingLater: boolean;
  try {
    storage = await openIndexedDb({
      name,
      parent,
      durability,
      storeId: parts.storeId,
      hasOlderTab: config.hasOlderTab,
      retrying: (error) => {
        if (parts.isOver() || parts.failure()) throw storeClosed();
        opening.send({ type: 'comes', leader, stall: failureStatusOf(undefined, error) });
      },
      written: (frames) => {
        made.own?.durable(frames.at(-1)?.number ?? 0);
        made.leading?.written(frames);
      },
    });
    openedWith = options.json;
    isHoldingLater = !parts.hasBegun() && rescued(name, storage.storeId, tab).length > 0;
    opened = await parts.openStore(storage, {
      isOpen: parts.hasBegun() || isHoldingLater,
      connectionOptions: openedWith,
      relay: (seal) => signIn.joinRelay(seal),
      signInChanged: (token) => {
        // If the options have changed meanwhile, the store is about to be reopened with those.
        if (token && openedWith === options.json) {
          options.merge({ token: token.text() });
          openedWith = options.json;
        }
        signIn.report();
      },
      updateChanged: parts.updateChanged,
      memory: memoryIn(storage, name),
      warn: (error) => {
        if (isTaken(error)) {
          made.leading?.taken();
          lose(error);
        }
        parts.failed(error as HearsayError);
      },
    });
    if (storage.get(USES_SPACES_KEY)) await leadSpaces(opened.home as SpacesHome, parts);
  } finally {
    opening.close();
  }
  const { store } = opened;
  const home = opened.home as SpacesHome;
  const { host, node } = opened.space;
  parts.listen(store);
  const own = (made.own = new OwnWrites(host, config.consistency, following.nextNumber, following.skipped));
  const leading = (made.leading = new Leading({
    name,
    tab,
    leader,
    version: tabVersionOf(config.appVersion),
    own,
    store,
    host,
    node,
    storage,
    connectionOptions: () => options.json,
    mergeOptions: (json) => {
      if (options.merge(JSON.parse(json))) parts.optionsChanged();
    },
    renew: (preferredTab) => void signIn.renew(store, preferredTab).catch(() => {}),
    abandon: parts.abandon,
    answerSpaces: async (...values) => (await parts.loadSpaces()).answer(home, ...values),
    returnSpaceShares: (isDryRun) => parts.spaces()?.returnShares(home, isDryRun),
    fetchSpaceSharesBack: () => parts.spaces()?.fetchSharesBack(home),
    countSpaces: () => parts.spaces()?.countUnsent(home),
  }));
  // This tab applies its own pending forwarded writes like those of any other tab. They must be queued in the turn in
  // which it begins to listen, or a later write could overtake them.
  following.repeat();
  const takeOver = async (switchOver: () => void): Promise<void> => {
    try {
      await leading.recover();
      if (isHoldingLater && interests !== undefined) await store.hold(interests);
      do {
        while (following.isBusy) await Promise.race([following.flush(), taken]);
        // Another tab may have taken the store and applied those forwarded writes. They would then be missing from the
        // store opened here.
        await unlessStalled(storage.stall, leading.contest());
      } while (following.isBusy);
      // The store failed here or in the former leader, whose report may only just have arrived.
      const failure = parts.failure();
      if (failure !== undefined) throw failure;
      if (parts.isOver()) throw storeClosed();
    } catch (error) {
      if (isTaken(error)) leading.taken();
      leading.end(parts.failure());
      await store.close().catch(() => {});
      throw error;
    }
    switchOver();
    if (opened.home === undefined) return;
    watchMembers(name, opened.space, async (pass) =>
      storage.get(USES_SPACES_KEY) ? (await parts.loadSpaces()).returnFiles(home, pass) : true,
    );
  };
  return { home, store, host, node, own, leading, hasLatestOptions: () => openedWith === options.json, takeOver };
}

/** The default space works even if the code of the named ones cannot be loaded. They then count as not saved. */
async function leadSpaces(home: SpacesHome, { loadSpaces }: TermParts): Promise<void> {
  try {
    (await loadSpaces()).lead(home);
  } catch {
    const device = { isSaved: false, unsent: 0, withheld: 0, refused: 0, uncounted: 1, spaces: 0 };
    home.space.attach({ status: () => ({ device }) });
  }
}
