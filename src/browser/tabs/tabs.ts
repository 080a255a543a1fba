/**
 * The messages between the tabs that share a store. The *leader* tab has the store and the connections. The other tabs
 * are *followers*: they read a copy and send their writes to the leader.
 *
 *     follower → leader    who leads? · apply these writes · call this method · goodbye
 *     leader → all         opening the store · status · durable log frames · answers · resigning
 *
 * There are two channels, so that followers do not receive the messages meant for the leader.
 *
 * A *frame* is one commit (rolling-log.ts).
 *
 * Only tabs with the same `TAB_PROTOCOL` work together fully. A newer tab takes the lead (tab-versions.ts), and then does
 * only what the older tabs need to save their work until they are reloaded: it applies their writes, and answers the calls
 * in `isForAnyProtocol`. So the names of the channels and fields, and the values of `type`, must not change.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Chain } from '../../../crdts/types/counter.ts';
import type { StoreId } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import type { Frame } from '../../platform/storage/indexeddb/rolling-log.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { LostSpace } from '../../api/types/device.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import type { WriteRanges, UndoLineage } from '../../platform/storage/migrations/undo-lineage.ts';
import type { Intent } from '../forwarded-writes/intent.ts';
import type { RequestDigest } from '../../core/quorum/attempt-notes.ts';

/** Raise it when a call to the leader or its answer changes, or when followers rely on something new in their leader. */
const TAB_PROTOCOL = 2;

/** See tab-versions.ts. */
export interface TabVersion {
  readonly app: number;
  readonly protocol: number;
}

export const tabVersionOf = (appVersion = 0): TabVersion => ({ app: appVersion, protocol: TAB_PROTOCOL });

export const isNewer = (one: TabVersion, other: TabVersion): boolean =>
  one.app === other.app ? one.protocol > other.protocol : one.app > other.app;

/**
 * One write that a tab forwards to the leader. Each tab numbers its writes, so that none is applied twice when the
 * leader changes. Tabs of different releases exchange these objects, and closed tabs leave them in `localStorage`
 * (rescue.ts), so the names of the fields must not change.
 */
export interface ForwardedWrite {
  readonly number: number;
  readonly what: readonly Intent[] | { readonly removeUnder: Path };
  readonly w: Level | undefined;
  readonly timeoutMs: number | undefined;
  readonly operationId: string | undefined;
  /** Set if the digest of `what` would not identify the write (src/api/writes/write-digest.ts). */
  readonly request?: RequestDigest | undefined;
  /** See `ResolvedWriteOptions`. Earlier releases omit this field and the next three. */
  readonly reliesOn?: readonly Path[] | undefined;
  /** The number of the tab's oldest unanswered forwarded write, which may be this one. */
  readonly oldest?: number;
  readonly shown?: Shown | undefined;
  /** The number of the tab's first forwarded write that `shown` does not include. */
  readonly since?: number;
  /** Only from a tab of 0.2.0: the lineage of an undo or redo (undo-lineage.ts). */
  readonly note?: UndoLineage<WriteRanges | number>;
}

/** Fields that have this type are called `runs`, because released tabs send and store them under that name. */
export type DotRanges = readonly (readonly [actor: Actor, from: number, to: number])[];

/** What the tab's copy of the store had in the records that a forwarded write replaces (shown.ts). */
export interface Shown {
  readonly runs: DotRanges;
  readonly chains: readonly (readonly [counter: Path, readonly Chain[]])[];
  /** The timestamps of the live values in each record, including counters. Earlier releases omit them. */
  readonly times?: readonly (readonly [Path, readonly number[]])[];
  /** For the removal of a prefix: its first records. They describe the forwarded write if it is withheld. */
  readonly paths?: readonly Path[];
}

export interface SerializedError {
  readonly code: string;
  readonly message: string;
  readonly facts: Readonly<Record<string, unknown>>;
}

export type Done = { readonly number: number } & (
  | {
      readonly dots: readonly Dot[];
      readonly acknowledged: readonly string[];
      readonly earlier?: Earlier | undefined;
    }
  /** An earlier leader applied the forwarded write, and its dots are unknown. */
  | { readonly isRepeated: true }
  | { readonly error: SerializedError }
);

/** A write's `Reliance`, in a form that can be sent and stored. */
export interface Earlier {
  readonly runs: DotRanges;
  readonly prefixes: readonly Path[];
}

export type Question = { readonly id: number; readonly method: string; readonly values: readonly unknown[] };

/**
 * Returns true for the calls that a tab needs to open the store and its spaces, to await its writes, and to show and keep
 * the work that was refused. Their arguments and answers must not change.
 */
export const isForAnyProtocol = ({ method, values: [first] }: Question): boolean =>
  method === 'spaces'
    ? first === 'open' || first === 'keep' || first === 'list'
    : ['give', 'replicate', 'forget', 'changeRefusals', 'renewToken'].includes(method);

