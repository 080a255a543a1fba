/**
 * Decides whether anybody else has changed a record since this tab wrote it. A *trace* follows one record through an
 * unbroken series of this tab's writes, undos and redos. Once another writer interrupts the series, the changes that
 * belong to the trace cannot be undone, and this tab's next write starts a new trace.
 *
 *     this tab: 0 → 1      another user: 1 → 5      this tab: 5 → 2
 *     the first undo restores 5, and the second leaves 5 alone
 *
 * Writes are recognised by their dots, so another user's write of an equal value counts as a change. In a follower tab,
 * a pending write has a placeholder dot. It is recognised by its value until a check finds its real dot. Limitation:
 * if somebody writes an equal value before that check, their write is taken for this tab's.
 */
import type { Dot } from '../../crdts/dot.ts';
import { type Path, typeOf } from '../../crdts/path.ts';
import { type Entry, liveEntries, namesOf, ofKind } from '../../crdts/record.ts';
import { chainOf, readMark } from '../../crdts/types/counter.ts';

export abstract class Trace {
  /** The number of changes in the history that belong to this trace. */
  changeCount = 0;
  isBroken = false;
  /** The number of this tab's writes so far. */
  writeCount = 0;
  /** The first writes, up to this number, cannot be undone although the trace is intact. */
  voidCount = 0;

  /** Notes a write of this tab. */
  wrote(before: readonly Entry[], after: readonly Entry[], nowMs: number): void {
    this.writeCount++;
    this.note(before, after, nowMs);
  }

  /** Compares the record with the last write of this tab. Returns false if the trace is broken. */
  check(entries: readonly Entry[], nowMs: number): boolean {
    this.isBroken ||= !this.matches(entries, nowMs);
    return !this.isBroken;
  }

  /** Returns the live dots that others wrote concurrently with this tab's last write. Call `check` first. */
  concurrent(_entries: readonly Entry[], _nowMs: number): readonly Entry[] {
    return [];
  }

  protected abstract note(before: readonly Entry[], after: readonly Entry[], nowMs: number): void;

  protected abstract matches(entries: readonly Entry[], nowMs: number): boolean;
}

export const newTrace = (path: Path): Trace => (typeOf(path) === 'counter' ? new CounterTrace() : new ValueTrace());

const isPlaceholder = ({ actor }: Dot): boolean => actor === '\0\0\0\0\0\0\0\0';

const nameOf = ({ actor, n }: Dot): string => actor + n;

export const isSameBody = ({ body: a }: Pick<Entry, 'body'>, { body: b }: Pick<Entry, 'body'>): boolean =>
  a.length === b.length && a.every((byte, i) => byte === b[i]);

/** For a register, a flag or an element of a set. */
class ValueTrace extends Trace {
  /** Undefined if the last write was a delete. Tombstones are not compared, because they are collected at any time. */
  #own: Entry | undefined;

  protected note(_: readonly Entry[], after: readonly Entry[], nowMs: number): void {
    const [own] = liveEntries(after, nowMs);
    this.#own = own && copyOf(own);
  }

  protected matches(entries: readonly Entry[], nowMs: number): boolean {
    const live = liveEntries(entries, nowMs);
    const own = this.#own;
    if (own === undefined) return live.length === 0;
    // A real dot becomes a placeholder if the leader tab loses the store before the write is durable.
    const found = live.find((entry) =>
      isPlaceholder(own) || isPlaceholder(entry) ? isSameBody(entry, own) : nameOf(entry) === nameOf(own),
    );
    if (found !== undefined) this.#own = { ...own, actor: found.actor, n: found.n };
    return found !== undefined;
  }

  override concurrent(entries: readonly Entry[], nowMs: number): readonly Entry[] {
    const own = this.#own && nameOf(this.#own);
    return liveEntries(entries, nowMs).filter((entry) => nameOf(entry) !== own);
  }
}

/** The body of an entry may be a view into a large buffer, which a history must not keep alive. */
export const copyOf = (entry: Entry): Entry => ({ ...entry, body: Uint8Array.from(entry.body) });

const nameOfChain = ({ actor, begin }: { readonly actor: string; readonly begin: number }): string => actor + begin;

const realOf = (entries: readonly Entry[], kind: Entry['kind']): Entry[] =>
  ofKind(entries, kind).filter((entry) => !isPlaceholder(entry));

/**
 * For a counter. Additions commute, so only another writer's reset breaks the trace. Such a reset has removed one of
 * this tab's chains, or has left a tombstone that names one (crdts/types/counter.ts).
 */
class CounterTrace extends Trace {
  /** The chains that hold this tab's additions since its last reset. */
  readonly #chains = new Set<string>();
  #tombstones = new Set<string>();
  /** While the chain of an addition is unknown: the live dots from before that addition. */
  #earlier: ReadonlySet<string> | null = null;
  /** The number of the write that was this tab's last reset. */
  #lastReset = 0;
  /** True until the tombstone of this tab's reset appears. A pending write or a delete in slices has none yet. */
  #isTombstoneDue = false;

  protected note(before: readonly Entry[], after: readonly Entry[]): void {
    const known = namesOf(before);
    const added = after.filter((entry) => !known.has(nameOf(entry)));
    if (added.length === 0 || added.some(({ kind }) => kind === 'ghost')) {
      this.#chains.clear();
      this.#earlier = null;
      this.#lastReset = this.writeCount;
      this.#isTombstoneDue = realOf(added, 'ghost').length === 0;
    }
    if (added.some(({ kind }) => kind === 'live')) this.#earlier ??= known;
    this.#tombstones = namesOf(realOf(after, 'ghost'));
    this.check(after, 0);
  }

  protected matches(entries: readonly Entry[]): boolean {
    const tombstones = realOf(entries, 'ghost');
    const news = tombstones.filter((entry) => !this.#tombstones.has(nameOf(entry)));
    this.#tombstones = namesOf(tombstones);
    if (this.#isTombstoneDue && news.pop() !== undefined) this.#isTombstoneDue = false;
    if (news.length > 0 && this.#earlier !== null) return false;
    // A reset that missed this tab's additions still overrides this tab's own reset, and what came before that.
    if (news.length > 0) this.voidCount = this.#lastReset;
    if (news.some(({ body }) => readMark(body).some((chain) => this.#chains.has(nameOfChain(chain))))) return false;

    const live = realOf(entries, 'live');
    const earlier = this.#earlier;
    if (earlier !== null && !entries.some(isPlaceholder)) {
      // Others may have added at the same moment. Following their chains too errs towards leaving the counter alone.
      const grown = live.filter((entry) => !earlier.has(nameOf(entry)));
      if (grown.length === 0) return false;
      for (const entry of grown) this.#chains.add(nameOfChain(chainOf(entry)));
      this.#earlier = null;
    }
    const held = new Set(live.map((entry) => nameOfChain(chainOf(entry))));
    return [...this.#chains].every((chain) => held.has(chain));
  }
}
