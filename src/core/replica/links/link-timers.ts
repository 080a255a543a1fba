/**
 * Runs the timers of a replica's links: token expiry, silence, heartbeats, advertisements and checks.
 *
 * Each link normally asks for a tick at the exact time that it needs. Finding that time takes a loop over the links, so
 * a crowd of links to leaves shares a fixed interval instead. Links to members always get exact times. A quiet link without
 * work notes its next time once, and the loops skip it until then (`Link.idleUntilMs`).
 *
 * A *parked* link leads to a leaf that has nothing to receive (parking.ts), and the other links are *awake*. A *crowd*
 * is more than `SHARED_TIMER_LINKS` (links.ts) links to leaves that are awake or in `Parking.busy`. heartbeats.ts
 * explains *rests*.
 */
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { Comparing } from './comparing.ts';
import type { Contents } from '../checks/contents.ts';
import type { Heartbeats } from './heartbeats.ts';
import type { Holding } from '../leaves/holding.ts';
import type { Leaves } from '../leaves/leaves.ts';
import type { RoleHooks } from '../role.ts';
import type { Links } from './links.ts';
import type { Peer } from './peer.ts';

/** The interval that a crowd shares (`Links.usesSharedTimer`). It is well below the delay of a round. */
const SHARED_TICK_MS = 50;

export interface LinkTimersParts {
  readonly core: Core;
  readonly links: Links;
  readonly comparing: Comparing;
  readonly contents: Contents;
  readonly heartbeats: Heartbeats;
  readonly holding: Holding;
  readonly leaves: Leaves | null;
  readonly roleHooks: Pick<RoleHooks, 'recovery'>;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
}

export class LinkTimers {
  /** Some links were not given the chance to send after the last event, and need a tick for it. */
  isAdvanceDue = false;
  readonly #parts: LinkTimersParts;
  #tickedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: LinkTimersParts) {
    this.#parts = parts;
  }

  tick(now: Now): void {
    const { parking, awake } = this.#parts.links;
    this.#tickedMs = now.monoMs;
    parking?.tick(now, (peer) => this.#tickLink(peer, now));
    for (const peer of [...awake]) if (now.monoMs >= peer.link.idleUntilMs) this.#tickLink(peer, now);
  }

  /** Call after a link has sent what it can. */
  advanced(peer: Peer, { monoMs }: Now): void {
    const { link, sender } = peer;
    if (!link.isQuiet) return;
    const { heartbeats } = this.#parts;
    const isIdle = link.heartbeat.isResting && sender.answers?.isIdle !== false && !heartbeats.isBusy(peer, monoMs);
    link.idleUntilMs = isIdle ? Math.min(link.heartbeat.dueMs, heartbeats.silentMs(link), link.checkMs) : 0;
  }

  #tickLink(peer: Peer, now: Now): void {
    const { core, links, comparing, contents, heartbeats, leaves, roleHooks, hangUp } = this.#parts;
    const { link } = peer;
    if (leaves?.endExpired(link, now.wallMs) || roleHooks.recovery?.endExpired(link)) return;
    const dueMs = now.monoMs - links.graceMs(link);
    if (dueMs >= heartbeats.silentMs(link)) return hangUp(link, 'Silence', 'The peer was silent for too long.');
    if (!link.isReady && dueMs >= link.readyByMs(core.pace.silenceMs))
      return hangUp(link, 'Silence', 'The peer did not compare clocks in time.');
    if (link.heartbeat.isKeptActive(now.monoMs)) heartbeats.advance(peer, now.monoMs);
    heartbeats.tick(peer, now);
    if (!link.isReady || link.parking !== null) return;
    if (this.#mayAdvertise(peer, now)) comparing.tick(link, now);
    contents.tick(peer, now);
  }

  #mayAdvertise({ link, receiver }: Peer, { monoMs }: Now): boolean {
    // A round skips the dots that the peer gets from others meanwhile, so it needs to hear of them.
    if (link.isQuiet) return link.isWatched || receiver.hasRound;
    return this.#parts.links.parking?.mayAdvertise(link, monoMs) ?? true;
  }

  /** The monotonic time at which a link next has work. */
  nextMs(now: Now): number {
    const { core, links, comparing, heartbeats, holding } = this.#parts;
    const { awake, usesSharedTimer, members, parking } = links;
    const isSilent = core.isSilent();
    let next = parking?.nextMs() ?? Number.POSITIVE_INFINITY;
    if (usesSharedTimer || this.isAdvanceDue) next = Math.min(next, this.#tickedMs + SHARED_TICK_MS);
    for (const peer of usesSharedTimer ? Array.from(members, ({ id }) => links.get(id) as Peer) : awake) {
      const { link, sender } = peer;
      if (link.idleUntilMs > 0) {
        next = Math.min(next, link.idleUntilMs);
        continue;
      }
      next = Math.min(next, link.queue.bytesSent > 0 ? link.heartbeat.dueMs : next, heartbeats.silentMs(link));
      if (!isSilent)
        next = Math.min(next, holding.isSendPostponed(link, now) ? holding.postponedUntilMs(link) : sender.nextMs());
      if (!link.isReady) continue;
      next = Math.min(next, link.checkMs, this.#mayAdvertise(peer, now) ? comparing.nextMs(link) : next);
    }
    return next;
  }
}
