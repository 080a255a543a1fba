/**
 * Decides when a member looks through its trash in one space. trash-purge.ts does that, and is loaded only once the space has
 * a row in a trash.
 *
 *     idle ──the space starts, a mark arrives, or the program uses a collection──▶ scheduled ──▶ running
 *       ▲                                                                              ▲            │
 *       └───────────────────────────no row is left─────────────────────────────────────┴─next due───┘
 *
 * A *mark* is a value of a row's `~trashed` or `~purged`. A *note* here is the member's local entry for a marked row
 * (src/core/replica/trash/trash-notes.ts). A *run* here is one call of `Purge.run`.
 */
import { keysPrefix } from '../../../../crdts/encoding/path.ts';
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { KnownCollection } from '../../../core/schema/description.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { TrashFeature } from './feature.ts';
import type { Purge } from './trash-purge.ts';

/** The longest sleep while rows wait. The schema or the wall clock may change meanwhile. */
const SLEEP_MS_MAX = 3_600_000;

/** The pause after a failure doubles between these. A holder that is off for a week must not keep a space loaded. */
const RETRY_MS = { min: 1_000, max: 900_000 } as const;

/** The errors of a purge that lacks a holder, or one whose wall clock agrees. */
const WAITING_CODES: readonly string[] = ['QuorumNotReached', 'NotReady'];

/** Members that are on at different times delay a purge by days, which is no fault. */
const UNHEARD_MS_MAX = 7 * 86_400_000;

/** Whether a purge that waits is worth a warning: a member has not been heard for long. */
export const isHolderMissed = ({ replica }: LocalSpace): boolean =>
  Date.now() - (replica.horizon?.heardMs ?? 0) > UNHEARD_MS_MAX;

export interface TrashParts {
  readonly loadPurge: () => Promise<typeof Purge>;
  /** Returns the collections of the member's rules, and the published ones. */
  readonly known: () => readonly KnownCollection[];
  /** The loaded spaces whose purge waits for a holder, each with the wall clock time at which that began. */
  readonly waiting: Map<LocalSpace, number>;
}

/** Call for each space of a member. */
export function attachTrash(space: LocalSpace, parts: TrashParts): void {
  space.attach((space.context.trash = new Trash(space, parts)));
}

class Trash implements TrashFeature {
  readonly #space: LocalSpace;
  readonly #parts: TrashParts;
  /** The collections that this member's program uses, by name. */
  readonly #used = new Map<string, KnownCollection>();
  /** The names of those that have no trash, but marked rows. */
  readonly #withoutTrash = new Set<string>();
  #purge: Purge | undefined;
  #timer: Timer | undefined;
  /** Monotonic. Infinite while nothing is scheduled. */
  #dueMs = Number.POSITIVE_INFINITY;
  #retryMs: number = RETRY_MS.min;
  #markCount = 0;
  #isRunning = false;
  #isClosed = false;

  constructor(space: LocalSpace, parts: TrashParts) {
    this.#space = space;
    this.#parts = parts;
    this.#wake();
  }

  use(collection: KnownCollection): void {
    this.#used.set(collection.description.name, collection);
    this.#wake();
  }

  /** It matters only for the marks of an earlier trash, whose retention must stop. */
  useWithoutTrash(name: string): void {
    const hasNotes = this.#isRunning || this.#dueMs !== Number.POSITIVE_INFINITY;
    if (!hasNotes || this.#isClosed || this.#withoutTrash.has(name)) return;
    const prefix = keysPrefix(`${name}/`);
    if (!this.#space.replica.trashNotes!.page(prefix, 1)[0]?.startsWith(prefix)) return;
    this.#withoutTrash.add(name);
    this.#wake();
  }

  pathsChanged(): void {
    const { markCount } = this.#space.replica.trashNotes!;
    if (markCount === this.#markCount) return;
    this.#markCount = markCount;
    this.#schedule(this.#purge?.pauseMs ?? 0);
  }

  /** The member that a purge waits for may have been removed. */
  membersChanged(): void {
    if (this.#retryMs > RETRY_MS.min) this.#schedule(RETRY_MS.min);
  }

  close(): undefined {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#parts.waiting.delete(this.#space);
  }

  #wake(): void {
    if (this.#isClosed) return;
    const notes = this.#space.replica.trashNotes!;
    // The member may have stopped between the end of a purge and the removal of its clock.
    if (notes.page('', 1).length > 0 || notes.clocks.hasRecords) this.#schedule(this.#purge?.pauseMs ?? 0);
  }

  /** An earlier time stays. During a run, it applies after that run. */
  #schedule(delayMs: number): void {
    this.#dueMs = Math.min(this.#dueMs, performance.now() + delayMs);
    clearTimeout(this.#timer);
    if (this.#isRunning || this.#isClosed || this.#dueMs === Number.POSITIVE_INFINITY) return;
    this.#timer = idle(setTimeout(() => void this.#run(), Math.max(0, this.#dueMs - performance.now())));
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    this.#dueMs = Number.POSITIVE_INFINITY;
    const delayMs = await this.#purgeOnce();
    this.#isRunning = false;
    this.#schedule(delayMs);
  }

  /** Returns the time until the next run. */
  async #purgeOnce(): Promise<number> {
    const space = this.#space;
    const { waiting } = this.#parts;
    try {
      this.#purge ??= new (await this.#parts.loadPurge())(space);
      const nextMs = await this.#purge.run([...this.#parts.known(), ...this.#used.values()], this.#withoutTrash);
      this.#retryMs = RETRY_MS.min;
      waiting.delete(space);
      if (nextMs === undefined) return Number.POSITIVE_INFINITY;
      return Math.min(Math.max(nextMs - Date.now(), this.#purge.pauseMs), SLEEP_MS_MAX);
    } catch (cause) {
      if (this.#isClosed || !WAITING_CODES.includes((cause as HearsayError).code)) waiting.delete(space);
      else if (!waiting.has(space)) waiting.set(space, Date.now());
      if (space.isOver || space.node.failure !== undefined) return Number.POSITIVE_INFINITY;
      const delayMs = this.#retryMs;
      this.#retryMs = Math.min(2 * delayMs, RETRY_MS.max);
      const isLasting = delayMs < RETRY_MS.max && this.#retryMs === RETRY_MS.max;
      const level = waiting.has(space) ? 'info' : 'warn';
      space.config.logger[isLasting ? level : 'debug']({ cause }, 'cannot purge the trash; retrying');
      return delayMs;
    }
  }
}
