/** Writes the format marker of a store's file, as another build would. */
import { open as openRaw } from 'lmdb';

export async function putFormat(dir: string, format: string): Promise<void> {
  const keyEncoder = {
    writeKey: (key: string, target: Buffer, start: number) => start + target.write(key, start, 'latin1'),
    readKey: (source: Buffer, start: number, end: number) => source.toString('latin1', start, end),
  };
  const root = openRaw({ path: dir, noSubdir: false, encoding: 'binary', keyEncoder, overlappingSync: false });
  await root.put('format', Buffer.from(format));
  await root.close();
}
