/**
 * Spreads the suspicion of a member to those that do not watch it (../links/quiet-links.ts). They would otherwise notice its
 * silence only after a rest of 25 s. Example, where x hangs at 0.0:
 *
 *      3.6   a neighbour of x suspects it, and *alerts* the others: it sends a heartbeat, which lists x, on each quiet link
 *      3.6   each of them *probes* x: it sends an ordinary heartbeat, which x must answer
 *      5.6   x has not answered, so each of them suspects it
 *     15.6   each of them has it down
 *
 * A member never adopts another's opinion. An alert only makes it ask, so a member whose own network is bad cannot make others
 * suspect anybody. Heartbeats between neighbours list suspects too, and cause the same probes. That spreads the news without any
 * alert, by one hop in two seconds.
 *
 * If several neighbours fall silent at once, a switch or this member's own cable may have failed. Some of the lost members then
 * have no watcher left. So the alert is itself an ordinary heartbeat, which every member must answer.
 *
 * ⚑ calm-alerts: an overloaded member suspects healthy neighbours again and again, and each alert adds to the load of all. So the
 * time between a member's alerts doubles, up to a rest. In the worst case they then cost about as much as the rests do.
 *
 * Sources: Das, Gupta, Motivala, *SWIM* (2002); Dadgar, Phillips, Currey, *Lifeguard* (2018), on members that are slow themselves.
 */
import type { FailureDetector } from '../../cluster/detector.ts';
import type { Core, Now } from '../../sync/core.ts';
import { restMsOf } from '../links/heartbeats.ts';

/** A member that was heard within this many heartbeat intervals is not probed, however many others suspect it. */
const HEARD_HEARTBEATS = 2;

export class Suspicion {
  readonly #core: Core;
  readonly #detector: FailureDetector;
  readonly #heartbeatMs: number;
  /** The neighbours that have become suspect since the last alert. */
  readonly #unannounced = new Set<string>();
  #alertedMs = Number.NEGATIVE_INFINITY;
  #gapMs = 0;

  constructor(core: Core, detector: FailureDetector) {
    this.#core = core;
    this.#detector = detector;
    this.#heartbeatMs = 1_000 * core.detector.heartbeatS;
  }

  /** The failure detector has just begun to suspect this member. */
  suspected(node: string): void {
    if (this.#isWatched(node)) this.#unannounced.add(node);
  }

  #isWatched(node: string): boolean {
    return this.#core.linksTo(node).some(({ isWatched }) => isWatched);
  }

  /** Sends an alert if one is due. */
  tick({ monoMs }: Now): void {
    if (this.#unannounced.size === 0 || monoMs < this.#alertedMs + this.#gapMs) return;
    const suspects = this.#detector.suspects();
    const hasNews = suspects.some((node) => this.#unannounced.has(node));
    this.#unannounced.clear();
    const resting = [...this.#core.memberLinks].filter(({ heartbeat }) => heartbeat.isResting);
    if (!hasNews || resting.length === 0) return;
    const restMs = restMsOf(this.#core.detector);
    this.#gapMs = monoMs - this.#alertedMs > 2 * restMs ? this.#heartbeatMs : Math.min(2 * this.#gapMs, restMs);
    this.#alertedMs = monoMs;
    const asksAll = suspects.filter((node) => this.#isWatched(node)).length > 1;
    this.#core.count(asksAll ? 'suspicion: all members asked' : 'suspicion: alert sent');
    for (const link of resting) link.ping(asksAll);
  }

  /** Another member has begun to suspect these. Probing them for each of its heartbeats would keep the whole cluster busy. */
  reported(suspects: Iterable<string>, { monoMs }: Now): void {
    for (const node of suspects)
      for (const link of this.#core.linksTo(node)) {
        const isHeard = monoMs - link.lastReceivedMs < HEARD_HEARTBEATS * this.#heartbeatMs;
        if (link.isWatched || isHeard || !this.#detector.probe(node, monoMs)) continue;
        this.#core.count('suspicion: member probed');
        link.ping();
      }
  }
}
