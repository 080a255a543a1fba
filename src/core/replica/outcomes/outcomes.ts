/**
 * What has become of a leaf's batch, looked up by its dots. Quorums, the count of unsaved writes and dependent batches
 * all read it here.
 *
 *     pending ──a member has it, and every notice that this member had announced by then is stored──▶ accepted
 *        ├──its notice arrives (refusal-inbox.ts)──▶ refused
 *        └──it is written off after a lost right (withholding.ts)──▶ withheld
 *
 * A member's clock alone does not tell, because it also contains the events that are *listed as unsaved*: refused or withheld.
 * Those are stored, and outlast a dismissal. Only the latest are kept, so an older batch may be `forgotten`. So is one
 * that was overwritten and sent without its history (src/core/sync/upload/unvalidated.ts).
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { WriteFailure } from '../../protocol/terms.ts';
import type { Core } from '../../sync/core.ts';
import type { History } from '../../sync/upload/history.ts';
import type { RefusalInbox } from './refusal-inbox.ts';
import { refusedDotsOf, RUNS_MAX, stateIn, versionIn, withheldRunsIn } from './stored-refusals.ts';

export type BatchOutcome = 'pending' | 'accepted' | WriteFailure['type'];

/** Records that are searched for a sign that an old batch was accepted. */
const SEARCHED_DOTS = 16;

export interface OutcomesParts {
  readonly core: Core;
  readonly refusals: RefusalInbox;
  readonly history: Pick<History, 'runs' | 'unvalidated'> | null;
  /** The number of the last commit that is on disk. */
  readonly durable: () => number;
}

interface Stored {
  readonly version: number;
  readonly refused: Clock;
  readonly withheld: Clock;
  /** The oldest event of each list that is full. */
  readonly horizons: readonly Dot[];
}

export class Outcomes {
  /**
   * Edits of deleted rows that are about to be listed as unsaved, and during a download those whose delete may be on its way
   * (lost-edits.ts). They count as unsaved.
   */
  readonly unlisted = new Clock();
  readonly #parts: OutcomesParts;
  readonly #core: Core;
  #cached: Stored | undefined;

  constructor(parts: OutcomesParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  of(dots: Clock): BatchOutcome {
    return this.watch(dots)();
  }

  /**
   * Returns a function that tells the current outcome. Unlike repeated calls of `of`, it does not wait for the notices of
   * later batches, which may never stop coming.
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

  /** Returns the events that `of` calls pending and the unlisted ones, or undefined while no member's clock tells. */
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

  /** Whether any of these events is known to be refused or withheld. It may not be reverted yet. */
  isListedAsUnsaved(dots: Clock): boolean {
    return !this.#listedAsUnsavedAmong(dots).isEmpty;
  }

  /** Returns those of these events on which no state rests, although members have them in their clocks. */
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

  /** Returns why these events can never be confirmed, if that is known. */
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

  /** Nothing stays of a batch that was listed as unsaved, except an operation id and the totals of counters. */
  #isHeld(dots: Clock): boolean {
    try {
      const held = this.#core.engine.walk(dots.clone(), SEARCHED_DOTS);
      return held.some(({ path }) => path[0] !== SYSTEM && !path.endsWith('\0c'));
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      return false;
    }
  }

  /** Whether this member's clock may contain a refused write whose notice is not durable here. */
  awaitsRefusal(member: string): boolean {
    const { refusals, durable } = this.#parts;
    const peer = this.#core.clockOf(member);
    return !refusals.mark(member)(durable()) || (peer !== undefined && !refusals.unsettledAt(peer).isEmpty);
  }

  /** The ids of the members that must answer before the next batch can be validated. */
  get awaitedMembers(): string[] {
    const { memberLinks, holders } = this.#core;
    const awaited = [...memberLinks].flatMap(({ postponed, peer, deferred }) =>
      postponed === null || peer.hasAll(postponed.dots) || deferred?.contains(postponed.dots)
        ? []
        : [...postponed.members],
    );
    return [...new Set(awaited)].filter((member) => holders.listed().has(member)).sort();
  }

  get #stored(): Stored {
    const { store } = this.#core.engine;
    const version = versionIn(store);
    if (version === this.#cached?.version) return this.#cached;
    const lists = [stateIn(store).runs, withheldRunsIn(store)];
    const [refused, withheld] = lists.map((runs) => refusedDotsOf({ runs })) as [Clock, Clock];
    const oldest = lists.flatMap((runs) => runs.at(-RUNS_MAX) ?? []);
    return (this.#cached = {
      version,
      refused,
      withheld,
      horizons: oldest.map(({ actor, from }) => ({ actor, n: from })),
    });
  }
}
