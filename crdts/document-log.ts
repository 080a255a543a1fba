/**
 * The log of a document: the changes that another library makes of it, as bytes, each a chunk. What a chunk means only that library knows; here
 * they are kept, synced, and now and then replaced by one that has them all.
 *
 *     note ──▶ [state of Monday] [keystroke] [keystroke] [keystroke]
 *                     └──────────────── replace ────────────┘ ──▶ [state of now]
 *
 * A change costs its own bytes here and on the wire, whatever the length of the document. Chunks lie in *slots*, which are used again once they
 * are free, so that a long life leaves no more behind than a short one.
 *
 * Always true: a chunk is read whole and as it was written, or not at all. `replace` takes away what it was given and nothing else: what came in
 * between stays.
 */
import { Reader, Writer } from './bytes.ts';
import { chunksPrefix, isMarker, kindOfField, type Marker, markerPath, slotPath } from './chunk-path.ts';
import { HearsayError } from './error.ts';
import type { Host, Place } from './handles.ts';
import { fieldPrefix, type Path, typed } from './path.ts';
import { type Entry, liveEntries, NO_BYTES } from './record.ts';
import type { Edit } from './records.ts';
import { wallMsOf } from './timestamp.ts';
import { addChunk, replaceChunks } from './types/chunks.ts';
import { decodeValue, removeRecord } from './types/register.ts';
import { crc32 } from './crc32.ts';

/** Longer ones are kept in parts of this length: escaped, a value has twice as many bytes at worst, and no more than 1 MiB. */
const PART_BYTES = 500_000;

/** The timestamp of an event that is only being tried out (src/store/draft.ts). */
const DRAFT_TIME = Number.MAX_SAFE_INTEGER;

/** What a log keeps of one event: a chunk, or a part of one. */
interface Part {
  readonly path: Path;
  /** Of its dot. */
  readonly name: string;
}

/** A change, or several in one. */
export interface Chunk {
  /** The same for the same chunk at all replicas, and for no other of this document. */
  readonly id: string;
  readonly bytes: Uint8Array;
  /** Wall time at which it was written, by the clock of who did. */
  readonly timeMs: number;
  /** The store has not accepted it yet and may refuse it: it is in an open batch, or on its way to the leader tab. Its names will change. */
  readonly isDraft: boolean;
  /** Where it is kept; for `replace`. */
  readonly parts: readonly Part[];
}

export interface ChunksOptions {
  /** Told of each chunk that is not whole, or not as it was written. */
  readonly damaged?: (() => void) | undefined;
  /** Names of parts that need not be read again. */
  readonly known?: { has(part: string): boolean } | undefined;
  /** Reads these fields of the map under the key alone. */
  readonly fields?: Iterable<string> | undefined;
}

const writer = new Writer();

export class DocumentLog<W> {
  readonly kind: string;
  readonly #host: Host<W>;
  readonly #map: Path;
  readonly #start: Path;
  /** What the names of this log's own slots begin with: no two write to one. */
  #writer = '';
  /** Those before it were taken when they were last looked at. */
  #slot = 0;
  /** Where the change lies that was written last. */
  written: readonly Path[] = [];

  /**
   * Of the document at `place`, a key or a field of a map. `kind`: which library understands the chunks: 1–32 small letters, digits and hyphens.
   * Throws `InvalidOption`.
   */
  constructor(place: Place<W>, kind: string) {
    if (!/^[a-z0-9-]{1,32}$/.test(kind)) {
      const text = `a kind of document is 1–32 small letters, digits and hyphens, not ${kind}`;
      throw new HearsayError('InvalidOption', text, { kind });
    }
    this.kind = kind;
    // Handles keep these to themselves; this is one.
    this.#host = place['host'];
    this.#map = typed(place['prefix'], 'map');
    this.#start = chunksPrefix(this.#map, kind);
  }

  /**
   * All chunks, in no order that means anything. What is damaged is left out, and `damaged` is told of it: it is sent again by a peer, as every
   * damaged record is.
   */
  *chunks({ damaged, known, fields }: ChunksOptions = {}): Generator<Chunk> {
    const long = new Map<string, Piece[]>();
    for (const [path, entries] of this.#records(fields)) {
      for (const entry of liveEntries(entries, 0)) {
        if (known?.has(entry.actor + entry.n) === true) continue;
        const piece = pieceOf(path, entry);
        const chunk = piece && (piece.length > PART_BYTES ? 'part' : chunkOf([piece], piece.bytes));
        if (piece === null || chunk === null) damaged?.();
        else if (chunk !== 'part') yield chunk;
        else if (long.get(piece.whole)?.push(piece) === undefined) long.set(piece.whole, [piece]);
      }
    }
    for (const pieces of long.values()) {
      const chunk = chunkOf(pieces, joined(pieces));
      if (chunk === null) damaged?.();
      else yield chunk;
    }
  }

