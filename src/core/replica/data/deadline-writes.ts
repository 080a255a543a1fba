/**
 * Keeps a key's deadline (crdts/deadline.ts) true to its data when the key is written. Most writers know nothing of deadlines, such as
 * plain handles and HTTP. So the replica adds edits of its own, which are in the same commit but no part of the caller's batch:
 *
 *     the key                            the write            the replica also             or else
 *     has expired                        adds to a record     removes its hidden dots      a counter would keep its old amount
 *     is empty, or has a newer register  is any               removes the flag             the new data would end at the old time
 *     has lost its flag                  adds something       writes the flag as "never"   a concurrent extension would end the new key
 *     has a register from a fast clock   sets a deadline      dates the flag like it       the deadline would count as replaced
 */
import { deadlineOf, isHiddenBy, isNewer, latestWriteOf } from '../../../../crdts/deadline.ts';
import { deadlinePath } from '../../../../crdts/deadline-path.ts';
import type { Edit, Engine } from '../../../../crdts/engine.ts';
import { isAddition, isPresent, removalOf } from '../../../../crdts/host.ts';
import { endOfPrefix, keyPrefixOf, type Path, SYSTEM, TYPE_BYTES } from '../../../../crdts/path.ts';
import { type Entry, expiryOf, hasLiveEntry } from '../../../../crdts/record.ts';
import { turnOff, turnOn } from '../../../../crdts/types/toggle.ts';

/** A write reads at most so many other records of its key, in about 5 ms. */
const RECORDS_MAX = 1_000;

export interface DeadlineWriteParts {
  readonly engine: Engine;
  /** A leaf writes no "never", because write rules would refuse it. */
  readonly isLeaf: boolean;
  readonly nowMs: number;
}

/** The edits of one batch under one key. */
class KeyWrite {
  readonly edits: Edit[] = [];
  readonly #parts: DeadlineWriteParts;
  readonly #key: Path;
  readonly #flag: Path;
  readonly #register: Path;

  constructor(parts: DeadlineWriteParts, key: Path) {
    this.#parts = parts;
    this.#key = key;
    this.#flag = deadlinePath(key);
    this.#register = key + TYPE_BYTES.register;
  }

  /** A corrupt record counts as empty. The write itself refuses those that it needs. */
  #read(path: Path): readonly Entry[] {
    return this.#parts.engine.storedRecord(path)?.entries ?? [];
  }

  get concernsDeadline(): boolean {
    return this.#editsFlag || this.#read(this.#flag).length > 0;
  }

  get #editsFlag(): boolean {
    return this.edits.some(({ path }) => path === this.#flag);
  }

  /** False for what an undo or `undelete` brings back, because that belongs to the old key. */
  get #entersData(): boolean {
    return this.edits.some((edit) => edit.origin === undefined && edit.path !== this.#flag && isAddition(edit));
  }

  before(): Edit[] {
    const { nowMs } = this.#parts;
    if (expiryOf(this.#read(this.#flag)) === 0) return [];
    // A writer that edits the flag knows of the deadline. It has decided a moment ago whether the key had expired.
    if (this.#editsFlag) return [];
    const deadline = deadlineOf((path) => this.#read(path), this.#key);
    if (deadline === undefined) return [turnOff(this.#flag)];
    if (deadline.atMs > nowMs) return this.#entersData && this.#isEmpty() ? [turnOff(this.#flag)] : [];
    const paths = new Set(this.edits.filter((edit) => isAddition(edit)).map(({ path }) => path));
    const isEnded = (path: Path, entries = this.#read(path)): boolean =>
      isPresent(path, entries, 0) && isHiddenBy(deadline, entries, nowMs);
    return [...paths].filter((path) => isEnded(path)).map((path) => removalOf(path));
  }

  after(): Edit[] {
    const flag = this.#read(this.#flag);
    const register = this.#read(this.#register);
    if (!hasLiveEntry(flag, 0)) {
      // A register needs no "never", because it is newer than the deadlines of the key before it.
      const isNewKey = flag.length > 0 && !hasLiveEntry(register, 0) && this.#entersData;
      return isNewKey && !this.#parts.isLeaf ? [turnOn(this.#flag, 0)] : [];
    }
    const last = this.edits.findLast(({ path }) => path === this.#flag || path === this.#register);
    if (last?.path !== this.#flag || last.origin !== undefined || !isNewer(register, flag)) return [];
    return [{ ...turnOn(this.#flag, expiryOf(flag)), time: latestWriteOf(register) }];
  }

  /** False if it cannot tell within the limit. */
  #isEmpty(): boolean {
    const { engine, nowMs } = this.#parts;
    let count = 0;
    for (const [path, record] of engine.storedRows(this.#key, endOfPrefix(this.#key))) {
      count++;
      if (count > RECORDS_MAX || record === null || isPresent(path, record.entries, nowMs)) return false;
    }
    return true;
  }
}

export interface DeadlineWrite {
  /** Each returns the edits to apply at once: just before the batch, and just after it. */
  before(): Edit[];
  after(): Edit[];
}

/** Returns one item for each key of the batch that has, had or gets a deadline. */
export function deadlineWritesOf(edits: readonly Edit[], parts: DeadlineWriteParts): DeadlineWrite[] {
  const writes = new Map<Path, KeyWrite>();
  for (const edit of edits) {
    if (edit.path.startsWith(SYSTEM)) continue;
    const key = keyPrefixOf(edit.path);
    const write = writes.get(key) ?? new KeyWrite(parts, key);
    writes.set(key, write);
    write.edits.push(edit);
  }
  return [...writes.values()].filter((write) => write.concernsDeadline);
}
