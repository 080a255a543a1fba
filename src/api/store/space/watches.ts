/**
 * Manages all watches of a store. It notifies them of closed batches and of expired records. An expiry is not a write,
 * so expiry-clock.ts polls for it.
 *
 * Invariant: without watches, a batch costs nothing here and no timer runs. A batch wakes only the watches that hold
 * one of its paths.
 *
 * A leaf's *interests* are the key prefixes that it holds. When they shrink, it *evicts* the keys outside them.
 * src/core/replica/data/feed.ts explains positions.
 */
import type { Engine } from '../../../../crdts/engine/engine.ts';
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import { keysPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { Prefixes } from '../../../core/cluster/prefixes.ts';
import type { FeedPositions, FeedSource } from '../../../core/replica/data/feed.ts';
import { evictionNumberIn } from '../../../core/replica/leaves/holding.ts';
import { ExpiryClock } from './expiry-clock.ts';
import { SharedRows } from './shared-rows.ts';
import { Watch, type WatchHost } from './watch.ts';
import type { WatchOptions } from '../../types/data.ts';
import { PrefixIndex } from '../../../core/sync/prefix-index.ts';

/**
 * The maximum number of expiries reported at once, equal to a watch's default buffer. The rest are reported on removal.
 */
const EXPIRED_MAX = 1_024;

/**
 * The positions of idle watches advance after this many batches, or as many as there are watches if that is more. A
 * batch thus pays for at most one watch.
 */
const QUIET_BATCHES = 256;

export type BatchClosing = Pick<Node, 'atBatchClose'>;

/** The watched data: a node's engine, or a mirror of it. */
export type Watched = FeedSource & Pick<Engine, 'expired' | 'store'>;

/** What a leaf holds. */
export interface Held {
  /** The same object until it changes. */
  readonly interests: () => Prefixes;
  /** True while keys outside those are left. */
  readonly isEvicting: () => boolean;
}

export class Watches {
  readonly #node: BatchClosing;
  readonly #engine: Watched;
  readonly #rows: SharedRows;
  readonly #host: WatchHost;
  /** Each watch with its path prefix. */
  readonly #watches = new Map<Watch, Path>();
  readonly #index = new PrefixIndex<Watch>();
  /** See `Feed.isUnsettled`. */
  readonly #unsettled = new Set<Watch>();
  readonly #held: Held;
  /** The interests that all watches know of. Undefined if some do not. */
  #interests: Prefixes | undefined;
  #batchCount = 0;
  readonly #expiries = new ExpiryClock((afterMs, nowMs) => this.#reportExpired(afterMs, nowMs));

  constructor(node: BatchClosing, engine: Watched, positions: FeedPositions, held: Held, tag = '') {
    this.#held = held;
    this.#node = node;
    this.#engine = engine;
    this.#rows = new SharedRows(engine);
    this.#host = {
      source: this.#rows,
      positions,
      tag,
      atBatchClose: (callback) => node.atBatchClose(callback),
      nowMs: Date.now,
      evictionNumber: () => evictionNumberIn(engine.store),
      interests: held.interests,
      setUnsettled: (watch, isUnsettled) => this.#unsettled[isUnsettled ? 'add' : 'delete'](watch),
      ended: (watch) => this.#ended(watch),
    };
  }

  get size(): number {
    return this.#watches.size;
  }

  /** See `Store.watch`. */
  begin(prefix: string, options: WatchOptions): Watch {
    const watch = new Watch(this.#host, prefix, options);
    if (options.signal?.aborted === true) return watch;
    if (!this.#held.isEvicting()) watch.holds(this.#held.interests(), false);
    if (this.#watches.size === 0) this.#interests = undefined;
    const start = keysPrefix(prefix);
    this.#watches.set(watch, start);
    this.#index.add(start, watch);
    this.#expiries.start();
    if (isResumed(options))
      this.#node.atBatchClose(() => watch.batchClosed(this.#engine.expired(Date.now(), EXPIRED_MAX)));
    return watch;
  }

  #ended(watch: Watch): void {
    this.#index.delete(this.#watches.get(watch) ?? '', watch);
    this.#watches.delete(watch);
    this.#unsettled.delete(watch);
    if (this.#watches.size === 0) this.#expiries.stop();
  }

  /** Reports changed paths. Null means that there were too many to track. */
  batchClosed(changed: readonly Path[] | null): void {
    if (this.#watches.size === 0) return;
    const matches = this.#index.match(new Set(changed));
    const isForAll = changed === null || ++this.#batchCount >= Math.max(QUIET_BATCHES, this.#watches.size);
    if (isForAll) this.#batchCount = 0;
    const woken = new Set((isForAll ? this.#watches : matches).keys());
    if (this.#unsettled.size > 0 && !this.#engine.hasCausalContext)
      for (const watch of this.#unsettled) woken.add(watch);
    this.#rows.during(() => {
      for (const watch of woken) watch.batchClosed(changed && (matches.get(watch) ?? []));
    });
    const interests = this.#held.interests();
    if (interests === this.#interests) return;
    this.#interests = this.#held.isEvicting() ? undefined : interests;
    if (this.#interests !== undefined) for (const watch of [...this.#watches.keys()]) watch.holds(interests);
  }

  #reportExpired(afterMs: number, nowMs: number): void {
    this.#node.atBatchClose(() => {
      const paths = this.#engine.expired(nowMs, EXPIRED_MAX, afterMs);
      if (paths.length > 0) this.batchClosed(paths);
    });
  }

  /** Ends all watches, with `error` if the store has failed. */
  end(error: HearsayError | null): void {
    for (const watch of [...this.#watches.keys()]) {
      if (error === null) watch.end();
      else watch.fail(error);
    }
  }
}

/** A resumed watch must check for expiries, because they are not events and so its clock does not reveal them. */
const isResumed = ({ since }: WatchOptions): boolean => since !== undefined && since !== 'start';
