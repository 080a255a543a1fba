/**
 * Notices a path on which connections open but data does not cross, as when a VPN drops large packets.
 *
 * The failure detector cannot see that. The first messages of a link are small, so each new link makes the peer look alive
 * again. The first large message then blocks the TCP stream, the link falls silent, and another one replaces it:
 *
 *     link 2   hello, clocks ──✕ records                 replaced after 7 s     1 failed link
 *     link 3   hello, clocks ──✕ records                 replaced after 7 s     2 failed links
 *     link 4   hello, clocks, records, equal clocks      the path works again   0
 *
 * A link has *failed* if it has closed or fallen silent, in either direction, before any of the events that were missing at its
 * start had crossed. Newer events do not count, because a small push may slip through before the stream is blocked.
 * The count is only reported (`PeerReport.failedLinks`). Nothing acts on it.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Link } from '../../sync/link.ts';

/**
 * Longer than the longest delay of a redial, and than a blocked link lasts. After that, the peer is unreachable, which is
 * another problem.
 */
const RECENT_MS = 60_000;

/** What the two sides lacked when a link became ready. */
interface Missing {
  readonly there: Clock;
  readonly here: Clock;
}

/** The recent links with one member. */
export class FailedLinks {
  readonly #silentMs: number;
  /** Null once the link's clocks have been equal. */
  readonly #missing = new WeakMap<Link, Missing | null>();
  #count = 0;
  #lastFailedMs = 0;

  /** After `silentMs` without a message, a link counts as silent. */
  constructor(silentMs: number) {
    this.#silentMs = silentMs;
  }

  ready(link: Link): void {
    if (!this.#missing.has(link))
      this.#missing.set(link, { there: link.peer.behind.clone(), here: link.toCome.clone() });
  }

  /** Neither side lacks anything that the other can send. */
  equal(link: Link): void {
    this.#missing.set(link, null);
  }

  closed(link: Link, nowMs: number): void {
    if (this.#hasWorked(link)) this.#count = 0;
    // A duplicate or a refused link closes at once, and says nothing about the path.
    else if (nowMs - link.openedMs >= this.#silentMs) {
      this.#count = this.#recentCount(link.openedMs) + 1;
      this.#lastFailedMs = nowMs;
    }
  }

  /** Returns how many links in a row have failed. `open` are the member's open links. `isDeaf`: it reports this node as silent. */
  count(open: readonly Link[], isDeaf: boolean, nowMs: number): number {
    const silent = open.filter((link) => nowMs - (isDeaf ? link.openedMs : link.lastReceivedMs) >= this.#silentMs);
    const count = this.#recentCount(nowMs) + silent.length;
    return count === 0 || open.some((link) => this.#hasWorked(link)) ? 0 : count;
  }

  #recentCount(nowMs: number): number {
    return nowMs - this.#lastFailedMs < RECENT_MS ? this.#count : 0;
  }

  #hasWorked(link: Link): boolean {
    const missing = this.#missing.get(link);
    if (missing === null || link.lastReceivedMs - link.openedMs >= RECENT_MS) return true;
    return missing !== undefined && !(link.peer.behind.contains(missing.there) && link.toCome.contains(missing.here));
  }
}
