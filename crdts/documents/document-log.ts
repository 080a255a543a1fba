/**
 * The *log* of a document stores the changes that a library such as Yjs or Automerge produces, as opaque *chunks* of
 * bytes. Only that library interprets a chunk. The log stores and syncs chunks, and occasionally replaces several with
 * one that contains them all.
 *
 *     note ──▶ [Monday's state] [keystroke] [keystroke] [keystroke]
 *                     └──────────────── replace ───────────┘ ──▶ [current state]
 *
 * A change costs only its own bytes, on disk and on the wire, regardless of the document's size. Each chunk is stored
 * in a numbered field of a map, a *chunk field* (chunk-path.ts). A writer reuses a field once its chunk has been
 * replaced, so a long-lived document leaves no more garbage than a new one.
 *
 * Invariant: a chunk is read complete and unmodified, or not at all. `replace` removes only the chunks passed to it,
 * and keeps those that arrived in the meantime.
 *
 * A chunk longer than `PART_BYTES` is split into *parts*, each in a field of its own. The stored value of a field is
 * the chunk's CRC-32, its length, the part's index if there are several parts, and then the bytes. Readers derive the
 * part's offset from `PART_BYTES`, so that constant belongs to the stored format too.
 */
import { Reader, Writer } from '../encoding/bytes.ts';
import { addToGroup } from '../ordered/groups.ts';
import {
  chunksPrefix,
  isMarker,
  kindOfField,
  type Marker,
  markerPath,
  chunkFieldPath,
  writerAfter,
} from './chunk-path.ts';
import type { Actor, Dot } from '../causality/dot.ts';
import { HearsayError } from '../errors/error.ts';
import { type Host, Place } from '../handles/handles.ts';
import { fieldPrefix, type Path, typed } from '../encoding/path.ts';
import { type Entry, liveEntries, NO_BYTES } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { wallMsOf } from '../causality/timestamp.ts';
import { addChunk, replaceChunks } from '../types/chunks.ts';
import { decodeValue, removeRecord } from '../types/register.ts';
import { crc32 } from '../encoding/crc32.ts';

/**
 * Longer chunks are split into parts of this size. Escaping at most doubles a value, and a value is limited to 1 MiB.
 */
const PART_BYTES = 500_000;

/** The timestamp of a tentative event in a draft. It must equal `LATEST` in src/api/writes/draft.ts. */
const DRAFT_TIME = Number.MAX_SAFE_INTEGER;

/** Identifies one event in the log, which holds a chunk or a part of one. */
interface Part {
  readonly path: Path;
  /** The name of the event's dot. */
  readonly name: string;
}

/** One change, or several combined. */
export interface Chunk {
  /** Identifies the chunk within its document. It is the same on all replicas. */
  readonly id: string;
  readonly bytes: Uint8Array;
  /** When the chunk was written, by the writer's wall clock. */
  readonly timeMs: number;
  /**
   * True if the store has not accepted the chunk yet and may reject it: it is in an open batch, or on its way to the
   * leader tab. Its id and part names will change.
   */
  readonly isDraft: boolean;
  /** Where the chunk is stored. `replace` needs this. */
  readonly parts: readonly Part[];
}

export interface ChunksOptions {
  /** Called for each chunk that is incomplete or corrupt. */
  readonly damaged?: (() => void) | undefined;
  /** Names of parts to skip because the caller has already read them. */
  readonly known?: { has(part: string): boolean } | undefined;
  /** Read only these fields of the map that holds the document. */
  readonly fields?: Iterable<string> | undefined;
}

const writer = new Writer();

export class DocumentLog<W> {
  readonly kind: string;
  readonly #host: Host<W>;
  readonly #map: Path;
  readonly #start: Path;
  /** Prefix of the names of this log's chunk fields. No two logs write to the same field. */
  #writer = '';
  /** The chunk fields before this one were occupied when last checked. */
  #fieldNumber = 0;
  /** The paths of the most recently written change. */
  written: readonly Path[] = [];
  /** If set, the names of new chunk fields carry it. See `writerAfter`. */
  refusalTime: number | undefined;
  /** Members refuse new chunks if one of these events was refused. See `Edit.dependsOn`. */
  dependsOn: readonly Dot[] = [];

  /**
   * Opens the log of the document at `place`, which is a key or a map field. `kind` names the library that interprets
   * the chunks. Throws `InvalidOption` unless it consists of 1–32 lowercase letters, digits and hyphens.
   */
  constructor(place: Place<W>, kind: string) {
    if (!/^[a-z0-9-]{1,32}$/.test(kind)) {
      const text = `Invalid document kind ${kind}. Use 1–32 of a–z, 0–9 and "-".`;
      throw new HearsayError('InvalidOption', text, { kind });
    }
    this.kind = kind;
    this.#host = Place.hostOf(place);
    this.#map = typed(Place.prefixOf(place), 'map');
    this.#start = chunksPrefix(this.#map, kind);
  }

