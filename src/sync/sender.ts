/**
 * The sending half of a stream: what brings one peer's clock up to mine.
 *
 *     idle ──clock lacks something for roundDelayMs──▶ a round is under way ──completed──▶ idle
 *                                                        ├──overrun──▶ it begins again, with room for more
 *                                                        ├──withheld──▶ idle, and none like it again
 *                                                        └──refused──▶ idle, again later and later
 *
 * A *push* carries records that were just written here. It claims nothing beyond their dots, and goes at once. A *round* (round.ts)
 * closes the gap that remains: one at a time. *Answers* to the peer's reads (answers.ts) go before both.
 */
import type { Now } from '../protocol/terms.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Path } from '../../crdts/path.ts';
import { EMPTY_ROW, type Row, type SentRecord } from '../../crdts/record.ts';
import type { Answers } from './answers.ts';
import { type Core, jittered } from './core.ts';
import type { Link } from './link.ts';
import { Outbox } from './outbox.ts';
import { Relays } from './relays.ts';
import { beginRound, type Round } from './round.ts';
import { sizeOf } from './sizes.ts';

/** Paths waiting for a push. More are left to the next round, which finds them by their dots. */
const PENDING_PATHS_MAX = 10_000;
/** Paths that changed ahead of a walk, at first and at most. A round that would need more begins again with twice as long a list. */
const CHANGED_PATHS = 1_000;
const CHANGED_PATHS_MAX = 128_000;
/** After so many refusals in a row the wait for the next round is not doubled again: with the pace of a LAN, 40 s. */
const REFUSALS_MAX = 8;

export class Sender {
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  /** What the peer has asked for. */
  readonly answers: Answers | null;
  /** Whose events are to be pushed to the peer, though they were not written here. */
  readonly relays: Relays;
  #isAnswering = false;
  readonly #pending = new Set<Path>();
  #round: Round | null = null;
  /** When the next round is due; infinite: the peer lacks nothing, for all that is known. */
  #roundMs: number;
  #changedMax = CHANGED_PATHS;
  /** Of a leaf: what its rounds have walked over and cannot complete, as what others wrote. It is no reason for another round. */
  readonly #walked = new Clock();
  /** Rounds in a row that the peer refused. */
  #refusals = 0;

