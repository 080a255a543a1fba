/**
 * Removes records whose time to live has ended. Reads already hide expired records, so the removal merely frees their
 * space. It is an ordinary delete, which affects only the values seen here. If another replica has concurrently
 * extended the time to live, its write survives.
 *
 * Members take turns at this (expiry-turns.ts). A leaf removes nothing except its own *operation records*, which store
 * operation ids to make retries idempotent. It must remove those itself, because members do not send it their deletes
 * of them.
 */
import { type Edit, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { isExpired, namesOf } from '../../../../crdts/records/record.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { removeRecord } from '../../../../crdts/types/register.ts';
import { OPERATIONS } from '../../cluster/grants.ts';
import { REVOKED } from '../../cluster/revocations.ts';
import { FILE_CONTENTS } from '../../protocol/file-paths.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { ExpiryTurns } from './expiry-turns.ts';

/**
 * The prefix of what moves and undeletes have noted (src/runtime/moves/plan.ts, history/undelete.ts). Many other system
 * records with a time to live lie under it too, so that one sweep removes the expired ones.
 */
export const MOVE_NOTES: Path = `${SYSTEM}v`;

const RECORDS_A_SWEEP = 500;

export interface ExpiryParts {
  /** Null on a leaf. */
  readonly turns: ExpiryTurns | null;
  /** Whether the record is already being removed. */
  readonly isLeftAlone: (path: Path) => boolean;
  /** Offers an expired record to the component that may still need it. Returns true if it does. */
  readonly retain: (path: Path) => boolean;
  readonly write: (edits: readonly Edit[]) => void;
}

export class Expiry {
  readonly #core: Core;
  readonly #parts: ExpiryParts;
  /** Where the next sweep resumes, or undefined for the start. It keeps unremovable records from blocking the rest. */
  #last: { readonly expires: number; readonly path: Path } | undefined;

  constructor(core: Core, parts: ExpiryParts) {
    this.#core = core;
    this.#parts = parts;
  }

  sweep(now: Now): void {
    const { turns, retain, write } = this.#parts;
    const { dueMs, isAgreed } = turns?.take(now) ?? { dueMs: now.wallMs, isAgreed: true };
    const due = Math.floor(dueMs);
    if (due < 0) return;
    const paths = this.#next(due);
    if (paths.length === 0) return;
    if (!isAgreed) return this.#core.count('expiry: put off, clocks disagree');
    const expired = paths.filter((path) => this.#isMine(path) && this.#isOver(path, now.wallMs));
    const edits = expired.filter((path) => !retain(path)).map((path) => this.#removalOf(path));
    if (edits.length > 0) write(edits);
    if (turns !== null && edits.length > 0) this.#core.count('expiry: records removed');
  }

  /** A plain removal spares the values of a deleted row, so every sweep would find them again. */
  #removalOf(path: Path): Edit {
    const { engine } = this.#core;
    return engine.marks.has(path) ? replaceChunks(path, namesOf(engine.read(path).entries)) : removeRecord(path);
  }

  #next(dueMs: number): Path[] {
    const page = this.#core.engine.expiring(this.#last?.expires ?? 0, dueMs, RECORDS_A_SWEEP, this.#last?.path);
    this.#last = page.length < RECORDS_A_SWEEP ? undefined : page.at(-1);
    return page.map(({ path }) => path);
  }

  /**
   * Whether this node removes the record. An expired system record under any other prefix stays stored, unless its
   * owner removes it, as compensation-notes.ts does.
   */
  #isMine(path: Path): boolean {
    if (path.startsWith(OPERATIONS)) return true;
    if (this.#parts.turns === null) return false;
    return (
      !path.startsWith(SYSTEM) ||
      path.startsWith(REVOKED) ||
      path.startsWith(FILE_CONTENTS) ||
      path.startsWith(MOVE_NOTES)
    );
  }

  /**
   * Whether the record has expired. Returns false if it is already being removed or is corrupt. A corrupt record waits
   * for repair from a peer and does not block the others.
   */
  #isOver(path: Path, wallMs: number): boolean {
    if (this.#parts.isLeftAlone(path)) return false;
    try {
      // The write would throw for a corrupt mark.
      this.#core.engine.marks.coverAt(path);
      return isExpired(this.#core.engine.read(path).entries, wallMs);
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }
}
