/**
 * Frees the contents that no key describes: deleted and replaced files, and abandoned uploads.
 *
 * Only the member that received an upload (its *owner*) frees it. The owner wrote the description, so if that is gone
 * here, it was deleted or replaced. Any other member might just not have received it yet. If the owner is no longer a
 * member, the others take over, but only while they have heard from all members.
 *
 * Of two concurrent versions of a file, the register keeps both, and the loser would reappear if only the winner were
 * deleted. The sweeper therefore deletes the loser's description before it frees the contents.
 *
 * Wall clocks decide only when an unfinished upload is discarded, and how long contents are kept for an undo. At worst,
 * that upload starts again, or that undo fails.
 */
import type { Engine } from '../../../crdts/engine.ts';
import { endOfPrefix, type Path } from '../../../crdts/path.ts';
import { type Entry, ofKind } from '../../../crdts/record.ts';
import { wallMsOf } from '../../../crdts/timestamp.ts';
import { byPrecedence, decodeValue } from '../../../crdts/types/register.ts';
import { descriptionIn } from '../../core/protocol/files.ts';
import type { Pace } from '../../core/protocol/terms.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import { type FileContents, isCaughtUp, removeEntries } from './contents.ts';
import { chunkPath, copiesOf, descriptionPath, HEADERS, type Header, headerIn, ownerOf } from './records.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';

/** Copies checked per sweep. With one sweep every 5 s, a pass over 100,000 files takes 17 minutes. */
const COPIES_A_SWEEP = 500;
/** The interval between sweeps, in units of `Pace.sweepMs`. */
const SWEEP_INTERVALS = 5;
/** An upload without a new chunk for this many grace periods is abandoned: one hour by default. */
const ABANDONED_GRACES = 60;
/** Copies whose grace period is running. Others start theirs in a later pass. */
const UNUSED_MAX = 10_000;

export class FileSweeper {
  readonly #node: Node;
  readonly #engine: Engine;
  readonly #contents: FileContents;
  readonly #logger: Logger;
  readonly #intervalMs: number;
  /** How long unused contents stay, for downloads in progress and for replicas that have not seen the delete yet. */
  readonly #graceMs: number;
  /** The copies that no key describes, with the monotonic time at which that was first seen. */
  readonly #unused = new Map<Path, number>();
  #next: Path = HEADERS;
  /** The first sweep grants no grace period. Otherwise a short-lived process would never free anything. */
  #isFirst = true;
  #timer: Timer;

  constructor(node: Node, contents: FileContents, pace: Partial<Pace>, logger: Logger) {
    const { sweepMs = 1_000, expiryGraceMs = 60_000 } = pace;
    this.#node = node;
    this.#engine = node.subject().engine;
    this.#contents = contents;
    this.#logger = logger;
    this.#intervalMs = Math.min(SWEEP_INTERVALS * sweepMs, 2 ** 31 - 1);
    this.#graceMs = expiryGraceMs;
    this.#timer = idle(setTimeout(() => void this.#run(), 0));
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  async #run(): Promise<void> {
    try {
      await this.#sweep();
    } catch (error) {
      // The node reports its own failures, and repairs corrupt records. The next pass tries again.
      this.#logger.debug({ reason: String(error) }, 'cannot free file contents');
    }
    this.#isFirst = false;
    if (this.#node.state === 'open') this.#timer = idle(setTimeout(() => void this.#run(), this.#intervalMs));
  }

  async #sweep(): Promise<void> {
    let checkedCount = 0;
    let isUpToDate: boolean | undefined;
    const from = this.#next;
    this.#next = HEADERS;
    for (const [copy, { entries }] of this.#engine.rows(from, endOfPrefix(HEADERS))) {
      this.#next = `${copy}\0`;
      const header = headerIn(entries);
      if (header !== undefined && this.#isMine(copy, header, entries, () => (isUpToDate ??= isCaughtUp(this.#node)))) {
        const isDue =
          header.state === 'uploading' ? this.#isAbandoned(copy, header, entries) : this.#isDue(copy, header, entries);
        if (isDue) {
          this.#unused.delete(copy);
          await this.#contents.remove(copy);
          isUpToDate = undefined;
        }
      } else this.#unused.delete(copy);
      if (++checkedCount === COPIES_A_SWEEP) return;
    }
    this.#next = HEADERS;
  }

  /** Whether this member knows enough to decide about the copy. */
  #isMine(copy: Path, { state }: Header, entries: readonly Entry[], isUpToDate: () => boolean): boolean {
    const owner = ownerOf(copy);
    if (owner !== this.#node.id) return !this.#node.memberIds().has(owner) && isUpToDate();
    // A store that was restored from a backup may have missed the commit of an upload from an earlier run.
    return state !== 'uploading' || entries.every(({ actor }) => actor === this.#engine.actor) || isUpToDate();
  }

  #isAbandoned(copy: Path, { count }: Header, entries: readonly Entry[]): boolean {
    const isOld = (all: readonly Entry[]): boolean =>
      all.every(({ time }) => Date.now() - wallMsOf(time) >= ABANDONED_GRACES * this.#graceMs);
    if (!isOld(entries)) return false;
    for (const [, last] of this.#engine.rows(chunkPath(copy, 0), chunkPath(copy, count), true, 1))
      return isOld(last.entries);
    return true;
  }

  #isDue(copy: Path, header: Header, entries: readonly Entry[]): boolean {
    if (header.state === 'removing') return true;
    if (this.#isDescribed(copy, header) || !this.#isRemoved(entries) || this.#contents.isKept(copy)) {
      this.#unused.delete(copy);
      return false;
    }
    const sinceMs = this.#unused.get(copy) ?? performance.now();
    if (this.#unused.size < UNUSED_MAX) this.#unused.set(copy, sinceMs);
    return this.#isFirst || performance.now() - sinceMs >= this.#graceMs;
  }

  /**
   * Whether the event that wrote the description was applied here and then replaced. A description that is missing for
   * another reason, such as corruption, must not cost the contents. `entries` are those of the committed header.
   */
  #isRemoved(entries: readonly Entry[]): boolean {
    const engine = this.#engine;
    const isReplaced = ({ actor, n }: Entry): boolean =>
      engine.clock.has(actor, n - 1) && engine.pathOf(actor, n - 1) === null;
    return !this.#node.isDoubtful && ofKind(entries, 'live').every(isReplaced);
  }

  /**
   * Whether the key describes this copy. A description with another hash or a smaller size does not, because quotas
   * count its size. Deletes a description that has lost to a concurrent value.
   */
  #isDescribed(copy: Path, { key, file, size = 0 }: Header): boolean {
    const path = descriptionPath(key);
    const values = ofKind(this.#engine.read(path).entries, 'live').toSorted(byPrecedence);
    const isOwn = ({ kind, body }: Entry): boolean => {
      const description = kind === 'live' ? descriptionIn(decodeValue(body)) : undefined;
      return (
        description?.file === file && description.size >= size && copy.startsWith(copiesOf({ ...description, key }))
      );
    };
    const rank = values.findIndex(isOwn);
    if (rank <= 0) return rank === 0;
    // The loser takes the place of a winner that expires.
    if (values.slice(0, rank).every(({ expires }) => expires !== 0)) return true;
    void this.#node.write([removeEntries(path, isOwn)]);
    return false;
  }
}
