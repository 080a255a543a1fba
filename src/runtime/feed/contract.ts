/**
 * The interfaces of change feeds. An app iterates over a `Feed` (consumer.ts), which opens sessions through a gateway. A
 * store's gateway is its own member (feeds.ts). A client's gateway reaches one over HTTP.
 */
import type { FeedChange, FeedMarker, KeyDeleted, KeySet, KeyUnreadable } from '../../core/feed/change.ts';

/** What a feed covers. It is fixed by the first use of its name. */
export interface FeedScope {
  /** The prefix of the spaces' names. '' selects all of them. Default: no named space. */
  readonly spaces?: string | undefined;
  /** Whether the default space is included. Default: only if `spaces` is omitted. */
  readonly defaultSpace?: boolean | undefined;
  /** The prefix of the keys. Default: all keys. */
  readonly prefix?: string | undefined;
}

export interface SessionOptions extends FeedScope {
  /** See `FeedOptions`. */
  readonly from?: string | null | undefined;
  /** The most keys in one batch. Default: a few thousand. The feed lowers this limit after a batch has blocked the process for too long. */
  readonly changesMax?: number | undefined;
  /** Throws `FeedInUse` instead of waiting while another process has the feed. A later reconnect always waits. Default: false. */
  readonly ifAvailable?: boolean | undefined;
  /** Ends the wait for the feed, and the iteration. */
  readonly signal?: AbortSignal | undefined;
}

export interface FeedOptions extends Omit<SessionOptions, 'from'> {
  /**
   * For a consumer that stores `batch.position` together with its results: the stored position, or null if it has none.
   * The feed continues right after it. If it cannot, it starts again with a `reset`. Default: after the last `ack`.
   * A function is called whenever the feed connects. Use one if a second process may stand by.
   */
  readonly from?: SessionOptions['from'] | (() => Promise<string | null> | string | null);
  /** Called once for each cause of an outage, which the feed outlasts. Default: writes to the console. */
  readonly onError?: ((error: Error) => void) | undefined;
}

/** A definition from `hearsay/collections`. */
export interface FeedCollection<Row> {
  readonly name: string;
  /** Internal. Returns null if the key is not one of the collection. Without `row` and `reason`, the row is absent. */
  fromFeed(
    key: string,
    map: Pick<KeySet, 'value' | 'fieldTypes'> | undefined,
  ): { readonly id: string; readonly row?: Row; readonly reason?: string } | null;
}

export interface RowFeedOptions<Row> extends Omit<FeedOptions, 'prefix'> {
  /** Delivers only this collection, as typed rows. */
  readonly collection: FeedCollection<Row>;
}

export type RowChange<Row> =
  | (Pick<KeySet, 'type' | 'space' | 'key' | 'writer'> & { readonly id: string; readonly row: Row })
  | ((KeyDeleted | KeyUnreadable) & { readonly id: string })
  | FeedMarker;

export interface FeedBatch<Change = FeedChange> {
  /** In order. It is empty if the batch only says that the feed has caught up. */
  readonly changes: readonly Change[];
  /**
   * Whether the feed has delivered everything from before it connected, and all that it knew of when it last fell behind.
   * Newer changes may be waiting.
   */
  readonly isCaughtUp: boolean;
  /** The value of the option `from` that continues after this batch. Usually a few hundred characters, at most 1 MiB. */
  readonly position: string;
  /** Aborts when this process no longer has the feed. Another one may then get these changes. */
  readonly signal: AbortSignal;
  /**
   * Acknowledges this batch and all earlier ones. Resolves with true once a majority of the members has stored that, or
   * with false if the changes may be delivered again. Never rejects.
   */
  ack(): Promise<boolean>;
}

/** It connects on the first `next`. Leaving the loop releases the feed for other processes. */
export interface Feed<Change = FeedChange>
  extends AsyncIterableIterator<FeedBatch<Change>, undefined>,
    AsyncDisposable {
  /** Ends the iteration and releases the feed. Idempotent. */
  close(): Promise<void>;
}

export interface OpenFeed {
  <Row>(name: string, options: RowFeedOptions<Row>): Feed<RowChange<Row>>;
  (name: string, options?: FeedOptions): Feed;
}

export interface FeedStatus {
  readonly name: string;
  /** Null if it covers no named space. */
  readonly spaces: string | null;
  readonly defaultSpace: boolean;
  readonly prefix: string;
  /** The id of the member at which a consumer is connected, or null. */
  readonly node: string | null;
  /** How long the oldest unacknowledged change has waited. Without a consumer: the time since the feed was last caught up. */
  readonly lagMs: number;
  /** The spaces that were known to have unacknowledged changes at `updatedMs`. */
  readonly pendingSpaces: number;
  /** Why some changes cannot be read now, or null. */
  readonly error: string | null;
  /** The wall-clock time of this report. A feed with a consumer renews it with each `ack`, and every 15 s. */
  readonly updatedMs: number;
}

export interface FeedsOperator {
  /** Returns all feeds by name, from the local copy. */
  list(): FeedStatus[];
  /** Forgets a feed and its position. Resolves with false if there is none. Throws `FeedInUse`, `QuorumNotReached`. */
  delete(name: string): Promise<boolean>;
}

export interface SessionBatch extends Pick<FeedBatch, 'changes' | 'isCaughtUp' | 'position'> {
  /** What to pass to `ack`. */
  readonly sequence: number;
}

/** One stretch of time in which one consumer has the feed at one member. */
export interface FeedSession {
  /** Aborts with the reason when the session ends. All calls then reject with that reason. */
  readonly signal: AbortSignal;
  /**
   * Waits for the next batch. Make one call at a time. Throws `FeedUnacknowledged`. Aborting `signal` loses no batch.
   * `changesMax` replaces the session's limit, for the pages that are not read yet.
   */
  next(signal?: AbortSignal, changesMax?: number): Promise<SessionBatch>;
  /** Idempotent. If it fails, the session ends. */
  ack(sequence: number): Promise<void>;
  /**
   * On a member, for a consumer in another process: resolves with a time in ms in which no other consumer gets the feed,
   * unless `close` is called. The session then keeps the feed until `close`, even if it has ended.
   */
  reserve?(): Promise<number>;
  /** Idempotent. Never rejects. */
  close(): Promise<void>;
}

export interface FeedGateway {
  /**
   * Waits until no other consumer has the feed. Throws `InvalidOption`, `InvalidClock`, `FeedInUse`, `TooManyFeeds`,
   * `SpacesOff`, `AgreementOff`, or the errors of an outage.
   */
  open(name: string, options: SessionOptions): Promise<FeedSession>;
}
