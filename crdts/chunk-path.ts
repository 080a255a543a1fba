/**
 * Where the chunks of a document lie: in fields of the map at its place, beside whatever else that has.
 *
 *     text(note) m text(~doc:yjs:a0K3x9f2Qca0.7) r      a chunk of the Yjs document "note", in slot 7 of one who has written it
 *     text(note) m text(~doc:yjs:~root) r               its root marker, which only a delete removes
 */
import { fieldPrefix, type Path, typed } from './path.ts';

/** What every field begins with that has chunks. */
const CHUNKS = '~doc:';

/** As a path has it: text, behind a map. */
const MARK = `0${CHUNKS}`;

/** What the paths of all chunks of a document of that kind begin with. `map`: the map at its place. */
export const chunksPrefix = (map: Path, kind: string): Path => `${map}${MARK}${kind}:`;

/** `writer`: text that nobody else has. */
export const slotPath = (map: Path, kind: string, writer: string, slot: number): Path =>
  typed(fieldPrefix(map, `${CHUNKS}${kind}:${writer}.${slot.toString(36)}`), 'register');

/**
 * A record that describes a document and holds none of its content.
 *
 * `root`: written with the first change. Compaction leaves it in place, so its removal means that the document was deleted. It sorts after all other
 * records of the document, so a delete that proceeds in slices removes it last. `history`: compaction must keep deleted content.
 */
export type Marker = 'root' | 'history';

/** `start`: the document's `chunksPrefix`. */
export const markerPath = (start: Path, marker: Marker): Path => typed(`${start}~${marker}\0`, 'register');

export const isMarker = (start: Path, path: Path): boolean => path[start.length] === '~';

/** The `chunksPrefix` of the document that `path` belongs to; null if it belongs to none. */
export function documentOf(path: Path): Path | null {
  const place = documentsAt(path);
  const end = place === null ? -1 : path.indexOf(':', place.length);
  return end < 0 ? null : path.slice(0, end + 1);
}

/**
 * What the paths of all documents at a place begin with, where `path` is that of a chunk there; else null. It is asked of every record on its
 * way to a peer, so it looks at the end of the path and parses nothing.
 */
export function documentsAt(path: Path): Path | null {
  const end = path.length - 2;
  if (end < 0 || path.charCodeAt(end) !== 0 || !path.includes(CHUNKS)) return null;
  const start = path.lastIndexOf('\0', end - 1) + 2;
  return path.startsWith(MARK, start) ? path.slice(0, start + MARK.length) : null;
}

/** The kind of document whose chunks are in the field; null: there are none. */
export function kindOfField(name: string): string | null {
  const end = name.startsWith(CHUNKS) ? name.indexOf(':', CHUNKS.length) : -1;
  return end < 0 ? null : name.slice(CHUNKS.length, end);
}
