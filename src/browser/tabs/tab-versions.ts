/**
 * Compares this tab's version with the leader's. A newer tab takes the lead (election.ts), and an older one is told to
 * reload. The app's version counts before that of the tab protocol, because members see only the leader's.
 *
 * An older tab still leads while all newer ones are frozen, and for a moment after a newer leader has resigned.
 */
import type { StoreStatus } from '../../api/types/status.ts';
import { isNewer, type TabVersion, tabVersionOf } from './tabs.ts';

/** That of the releases whose leaders state none. */
const UNSTATED: TabVersion = { app: 0, protocol: 0 };

export class TabVersions {
  readonly own: TabVersion;
  #leader: TabVersion;
  /** Of all leaders so far. This tab is still outdated after the newer one has closed. */
  #newest: TabVersion;

  constructor(appVersion: number | undefined) {
    this.own = tabVersionOf(appVersion);
    this.#leader = this.own;
    this.#newest = this.own;
  }

  /** Call when a tab announces that it leads, also if it is this one. */
  heard(leader: TabVersion = UNSTATED): void {
    this.#leader = leader;
    if (isNewer(leader, this.#newest)) this.#newest = leader;
  }

  get isLeaderOlder(): boolean {
    return isNewer(this.own, this.#leader);
  }

  /**
   * What this tab states on its own connections, for files and agreement. A newer leader sends this tab's rows, so their
   * attachments must get through too.
   */
  get statedAppVersion(): number | undefined {
    return Math.max(this.own.app, this.#leader.app) || undefined;
  }

  /** Returns the leader's status with the `updateRequired` that applies to this tab. */
  statusWith(status: StoreStatus): StoreStatus {
    const { updateRequired: ofLeader, ...rest } = status;
    if (ofLeader !== undefined && ofLeader.appVersion > this.own.app) return status;
    if (!isNewer(this.#newest, this.own)) return rest;
    return { ...rest, updateRequired: { reason: 'tab', appVersion: this.#newest.app } };
  }
}
