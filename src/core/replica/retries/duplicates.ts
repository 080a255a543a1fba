/**
 * Gives an operation id one effect, although two members have each applied its write. That happens if a retry reaches a
 * member before the first attempt does. Each attempt leaves a note (attempt-notes.ts), and the notes meet:
 *
 *     A: add 5 under "order-17", and crashes before it syncs
 *     B: add 5 under "order-17", the client's retry
 *     A returns, and finds B's note beside its own          the counter shows 10
 *     A takes its 5 back, and removes its note              the counter shows 5
 *
 * The later attempt wins, because the client has its receipt, and users may have built on it while A was away.
 *
 * ⚑ retry-sole: a revert is not idempotent, so one member makes it, in one batch with the removal of the loser's note.
 * That is the loser's writer. If the writer does not hold the data any more, it is the holder with the lowest id.
 * Meanwhile the winner's writer removes the loser's list items. A user who saw an item twice might delete the wrong
 * one.
 *
 * ⚑ retry-heard: a note outlives its id until all holders have been heard about it. Otherwise B's would be gone when A returns.
 *
 * The notes are the only stored state. After a start, one pass over them finds the work that is left.
 * See docs/internals/decisions/0035-retries.md.
 */
import { gapsIn } from '../../../../crdts/causality/clock.ts';
import { unlessMalformed } from '../../../../crdts/errors/corruption.ts';
import { type Edit, keyOfNumber } from '../../../../crdts/engine/engine.ts';
import { endOfPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { hasLiveEntry, type StoredRecord } from '../../../../crdts/records/record.ts';
import { removeRecord } from '../../../../crdts/types/register.ts';
import { type Attempt, attemptIn, idPrefixOf, MEMBER_ATTEMPTS } from '../../quorum/attempt-notes.ts';
import { OPERATION_TTL_MS } from '../../quorum/operations.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Other } from '../../sync/tombstones/tombstones.ts';
import type { Horizon } from '../members/horizon.ts';
import { Heard } from './heard.ts';
import { type Duplicate, reportOf } from './reports.ts';
import { type Kept, planRevert } from './revert.ts';

/** How long a note waits for a holder that is away. */
const NOTE_KEPT_MS_MAX = 30 * 86_400_000;

/** The notes that one step of the pass reads, and the losers that one step handles. Each takes a few milliseconds. */
const NOTES_A_STEP = 256;
const LOSERS_A_STEP = 32;

/** The most losers in memory. The expiry of their notes finds any others again. */
const LOSERS_MAX = 100_000;

/** How long a copy of a space stays loaded for a loser that cannot be reverted yet. */
const LOADED_MS_MAX = 30_000;

/** The most reports that wait for `takeReports`. */
const REPORTS_MAX = 10_000;

export interface DuplicatesParts {
  readonly core: Core;
  /** The other holders, with their last known clocks. */
  readonly others: () => readonly Other[];
  readonly horizon: Pick<Horizon, 'heardMs' | 'isStable'>;
  /** Whether a large delete is in progress. Records then have values that are about to go. */
  readonly isRemoving: () => boolean;
  readonly write: (edits: readonly Edit[]) => void;
}

export class Duplicates {
  readonly #parts: DuplicatesParts;
  readonly #core: Core;
  readonly #heard = new Heard();
  #heardAtMs = Number.NaN;
  /** The notes that were written or received since the last step. */
  readonly #arrived: Path[] = [];
  /** The last note that the pass after the start has read. Null once it has ended. */
  #passedPath: Path | null;
  /** The notes of losers that the next step handles. */
  readonly #due = new Set<Path>();
  /** The notes of losers that wait for events, or for another member. Sweeps make them due again. */
  readonly #postponed = new Set<Path>();
  /** The postponed losers whose list items and values this member has removed. */
  readonly #partlyReverted = new Set<Path>();
  #publishedCount = 0;
  /** Until this monotonic time, postponed losers keep the copy loaded. Zero once that time has passed. */
  #loadedUntilMs = 0;
  readonly #reports: Duplicate[] = [];

  constructor(parts: DuplicatesParts) {
    this.#parts = parts;
    this.#core = parts.core;
    const hasNotes = parts.core.engine.hasRecords(MEMBER_ATTEMPTS, endOfPrefix(MEMBER_ATTEMPTS));
    this.#passedPath = hasNotes ? MEMBER_ATTEMPTS : null;
  }

  /** Whether `step` has work. */
  get isDue(): boolean {
    return this.#arrived.length > 0 || this.#passedPath !== null || this.#due.size > 0;
  }

  /** Whether a copy of a space should stay loaded and connected. */
  get isWaiting(): boolean {
    return this.#due.size > 0 || (this.#postponed.size > 0 && this.#loadedUntilMs > 0);
  }

  changed(path: Path, after: StoredRecord): void {
    if (!path.startsWith(MEMBER_ATTEMPTS)) return;
    if (hasLiveEntry(after.entries, 0)) this.#arrived.push(path);
    else for (const paths of [this.#postponed, this.#partlyReverted]) paths.delete(path);
  }

  /** Finds losers and reverts some. Throws `RecordDamaged`. */
  step(now: Now): void {
    for (const path of [...this.#arrived.splice(-NOTES_A_STEP), ...this.#passOn()]) this.#findLosers(path, now);
    for (const path of takeFrom(this.#due, LOSERS_A_STEP)) {
      this.#postponed.add(path);
      this.#revertIfReady(path, now);
    }
  }

  sweep({ monoMs }: Now): void {
    if (monoMs >= this.#loadedUntilMs) this.#loadedUntilMs = 0;
    for (const path of takeFrom(this.#postponed, NOTES_A_STEP)) this.#due.add(path);
  }

  /** Call for an expired record. Returns true if it is a note that must stay. */
  retain(path: Path, now: Now): boolean {
    const attempt = path.startsWith(MEMBER_ATTEMPTS) ? this.#attemptAt(path) : null;
    if (attempt === null || now.wallMs > attempt.expiresMs + NOTE_KEPT_MS_MAX) return false;
    if (this.#heardAtMs !== now.monoMs) this.#heard.update(this.#core.engine.clock, this.#parts.others(), now.monoMs);
    this.#heardAtMs = now.monoMs;
    // ⚑ retry-heard
    if (!this.#heard.has(attempt) && !this.#parts.horizon.isStable(attempt)) return true;
    return this.#findLosers(path, now).length > 0;
  }

  /** In a named space: returns the reports that the default space should store. */
  takeReports(): Duplicate[] {
    return this.#reports.splice(0);
  }

  /** In the default space: stores a report for all members to show. */
  publish(duplicate: Duplicate, wallMs: number): void {
    this.#publishedCount++;
    this.#parts.write([reportOf(duplicate, wallMs, this.#core.identity.node + this.#publishedCount)]);
  }

  // ---------------------------------------------------------------- finding losers

  /** Reads the next notes of the pass, and returns those that follow a note of the same id. */
  #passOn(): Path[] {
    let previous = this.#passedPath;
    if (previous === null) return [];
    const repeats: Path[] = [];
    let count = 0;
    for (const [path] of this.#core.engine.storedRows(`${previous}\0`, endOfPrefix(MEMBER_ATTEMPTS))) {
      if (previous.startsWith(idPrefixOf(path))) repeats.push(path);
      previous = path;
      count++;
      if (count === NOTES_A_STEP) break;
    }
    this.#passedPath = count === NOTES_A_STEP ? previous : null;
    return repeats;
  }

  /** Schedules and returns the losers among this note and its rivals. */
  #findLosers(path: Path, { monoMs }: Now): Attempt[] {
    const attempt = this.#attemptAt(path);
    const losers = attempt === null ? [] : this.#attemptsLike(attempt).slice(0, -1);
    for (const loser of losers) {
      if (this.#postponed.has(loser.path) || this.#due.size + this.#postponed.size >= LOSERS_MAX) continue;
      this.#due.add(loser.path);
      this.#loadedUntilMs = monoMs + LOADED_MS_MAX;
    }
    return losers;
  }

  #attemptAt(path: Path): Attempt | null {
    return attemptIn(path, this.#core.engine.storedRecord(path));
  }

  /**
   * Returns this attempt and its *rivals*, earliest first. A rival has the same id and request. It was also made within
   * an id's lifetime, because a caller may use the id again after that.
   */
  #attemptsLike(attempt: Attempt): Attempt[] {
    const { path, expiresMs, request } = attempt;
    const start = idPrefixOf(path) + keyOfNumber(expiresMs - OPERATION_TTL_MS + 1);
    const end = idPrefixOf(path) + keyOfNumber(expiresMs + OPERATION_TTL_MS);
    const attempts = [attempt];
    for (const [otherPath, record] of this.#core.engine.storedRows(start, end)) {
      const other = otherPath === path ? null : attemptIn(otherPath, record);
      if (other === null) continue;
      // Only the `fixed` digests are compared. The rest of a request may differ, because a client computes a row's
      // edits from what each member has.
      if (request === undefined || other.request === undefined || request.fixed === other.request.fixed)
        attempts.push(other);
    }
    return attempts.sort((a, b) => a.time - b.time || (a.path < b.path ? -1 : 1));
  }

  // ---------------------------------------------------------------- reverting

  /** The loser stays postponed unless this reverts it, or finds that it has no winner any more. */
  #revertIfReady(path: Path, now: Now): void {
    const { engine, identity } = this.#core;
    const loser = this.#attemptAt(path);
    const attempts = loser === null ? [] : this.#attemptsLike(loser);
    if (loser === null || attempts.at(-1) === loser) {
      this.#postponed.delete(path);
      return;
    }
    // A note can arrive before its events, and those may be lost with their only disk.
    const isHere = ({ actor, first, n }: Attempt): boolean => gapsIn(engine.clock, actor, first, n).length === 0;
    const winner = attempts.slice(attempts.indexOf(loser) + 1).findLast(isHere);
    if (winner === undefined || !isHere(loser) || this.#parts.isRemoving()) return;
    const mayRevert = this.#mayRevert(loser);
    if (!mayRevert && (winner.node !== identity.node || this.#partlyReverted.has(path))) return;
    const revert = unlessMalformed(() => planRevert(engine, identity.node, loser, winner));
    // A counter is corrupt. The scrub will fetch it again.
    if (revert === null) return;
    const { removals, compensations, kept } = revert;
    this.#parts.write(mayRevert ? [...removals, ...compensations, removeRecord(path)] : removals);
    if (!mayRevert) {
      this.#partlyReverted.add(path);
      return;
    }
    this.#core.count(kept.length === 0 ? 'retry: duplicate reverted' : 'retry: duplicate kept');
    for (const each of kept) this.#report(each, loser, now);
  }

  /** ⚑ retry-sole: whether this is the one member that reverts the loser, and has all that it needs to know. */
  #mayRevert(loser: Attempt): boolean {
    const { holders, identity } = this.#core;
    const listed = holders.listed();
    // A member that was restored from a backup may have made the revert before.
    if (!listed.has(identity.node) || holders.isBehind()) return false;
    if (listed.has(loser.node)) return loser.node === identity.node;
    // The writer may have made the revert, and sent it to another holder before it went.
    const isCaughtUp = ({ clock }: Other): boolean => clock?.has(loser.actor, loser.n) === true && clock.ahead.isEmpty;
    const { horizon, others } = this.#parts;
    // The horizon is unknown until each holder has been heard since the writer went.
    const isHeard = (other: Other): boolean => other.isStable?.(loser) === true && horizon.heardMs > 0;
    return others().every((other) => other.node > identity.node && (isCaughtUp(other) || isHeard(other)));
  }

  #report({ path, ...kept }: Kept, loser: Attempt, now: Now): void {
    const space = this.#core.space?.name;
    const key = path === undefined ? '' : nameAt(path, 0);
    const duplicate = { ...kept, ...(space !== undefined && { space }), key, atMs: loser.expiresMs - OPERATION_TTL_MS };
    this.#core.log('warn', 'a retried write was applied twice, and must be corrected by hand', duplicate);
    if (space === undefined) this.publish(duplicate, now.wallMs);
    else if (this.#reports.length < REPORTS_MAX) this.#reports.push(duplicate);
  }
}

/** Removes and returns the oldest entries. */
function takeFrom(paths: Set<Path>, limit: number): Path[] {
  const taken: Path[] = [];
  for (const path of paths) {
    if (taken.length === limit) break;
    paths.delete(path);
    taken.push(path);
  }
  return taken;
}
