/**
 * What a member writes because of a validation result on a leaf's batch (batch-validator.ts).
 *
 * The leaf has applied its batch already, and no join takes that back. So the member *corrects* a refused batch with events
 * of its own. values.ts and counters.ts decide which events, and this file applies them to the records of a batch.
 *
 * Ann's leaf overwrites a title and is refused. `revert` writes the old title again under a new dot, as a *compensating value*.
 * Meanwhile Bob has deleted the old title. His delete has not seen the compensating value, so `follow` removes that when the delete
 * arrives. Every member does so, also one without rules. It recognises a compensating value by its note (compensation-notes.ts).
 *
 * test/full/api/store/rules.test.ts tests compensating writes on running nodes, and test/full/testing/rules.test.ts runs the races.
 */
import { Clock, clockOf } from '../../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import { isHidden } from '../../../../../crdts/records/hidden.ts';
import type { Path } from '../../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../../crdts/engine/engine.ts';
import { type Entry, namesOf, ofKind, TOMBSTONE, except } from '../../../../../crdts/records/record.ts';
import { EDITED_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import { replaceChunks } from '../../../../../crdts/types/chunks.ts';
import { removeChains, resetCounter } from '../../../../../crdts/types/counter.ts';
import type { Core } from '../../../sync/core.ts';
import type { Link, PeerInfo } from '../../../sync/link.ts';
import type { ShownRecords } from '../../data/shown-records.ts';
import type { CounterCompensations } from './counters.ts';
import type { DocumentBarriers } from '../validation/document-barriers.ts';
import { isSameDot, type Notes, type Write } from './compensation-notes.ts';
import type { Notices } from '../notifying/notices.ts';
import { type Change, isCounter, type Refusal } from '../validation/rule.ts';
import type { PreJoinState, ValueCompensations } from './values.ts';

/** Restoring a value takes a note and an event, which cost as much as storing this many dots again. */
const COMPENSATING_VALUE_DOTS = 64;

export interface CompensationsParts {
  readonly core: Core;
  readonly wallMs: () => number;
  readonly notes: Notes;
  /** Corrects registers, flags and set elements. */
  readonly values: ValueCompensations;
  readonly counters: CounterCompensations;
  /** Tells a leaf of a refusal, and of the events that it must have before it is in sync. */
  readonly notices: Notices;
  /** Remembers a refused edit of a document, so that the edits on top of it are refused too. */
  readonly barriers: DocumentBarriers;
  readonly write: Write;
  /** Gives the replica the actor under which it writes, if it has none yet. */
  readonly ensureActor: () => void;
  /** Returns the records as users see them at that wall clock time. */
  readonly shownAt: (nowMs: number) => ShownRecords;
  readonly linksTo: (node: string) => readonly Link[];
}

export class Compensations {
  readonly #parts: CompensationsParts;
  readonly #core: Core;
  readonly #values: ValueCompensations;
  readonly #counters: CounterCompensations;
  readonly #notices: Notices;

  constructor(parts: CompensationsParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#values = parts.values;
    this.#counters = parts.counters;
    this.#notices = parts.notices;
  }

  // ---------------------------------------------------------------- a refused batch

  /**
   * ⚑ refusal-unseen: the refused dots enter the clock as already replaced, in the same step as the events that replace
   * them. Their payloads are never stored, except the totals of a counter.
   */
  revert(changes: readonly Change[], refusal: Refusal, link: Link): void {
    this.#parts.ensureActor();
    this.#core.count('rules: refused');
    for (const change of changes) {
      if (isCounter(change.path)) this.#revertCounter(change);
      else this.#revertValue(change, link);
    }
    this.#core.engine.complete(clockOf(changes.flatMap(({ added }) => added)));

    if (refusal.isForeign) return;
    const token = link.rights?.grant ?? null;
    const leaf = link.info as PeerInfo;
    this.#parts.barriers.refused(leaf.node, changes);
    this.#notices.add(leaf.node, changes, refusal, token);
    const { key, reason } = refusal;
    const { node, deviceName } = link.info ?? {};
    this.#core.log('debug', 'a write was refused', { node, deviceName, token: token?.id, key, reason });
  }

  /** Writes again the values that the change has replaced. That is charged to the leaf's budget (rewrite-budget.ts). */
  #revertValue(change: Change, link: Link): void {
    const { path, added } = change;
    const removed = removedBy(change);
    link.rewrites?.charge(path, COMPENSATING_VALUE_DOTS * removed.length);
    this.#values.revert(path, removed, lastTombstoneOf(change), dotOf(added.at(-1)));
  }

  /**
   * Joins the counter's new totals, and then cancels the difference. Among `change.added`, an addition is a live entry
   * and a reset is a tombstone. One change may have both, or an undo (crdts/types/counter-undo.ts).
   */
  #revertCounter(change: Change): void {
    const { path, before, after, added } = change;
    const hadExpired = this.#isExpired(path);
    const record = { path, entries: ofKind(after, 'live'), causalContext: null };
    this.#core.engine.receive([record], clockOf(removedBy(change)), new Clock());
    this.#counters.revert(path, before, added, lastTombstoneOf(change));
    // A counter's key has expired, and a later addition is refused. That addition stays in its chain (counters.ts), and
    // its timestamp would make the expired amount visible again. So the counter is reset.
    if (hadExpired && !this.#isExpired(path)) this.#parts.write(resetCounter(path));
  }

  /** Whether the stored record has ended with its key. */
  #isExpired(path: Path): boolean {
    const { shownAt, wallMs } = this.#parts;
    return isHidden(shownAt(wallMs()).entries(path));
  }

  // ---------------------------------------------------------------- an accepted batch

  /** Applies edits from `RuleRunner.revivalsBy`. Call before the batch is joined. */
  preventRevivals(removals: readonly Edit[]): void {
    for (const removal of removals) this.#parts.write(removal);
  }

  /**
   * Removes what these changes have added (see `ProposedBatch.discard`). Call once they are joined. These are ordinary
   * deletes, so the leaf takes them for those of another user.
   */
  discard(changes: readonly Change[]): void {
    for (const { path, before, added } of changes) {
      // This `~edited` flag has replaced that of an edit, so it stays. A leaf needs the flag to find the edit that it
      // must list as unsaved.
      if (path.endsWith(EDITED_SUFFIX) && ofKind(before, 'live').length > 0) continue;
      if (!isCounter(path)) this.#parts.write(replaceChunks(path, namesOf(added)));
      else this.#parts.write(ofKind(before, 'live').length === 0 ? resetCounter(path) : removeChains(path, added));
    }
  }

  // ---------------------------------------------------------------- writes that were concurrent with a compensating write

  /** Call after a record was joined. If its writes have replaced an original, this applies them to the compensating value too. */
  follow(preJoinState: PreJoinState): void {
    const { path, added, held, writerOf } = preJoinState;
    const before = this.#lastEvent;
    if (!isCounter(path)) this.#values.follow(preJoinState);
    else if (added.some(({ kind }) => kind === TOMBSTONE)) this.#counters.settle(path);
    const last = this.#lastEvent;
    if (last === null || isSameDot(last, before)) return;
    // This member has just removed a compensating value, or part of its amount. The writer of the concurrent write may still show
    // it. So the writer is told that it is not in sync until that removal has arrived.
    for (const writer of new Set([...added, ...(isCounter(path) ? [] : held)].map(writerOf)))
      for (const link of this.#parts.linksTo(writer ?? '')) if (link.wants(path)) this.#notices.announce(link, [last]);
  }

  /** ⚑ refusal-follows: returns the change without the compensating values that `follow` will remove. The rules must see them go. */
  followed(change: Change, preJoinState: PreJoinState): Change {
    if (isCounter(change.path)) return change;
    return { ...change, after: except(change.after, this.#values.outdatedAmong(change.after, preJoinState)) };
  }

  /** Call after notes have arrived. A compensating value may have arrived before its note, and looked like any value until now. */
  noted(notes: readonly Path[]): void {
    for (const path of new Set(notes.map((note) => this.#parts.notes.subjectOf(note))))
      if (path !== undefined) (isCounter(path) ? this.#counters : this.#values).settle(path);
  }

  /** The latest event that this member has written. Null before it has an actor. */
  get #lastEvent(): Dot | null {
    const { actor, clock } = this.#core.engine;
    return actor === null ? null : { actor, n: clock.max(actor) };
  }
}

/** Returns the values that the change replaces or deletes. */
const removedBy = ({ before, after }: Change): Entry[] => except(ofKind(before, 'live'), after);

/** Returns null unless the change has a delete or a reset. */
const lastTombstoneOf = ({ added }: Change): Dot | null => dotOf(ofKind(added, TOMBSTONE).at(-1));

const dotOf = (entry: Entry | undefined): Dot | null =>
  entry === undefined ? null : { actor: entry.actor, n: entry.n };
