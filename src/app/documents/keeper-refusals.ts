/**
 * Decides when a `Keeper` must stop writing, and keeps the edits that the store does not take.
 *
 * A member may refuse a chunk long after it was written. No library can take a change back, so a keeper whose document
 * holds a refused chunk *stops*: it writes nothing more to the log, and lists later changes as unsaved (refused-edits.ts).
 * Members refuse what it wrote before it knew (src/core/replica/rules/validation/document-barriers.ts).
 *
 * A lost right has the same effect if it withholds a chunk. A change that the store rejects for lack of a right is not
 * in the log, so the keeper carries on. It keeps a copy among the withheld writes until a later attempt succeeds.
 */
import { Clock, type Dots, clockFrom } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { wallMsOf } from '../../../crdts/causality/timestamp.ts';
import { dotOfId } from '../../core/cluster/notices.ts';
import type { DocumentRefusal, DocumentStore, Library } from './library.ts';
import {
  Draft,
  isOfDocument,
  mayRead,
  onceCommitted,
  refusalsAt,
  WithheldDraft,
  withheldDots,
} from './refused-edits.ts';
import type { Refusals } from '../../api/access/local.ts';

/**
 * How long the report of a refusal waits for the validation results on later changes. An app opens the document again
 * after the report. If the log still had chunks that are about to be refused, the new keeper would stop too.
 */
const REFUSAL_REPORT_DELAY_MS = 3_000;

/**
 * For this long after a refusal, a keeper's first write may replace the whole log, to make room in a full quota
 * (`#mayNeedRoom` in keeper-writer.ts). If it is longer, more keepers do that needlessly. If it is shorter, an edit
 * that deletes text at a full quota is more often refused once before it works.
 */
const RECENT_REFUSAL_MS = 3_600_000;

const NO_RIGHT_CODES: readonly unknown[] = ['NotPermitted', 'OutsideInterests', 'SpaceDeleted'];
const RIGHT_LOST = 'The right to edit the document was lost.';

/**
 * A *part* is one event in the log, which holds a chunk or a piece of a long one (crdts/documents/document-log.ts). Its
 * name is its dot: the actor, which has 8 characters, and the number.
 */
export const dotOf = (name: string): [Actor, number] => [name.slice(0, 8) as Actor, Number(name.slice(8))];

/** Not by its class: the store may come from another copy of hearsay, with classes of its own. */
export const codeOf = (error: unknown): unknown => (error as { code?: unknown }).code;

/** Stores a *draft*: the copy of the document that is listed as unsaved (refused-edits.ts). */
export type Keep = () => Promise<void>;

export interface Stop {
  readonly refusal: DocumentRefusal;
  readonly error: Error;
  readonly keep: Keep;
}

/** The keeper, and its document. */
export interface Kept {
  readonly store: DocumentStore;
  readonly key: string;
  readonly kind: string;
  readonly library: Library;
  readonly isClosed: () => boolean;
  readonly failed: (error: Error) => void;
  /** Runs a read of the store, and reports its error. */
  readonly guarded: (read: () => void) => void;
  /** Called when some write of the store was withheld. */
  readonly doubt: () => void;
  /** Makes `saved` wait for a change of the withheld draft. */
  readonly waitFor: (change: Promise<void>) => void;
}

export class KeeperRefusals {
  readonly #kept: Kept;
  readonly #refusals: Refusals;
  /** On a leaf: the dots of all chunks that the library has ever had. */
  readonly #held = new Clock();
  /** The refused dots that `#held` was last compared with. */
  #compared: Dots | undefined;
  #stopped: Stop | undefined;

  readonly #withheldDraft: WithheldDraft;
  /** On a leaf: the local changes since all of them were last durable, and whether `#withheldDraft` lacks any. */
  #unsaved: Uint8Array[] = [];
  #hasUndrafted = false;
  #lastWithheld: string | undefined;

  constructor(kept: Kept) {
    this.#kept = kept;
    this.#refusals = refusalsAt(kept.store);
    this.#lastWithheld = this.#refusals.lastWithheld;
    this.#withheldDraft = new WithheldDraft(kept.store, kept.key, kept.kind);
  }

  /** As of the last `check`. */
  get stopped(): Stop | undefined {
    return this.#stopped;
  }

  /** On a leaf: the time of the latest refusal that it knows. */
  get time(): number | undefined {
    return this.#refusals.isOfLeaf ? this.#refusals.time : undefined;
  }

  /** Whether a member has recently refused a chunk of any document. */
  get isRecent(): boolean {
    const { dots, time } = this.#refusals;
    return !dots.isEmpty && Date.now() - wallMsOf(time) <= RECENT_REFUSAL_MS;
  }

  /** Calls `check` whenever the store's refusals change. Returns a function that stops it. */
  follow(): () => void {
    return this.#refusals.subscribe(() => this.check());
  }

