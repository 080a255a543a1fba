/**
 * What the tabs of one store say to each other. One of them *leads*: it has the store, and the connections. The others follow: they
 * read a copy, and have the leader write.
 *
 *     a tab      → leader    who leads? · write this · do this
 *     the leader → all       it comes to lead · it leads · frames of the log, as they become durable · answers · it gives up leading
 *
 * Two channels, so that what is for the leader is not read by everybody.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { Path } from '../../crdts/path.ts';
import type { Frame } from '../storage/indexeddb/rolling-log.ts';
import type { Level } from '../quorum/levels.ts';
import type { StoreStatus } from '../store/store.ts';
import type { Intent } from './intent.ts';

/** One write of a tab. They are numbered, so that none is done twice when the leader changes. */
export interface Order {
  readonly number: number;
  readonly what: readonly Intent[] | { readonly removeUnder: Path };
  readonly w: Level | undefined;
  readonly timeoutMs: number | undefined;
  readonly operationId: string | undefined;
}

export interface Told {
  readonly code: string;
  readonly message: string;
  readonly facts: Readonly<Record<string, unknown>>;
}

export type Done = { readonly number: number } & (
  | { readonly dots: readonly Dot[]; readonly acknowledged: readonly string[] }
  /** An earlier leader has done it, and could not say so any more. */
  | { readonly isRepeated: true }
  | { readonly error: Told }
);

export type Question = { readonly id: number; readonly method: string; readonly values: readonly unknown[] };

export type ToLeader = { readonly tab: string } & (
  | { readonly type: 'who' }
  | { readonly type: 'write'; readonly orders: readonly Order[] }
  | { readonly type: 'ask'; readonly question: Question }
  /** `keepsMark`: a copy of its writes may still be found (rescue.ts). */
  | { readonly type: 'bye'; readonly keepsMark?: boolean }
);

/** `leader`: another one each time that a tab comes to lead. It begins with the tab's name. */
export type FromLeader = {
  readonly leader: string;
} /** It is opening the store, which can take a while: nobody else need do so. */ & (
  | { readonly type: 'comes' }
  | {
      readonly type: 'leads';
      readonly last: number;
      readonly memberCount: number | null;
      readonly status: StoreStatus;
      /** What an app has given last, in whichever tab: see `Whereabouts`. Absent from a page of an earlier version. */
      readonly given?: string;
      /** By tab, the number of its last order that `status` includes. Absent from a page of an earlier version. */
      readonly applied?: ReadonlyMap<string, number | undefined>;
    }
  | { readonly type: 'frames'; readonly frames: readonly Pick<Frame, 'number' | 'bytes'>[] }
  | { readonly type: 'done'; readonly tab: string; readonly done: readonly Done[]; readonly last?: number }
  | {
      readonly type: 'answer';
      readonly tab: string;
      readonly id: number;
      readonly value?: unknown;
      readonly error?: Told;
      /** As with *done*: the frame up to which whoever asked is to have read before he goes on. */
      readonly last?: number;
    }
  /** Where the store has failed it has done so for all. */
  | { readonly type: 'free'; readonly failure: Told | undefined }
);

export class Channel<Sent, Received> {
  readonly #out: BroadcastChannel;
  readonly #in: BroadcastChannel;
  #isClosed = false;

  constructor(out: string, into: string, receive: (message: Received) => void) {
    this.#out = new BroadcastChannel(out);
    this.#in = new BroadcastChannel(into);
    this.#in.onmessage = ({ data }) => receive(data as Received);
  }

  /** Who has closed it says nothing more: what was under way may still come to an end, and want to tell. */
  send(message: Sent): void {
    if (!this.#isClosed) this.#out.postMessage(message);
  }

  close(): void {
    this.#isClosed = true;
    this.#out.close();
    this.#in.close();
  }
}

const nameFor = (store: string, whom: 'leader' | 'tabs'): string => `hearsay: ${store} (${whom})`;

export const leaderChannel = (store: string, receive: (message: ToLeader) => void): Channel<FromLeader, ToLeader> =>
  new Channel(nameFor(store, 'tabs'), nameFor(store, 'leader'), receive);

export const tabChannel = (store: string, receive: (message: FromLeader) => void): Channel<ToLeader, FromLeader> =>
  new Channel(nameFor(store, 'leader'), nameFor(store, 'tabs'), receive);

export function toldOf(error: unknown): Told {
  const { code = 'Internal', message, facts = {} } = error as Partial<HearsayError> & Error;
  return { code, message, facts: plain(facts) as Told['facts'] };
}

/** What was given to a call may be among the facts: anything at all. */
function plain(facts: unknown): unknown {
  try {
    return JSON.parse(JSON.stringify(facts));
  } catch {
    return {};
  }
}

/** The store is not this tab's any more, or is being closed here. Another tab has it, or will: that is no answer to anybody. */
export const isOfRole = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && (error.code === 'StorageLocked' || error.code === 'StorageClosed');

/**
 * The tab that led is of an earlier version than the store, which one that was loaded later has upgraded: that one may lead. The first versions said so
 * in the browser's words.
 */
export const isOutdated = ({ code, message }: Told): boolean =>
  code === 'FormatTooNew' || / failed \(.*\bversion\b/.test(message);

export const errorOf = ({ code, message, facts }: Told): HearsayError => new HearsayError(code, message, facts);
