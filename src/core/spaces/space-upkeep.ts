/**
 * The timers of a replica in a space. A member has thousands of them, so an idle one needs none:
 *
 * - A link between members is a channel. The connection below it has heartbeats, so the channel has none. It carries one
 *   `check`, the message of the consistency guard, each time that it has become equal and idle.
 * - A sweep runs once after each change, and then only while there are tombstones, expired records, deleted rows that are
 *   due, leaves or requests.
 *
 * A leaf has ordinary links, and keeps its ordinary timers.
 */
import type { RowChange } from '../../../crdts/records/records.ts';
import { Writer } from '../../../crdts/encoding/bytes.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import { expiryOf, TOMBSTONE } from '../../../crdts/records/record.ts';
import type { Peer } from '../replica/links/peer.ts';
import { causalContextToCome } from '../replica/members/seen.ts';
import type { SpaceHooks, SpaceParts } from '../replica/space-hooks.ts';
import { readChecksummed, withChecksum } from '../sync/checksummed.ts';
import type { Now } from '../sync/core.ts';
import type { Link } from '../sync/link.ts';
import { ConfirmedEvents } from './confirmed-events.ts';
import { FileWork } from './file-work.ts';
import type { SpaceHolders } from './space-holders.ts';

const NEVER = Number.POSITIVE_INFINITY;

/** The stored key of `#purgeMs`, beside the index of marks. After a load, the purger needs a while to know that time again. */
const PURGE_DUE: Key = 'h\0\0Dt';

/** If work is left after this many sweep intervals, the copy connects to the other holders. The delay doubles up to the maximum. */
const DEMAND_SWEEPS = 60;
const DEMAND_SWEEPS_MAX = 3_840;

interface Checking {
  /** Describes the idle state that the last check was for. Null while the link is busy. */
  state: string | null;
  dueMs: number;
}

export class SpaceUpkeep implements SpaceHooks {
  readonly parts: SpaceParts;
  readonly holders: SpaceHolders;
  /** Undefined on a leaf. */
  readonly files: FileWork | undefined;
  /** Undefined on a member. */
  readonly confirmedEvents: ConfirmedEvents | undefined;
  readonly #isLeaf: boolean;
  readonly #checks = new WeakMap<Link, Checking>();
  /** Both are exact after a sweep. In between they may overstate the work, which spares each batch two range reads. */
  #hasTombstones = false;
  #expiresMs = NEVER;
  /** See `Purger.dueMs`. */
  #purgeMs = NEVER;
  #isChanged = true;
  #sweptDotCount = 0;
  #demand: { readonly atMs: number; readonly sweepCount: number } | null = null;

