/**
 * Tells what has become of a batch that a leaf has written, given its dots. Write quorums, the count of unsaved writes
 * and the upload of dependent batches all ask here, so that they agree.
 *
 *     pending ──a member has it, and all notices that this member had announced by then are stored──▶ accepted
 *        ├──the notice of its refusal arrives (refusal-inbox.ts)──▶ refused
 *        └──the leaf has lost the permission to send it, and discards it (withholding.ts)──▶ withheld
 *
 * In Dynamo, a replica's acknowledgement means that it has the write. Here that is not enough. A member also adds the
 * dots of a refused or withheld batch to its clock, or anti-entropy would send them forever. The leaf learns of a
 * refusal from a *notice*, which is a system record that the member writes for it. The notice may arrive after the
 * acknowledgement, so the member announces it first. For example:
 *
 * 1. A leaf uploads title = 'Tea' (dot a7) and price = −1 (dot a8), as two batches.
 * 2. Member M accepts a7 and refuses a8. It writes a notice with the dot m31, and announces m31 in a `refusal` message.
 * 3. M acknowledges the upload, so its clock has a7 and a8. Both are still pending, because the leaf cannot tell which
 *    of them m31 is about.
 * 4. The notice arrives and is on the leaf's disk. It names a8. Now a8 is refused, and a7 is accepted.
 *
 * The leaf stores the dots of refused and withheld batches, and keeps them after the app has dismissed those writes. It
 * keeps only the latest ones, so it may be unable to tell the outcome of an older batch, which is then `forgotten`. So
 * is a batch that was overwritten and sent without its history, because no member has validated it
 * (src/core/sync/upload/unvalidated.ts).
 *
 * An accepted edit can still be lost, if another user has deleted its row concurrently. lost-edits.ts handles that.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { WriteFailure } from '../../protocol/terms.ts';
import type { Core } from '../../sync/core.ts';
import type { History } from '../../sync/upload/history.ts';
import type { RefusalInbox } from './refusal-inbox.ts';
import { refusedDotsOf, RANGES_MAX, stateIn, versionIn, withheldRangesIn } from './stored-refusals.ts';

export type BatchOutcome = 'pending' | 'accepted' | WriteFailure['type'];

/** How many of an old batch's surviving events are examined for proof that the batch was accepted (`#isHeld`). */
const SEARCHED_DOTS = 16;

export interface OutcomesParts {
  readonly core: Core;
  readonly refusals: RefusalInbox;
  readonly history: Pick<History, 'runs' | 'unvalidated'> | null;
  /** The number of the last commit that is on disk. */
  readonly durable: () => number;
}

/** The stored dots of refused and withheld batches, decoded. It is valid while the store has the same `version`. */
interface Stored {
  readonly version: number;
  readonly refused: Clock;
  readonly withheld: Clock;
  /** The oldest dot in each of the two lists, if that list is full. The list may have dropped dots that are older. */
  readonly horizons: readonly Dot[];
}

export class Outcomes {
  /**
   * Events that count as unsaved even if a member has accepted them. They are edits of deleted rows that are about to
   * be listed as unsaved, and edits whose row's delete may be in a download that is under way. lost-edits.ts maintains
   * them.
   */
  readonly unlisted = new Clock();
  readonly #parts: OutcomesParts;
  readonly #core: Core;
  #cached: Stored | undefined;