  /** Returns `names` plus those of the refused chunks. A notice may arrive before the compensating write that removes the chunk. */
  withRefused(names: ReadonlySet<string>): Pick<ReadonlySet<string>, 'has'> {
    const refused = this.#refusals.dots;
    return refused.isEmpty ? names : { has: (name) => names.has(name) || refused.has(...dotOf(name)) };
  }

  /** Notes that the library has the part of a chunk with this name. */
  hold(name: string): void {
    if (!this.#refusals.isOfLeaf) return;
    this.#held.add(...dotOf(name));
    // A follower tab may learn the names of its chunks late.
    if (this.#compared?.has(...dotOf(name)) === true) this.#compared = undefined;
  }

  /** On a leaf: whether the library has ever had the part with this name. */
  holds(name: string): boolean {
    return this.#held.has(...dotOf(name));
  }

  // ---------------------------------------------------------------- stopping

  /** Stops if the document holds a chunk that a member has refused, or that was withheld. */
  check(): void {
    const { key } = this.#kept;
    const { dots, lastWithheld = this.#lastWithheld } = this.#refusals;
    if (lastWithheld !== this.#lastWithheld) {
      this.#lastWithheld = lastWithheld;
      this.#kept.doubt();
    }
    if (this.#stopped !== undefined || dots === this.#compared) return;
    this.#compared = dots;
    if (clockFrom(dots).intersect(this.#held).isEmpty) return;
    const isHeld = ({ id }: { id: string }): boolean => this.#held.has(...dotOfId(id));
    const records = this.#refusals.list.filter((each) => isOfDocument(each, key));
    // The app may have dismissed the item already.
    const reason = (records.find(isHeld) ?? records.at(-1))?.reason ?? 'A member refused an edit.';
    this.stopWithDraft(reason);
  }

  /** Stops, and returns the function that lists the whole document as unsaved. */
  stopWithDraft(reason: string): Keep {
    const { key, kind, library } = this.#kept;
    const draft = new Draft(this.#refusals, key, kind, reason);
    const keep: Keep = () => draft.keep(library.whole());
    this.#stop(reason, keep);
    return keep;
  }

  /** Only the commit records which writes of a lost prefix were unsent. */
  checkWithheldOnceCommitted(): void {
    onceCommitted(this.#kept.store, () => this.checkWithheld());
  }

  checkWithheld(): void {
    const { store, key, kind, isClosed, guarded } = this.#kept;
    if (isClosed()) return;
    guarded(() => {
      if (withheldDots(store, key, kind).some(({ actor, n }) => this.#held.has(actor, n))) this.stopWithheld();
    });
  }

  /** The device must not keep the text of others once the user may not read it. */
  stopWithheld(): void {
    if (this.#stopped !== undefined) return;
    const { store, key, library } = this.#kept;
    this.#stop(RIGHT_LOST, async () =>
      this.#withheldDraft.keep(mayRead(store, key) ? library.whole() : this.#mergeUnsaved()),
    );
  }

  #stop(reason: string, keep: Keep): void {
    const { store, key, library, isClosed, failed } = this.#kept;
    const text = `An edit of document ${JSON.stringify(key)} was refused: ${reason} Open the document again to continue.`;
    const error = new HearsayError('WriteRefused', text, { key, reason });
    const refusal = Object.freeze({ reason });
    this.#stopped = { refusal, error, keep };
    const report = (): void => {
      if (isClosed()) return;
      library.refused?.(refusal);
      failed(error);
    };
    Promise.resolve()
      .then(() => store.synced?.({ timeoutMs: REFUSAL_REPORT_DELAY_MS }))
      .then(report, report);
  }

  // ---------------------------------------------------------------- changes that the store rejects

  /** Notes local changes that are about to be written. */
  changed(changes: readonly Uint8Array[]): void {
    if (!this.#refusals.isOfLeaf || changes.length === 0) return;
    this.#unsaved.push(...changes);
    this.#hasUndrafted = true;
  }

  /** Whether some unsaved change is not listed among the withheld writes. */
  get hasUndrafted(): boolean {
    return this.#hasUndrafted;
  }

  /** All local changes are durable, so they need no copy. */
  allSaved(): void {
    if (this.#stopped !== undefined) return;
    this.#unsaved = [];
    this.#hasUndrafted = false;
    this.#waitFor(this.#withheldDraft.remove());
  }

  /** Keeps a copy of the unsaved changes if the store has rejected them for lack of a right. */
  rejected(error: Error): void {
    if (!this.#hasUndrafted || !NO_RIGHT_CODES.includes(codeOf(error))) return;
    this.#hasUndrafted = false;
    this.#waitFor(this.#withheldDraft.keep(this.#mergeUnsaved()));
  }

  #mergeUnsaved(): Uint8Array {
    const merged = this.#kept.library.merge(this.#unsaved);
    this.#unsaved = [merged];
    return merged;
  }

  #waitFor(change: Promise<void>): void {
    const done = change.catch((error: Error) => {
      this.#hasUndrafted = this.#unsaved.length > 0;
      if (codeOf(error) !== 'StorageClosed') this.#kept.failed(error);
    });
    this.#kept.waitFor(done);
  }
}
