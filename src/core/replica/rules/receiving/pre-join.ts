/**
 * Notes what a member knows about a record just before it joins it. `Compensations` needs that afterwards, to tell
 * whether the sender had replaced the original of a compensating value (values.ts).
 */
import { type Clock, clockOf, type DotSet } from '../../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import { type Entry, ofKind, type SentRecord, TOMBSTONE } from '../../../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import type { Core } from '../../../sync/core.ts';
import type { Link } from '../../../sync/link.ts';
import { unitOf } from '../validation/delete-notes.ts';
import type { PreJoinState } from '../compensation/values.ts';

export class PreJoinStates {
  readonly #core: Core;
  readonly #link: Link;
  readonly #originalOf: (entry: Entry) => Dot | undefined;
  /** The leaf's clock when the link opened: `ahead` is what this member lacked, and `behind` what the leaf lacked. */
  #start: { readonly ahead: Clock; readonly behind: Clock } | null = null;

  constructor(core: Core, link: Link, originalOf: (entry: Entry) => Dot | undefined) {
    this.#core = core;
    this.#link = link;
    this.#originalOf = originalOf;
  }

  /** Call when a leaf's clock is first known. */
  noteStart(): void {
    const { ahead, behind } = this.#link.peer;
    this.#start = { ahead: ahead.clone(), behind: behind.clone() };
  }

  /** Call when a round has delivered the leaf's offline work. */
  forgetStart(): void {
    this.#start = null;
  }

  /**
   * Call before joining any of the records that have arrived together. It captures the state of the ids of rows that
   * may be deleted, because their fields need that even after the id was joined.
   *
   * Returns a function to call just before each record's join. That returns null if the record brings nothing that
   * could affect a compensating write.
   */
  among<Each extends { readonly record: SentRecord }>(
    all: readonly Each[],
    coverageOf: (each: Each) => DotSet,
  ): (each: Each) => PreJoinState | null {
    const stateOf = (each: Each): PreJoinState | null => this.#of(each.record, coverageOf(each));
    const ids = new Map(
      all.filter(({ record }) => mayDeleteRow(record)).map((each) => [each.record.path, stateOf(each)]),
    );
    return (each) => {
      const state = stateOf(each);
      if (state === null || ids.size === 0 || ids.has(state.path)) return state;
      return { ...state, rowId: ids.get(unitOf(state.path) + ID_SUFFIX) ?? undefined };
    };
  }

  #of({ path, entries, isPartial }: SentRecord, theirCoverage: DotSet): PreJoinState | null {
    const { engine } = this.#core;
    const added = entries.filter(({ kind, actor, n }) => kind !== 'omitted' && !engine.clock.has(actor, n));
    if (added.length === 0 || isPartial) return null;
    const row = engine.read(path);
    const coverage = engine.coverage(row, path);
    const covered = clockOf(
      ofKind(added, 'live')
        .flatMap((entry) => this.#originalOf(entry) ?? [])
        .filter(({ actor, n }) => coverage.has(actor, n)),
    );
    return {
      path,
      held: row.entries,
      wasCovered: ({ actor, n }) => covered.has(actor, n),
      sent: entries,
      added,
      theirCoverage,
      writerOf: ({ actor }) => this.#core.identity.nodeOf(actor),
      mayHaveSeen: (event, original) => this.#mayHaveSeen(event, original),
      isFromMember: this.#link.rights === null,
    };
  }

  /**
   * Estimates whether the leaf had seen `original` when it wrote an overwrite. Its current clock does not tell:
   *
   * 1. Bob, offline, writes the title "b". Cat writes "a", which is written again after somebody's refused write.
   * 2. Bob reconnects, and receives the compensating value before he sends "b". His clock now has the original.
   * 3. But when the link opened, he had written "b" and lacked the original. So the two values are concurrent.
   *
   * In all other cases the leaf's own event is taken to have seen the original. An error only adds or drops the losing
   * value of a conflict. For a delete it would lose a value, so deletes do not use this.
   */
  #mayHaveSeen({ actor, n }: Dot, original: Dot): boolean {
    if (this.#link.rights === null || this.#core.identity.nodeOf(actor) !== this.#link.info?.node) return false;
    const start = this.#start;
    return start === null || !start.ahead.has(actor, n) || !start.behind.has(original.actor, original.n);
  }
}

const mayDeleteRow = ({ path, entries }: SentRecord): boolean =>
  path.endsWith(ID_SUFFIX) && path === unitOf(path) + ID_SUFFIX && entries.some(({ kind }) => kind === TOMBSTONE);