  constructor(parts: OutcomesParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** Returns the current outcome of the batch with these dots. To wait for an outcome, use `watch`. */
  of(dots: Clock): BatchOutcome {
    return this.watch(dots)();
  }

  /**
   * Returns a function that tells the current outcome. Once a member has the batch, the function waits only for the
   * notices that the member has announced so far. Repeated calls of `of` would also wait for the notices of later
   * batches, and might never succeed while those keep coming.
   */
  watch(dots: Clock): () => BatchOutcome {
    const { refusals, durable } = this.#parts;
    const marks = new Map<string, (durable: number) => boolean>();
    const hasDecided = (member: string): boolean => {
      const peer = this.#core.clockOf(member);
      if (!peer?.contains(dots) || refusals.unsettledAt(peer).overlaps(dots)) return false;
      const mark = marks.get(member) ?? refusals.mark(member);
      marks.set(member, mark);
      return mark(durable());
    };
    const { holders, memberLinks } = this.#core;
    let isDecided = false;
    return () => {
      isDecided ||= [...holders.listed(), ...Array.from(memberLinks, ({ info }) => info?.node ?? '')].some(hasDecided);
      return isDecided ? (this.failureOf(dots)?.type ?? 'accepted') : 'pending';
    };
  }

  /**
   * Returns the events that no member is known to have decided, together with `unlisted`. A member's clock is used only
   * if all notices that it has announced are on disk here. Returns undefined if there is no such member.
   */
  pending(): Clock | undefined {
    const { refusals, durable } = this.#parts;
    let pending: Clock | undefined;
    for (const member of this.#core.holders.listed()) {
      const peer = this.#core.clockOf(member);
      if (peer === undefined || !refusals.mark(member)(durable())) continue;
      const undecided = refusals.unsettledAt(peer).intersect(this.#core.engine.clock);
      undecided.addAll(peer.behind);
      pending = pending?.intersect(undecided) ?? undecided;
    }
    pending?.addAll(this.unlisted);
    return pending;
  }

  /**
   * Whether any of these events is known to be refused or withheld. Its effect may still be visible in the local
   * records.
   */
  isListedAsUnsaved(dots: Clock): boolean {
    return !this.#listedAsUnsavedAmong(dots).isEmpty;
  }

  /**
   * Returns those of `dots` that are refused, withheld or not validated. Members may have them in their clocks, but no
   * stored value results from them.
   */
  withoutEffectAmong(dots: Clock): Clock {
    const found = this.#listedAsUnsavedAmong(dots);
    if (this.#parts.history !== null) found.addAll(this.#parts.history.unvalidated.among(dots));
    return found;
  }

  #listedAsUnsavedAmong(dots: Clock): Clock {
    const { refused, withheld } = this.#stored;
    const found = dots.intersect(refused);
    found.addAll(dots.intersect(withheld));
    return found;
  }

  /** Returns the reason why no quorum can ever confirm these events, or undefined if no such reason is known. */
  failureOf(dots: Clock): WriteFailure | undefined {
    const { refused, withheld, horizons } = this.#stored;
    if (dots.overlaps(refused)) return { type: 'refused', ...this.#parts.refusals.causeOf(dots) };
    if (dots.overlaps(withheld)) return { type: 'withheld' };
    const { runs, unvalidated } = this.#parts.history ?? {};
    if (unvalidated?.among(dots).isEmpty === false) return { type: 'forgotten' };
    const isBefore = (horizon: Dot): boolean =>
      [...dots.actors()].every((actor) => runs?.has(actor) && runs.isBefore({ actor, n: dots.max(actor) }, horizon));
    return !dots.isEmpty && horizons.some(isBefore) && !this.#isHeld(dots) ? { type: 'forgotten' } : undefined;
  }

  /**
   * Whether a record still has one of these events, which proves that the batch was accepted. System records and
   * counters prove nothing, because an operation id and a counter's totals also remain after a refusal.
   */
  #isHeld(dots: Clock): boolean {
    try {
      const held = this.#core.engine.walk(dots.clone(), SEARCHED_DOTS);
      return held.some(({ path }) => path[0] !== SYSTEM && !path.endsWith('\0c'));
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      return false;
    }
  }

  /** Whether this member's clock may contain a refused write whose notice is not yet on this leaf's disk. */
  awaitsRefusal(member: string): boolean {
    const { refusals, durable } = this.#parts;
    const peer = this.#core.clockOf(member);
    return !refusals.mark(member)(durable()) || (peer !== undefined && !refusals.unsettledAt(peer).isEmpty);
  }

  /**
   * The sorted ids of the members that hold up this leaf's writes. A connected member has postponed a batch, and cannot
   * validate it until these members answer.
   */
  get awaitedMembers(): string[] {
    const { memberLinks, holders } = this.#core;
    const awaited = [...memberLinks].flatMap(({ postponed, peer, deferred }) =>
      postponed === null || peer.hasAll(postponed.dots) || deferred?.contains(postponed.dots)
        ? []
        : [...postponed.members],
    );
    return [...new Set(awaited)].filter((member) => holders.listed().has(member)).sort();
  }

  /** Whether a connected member holds back one of this leaf's batches (../recovery/kept-data.ts). */
  get isHeldBack(): boolean {
    return [...this.#core.memberLinks].some(({ peer, held }) => !peer.contains(held));
  }

  get #stored(): Stored {
    const { store } = this.#core.engine;
    const version = versionIn(store);
    if (version === this.#cached?.version) return this.#cached;
    const lists = [stateIn(store).ranges, withheldRangesIn(store)];
    const [refused, withheld] = lists.map((ranges) => refusedDotsOf({ ranges })) as [Clock, Clock];
    const oldest = lists.flatMap((ranges) => ranges.at(-RANGES_MAX) ?? []);
    return (this.#cached = {
      version,
      refused,
      withheld,
      horizons: oldest.map(({ actor, from }) => ({ actor, n: from })),
    });
  }
}
