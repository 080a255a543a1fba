/**
 * Keeps counters and values right after an undo or redo that builds on a write which a member has refused.
 *
 * An undo of a refused addition must not subtract. The leaf's upload has the member refuse it too
 * (src/core/sync/upload/upload.ts). If it was sent another way or before its note was stored, it is corrected:
 *
 *     +5 (refused), undo: −5 (accepted)      the correction adds 5
 *
 * The verdicts on offline work often arrive after the tab or process that wrote it has ended. So an undo history leaves
 * a *note* on the leaf for each undo or redo that may need one (src/app/live/undo-notes.ts). Whoever has the store
 * open waits for the verdicts, and deletes each note in the commit of its correction.
 *
 * The writes of one step alternate: do, undo, redo. An accepted one is *surplus* if it repeats the direction of the last
 * accepted one. That is so if an odd number of refused writes directly precedes it. Its additions are then taken back.
 *
 * An accepted undo may also have written back a refused value. It gets the last accepted one, unless it was replaced:
 *
 *     0 → 1 (refused), 1 → 2, undo: 2 → 1      the correction writes 0
 *
 *     h n <number>    one note, as JSON
 */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../../crdts/bytes.ts';
import { Clock, dotsOf } from '../../../../crdts/clock.ts';
import type { Dot } from '../../../../crdts/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine.ts';
import { hasCode } from '../../../../crdts/error.ts';
import { removalOf } from '../../../../crdts/host.ts';
import { endOfPrefix, type Path } from '../../../../crdts/path.ts';
import { type Entry, ofKind } from '../../../../crdts/record.ts';
import { keyOfNumber, numberOfKey } from '../../../../crdts/records.ts';
import type { Key } from '../../../../crdts/store.ts';
import { addToCounter, chainBegin } from '../../../../crdts/types/counter.ts';
import { overwrite } from '../../../../crdts/types/register.ts';
import type { Node } from '../../../runtime/node/node.ts';
import { SLICE_RECORDS } from '../../../core/replica/removals.ts';
import { refusedDotsOf, stateIn } from '../../../core/replica/stored-refusals.ts';
import type { Undos } from '../../../core/sync/upload/history.ts';
import type { NotedValue, Runs, UndoNote } from './undo-note.ts';

const NOTES: Key = 'h\0\0n';

/** About 40,000 undos without a connection. Further ones are not corrected. */
const BYTES_MAX = 8 * 2 ** 20;

export class UndoLog implements Undos {
  readonly #node: Node;
  readonly #engine: Engine;
  readonly #synced: () => Promise<void>;
  /** The stored notes, oldest first. */
  readonly #notes = new Map<Key, Uint8Array>();
  /** The keys of the notes with additions, by the first dot of their write. */
  readonly #keys = new Map<string, Key>();
  #lastNumber = 0;
  #bytes = 0;
  #isWaiting = false;
  /** Whether notes were added, or a correction has failed, since the last wait began. */
  #isWaitDue = false;

  /** `synced` must call `waitBegins`. */
  constructor(node: Node, engine: Engine, synced: () => Promise<void>) {
    this.#node = node;
    this.#engine = engine;
    this.#synced = synced;
  }

  /** Continues with the notes of earlier runs. */
  start(): void {
    for (const [key, bytes] of this.#engine.store.range(NOTES, endOfPrefix(NOTES))) {
      this.#notes.set(key, Uint8Array.from(bytes));
      this.#index(key, noteIn(bytes));
      this.#bytes += bytes.length;
      this.#lastNumber = numberOfKey(key, NOTES.length);
    }
    void this.#awaitVerdicts();
  }

  /** Stores the notes with the next commit. */
  add(notes: readonly UndoNote[]): void {
    for (const note of notes) {
      const isNeeded = note.additions.length > 0 || (note.restored ?? []).length > 0 || this.#notes.size > 0;
      let bytes = encodeUtf8(JSON.stringify(note));
      // Values may be large, so they leave half of the room to counters.
      if (this.#bytes + bytes.length > BYTES_MAX / 2) {
        if (note.additions.length + note.resets.length === 0) continue;
        bytes = encodeUtf8(JSON.stringify({ ...note, restored: undefined }));
      }
      // A reset prevents a wrong correction, so it may exceed the limit for longer.
      if (isNeeded && this.#bytes + bytes.length <= BYTES_MAX * (note.resets.length > 0 ? 2 : 1)) {
        const key = NOTES + keyOfNumber(++this.#lastNumber);
        this.#index(key, note);
        this.#set(key, bytes);
      }
    }
    void this.#awaitVerdicts();
  }

  #index(key: Key, { runs: [first], additions }: UndoNote): void {
    if (first !== undefined && additions.length > 0) this.#keys.set(first[0] + first[1], key);
  }

  startsAt({ actor, n }: Dot): boolean {
    return this.#keys.has(actor + n);
  }

