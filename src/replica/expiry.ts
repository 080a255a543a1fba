/**
 * Removing records whose time to live has ended. They are absent from every read the moment it ends; this only frees their
 * space, by ordinary deletes of the dots seen, so a concurrent extension survives.
 *
 * Members take turns (expiry-turns.ts). A leaf removes operations alone: it holds its own, and is not told when members forget them.
 */
import { type Edit, isCorruptionError } from '../../crdts/engine.ts';
import { type Path, SYSTEM } from '../../crdts/path.ts';
import { isExpired } from '../../crdts/record.ts';
import { removeRecord } from '../../crdts/types/register.ts';
import { OPERATIONS } from '../cluster/grants.ts';
import type { Core, Now } from '../sync/core.ts';
import type { ExpiryTurns } from './expiry-turns.ts';

const RECORDS_A_SWEEP = 500;

export interface ExpiryParts {
  /** null: this is a leaf. */
  readonly turns: ExpiryTurns | null;
  /** Records that are being removed in any case. */
  readonly isLeftAlone: (path: Path) => boolean;
  readonly write: (edits: readonly Edit[]) => void;
}

export class Expiry {
  readonly #core: Core;
  readonly #parts: ExpiryParts;
  /** Where the next sweep goes on; undefined: at the beginning. What cannot be removed must not be all that it ever sees. */
  #last: { readonly expires: number; readonly path: Path } | undefined;

  constructor(core: Core, parts: ExpiryParts) {
    this.#core = core;
    this.#parts = parts;
  }

  sweep(now: Now): void {
    const { turns, write } = this.#parts;
    const { dueMs, isAgreed } = turns?.take(now) ?? { dueMs: now.wallMs, isAgreed: true };
    const due = Math.floor(dueMs);
    if (due < 0) return;
    const paths = this.#next(due);
    if (paths.length === 0) return;
    if (!isAgreed) return this.#core.count('expiry: put off, clocks disagree');
    const edits = paths.filter((path) => this.#isMine(path) && this.#isOver(path, now.wallMs)).map(removeRecord);
    if (edits.length > 0) write(edits);
    if (turns !== null) this.#core.count('expiry: records removed');
  }

  #next(dueMs: number): Path[] {
    const page = this.#core.engine.expiring(this.#last?.expires ?? 0, dueMs, RECORDS_A_SWEEP, this.#last?.path);
    this.#last = page.length < RECORDS_A_SWEEP ? undefined : page.at(-1);
    return page.map(({ path }) => path);
  }

  /** Of the store's own records only operations have an end. */
  #isMine(path: Path): boolean {
    return path.startsWith(OPERATIONS) || (this.#parts.turns !== null && !path.startsWith(SYSTEM));
  }

  /** False also for one that somebody else removes, and for a record that the disk has damaged: it waits for a peer that has it, and the others do not wait for it. */
  #isOver(path: Path, wallMs: number): boolean {
    if (this.#parts.isLeftAlone(path)) return false;
    try {
      return isExpired(this.#core.engine.read(path).entries, wallMs);
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }
}