export type ToLeader = {
  readonly tab: string;
  /** With forwarded writes and questions: the store that the message is for. Earlier versions omit it. */
  readonly birth?: StoreId | undefined;
  /** Also with those. Tabs up to 0.6.0 omit it. */
  readonly version?: TabVersion | undefined;
  /** A leader of 0.6.0 ignores a tab without it if the store is large. That tab could then never take the lead. */
  readonly readsBlocks?: true;
} & (
  | { readonly type: 'who' }
  /** Carries forwarded writes. Tabs up to 0.3.0 send `write`. As leaders, they ignore `orders`, which they would misread. */
  | { readonly type: 'orders' | 'write'; readonly orders: readonly ForwardedWrite[] }
  /**
   * Tabs up to 0.6.0 send `ask` and `call`. As leaders, they ignore `question`, so a call waits until its tab has taken the
   * lead. Only `give` comes before that, and is sent as `ask`.
   */
  | { readonly type: 'question' | 'ask' | 'call'; readonly question: Question }
  /**
   * `keepsMark` is true if a copy of the tab's writes may still be found (rescue.ts), so its progress mark must stay.
   */
  | { readonly type: 'bye'; readonly keepsMark?: boolean }
);

/** `leader` identifies one term of leadership. It starts with the tab's name. */
export type FromLeader = {
  readonly leader: string;
} /** `comes`: this tab is opening the store, which may be slow. `stall` says why. */ & (
  | { readonly type: 'comes'; readonly stall?: StoreStatus['failure'] }
  | {
      readonly type: 'leads';
      /** Earlier releases omit it. */
      readonly version?: TabVersion;
      readonly last: number;
      /**
       * The frame that has all the data that `status` describes. It may not be durable yet. It is infinite while that
       * data is in an open batch, and another message then follows. Earlier versions omit it.
       */
      readonly statusFrame?: number;
      /**
       * How often `status.sync` has changed in this term. Reports can skip a state, so two that both say `in sync` may have
       * a catch-up between them. Earlier releases omit it.
       */
      readonly syncChangeCount?: number;
      readonly memberCount: number | null;
      readonly status: StoreStatus;
      /** The latest connection options from any tab (connection-options.ts). Earlier versions omit it. */
      readonly given?: string;
      /** For each tab, the number of its last forwarded write that `status` includes. Earlier versions omit it. */
      readonly applied?: ReadonlyMap<string, number | undefined>;
    }
  | { readonly type: 'frames'; readonly frames: readonly Pick<Frame, 'number' | 'bytes'>[] }
  | { readonly type: 'done'; readonly tab: string; readonly done: readonly Done[]; readonly last?: number }
  | {
      readonly type: 'answer';
      readonly tab: string;
      readonly id: number;
      readonly value?: unknown;
      readonly error?: SerializedError;
      /** As in `done`: the frame that the calling tab must have read before it continues. */
      readonly last?: number;
    }
  /** From any tab: all must close and forget the store. It is sent again, with `isErased`, once the disk is clear. */
  | { readonly type: 'destroy'; readonly isErased?: boolean | undefined }
  | { readonly type: 'spaceLost'; readonly space: LostSpace }
  /** The leader resigns. A `failure` of the store applies to all tabs. */
  | { readonly type: 'free'; readonly failure: SerializedError | undefined }
);

/** Sends on one `BroadcastChannel`, and receives on another. */
export class BroadcastPair<Sent, Received> {
  readonly #out: BroadcastChannel;
  readonly #in: BroadcastChannel;
  readonly #common: Partial<Sent>;
  #isClosed = false;

  /** `common` is added to each message sent. */
  constructor(out: string, into: string, receive: (message: Received) => void, common: Partial<Sent> = {}) {
    this.#common = common;
    this.#out = new BroadcastChannel(out);
    this.#in = new BroadcastChannel(into);
    this.#in.onmessage = ({ data }) => receive(data as Received);
  }

  /** Does nothing after `close`, because operations in flight may still finish and try to reply. */
  send(message: Sent): void {
    if (!this.#isClosed) this.#out.postMessage({ ...message, ...this.#common });
  }

  close(): void {
    this.#isClosed = true;
    this.#out.close();
    this.#in.close();
  }
}

const nameFor = (store: string, whom: 'leader' | 'tabs'): string => `hearsay: ${store} (${whom})`;

export const leaderChannel = (
  store: string,
  receive: (message: ToLeader) => void,
): BroadcastPair<FromLeader, ToLeader> => new BroadcastPair(nameFor(store, 'tabs'), nameFor(store, 'leader'), receive);

export const tabChannel = (
  store: string,
  receive: (message: FromLeader) => void,
): BroadcastPair<ToLeader, FromLeader> =>
  new BroadcastPair<ToLeader, FromLeader>(nameFor(store, 'leader'), nameFor(store, 'tabs'), receive, {
    readsBlocks: true,
  });

export function serializeError(error: unknown): SerializedError {
  const { code = 'Internal', message, facts = {} } = error as Partial<HearsayError> & Error;
  return { code, message, facts: plain(facts) as SerializedError['facts'] };
}

/** Makes the facts cloneable. They may include a call's arguments, which can be of any type. */
function plain(facts: unknown): unknown {
  try {
    return JSON.parse(JSON.stringify(facts));
  } catch {
    return {};
  }
}

/** Returns true if the error means that another tab has the store. */
export const isTaken = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && error.code === 'StorageLocked';

/**
 * Returns true if this tab has lost the store or is closing it. Another tab has it or will take it, so the request is
 * retried there.
 */
export const isOfRole = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && (error.code === 'StorageLocked' || error.code === 'StorageClosed');

export const errorOf = ({ code, message, facts }: SerializedError): HearsayError =>
  new HearsayError(code, message, facts);
