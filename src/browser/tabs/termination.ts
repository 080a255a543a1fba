/**
 * The two ways in which a store ends for all tabs at once: it fails, or one tab destroys it (erase.ts).
 *
 * They can look alike. A tab announces `destroy` before it deletes the database, but another tab may notice the
 * deletion first. So a tab that finds the database deleted is *in doubt*: it stops using the store, but reports no
 * failure yet. It sends a message to itself, which arrives after any such announcement and ends the doubt.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { isCleared } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { type FromLeader, leaderChannel } from './tabs.ts';

export interface TerminationParts {
  /** The store's name. */
  readonly name: string;
  readonly tab: string;
  readonly isDestroyed: () => boolean;
  /** The store has failed. This tab must release it. */
  readonly release: (failure: HearsayError) => void;
  /** Called after `release`, once it is certain that no tab is destroying the store. */
  readonly report: (failure: HearsayError) => void;
  /** A tab is destroying the store. This tab must begin to close. */
  readonly close: () => void;
  /** Called right after `close`. This tab must drop its pending writes and show an empty store. */
  readonly discard: (error: HearsayError) => void;
  /** The disk is clear. Called once. */
  readonly erased: () => void;
}

export class Termination {
  readonly #parts: TerminationParts;
  #failure: HearsayError | undefined;
  #isInDoubt = false;
  #isErased = false;

  constructor(parts: TerminationParts) {
    this.#parts = parts;
  }

  /** The first failure, or `StorageClosed` if the store was destroyed before any. */
  get failure(): HearsayError | undefined {
    return this.#failure;
  }

  get isInDoubt(): boolean {
    return this.#isInDoubt;
  }

  /** True once `destroy` in any tab has cleared the disk. */
  get isErased(): boolean {
    return this.#isErased;
  }

  /** Ignores all failures but the first. */
  fail(error: HearsayError): void {
    if (this.#failure !== undefined) return;
    const { tab, release } = this.#parts;
    this.#failure = error;
    release(error);
    if (!isCleared(error)) return this.#report();
    this.#isInDoubt = true;
    this.#broadcast({ type: 'answer', leader: tab, tab, id: -1 });
  }

  /** Makes all tabs close and forget the store. Call it again, with `isErased`, once the disk is clear. */
  destroy(isErased?: boolean): void {
    this.#broadcast({ type: 'destroy', leader: this.#parts.tab, isErased });
    this.#destroyed(isErased);
  }

  /** Call first with every message that this tab receives. */
  received(message: FromLeader): void {
    if (message.type === 'destroy') this.#destroyed(message.isErased);
    else if (this.#isInDoubt && message.leader === this.#parts.tab) this.#report();
  }

  #report(): void {
    this.#isInDoubt = false;
    this.#parts.report(this.#failure as HearsayError);
  }

  #destroyed(isErased?: boolean): void {
    const { isDestroyed, close, discard, erased } = this.#parts;
    if (!isDestroyed()) {
      this.#isInDoubt = false;
      close();
      // No later failure is reported, and the store does not move.
      discard((this.#failure ??= storeClosed()));
    }
    if (!isErased || this.#isErased) return;
    this.#isErased = true;
    erased();
  }

  /** Sends to all tabs, including this one. */
  #broadcast(message: FromLeader): void {
    const channel = leaderChannel(this.#parts.name, () => {});
    channel.send(message);
    channel.close();
  }
}