  isSurplus({ actor, n }: Dot): boolean {
    const bytes = this.#notes.get(this.#keys.get(actor + n) ?? '');
    return bytes !== undefined && followsRefusal(noteIn(bytes), refusedDotsOf(stateIn(this.#engine.store)));
  }

  #set(key: Key, bytes: Uint8Array | undefined): void {
    const { store } = this.#engine;
    this.#node.keepAll(() => (bytes === undefined ? store.delete(key) : store.put(key, bytes)));
    this.#bytes += (bytes?.length ?? 0) - (this.#notes.get(key)?.length ?? 0);
    if (bytes === undefined) this.#notes.delete(key);
    else this.#notes.set(key, bytes);
  }

  async #awaitVerdicts(): Promise<void> {
    this.#isWaitDue = true;
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    try {
      while (this.#notes.size > 0 && this.#isWaitDue) {
        this.#isWaitDue = false;
        await this.#synced();
      }
    } catch {
      // The store has closed or failed. The notes stay for the next run.
    } finally {
      this.#isWaiting = false;
    }
  }

  /** Call when a wait for the members begins, and call the result when they have judged all earlier writes. */
  waitBegins(): () => void {
    const lastNumber = this.#lastNumber;
    return () => {
      try {
        if (this.#notes.size > 0 && lastNumber === this.#lastNumber) this.#settle();
      } catch (error) {
        // The notes stay for the next wait. A wait begins with a flush, which ends an overload.
        if (hasCode(error, ['Overloaded'])) void this.#awaitVerdicts();
      }
    };
  }

  #settle(): void {
    const refused = refusedDotsOf(stateIn(this.#engine.store));
    const wasRefused = (runs: Runs): boolean => isRefused([...dotsOf(clockIn(runs))], refused);
    const notes = [...this.#notes]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, bytes]) => ({ key, bytes, note: noteIn(bytes) }));
    /** By counter: the keys of the last notes whose reset was accepted, and refused. */
    const [accepted, undone] = [new Map<Path, Key>(), new Map<Path, Key>()];
    for (const { key, note } of notes)
      for (const path of note.resets) (wasRefused(note.runs) ? undone : accepted).set(path, key);
    // A tab sends its notes again if the leader changes before it answers.
    const seen = new Set<string>();
    /** By path and write: the value that an accepted undo should have restored. */
    const corrected = new Map<string, NotedValue>();
    for (const { key, bytes, note } of notes) {
      const { runs, additions } = note;
      const isSurplus = followsRefusal(note, refused) && !wasRefused(runs) && !seen.has(runs.join());
      seen.add(runs.join());
      const edits = (isSurplus ? additions : [])
        .filter(
          ([path]) => (accepted.get(path) ?? '') <= key && this.#holds(path, runs, (undone.get(path) ?? '') > key),
        )
        .map(([path, amount]) => addToCounter(path, -amount));
      for (const { path, origins } of wasRefused(runs) ? [] : (note.restored ?? [])) {
        const index = origins.findIndex(([write]) => !wasRefused(write));
        const [origin] = origins[index] ?? [];
        const name = `${path}${origin?.join()}`;
        const value = corrected.has(name)
          ? corrected.get(name)
          : origins[(index < 0 ? origins.length : index) - 1]?.[1];
        if (value === undefined) continue;
        corrected.set(path + runs.join(), value);
        if (!this.#needs(path, runs, value)) continue;
        edits.push(value === null ? removalOf(path) : overwrite(path, fromByteString(value[0]), value[1]));
      }
      this.#replace(key, bytes, edits);
    }
    this.#keys.clear();
  }

  /** Whether the record is as the write left it, and lacks `value`. */
  #needs(path: Path, runs: Runs, value: NotedValue): boolean {
    const { entries } = this.#engine.read(path);
    const own = clockIn(runs);
    // A member's correction of the refused write may have left a tombstone, which has the timestamp 0.
    const written = entries.filter(({ time }) => time !== 0);
    const lacks = ({ body, expires }: Entry): boolean => toByteString(body) !== value?.[0] || expires !== value[1];
    return written.length > 0 && written.every((entry) => own.has(entry.actor, entry.n) && lacks(entry));
  }

  /** Whether nobody has reset the counter since the write. A refused reset has replaced its chain with a copy. */
  #holds(path: Path, runs: Runs, isCopied: boolean): boolean {
    return ofKind(this.#engine.read(path).entries, 'live').some(
      (entry) =>
        isCopied ||
        runs.some(([actor, from, to]) => actor === entry.actor && from <= entry.n && chainBegin(entry) <= to),
    );
  }

  /** The note is deleted first, because a write may be committed immediately. */
  #replace(key: Key, bytes: Uint8Array, edits: readonly Edit[]): void {
    this.#set(key, undefined);
    try {
      if (edits.length > 0) void this.#node.write(edits);
    } catch (error) {
      if (hasCode(error, ['NotPermitted', 'OutsideInterests'])) return;
      this.#set(key, bytes);
      throw error;
    }
  }
}

/** Members of earlier releases report only some dots of a batch. A large delete is several batches. */
export function isRefused(dots: readonly Dot[], refused: Clock): boolean {
  const isIn = ({ actor, n }: Dot): boolean => refused.has(actor, n);
  return dots.length > SLICE_RECORDS ? dots.every(isIn) : dots.some(isIn);
}

/** Whether an odd number of refused writes directly precedes the note's write. */
function followsRefusal({ reverted }: UndoNote, refused: Clock): boolean {
  return [...reverted.map((runs) => isRefused([...dotsOf(clockIn(runs))], refused)), false].indexOf(false) % 2 === 1;
}

/** A corrupt note corrects nothing. */
function noteIn(bytes: Uint8Array): UndoNote {
  try {
    return JSON.parse(decodeUtf8(bytes)) as UndoNote;
  } catch {
    return { runs: [], reverted: [], additions: [], resets: [] };
  }
}

function clockIn(runs: Runs): Clock {
  const clock = new Clock();
  for (const run of runs) clock.add(...run);
  return clock;
}
