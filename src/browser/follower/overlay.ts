/**
 * What reads show in a follower tab: a *source*, with the tab's pending writes applied on top. The source is one of:
 *
 *     nothing        before the first mirror has loaded, and after the store is destroyed
 *     former store   the store that this tab had as leader, until the mirror has loaded
 *     mirror         the copy of what the leader has made durable (mirror.ts)
 *
 * The mirror can have a write before the leader's answer arrives. This file therefore also reads the tab's progress
 * mark and the results of its forwarded writes from the mirror. following.ts owns the pending writes, and reports when
 * they or the source change.
 *
 * Invariant: reads show each pending write at most once, either from the source or from the overlay.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { Draft, type DraftBase } from '../../api/writes/draft.ts';
import { editOf, withReplaced } from '../forwarded-writes/intent.ts';
import { dotsOfRanges, ForwardedWriteResults } from '../forwarded-writes/results.ts';
import { ShownValues } from '../forwarded-writes/shown.ts';
import type { Marks } from '../../platform/storage/indexeddb/rolling-log.ts';
import type { ForwardedWrite } from '../tabs/tabs.ts';
import { isProvisional, provisionalDot } from '../../../crdts/causality/provisional.ts';

/** The overlay holds any number of writes, so the limits of one batch do not apply to it. */
const WITHOUT_LIMITS = { operations: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };

/** The data that reads use: the mirror or, until that has loaded, the store that this tab had as leader. */
export interface Source {
  entries(path: Path): readonly Entry[];
  scan(start: Path, end: Path, reverse: boolean, maySkip?: boolean): Iterable<readonly [Path, readonly Entry[]]>;
  readonly lists?: Lists | undefined;
  /** The progress marks of all tabs. Set for the mirror. */
  readonly marks?: Pick<Marks, 'get'>;
  /** Set for the mirror. */
  readonly engine?: Engine;
}

/** The source before there is a mirror. */
export const NOTHING: Source = { entries: () => [], scan: () => [] };

/** What the overlay needs to know of a pending write. */
export interface OverlaidWrite {
  /** What is sent to the leader, and sent again to each later leader. */
  readonly forwarded: ForwardedWrite;
  /** What reads show of the write until the mirror has it. Empty if an earlier pending write has the same operation id. */
  readonly edits: readonly Edit[];
  /** The dots that the write had while this tab was the leader. Empty for a write that it made as a follower. */
  readonly formerDots: readonly Dot[];
}

export interface OverlayParts {
  /** This tab's random name. The mirror has the tab's progress mark and results under it. */
  readonly tab: string;
  /** Returns the pending writes, oldest first. */
  readonly pending: () => Iterable<OverlaidWrite>;
  /** Returns the first provisional dot of the next write. */
  readonly nextDot: () => Dot;
}

export class Overlay {
  readonly #parts: OverlayParts;
  /** The data under the pending writes. */
  #source: Source = NOTHING;
  /** The source with the pending writes applied on top. Null when it is outdated, until the next read rebuilds it. */
  #draft: Draft | null = null;
  /**
   * The results of this tab's forwarded writes in the mirror. Undefined after each change of the source, until they are
   * needed.
   */
  #loadedResults: ForwardedWriteResults | undefined;

  constructor(parts: OverlayParts) {
    this.#parts = parts;
  }

  // ---------------------------------------------------------------- what reads show

  /** What reads show outside a batch: the source with the pending writes applied on top. */
  get seen(): Draft {
    this.#draft ??= this.#build();
    return this.#draft;
  }

  /** Shows the edits of a new pending write, which is forwarded under this `number`. */
  add(edits: readonly Edit[], number: number): void {
    // An outdated draft gets the write when it is rebuilt.
    this.#draft?.add(edits, provisionalDot(this.#parts.tab, number));
  }

  /** Makes the next read rebuild the overlay. Call it when the pending writes change other than by `add`. */
  discard(): void {
    this.#draft?.end();
    this.#draft = null;
  }

  #build(): Draft {
    const overlay = new Draft(this.#base, WITHOUT_LIMITS);
    for (const pending of this.#parts.pending()) {
      if (this.#isInSource(pending)) continue;
      overlay.add(this.#editsAsInLeader(pending), provisionalDot(this.#parts.tab, pending.forwarded.number));
    }
    return overlay;
  }

  /** The source, as the base of an overlay. */
  get #base(): DraftBase {
    const source = this.#source;
    return {
      entries: (path) => source.entries(path),
      scan: (...range) => source.scan(...range),
      nextDot: this.#parts.nextDot,
      lists: () => source.lists,
    };
  }

  /** Returns true if the source already reflects the write. The overlay would then apply an addition a second time. */
  #isInSource({ forwarded, formerDots }: OverlaidWrite): boolean {
    const isMirror = this.#source.engine !== undefined;
    // The store that this tab had as leader shows the writes that got dots there, even those that never became durable.
    return isMirror ? forwarded.number <= this.mark : formerDots.length > 0;
  }

  /**
   * Returns a write's edits as the leader will apply them. Another tab's value may have reached the mirror since the write was
   * made. The leader will keep that value (shown.ts), so the overlay must keep it too.
   */
  #editsAsInLeader({ forwarded, edits }: OverlaidWrite): readonly Edit[] {
    const { what, shown, since = 0 } = forwarded;
    const results = this.results;
    if (shown === undefined || results === undefined) return edits;
    const values = new ShownValues(shown, since, results, this.#source.engine as Engine);
    const finalOf = (dot: Dot): Dot | undefined => (isProvisional(dot) ? results.finalOf(dot) : undefined);
    return edits.map((edit, index) => {
      // A chunk of a document names the chunks that it replaces. The mirror may have those under their final dots by now.
      const intent = edit.replaces === undefined || 'removeUnder' in what ? undefined : what[index];
      return intent === undefined ? values.confine(edit) : editOf(withReplaced(intent, finalOf));
    });
  }

  // ---------------------------------------------------------------- the source

  get source(): Source {
    return this.#source;
  }

  /** Replaces the source. Call it with the same source when its contents have changed. */
  setSource(source: Source): void {
    this.#source = source;
    this.#loadedResults = undefined;
    this.discard();
  }

  /** The number of this tab's last forwarded write that the mirror includes. It is 0 without a mirror. */
  get mark(): number {
    return this.#source.marks?.get(this.#parts.tab) ?? 0;
  }

  /** The results of this tab's forwarded writes that the mirror includes. Undefined without a mirror. */
  get results(): ForwardedWriteResults | undefined {
    const { engine } = this.#source;
    this.#loadedResults ??= engine && new ForwardedWriteResults(engine.store, this.#parts.tab, () => this.mark);
    return this.#loadedResults;
  }

  /** Returns a forwarded write's dots if the mirror has them. */
  dotsOf(number: number, formerDots: readonly Dot[]): readonly Dot[] | undefined {
    if (number > this.mark) return undefined;
    const ranges = this.results?.of(number)?.runs;
    if (ranges !== undefined) return dotsOfRanges(ranges);
    // A leader stores no results for its own writes. If this tab's last commit as leader has succeeded after all, the mirror
    // has the write under its former dots.
    const [first] = formerDots;
    return first && this.#source.engine?.clock.has(first.actor, first.n) ? formerDots : undefined;
  }
}
