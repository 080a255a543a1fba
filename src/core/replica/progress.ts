/**
 * Lets a replica's components act on their own.
 *
 *     advance   after most events: every component sends what it has
 *     tick      when time has passed: links, requests, removals and consistency checks
 *     sweep     about once a second, within a tick: tombstones, clone detection and expiry
 */
import { isCorruptionError } from '../../../crdts/engine/engine.ts';
import type { Now } from '../protocol/terms.ts';
import type { Components } from './components.ts';
import type { Peer } from './links/peer.ts';

export class Progress {
  readonly #parts: Components;
  /** When the next sweep is due. */
  #sweepMs: number;
  /** When the latest sweep began. It takes several ticks if there are many tombstones. */
  #sweepStartMs = 0;

  constructor(parts: Components) {
    this.#parts = parts;
    this.#sweepMs = parts.now.monoMs;
  }

  /** Runs `work` as one event. It may meet a corrupt record. */
  run(now: Now, work: () => void): void {
    this.#parts.enter(now);
    try {
      work();
    } catch (error) {
      this.#survive(error);
    }
    this.advance(now);
  }

  /** Queues new frames, and sends the queued ones whose data is durable. With `only`, other links wait for a tick. */
  advance(now: Now, only?: Peer): void {
    const parts = this.#parts;
    const { cluster, core, links } = parts;
    parts.roleHooks.founding?.advance(now);
    cluster.advance();
    parts.leaves?.advance();
    parts.liveness.advance(now);
    parts.space?.advance(now);
    parts.stocks.advance(now);
    parts.requests.askForCopies(parts.batches.durable, now);
    const { isSilent } = cluster;
    parts.linkTimers.isAdvanceDue = only !== undefined;
    if (only !== undefined) this.#advanceLink(only, isSilent, now);
    else {
      for (const peer of links.awake) if (now.monoMs >= peer.link.idleUntilMs) this.#advanceLink(peer, isSilent, now);
      for (const peer of links.parking?.busy ?? []) this.#advanceLink(peer, isSilent, now);
    }
    if (core.role === 'leaf') parts.holding.advance(now);
    parts.roleHooks.advance?.();
    parts.requests.advance(parts.batches.durable, now);
  }

  #advanceLink(peer: Peer, isSilent: boolean, now: Now): void {
    const { batches, hangUp, heartbeats, holding, links, linkTimers } = this.#parts;
    const { link, sender } = peer;
    if (link.state === 'closed') return;
    try {
      if (!isSilent && !links.parking?.park(peer, now.monoMs) && !holding.isSendPostponed(link, now))
        sender.advance(now);
    } catch (error) {
      this.#survive(error);
    }
    link.pump(batches.durable, now.monoMs);
    links.parking?.pumped(peer);
    heartbeats.advance(peer, now.monoMs);
    linkTimers.advanced(peer, now);
    if (link.queue.isSlowConsumer(link.rights !== null, now.monoMs))
      hangUp(link, 'TooSlow', 'Slow consumer: its send queue is backed up.');
  }

  /** Handles a corrupt record: the current step is abandoned, and a repair from peers starts. Rethrows other errors. */
  #survive(error: unknown): void {
    if (!isCorruptionError(error)) throw error;
    this.#parts.contents.guard.heal();
  }

  tick(now: Now): void {
    const parts = this.#parts;
    const { batches, holding, removals } = parts;
    parts.liveness.tick(now);
    parts.linkTimers.tick(now);
    parts.requests.tick(now);
    if (removals.isDue(batches.aheadCount)) removals.advance();
    try {
      if (holding.isDue(batches.aheadCount)) holding.letGoSome();
      parts.contents.guard.tick(now);
      parts.stocks.tick(now);
      if (parts.roleHooks.duplicates?.isDue) parts.roleHooks.duplicates.step(now);
      if (this.#isPurgeDue) parts.roleHooks.purger!.step();
      if (parts.tombstones.isSweeping || now.monoMs >= this.#sweepMs) this.#sweep(now);
    } catch (error) {
      this.#survive(error);
    }
    this.advance(now);
  }

  /** The disk sets the pace. */
  get #isPurgeDue(): boolean {
    return this.#parts.roleHooks.purger?.isDue === true && this.#parts.batches.aheadCount <= 2;
  }

  #sweep(now: Now): void {
    const parts = this.#parts;
    const { core, roleHooks, tombstones } = parts;
    if (!tombstones.isSweeping) this.#sweepStartMs = now.monoMs;
    this.#sweepMs = this.#sweepStartMs + core.pace.sweepMs;
    if (tombstones.sweep(now, roleHooks.purger?.takeTombstoneCount()))
      this.#sweepMs = this.#sweepStartMs + core.pace.sweepMs / 20;
    if (tombstones.isSweeping) return;
    parts.helloExchange.detectClones(now);
    const late = parts.messageParts.late(now.monoMs);
    if (late !== null) parts.hangUp(late, 'TooSlow', 'A multi-part message blocked other peers.');
    parts.cluster.sweep();
    core.forwarding.reportLinks(parts.links.members, parts.holders.listed(), parts.liveness.suspects);
    roleHooks.wallClock?.sweep(now);
    parts.expiry.sweep(now);
    parts.rescue.sweep();
    roleHooks.sweep(now);
    if (roleHooks.keyExpiry?.isDeleting) this.#sweepMs = this.#sweepStartMs + core.pace.sweepMs / 20;
    parts.engine.prune();
    parts.space?.swept(now);
  }

  /** The monotonic time at which `tick` next has work. */
  nextMs(): number {
    const parts = this.#parts;
    const { now } = parts;
    const { aheadCount } = parts.batches;
    if (parts.removals.isDue(aheadCount) || parts.holding.isDue(aheadCount) || parts.tombstones.isSweeping)
      return now.monoMs;
    if (parts.roleHooks.duplicates?.isDue || this.#isPurgeDue) return now.monoMs;
    return Math.min(
      parts.space?.nextMs(this.#sweepMs, now) ?? this.#sweepMs,
      parts.contents.guard.nextMs(now),
      parts.requests.nextMs(),
      parts.stocks.nextMs(now),
      parts.liveness.nextMs(),
      parts.linkTimers.nextMs(now),
      parts.roleHooks.founding?.nextMs() ?? this.#sweepMs,
    );
  }
}
