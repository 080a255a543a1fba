/** Reads and writes the format marker of a store's file, as another build would. */
import { join } from 'node:path';
import { open as openRaw } from 'lmdb';
import { CorruptStorage } from '../../../src/platform/storage/integrity/corrupt-storage.ts';

/** Reads the data file alone, as a release that finds the store after a crash would. */
export async function formatOf(dir: string): Promise<string> {
  const file = new CorruptStorage(dir, join(dir, 'data.mdb'), 'records');
  await file.close();
  return file.format;
}

export async function putFormat(dir: string, format: string): Promise<void> {
  const keyEncoder = {
    writeKey: (key: string, target: Buffer, start: number) => start + target.write(key, start, 'latin1'),
    readKey: (source: Buffer, start: number, end: number) => source.toString('latin1', start, end),
  };
  const root = openRaw({ path: dir, noSubdir: false, encoding: 'binary', keyEncoder, overlappingSync: false });
  await root.put('format', Buffer.from(format));
  await root.close();
}