  constructor(parts: SpaceParts, holders: SpaceHolders) {
    this.parts = parts;
    this.holders = holders;
    this.#isLeaf = parts.core.role === 'leaf';
    this.confirmedEvents = this.#isLeaf ? new ConfirmedEvents(parts) : undefined;
    if (this.#isLeaf) return;
    this.files = new FileWork(parts.core.engine.store, parts.touched);
    this.#findWork();
    this.#purgeMs = readChecksummed(parts.core.engine.store.get(PURGE_DUE), (reader) => reader.varint()) ?? NEVER;
    // ⚑ reload-durable: messages wait for this batch, and so for those of the copy's previous replica.
    parts.touched();
  }

  /** See `CopySummary.dueMs`. */
  get dueMs(): number | null {
    if (this.#hasTombstones || !this.parts.removals.isIdle) return 0;
    const dueMs = Math.min(this.#expiresMs, this.#purgeMs, this.files?.dueMs ?? NEVER);
    return dueMs === NEVER ? null : dueMs;
  }

  get isWaiting(): boolean {
    const { contents, duplicates, removals, requests, stocks } = this.parts;
    // A rehash changes the copy's digest. Waiting loads the other holders' copies, so that theirs change too.
    if (duplicates?.isWaiting === true || contents.guard.isRehashDue) return true;
    return requests.size > 0 || !removals.isIdle || this.#isAsked || stocks.isWaiting;
  }

  /** Whether a peer waits for an answer that this copy may give. */
  get #isAsked(): boolean {
    for (const { link, sender } of this.parts.links.awake)
      if (sender.answers?.isIdle === false && !link.isMuted) return !this.holders.isGuest();
    return false;
  }

  changed({ records }: RowChange): void {
    this.#isChanged = true;
    for (const { path, before, after } of records) {
      this.files?.changed(path, before);
      this.#hasTombstones ||= after.entries.some(({ kind }) => kind === TOMBSTONE);
      this.#expiresMs = Math.min(this.#expiresMs, expiryOf(after.entries) || NEVER);
    }
  }

  // ---------------------------------------------------------------- channels

  linkAccepted(link: Link): void {
    if (this.#isLeaf || link.info?.role !== 'member') return;
    link.isChannel = true;
    link.checkMs = NEVER;
    link.heartbeat.disable();
    this.#checks.set(link, { state: null, dueMs: NEVER });
  }

  compared(link: Link): void {
    this.holders.compared(link);
  }

  advance(now: Now): void {
    const { holders } = this;
    if (this.#isLeaf) return;
    holders.noteCatchUp();
    this.#notePurge();
    // A holder answers only after it has caught up with another.
    if (holders.isBehind() && this.#isAsked) holders.demand();
    for (const peer of this.parts.links.awake) if (peer.link.isChannel && peer.link.isReady) this.#advance(peer, now);
  }

  #notePurge(): void {
    const { core, purger, touched } = this.parts;
    const purgeMs = Math.ceil(purger?.dueMs ?? this.#purgeMs);
    if (purgeMs === this.#purgeMs) return;
    this.#purgeMs = purgeMs;
    if (purgeMs === NEVER) core.engine.store.delete(PURGE_DUE);
    else {
      const writer = new Writer();
      writer.varint(Math.min(purgeMs, Number.MAX_SAFE_INTEGER));
      core.engine.store.put(PURGE_DUE, withChecksum(writer.finish()));
    }
    touched();
  }

  #advance(peer: Peer, now: Now): void {
    const { link, sender } = peer;
    // ⚑ floors-travel: an empty round carries them. Otherwise the holders' directory rows could differ forever.
    if (!link.unadvertisedWatermarks.isEmpty) sender.learned(now);
    const checking = this.#checks.get(link) as Checking;
    const state = this.#idleStateOf(peer);
    if (state !== checking.state) {
      checking.state = state;
      // The delay saves a check after each of many writes.
      checking.dueMs = state === null ? NEVER : now.monoMs + this.parts.core.pace.roundDelayMs;
    }
    if (now.monoMs < checking.dueMs) return;
    checking.dueMs = NEVER;
    this.parts.contents.sendCheck(link, false);
    // With causal context, fingerprints can be compared only once the clocks of all holders are known.
    if (!this.#isComparable) this.holders.demand();
  }

  #idleStateOf({ link, sender, receiver }: Peer): string | null {
    const isIdle = link.peer.isEqual && sender.isIdle && !receiver.hasRound && link.unadvertised.isEmpty;
    return isIdle ? `${this.parts.core.engine.clock.dotCount} ${this.#isComparable}` : null;
  }

  get #isComparable(): boolean {
    return causalContextToCome(this.parts.core, this.parts.tombstones).isEmpty;
  }

  // ---------------------------------------------------------------- sweeps

  #findWork(): void {
    const { engine } = this.parts.core;
    this.#hasTombstones = engine.tombstones(1).length > 0;
    this.#expiresMs = engine.expiring(0, Number.MAX_SAFE_INTEGER - 1, 1)[0]?.expires ?? NEVER;
  }

  swept({ monoMs, wallMs }: Now): void {
    if (this.#isLeaf) return this.confirmedEvents?.sweep();
    const { core, touched } = this.parts;
    const { dueMs } = this;
    if (this.#isChanged) this.#findWork();
    // The directory row stores `dueMs`, and only a commit updates it.
    if (this.dueMs !== dueMs) touched();
    this.#isChanged = false;
    this.#sweptDotCount = core.engine.clock.dotCount;
    if (this.#hasTombstones || wallMs >= Math.min(this.#expiresMs, this.#purgeMs)) this.#demandLater(monoMs);
    else this.#demand = null;
  }

  /**
   * Reopens the channels from time to time while work is left. A copy that stays loaded loses its idle channels, but it
   * needs the other holders' clocks to drop tombstones, and their time to remove expired records and deleted rows.
   */
  #demandLater(nowMs: number): void {
    const last = this.#demand;
    if (last !== null && nowMs < last.atMs) return;
    if (last !== null) this.holders.demand();
    // A channel carries a holder's time only when it opens, and that of a busy space stays open.
    if (this.#purgeMs !== NEVER) for (const link of this.parts.links.members) this.parts.horizon?.report(link);
    const sweepCount = last === null ? DEMAND_SWEEPS : Math.min(2 * last.sweepCount, DEMAND_SWEEPS_MAX);
    this.#demand = { atMs: nowMs + sweepCount * this.parts.core.pace.sweepMs, sweepCount };
  }

  nextMs(sweepMs: number, { monoMs, wallMs }: Now): number {
    if (this.#isLeaf) return sweepMs;
    const { core, links } = this.parts;
    // A grown clock may allow causal context to be pruned.
    const isChanged = this.#isChanged || core.engine.clock.dotCount !== this.#sweptDotCount;
    const isNeeded =
      isChanged ||
      this.#hasTombstones ||
      links.all.size > links.members.size ||
      this.isWaiting ||
      this.parts.purger?.needsSweep === true;
    let next = isNeeded ? sweepMs : Math.max(sweepMs, monoMs + (Math.min(this.#expiresMs, this.#purgeMs) - wallMs));
    for (const link of links.members) {
      const dueMs = link.isReady ? this.#checks.get(link)?.dueMs : link.readyByMs(core.pace.silenceMs);
      next = Math.min(next, dueMs ?? NEVER);
    }
    return next;
  }
}
