/**
 * What `DeviceSpaces` needs from its platform: a place for each named space, and a way to load it.
 *
 * A *tally* counts the user's work in a space that is on no member (tally.ts). entries.ts describes the durable *list*
 * of the device's spaces and their tallies.
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Returns } from '../../../core/replica/recovery/returns.ts';
import type { Tally } from '../../types/device.ts';
import type { LocalStocks } from '../space/local-stocks.ts';

/** A space in memory, which syncs for as long as it is loaded. */
export interface Loaded {
  /** True while it is linked to a member. */
  readonly isConnected: boolean;
  /** True once it has compared clocks with a member. */
  readonly isReady: boolean;
  /** True while it is linked to a member, and has all that the member had then. */
  readonly isCaughtUp: boolean;
  /** True while it is linked to a member that has all its saved data, or its tally counts what that member lacks. */
  readonly isCompared: boolean;
  /** What it has returned to a recovery window. Undefined while another tab has the space open. */
  readonly returns?: Pick<Returns, 'lastWindow' | 'recordCount'> | undefined;
  /** Why it has failed, if it has. */
  readonly error?: HearsayError | undefined;
  /** Set once `close` has failed to store its last writes. A page's tabs report that themselves. */
  readonly closeError?: HearsayError | undefined;
  /** Why its commits wait, if they do (platform/storage/stall.ts). */
  readonly stall?: HearsayError | undefined;
  /** Undefined while another tab has the space open. */
  readonly stocks?:
    | Pick<
        LocalStocks,
        | 'heldCount'
        | 'shares'
        | 'countStuck'
        | 'returnAll'
        | 'fetchBack'
        | 'isRefilling'
        | 'unreturnedCount'
        | 'pauseRefills'
        | 'resumeRefills'
      >
    | undefined;
  /** Undefined if it has failed. It must not be too low at any time. */
  tally(): Tally | undefined;
  /** Reports a new status, because the part has changed that it takes from its store. */
  storeChanged(): void;
  /** Makes open documents write their buffered changes. */
  flush(): void;
  /** Resolves with the last tally. Never rejects. */
  close(): Promise<Tally | undefined>;
  /** Refuses writes and reads as empty from now on, and closes. Never rejects. */
  discard(): Promise<void>;
}

/** Calls for one name never overlap. */
export interface SpaceStorage<Space extends Loaded> {
  /** Creates the space if needed. `changed` is to be called whenever a property of `Loaded` may have changed. */
  load(name: string, changed: () => void): Promise<Space>;
  /** The space is not loaded, and may not exist. */
  erase(name: string): Promise<void>;
  /** In bytes. May be called at any time. */
  sizeOf(name: string): Promise<number>;
  /**
   * Returns stored spaces that are not among the `listed` ones, or whose listed tally may be wrong. They are loaded and
   * counted. One that is not listed and throws `UserMismatch` is left alone.
   */
  discover?(listed: readonly string[]): Promise<readonly string[]>;
  /** The files of the default space that no member has. */
  homeFiles?(): Tally;
  /** The spaces in which a tab has work that the tallies may lack. The default space is ''. */
  busyInTabs?(): readonly string[];
}
