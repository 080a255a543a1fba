/**
 * Builds and recognises the paths at which a Yjs or Automerge document is stored. A document is a set of *chunks*, each
 * holding some of its changes as bytes (document-log.ts). The key or field that holds the document is a map. Each chunk
 * is in a field of that map, a *chunk field*, named after the chunk's writer and a reusable number. The map may have
 * other fields too.
 *
 * The examples use the notation of path.ts, where `m` is a map and `r` a register:
 *
 *     text(note) m text(~doc:yjs:a0K3x9f2Qca0.7) r      a chunk of the Yjs document "note", in one writer's field 7
 *     text(note) m text(~doc:yjs:~root) r               its *root marker*, which stays until the document is deleted
 */
import { fieldPrefix, type Path, typed } from '../encoding/path.ts';

/** Prefix of every field name that holds chunks. */
const CHUNKS = '~doc:';

/** The same prefix as it appears in a path, after the text tag. */
const MARK = `0${CHUNKS}`;

/** Returns the path prefix of all chunks of the document of this kind. `map` is the path of the map that holds it. */
export const chunksPrefix = (map: Path, kind: string): Path => `${map}${MARK}${kind}:`;

/** Returns the path of one chunk field. `writer` must be unique to the writer. */
export const chunkFieldPath = (map: Path, kind: string, writer: string, number: number): Path =>
  typed(fieldPrefix(map, `${CHUNKS}${kind}:${writer}.${number.toString(36)}`), 'register');

/** Adds to a writer's name the timestamp of the latest refusal that it knows (src/core/replica/rules/validation/document-barriers.ts). */
export const writerAfter = (writer: string, refusalTime: number): string => `${writer}@${refusalTime.toString(36)}`;

/** Returns that timestamp from the path of a chunk field, or null if its writer gave none. */
export function refusalTimeAt(path: Path): number | null {
  const digits = /@([0-9a-z]{1,11})\.[0-9a-z]+$/.exec(path.slice(0, -2))?.[1];
  return digits === undefined ? null : Number.parseInt(digits, 36);
}

/**
 * A record that describes a document and holds none of its content.
 *
 * - `root` is written with the first change. Compaction leaves it in place, so its removal means that the document was
 *   deleted. It sorts after all other records of the document, so a delete that proceeds in slices removes it last.
 * - `history` means that compaction must keep deleted content.
 */
export type Marker = 'root' | 'history';

/** `start` is the document's `chunksPrefix`. */
export const markerPath = (start: Path, marker: Marker): Path => typed(`${start}~${marker}\0`, 'register');

export const isMarker = (start: Path, path: Path): boolean => path[start.length] === '~';

export function isRootMarker(path: Path): boolean {
  const start = documentOf(path);
  return start !== null && path === markerPath(start, 'root');
}

/** Returns the `chunksPrefix` of the document that `path` belongs to, or null if there is none. */
export function documentOf(path: Path): Path | null {
  const place = documentsAt(path);
  const end = place === null ? -1 : path.indexOf(':', place.length);
  return end < 0 ? null : path.slice(0, end + 1);
}

/**
 * If `path` belongs to a chunk, returns the path prefix of all documents in the same map. Otherwise returns null. This
 * runs for every record sent to a peer, so it inspects the end of the path and parses nothing.
 */
export function documentsAt(path: Path): Path | null {
  const end = path.length - 2;
  if (end < 0 || path.charCodeAt(end) !== 0 || !path.includes(CHUNKS)) return null;
  const start = path.lastIndexOf('\0', end - 1) + 2;
  return path.startsWith(MARK, start) ? path.slice(0, start + MARK.length) : null;
}

/** Returns the kind of document whose chunks the field holds, or null if it holds no chunks. */
export function kindOfField(name: string): string | null {
  const end = name.startsWith(CHUNKS) ? name.indexOf(':', CHUNKS.length) : -1;
  return end < 0 ? null : name.slice(CHUNKS.length, end);
}