  /** `answersTo`: null: this is a leaf, and nobody asks it. */
  constructor(core: Core, link: Link, nowMs: number, answersTo: typeof Answers | null) {
    this.#core = core;
    this.#link = link;
    this.#roundMs = nowMs;
    this.#outbox = new Outbox(core, link, (path) => this.#sent(path));
    this.relays = new Relays(this.#outbox.dots);
    this.answers = answersTo === null ? null : new answersTo(core, link, this.#outbox);
  }

  get hasRound(): boolean {
    return this.#round !== null;
  }

  get isIdle(): boolean {
    return this.#round === null && this.#outbox.isEmpty && this.#pending.size === 0;
  }

  get hasRoom(): boolean {
    return this.#outbox.hasRoom;
  }

  // ---------------------------------------------------------------- what happens here

  /** A record was written here (or by a leaf attached here) and should go to the peer at once. */
  written(path: Path): void {
    if (!this.#link.wants(path)) return;
    if (this.#pending.size < PENDING_PATHS_MAX) this.#pending.add(path);
    else this.#core.count('pushes left to a round');
  }

  /** A record changed, for whatever reason. */
  changed(path: Path, before: Row, after: Row): void {
    this.#round?.changed(path, before, after);
  }

  /** My clock has grown, and the peer lacks it: it gets a while to come by a push or from others before a round sends it. */
  learned(now: Now): void {
    if (this.#round === null && this.#roundMs === Number.POSITIVE_INFINITY) this.#roundMs = this.#later(now);
  }

  #later(now: Now): number {
    return now.monoMs + jittered(this.#core.pace.roundDelayMs, 0.4, this.#core.random);
  }

  // ---------------------------------------------------------------- sending

  /** Sends what may be sent now: answers, a push when none is under way, then the round as far as the window reaches. */
  advance(now: Now): void {
    if (!this.#link.isReady) return;
    // Before, as an answer may fail over a damaged record.
    this.#isAnswering = false;
    if (this.answers?.isIdle === false) this.#isAnswering = this.answers.advance(now.monoMs);
    this.#push(now);
    if (this.#round === null && now.monoMs >= this.#roundMs) this.#begin(now);
    const phase = this.#round?.advance(now);
    if (phase === 'overrun') this.#beginAgain(now);
    if (phase === 'withheld') this.#withhold();
  }

  /** The monotonic time at which `advance` has something to do, if nothing happens before. */
  nextMs(): number {
    if (!this.#link.isReady) return Number.POSITIVE_INFINITY;
    if (this.#isAnswering) return 0;
    if (this.#round !== null) return this.#round.nextMs();
    return this.#isMissingSomething() ? this.#roundMs : Number.POSITIVE_INFINITY;
  }

  #push(now: Now): void {
    if (this.#pending.size === 0 || !this.#outbox.hasRoom || this.#outbox.hasPush) return;
    const records: SentRecord[] = [];
    let bytes = 0;
    for (const path of this.#pending) {
      // Asked again: what was written before the peer's hello was noted for a peer whose prefixes were not known.
      const row = this.#link.wants(path) ? this.#core.engine.read(path) : EMPTY_ROW;
      if (row.entries.some((entry) => !this.#outbox.willHave(entry))) {
        const record = this.#outbox.recordOf(path, row);
        bytes += sizeOf(record);
        if (bytes > this.#link.recordsBytes && records.length > 0) break;
        records.push(record);
      }
      this.#pending.delete(path);
    }
    if (records.length > 0) this.#outbox.sendRecords(records, now.monoMs, true);
  }

  /** A record went out as it is now, for whatever reason: nobody else need send it. */
  #sent(path: Path): void {
    this.#pending.delete(path);
    this.#round?.sent(path);
  }

  /** Records to be copied whatever the clocks say, after a guard alarm. */
  copy(records: readonly SentRecord[]): void {
    this.#outbox.sendCopies(records);
  }

  // ---------------------------------------------------------------- rounds

  /** True when a round would have something to bring. */
  #isMissingSomething(): boolean {
    const { behind } = this.#link.peer;
    return !behind.isEmpty && (this.#walked.isEmpty || !this.#walked.contains(behind));
  }

  #begin(now: Now): void {
    this.#roundMs = Number.POSITIVE_INFINITY;
    if (!this.#isMissingSomething()) return this.#rest();
    const target = this.#link.peer.behind.minus(this.#walked);
    const { relays } = this;
    this.#round = beginRound(
      this.#core,
      { link: this.#link, outbox: this.#outbox, relays },
      target,
      this.#changedMax,
      now,
    );
  }

  #beginAgain(now: Now): void {
    this.#core.count('round: begun again');
    this.#changedMax = Math.min(2 * this.#changedMax, CHANGED_PATHS_MAX);
    this.#round = null;
    this.#begin(now);
  }

  /** What was written under another token is not told; the round ends without a claim, and there is none like it again. */
  #withhold(): void {
    this.#core.count('round: withheld, outside the grant');
    if (this.#round !== null) this.#walked.addAll(this.#round.target);
    this.#round = null;
  }

  // ---------------------------------------------------------------- what the peer answers

  /** All up to that number has been taken in there. */
  arrived(upTo: number): void {
    this.#outbox.arrived(upTo);
  }

  /** All up to that number is durable there. `isRefused`: something of that message itself was not taken; it implies nothing. */
  acknowledged(upTo: number, isRefused: boolean, now: Now): void {
    const { peer } = this.#link;
    for (const { dots, target } of this.#outbox.acknowledged(upTo, isRefused)) {
      peer.gainedAll(dots);
      if (target !== null) this.#completed(target, now);
    }
    if (isRefused) this.#abandon(now);
    if (this.#round === null && this.#roundMs === Number.POSITIVE_INFINITY && !peer.behind.isEmpty)
      this.#roundMs = this.#later(now);
  }

  #completed(target: Clock, now: Now): void {
    const gained = new Clock();
    const { role, identity } = this.#core;
    // ⚑ leaf-own: a leaf completes for its own actors only. What it holds of others has been sent and acknowledged dot by dot.
    target.forEach((actor, from, to) => {
      if (role === 'member' || identity.isOwn(actor)) gained.add(actor, from, to);
      else this.#walked.add(actor, from, to);
    });
    this.#link.peer.gainedAll(gained);
    this.#core.count('round: completed');
    this.#refusals = 0;
    this.#changedMax = CHANGED_PATHS;
    this.#round = null;
    if (this.#isMissingSomething()) this.#roundMs = this.#later(now);
    else this.#rest();
  }

  /** The peer has all that is here. */
  #rest(): void {
    this.#roundMs = Number.POSITIVE_INFINITY;
    this.relays.hasBegun = true;
  }

  /** Again later, and later each time: what the peer cannot take now it may not be able to take for long. */
  #abandon(now: Now): void {
    this.#core.count('round: refused by the peer');
    // Each record that the peer cannot take is refused, and the complete behind them: together they count once.
    if (this.#round === null && this.#roundMs !== Number.POSITIVE_INFINITY) return;
    this.#round = null;
    this.#roundMs = now.monoMs + (this.#later(now) - now.monoMs) * 2 ** Math.min(this.#refusals, REFUSALS_MAX);
    this.#refusals++;
  }

  /** The peer has named dots that it holds, and of which the round has said nothing. */
  named(dots: Clock): void {
    // Also when that round was abandoned meanwhile, as an earlier one of it was refused: nothing was completed there.
    this.#outbox.forgetTargets();
    this.#round?.named(dots);
  }
}
