/** Says where a row has the documents and files that its collection declares. They are deleted with the row. */
import { keyPrefix, keysPrefix, PATH_BYTES_MAX, type Path } from '../../../crdts/encoding/path.ts';

export type Belongings<Item = string> = Readonly<Record<'documents' | 'files', readonly Item[]>>;

/** Returns the prefixes of the documents and of the folders. Those that are too long to hold anything are left out. */
export function belongingsAt(rowKey: string, { documents, files }: Belongings): Belongings<Path> {
  const keysOf = (names: readonly string[], end: string): string[] =>
    names.map((name) => `${rowKey}/${name}${end}`).filter((key) => keysPrefix(key).length < PATH_BYTES_MAX);
  return { documents: keysOf(documents, '').map(keyPrefix), files: keysOf(files, '/').map(keysPrefix) };
}