  get isEmpty(): boolean {
    for (const [, entries] of this.#records(undefined)) if (liveEntries(entries, 0).length > 0) return false;
    return true;
  }

  /** The names of the parts that lie in these fields of the map under the key, by their path. */
  *partsIn(fields: Iterable<string>): Generator<readonly [Path, readonly string[]]> {
    for (const [path, entries] of this.#records(fields))
      yield [path, liveEntries(entries, 0).map(({ actor, n }) => actor + n)];
  }

  *#records(fields: Iterable<string> | undefined): Iterable<readonly [Path, readonly Entry[]]> {
    // Markers sort after all chunks.
    if (fields === undefined) return yield* this.#host.scan(this.#start, markerPath(this.#start, 'history'));
    for (const field of fields) {
      const path = typed(fieldPrefix(this.#map, field), 'register');
      if (path.startsWith(this.#start) && !isMarker(this.#start, path)) yield [path, this.#host.entries(path)];
    }
  }

  /** The names of the events that have set a marker; null for a draft. Empty if the marker is not set. */
  marks(marker: Marker): (string | null)[] {
    const entries = liveEntries(this.#host.entries(markerPath(this.#start, marker)), 0);
    return entries.map(({ actor, n, time }) => (time === DRAFT_TIME ? null : actor + n));
  }

  mark(marker: Marker): W {
    return this.#host.write([this.#marking(marker)]);
  }

  unmark(marker: Marker): W {
    return this.#host.write([removeRecord(markerPath(this.#start, marker))]);
  }

  #marking(marker: Marker): Edit {
    return addChunk(markerPath(this.#start, marker), NO_BYTES);
  }

  /** Adds a change. `markers` are set in the same write, as its first events. */
  append(bytes: Uint8Array, markers: readonly Marker[] = []): W {
    return this.#host.write(this.#additions(bytes, markers));
  }

  /** Puts `bytes` in the place of chunks that were read, and whose changes it has. `markers`: as for `append`. */
  replace(read: Iterable<Pick<Chunk, 'parts'>>, bytes: Uint8Array, markers: readonly Marker[] = []): W {
    const names = new Map<Path, Set<string>>();
    for (const { parts } of read) {
      for (const { path, name } of parts) {
        const inSlot = names.get(path);
        if (inSlot === undefined) names.set(path, new Set([name]));
        else inSlot.add(name);
      }
    }
    const edits = this.#additions(bytes, markers);
    for (const [path, replaced] of names) edits.push(replaceChunks(path, replaced));
    // These are free now.
    this.#slot = 0;
    return this.#host.write(edits);
  }

  #additions(bytes: Uint8Array, markers: readonly Marker[]): Edit[] {
    const crc = crc32(bytes);
    const count = Math.max(1, Math.ceil(bytes.length / PART_BYTES));
    const edits = Array.from({ length: count }, (_, index) => {
      writer.reset().varint(crc);
      writer.varint(bytes.length);
      if (count > 1) writer.varint(index);
      writer.bytes(bytes.subarray(index * PART_BYTES, (index + 1) * PART_BYTES));
      return addChunk(this.#freeSlot(), writer.finish());
    });
    this.written = edits.map(({ path }) => path);
    return [...markers.map((marker) => this.#marking(marker)), ...edits];
  }

  /** Of its own slots the next one that has nothing in it. */
  #freeSlot(): Path {
    const { positions } = this.#host;
    if (positions === undefined) throw new HearsayError('StorageReadOnly', 'this document can only be read', {});
    this.#writer ||= positions.between(null, null);
    for (;;) {
      const path = slotPath(this.#map, this.kind, this.#writer, this.#slot++);
      if (liveEntries(this.#host.entries(path), 0).length === 0) return path;
    }
  }
}

/** Of which kinds there are documents at a place. */
export const documentKinds = (place: Place<unknown>): Set<string> =>
  new Set([...place.map().keys()].map(kindOfField).filter((kind) => kind !== null));

/** A chunk, or a part of one. */
interface Piece {
  readonly part: Part;
  readonly bytes: Uint8Array;
  readonly time: number;
  /** Of the whole chunk: the same for all its parts. */
  readonly crc: number;
  readonly length: number;
  readonly whole: string;
  readonly index: number;
}

/** null: what is there is none. */
function pieceOf(path: Path, { actor, n, time, body }: Entry): Piece | null {
  try {
    const reader = new Reader(decodeValue(body) as Uint8Array);
    const crc = reader.varint();
    const length = reader.varint();
    const index = length > PART_BYTES ? reader.varint() : 0;
    const part = { path, name: actor + n };
    return {
      part,
      bytes: reader.bytes(reader.left),
      time,
      crc,
      length,
      whole: `:${crc}:${length}`,
      index,
    };
  } catch {
    return null;
  }
}

/** All of a long chunk, as far as it is there. It may be there twice, when two have made the same one. */
function joined(pieces: readonly Piece[]): Uint8Array {
  const { length } = pieces[0] as Piece;
  // Whoever wrote that may have lied: no more is taken than there can be.
  if (length > pieces.length * PART_BYTES) return NO_BYTES;
  const bytes = new Uint8Array(length);
  for (const piece of pieces) {
    const at = piece.index * PART_BYTES;
    if (at + piece.bytes.length <= length) bytes.set(piece.bytes, at);
  }
  return bytes;
}

/** null: it is not as it was written. */
function chunkOf(pieces: readonly Piece[], bytes: Uint8Array): Chunk | null {
  const [{ part, crc, length, whole, time }] = pieces as [Piece];
  if (bytes.length !== length || crc32(bytes) !== crc) return null;
  const id = pieces.length === 1 ? part.name + whole : whole;
  return { id, bytes, timeMs: wallMsOf(time), isDraft: time === DRAFT_TIME, parts: pieces.map((piece) => piece.part) };
}