  /**
   * Yields all chunks in no particular order. Skips corrupt chunks and calls `damaged` for each. A peer resends them,
   * as it does any corrupt record.
   */
  chunks(options: ChunksOptions = {}): Generator<Chunk> {
    return chunksIn(this.#records(options.fields), options);
  }

  get isEmpty(): boolean {
    for (const [, entries] of this.#records(undefined)) if (liveEntries(entries, 0).length > 0) return false;
    return true;
  }

  /**
   * Yields the path of each of these map fields that is a chunk field of this log, with the names of the parts in it.
   */
  *partsIn(fields: Iterable<string>): Generator<readonly [Path, readonly string[]]> {
    for (const [path, entries] of this.#records(fields))
      yield [path, liveEntries(entries, 0).map(({ actor, n }) => actor + n)];
  }

  /** Yields the events in the chunk fields of all other writers. */
  *eventsOfOthers(): Generator<Entry> {
    const own = this.#writer === '' ? [] : ['.', '@'].map((end) => this.#start + this.#writer + end);
    for (const [path, entries] of this.#records(undefined))
      if (!own.some((prefix) => path.startsWith(prefix))) yield* liveEntries(entries, 0);
  }

  *#records(fields: Iterable<string> | undefined): Iterable<readonly [Path, readonly Entry[]]> {
    // Markers sort after all chunks.
    if (fields === undefined) return yield* this.#host.scan(this.#start, markerPath(this.#start, 'history'));
    for (const field of fields) {
      const path = typed(fieldPrefix(this.#map, field), 'register');
      if (path.startsWith(this.#start) && !isMarker(this.#start, path)) yield [path, this.#host.entries(path)];
    }
  }

  /**
   * Returns the names of the events that set a marker, with null for a draft. The array is empty if the marker is not
   * set.
   */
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

  /** Appends a change. `markers` are set in the same write, as its first events. */
  append(bytes: Uint8Array, markers: readonly Marker[] = []): W {
    return this.#host.write(this.#additions(bytes, markers));
  }

  /** Replaces the chunks in `read` with `bytes`, which must contain all their changes. `markers` is as for `append`. */
  replace(read: Iterable<Pick<Chunk, 'parts'>>, bytes: Uint8Array, markers: readonly Marker[] = []): W {
    const names = new Map<Path, Set<string>>();
    for (const { parts } of read) {
      for (const { path, name } of parts) {
        const inField = names.get(path);
        if (inField === undefined) names.set(path, new Set([name]));
        else inField.add(name);
      }
    }
    const edits = this.#additions(bytes, markers);
    for (const [path, replaced] of names) edits.push(replaceChunks(path, replaced));
    // The replaced chunk fields can be reused.
    this.#fieldNumber = 0;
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
      const edit = addChunk(this.#freeChunkField(), writer.finish());
      return index === 0 && this.dependsOn.length > 0 ? { ...edit, dependsOn: this.dependsOn } : edit;
    });
    this.written = edits.map(({ path }) => path);
    return [...markers.map((marker) => this.#marking(marker)), ...edits];
  }

  /** Returns this log's next empty chunk field. */
  #freeChunkField(): Path {
    const { positions } = this.#host;
    if (positions === undefined) throw new HearsayError('StorageReadOnly', 'This document is read-only.', {});
    this.#writer ||= positions.between(null, null);
    const name = this.refusalTime === undefined ? this.#writer : writerAfter(this.#writer, this.refusalTime);
    for (;;) {
      const path = chunkFieldPath(this.#map, this.kind, name, this.#fieldNumber++);
      if (liveEntries(this.#host.entries(path), 0).length === 0) return path;
    }
  }
}

function* chunksIn(
  records: Iterable<readonly [Path, readonly Entry[]]>,
  { damaged, known }: ChunksOptions,
): Generator<Chunk> {
  const long = new Map<string, Piece[]>();
  for (const [path, entries] of records) {
    for (const entry of liveEntries(entries, 0)) {
      if (known?.has(entry.actor + entry.n) === true) continue;
      const piece = pieceOf(path, entry);
      const chunk = piece && (piece.length > PART_BYTES ? 'part' : chunkOf([piece], piece.bytes));
      if (piece === null || chunk === null) damaged?.();
      else if (chunk !== 'part') yield chunk;
      else addToGroup(long, piece.whole, piece);
    }
  }
  for (const pieces of long.values()) {
    const chunk = chunkOf(pieces, joined(pieces));
    if (chunk === null) damaged?.();
    else yield chunk;
  }
}

/** Returns the changes in these payloads of chunk fields, which are in no log. Skips chunks that are incomplete. */
export function chunksAmong(payloads: readonly Uint8Array[]): Uint8Array[] {
  const entries = payloads.map(
    (body, n): Entry => ({ actor: '' as Actor, n, time: 0, kind: 'live', expires: 0, body }),
  );
  return Array.from(chunksIn([['', entries]], {}), ({ bytes }) => bytes);
}

/** Returns the kinds of the documents stored at a place. */
export const documentKinds = (place: Place<unknown>): Set<string> =>
  new Set([...place.map().keys()].map(kindOfField).filter((kind) => kind !== null));

/** A chunk, or a part of one. */
interface Piece {
  readonly part: Part;
  readonly bytes: Uint8Array;
  readonly time: number;
  /** These three describe the whole chunk, and are the same in all its parts. */
  readonly crc: number;
  readonly length: number;
  readonly whole: string;
  readonly index: number;
}

/** Returns null if the payload cannot be decoded. */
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

/** Assembles a long chunk from the parts present. Parts may occur twice if two writers produced the same chunk. */
function joined(pieces: readonly Piece[]): Uint8Array {
  const { length } = pieces[0] as Piece;
  // The length is untrusted, so never allocate more than the parts can fill.
  if (length > pieces.length * PART_BYTES) return NO_BYTES;
  const bytes = new Uint8Array(length);
  for (const piece of pieces) {
    const at = piece.index * PART_BYTES;
    if (at + piece.bytes.length <= length) bytes.set(piece.bytes, at);
  }
  return bytes;
}

/** Returns null if the length or the checksum does not match. */
function chunkOf(pieces: readonly Piece[], bytes: Uint8Array): Chunk | null {
  const [{ part, crc, length, whole, time }] = pieces as [Piece];
  if (bytes.length !== length || crc32(bytes) !== crc) return null;
  const id = pieces.length === 1 ? part.name + whole : whole;
  return { id, bytes, timeMs: wallMsOf(time), isDraft: time === DRAFT_TIME, parts: pieces.map((piece) => piece.part) };
}
