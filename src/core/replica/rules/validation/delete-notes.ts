/**
 * Stores what members know about the latest delete in a *unit*: a key with one type, such as a map, a document or a
 * file. A note is a system record, so all holders have it and no leaf does. restores.ts writes and reads the notes.
 *
 *     a delete ─▶ open ── the unit is written again ──▶ spent
 *
 * A spent note is kept, because another member may have noted the same delete concurrently. A note that is expired,
 * evicted or corrupt proves nothing.
 */
import { fromByteString, Reader, Writer } from '../../../../../crdts/encoding/bytes.ts';
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import { hasCode } from '../../../../../crdts/errors/error.ts';
import { endOfName, endOfPrefix, type Path, SYSTEM } from '../../../../../crdts/encoding/path.ts';
import { type Entry, liveEntries, ofKind, type StoredRecord } from '../../../../../crdts/records/record.ts';
import { decodeValue, removeRecord, setRegister } from '../../../../../crdts/types/register.ts';
import { type Digest, DIGEST_BYTES, type Digests } from './digests.ts';
import type { Write } from '../compensation/compensation-notes.ts';

/**
 * Inside `MOVE_NOTES` (src/core/replica/data/expiry.ts), where members remove the expired
 * ones.
 */
export const DELETE_NOTES: Path = `${SYSTEM}vd`;

const DAY_MS = 86_400_000;
/** A note expires at midnight, which loads an idle space only once a day. */
const NOTE_DAYS = 30;
/** In one space. The note of a map with ten fields has about 400 bytes. */
const NOTES_MAX = 50_000;
/** Beyond `NOTES_MAX`, a new note evicts the oldest of this many, among the users who exceed their fair share. */
const SAMPLE_COUNT = 8;

/** Returns the prefix of the paths in the record's unit. */
export const unitOf = (path: Path): Path => path.slice(0, endOfName(path, 0) + 1);

/**
 * A note stores the index of its kind, so this order must not change. The layout in `encode` and the paths from
 * `#pathOf` are part of the stored format too.
 */
const KINDS = ['spent', 'row', 'values'] as const;

export interface DeleteNote {
  /** An open note has the kind `values`. 0.6.0 also wrote the kind `row`, which proves nothing any more. */
  readonly kind: (typeof KINDS)[number];
  /** Names the delete's batch. The notes of all units that one batch has deleted have the same. */
  readonly batch: Digest;
  /** The user who may restore the unit. */
  readonly user: Digest;
  /** The digest of how the deleted records read before the delete. */
  readonly state: Digest;
  /** The values and amounts that a restore may write. */
  readonly values: readonly Digest[];
}

export interface DeleteNotesParts {
  readonly engine: Engine;
  readonly write: Write;
  readonly wallMs: () => number;
}

export class DeleteNotes {
  readonly #parts: DeleteNotesParts;
  readonly #digests: Digests;
  readonly #countMax: number;
  /** The number of notes by user. Undefined until the first note is written. */
  #counts: Map<Digest, number> | undefined;
  #count = 0;

  constructor(parts: DeleteNotesParts, digests: Digests, countMax = NOTES_MAX) {
    this.#parts = parts;
    this.#digests = digests;
    this.#countMax = countMax;
  }

  /** Call for every change to a record under `DELETE_NOTES`. */
  changed(before: StoredRecord, after: StoredRecord): void {
    this.#tally(entryOf(before), -1);
    this.#tally(entryOf(after), 1);
  }

  #tally(entry: Entry | undefined, amount: number): void {
    if (entry === undefined || this.#counts === undefined) return;
    const user = userIn(entry);
    const count = (this.#counts.get(user) ?? 0) + amount;
    if (count > 0) this.#counts.set(user, count);
    else this.#counts.delete(user);
    this.#count += amount;
  }

  /**
   * Returns the unit's notes. There are several if members have written them concurrently. An open note is left out if
   * another member has spent the note of the same delete.
   */
  of(unit: Path): DeleteNote[] {
    const { engine, wallMs } = this.#parts;
    const notes = liveEntries(engine.storedRecord(this.#pathOf(unit))?.entries ?? [], wallMs()).flatMap(decode);
    const spent = notes.filter(({ kind }) => kind === 'spent');
    return [...spent, ...notes.filter((note) => !spent.some(({ batch }) => batch === note.batch))];
  }

  put(unit: Path, note: DeleteNote): void {
    const { engine, write, wallMs } = this.#parts;
    const path = this.#pathOf(unit);
    const row = engine.storedRecord(path);
    if (row === null) return;
    if (entryOf(row) === undefined) this.#makeRoom(path, note.user);
    write(setRegister(path, encode(note), (Math.ceil(wallMs() / DAY_MS) + NOTE_DAYS) * DAY_MS));
  }

  #makeRoom(path: Path, writer: Digest): void {
    if (this.#counts === undefined) {
      this.#counts = new Map();
      for (const [, entry] of this.#notesFrom(path)) this.#tally(entry, 1);
    }
    if (this.#count < this.#countMax) return;
    const counts = this.#counts;
    // The new note counts already, so somebody is always above the share.
    const share = this.#count / (counts.size + Number(!counts.has(writer)));
    const isAbove = (user: Digest): boolean => (counts.get(user) ?? 0) + Number(user === writer) > share;
    const sample: [Path, Entry][] = [];
    for (const note of this.#notesFrom(path)) if (isAbove(userIn(note[1])) && sample.push(note) === SAMPLE_COUNT) break;
    // Two members may evict the same note concurrently, and each add one. Evicting two then removes the excess.
    const oldest = sample.sort(([, a], [, b]) => a.time - b.time).slice(0, this.#count > this.#countMax ? 2 : 1);
    for (const [each] of oldest) this.#parts.write(removeRecord(each));
  }

  /** Yields all notes, beginning at `first`. */
  *#notesFrom(first: Path): Generator<[Path, Entry]> {
    yield* this.#notesIn(first, endOfPrefix(DELETE_NOTES));
    yield* this.#notesIn(DELETE_NOTES, first);
  }

  *#notesIn(start: Path, end: Path): Generator<[Path, Entry]> {
    for (const [path, row] of this.#parts.engine.storedRows(start, end)) {
      const entry = entryOf(row);
      if (entry !== undefined) yield [path, entry];
    }
  }

  #pathOf(unit: Path): Path {
    const bytes = fromByteString(this.#digests.of(unit));
    return DELETE_NOTES + Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  }
}

const entryOf = (row: StoredRecord | null | undefined): Entry | undefined => ofKind(row?.entries ?? [], 'live')[0];

/** Corrupt notes count as those of one user. */
const userIn = (entry: Entry): Digest => decode(entry)[0]?.user ?? '';

function encode({ kind, batch, user, state, values }: DeleteNote): Uint8Array {
  const writer = new Writer();
  writer.varint(KINDS.indexOf(kind));
  writer.varint(values.length);
  for (const digest of [batch, user, state, ...values]) writer.byteString(digest);
  return writer.finish();
}

function decode({ body }: Entry): DeleteNote[] {
  try {
    const bytes = decodeValue(body);
    if (!(bytes instanceof Uint8Array)) return [];
    const reader = new Reader(bytes);
    const next = (): Digest => reader.byteString(DIGEST_BYTES);
    const [kind, count, batch, user, state] = [KINDS[reader.varint()], reader.varint(), next(), next(), next()];
    const rest: Digest[] = [];
    while (!reader.done) rest.push(next());
    return kind ? [{ kind, batch, user, state, values: rest.slice(0, count) }] : [];
  } catch (error) {
    if (hasCode(error, ['Malformed'])) return [];
    throw error;
  }
}
