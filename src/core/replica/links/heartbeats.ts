/**
 * Decides when a link carries a heartbeat, and when its peer has been silent for too long.
 *
 * A member sends one per heartbeat interval to each member that it watches. Nobody waits for an idle leaf, and in a large
 * cluster most members do not watch each other (quiet-links.ts). On those links, a side that waits for nothing *rests*: its
 * heartbeat says that the next one may take up to `restMs`. The peer adds that time to its limit of silence.
 *
 * A side that does wait sends ordinary heartbeats, and a resting peer answers each at once. A dead link is therefore
 * noticed within `silenceMs` of the first such heartbeat, whatever the peer has announced before.
 *
 *     leaf    ─rest 25 s─────────write──no ack──beat──beat── … ──closes the link after 15 s
 *     member  ─────rest 25 s──✕
 */
import { type DetectorOptions, heartbeatDelayMs } from '../../cluster/detector.ts';
import type { Beat } from '../../protocol/messages.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { Peer } from './peer.ts';

/** A rest lasts this many heartbeat intervals, up to `REST_MS_MAX`. Proxies and NATs drop connections after 30 s. */
const REST_HEARTBEATS = 25;
const REST_MS_MAX = 25_000;
/** The longest rest that is accepted from a peer. */
const PEER_REST_MS_MAX = 120_000;

/** The longest time between two heartbeats of a side that rests. */
export const restMsOf = ({ heartbeatS }: DetectorOptions): number =>
  Math.ceil(Math.min(REST_MS_MAX, REST_HEARTBEATS * (1_000 * heartbeatS)));

/** On a member: what quiet-links.ts does with the heartbeats between members. */
export interface MemberHeartbeats {
  beatSent(link: Link, now: Now): void;
  beatReceived(link: Link, now: Now): void;
}

export interface HeartbeatsParts {
  readonly core: Core;
  /** The members that are suspect or down. */
  readonly suspects: () => readonly string[];
  /** Whether a caller on this leaf waits for a quorum or a session. */
  readonly isWaiting: () => boolean;
  readonly quietLinks: MemberHeartbeats | undefined;
}

export class Heartbeats {
  readonly #parts: HeartbeatsParts;
  readonly #core: Core;
  readonly #intervalMs: number;

  constructor(parts: HeartbeatsParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#intervalMs = 1_000 * parts.core.detector.heartbeatS;
  }

  /** The time at which the link is closed unless the peer is heard. */
  silentMs({ heartbeat, lastReceivedMs }: Link): number {
    return heartbeat.expectedMs(lastReceivedMs) + this.#core.pace.silenceMs;
  }

  /** Whether this side waits for something on the link, and so must not rest. */
  isBusy({ link, sender, receiver }: Peer, nowMs: number): boolean {
    if (
      !link.isReady ||
      link.heartbeat.isKeptActive(nowMs) ||
      !link.queue.isEmpty ||
      !sender.isIdle ||
      receiver.hasRound
    )
      return true;
    if (this.#core.role === 'leaf') return this.#parts.isWaiting() || !link.peer.ahead.isEmpty;
    if (link.info?.role === 'leaf') return false;
    return link.isWatched || link.heartbeat.awaitsAnswer(link.lastReceivedMs) || !link.lacking.isEmpty;
  }

  /** Ends a rest once the link has been busy for a heartbeat interval. A write that is acknowledged sooner costs none. */
  advance(peer: Peer, nowMs: number): void {
    const { heartbeat } = peer.link;
    if (!heartbeat.isResting) return;
    if (this.isBusy(peer, nowMs)) heartbeat.interruptRest(nowMs + this.#intervalMs);
    else heartbeat.resumeRest();
  }

  /** Sends a heartbeat if one is due. */
  tick(peer: Peer, now: Now): void {
    // Wait until the hello is sent, because a heartbeat would overtake it while it waits for the disk.
    if (now.monoMs >= peer.link.heartbeat.dueMs && peer.link.queue.bytesSent > 0) this.#beat(peer, now);
  }

  #beat(peer: Peer, now: Now): void {
    const { monoMs, wallMs } = now;
    const { link } = peer;
    const { detector, engine, random, role } = this.#core;
    const restMs = restMsOf(detector);
    const isResting = link.heartbeat.mayRest && restMs > this.#intervalMs && !this.isBusy(peer, monoMs);
    const delayMs = isResting ? restMs * (1 - random() / 5) : heartbeatDelayMs(detector, random());
    link.heartbeat.sent(isResting, delayMs, link.lastReceivedMs, monoMs);
    link.beat(wallMs, link.info?.role === 'member' ? this.#parts.suspects() : [], isResting ? restMs : 0);
    this.#parts.quietLinks?.beatSent(link, now);
    // A resting leaf with causal context asks too, because that context is pruned only when its clock grows.
    if (role === 'leaf' && (this.#parts.isWaiting() || (isResting && engine.hasCausalContext))) this.askForClock(link);
  }

  /** Asks a member to keep this leaf's clock up to date for the next few heartbeats (parking.ts). */
  askForClock(link: Link): void {
    if (link.isReady && link.heartbeat.mayRest)
      link.send({ type: 'told', told: new Uint8Array(0) }, this.#core.batch());
  }

  /** Handles the peer's heartbeat. */
  onBeat(peer: Peer, { restMs = 0 }: Beat, now: Now): void {
    const { link } = peer;
    if (!link.heartbeat.mayRest) return;
    link.heartbeat.received(Math.min(restMs, PEER_REST_MS_MAX));
    if (link.info?.role === 'member') this.#parts.quietLinks?.beatReceived(link, now);
    if (restMs === 0 && link.heartbeat.isResting) this.#beat(peer, now);
  }
}
