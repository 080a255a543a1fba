/**
 * Where the chunks of a document lie: in fields of the map at its place, beside whatever else that has.
 *
 *     text(note) m text(~doc:yjs:a0K3x9f2Qca0.7) r      a chunk of the Yjs document "note", in slot 7 of one who has written it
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
