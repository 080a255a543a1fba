/**
 * The file of the voting state: durable entries are read back, a truncated tail is dropped, and other corruption is
 * detected.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { VOTING_FILE, VotingFile } from '../../../../src/runtime/agreement/voting-file.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const NODE = 'ab'.repeat(16);
const entry = (byte: number, length = 20): Uint8Array => new Uint8Array(length).fill(byte);
const [FIRST, SECOND, LAST] = [entry(1), entry(2), entry(3, 2_000)];

function fileIn(dir: string): VotingFile {
  const file = new VotingFile(dir);
  later(() => file.close());
  return file;
}

/** Writes three frames, and returns the file's bytes and where its last frame lies. */
async function written() {
  const dir = temporaryDir();
  const path = join(dir, VOTING_FILE);
  const file = fileIn(dir);
  await file.write(NODE, [FIRST], true);
  await file.write(NODE, [SECOND], false);
  await file.write(NODE, [LAST], false);
  await file.close();
  const bytes = readFileSync(path);
  const load = async (changed: Uint8Array) => {
    writeFileSync(path, changed);
    return fileIn(dir).load();
  };
  return { dir, bytes, load, start: bytes.indexOf(SECOND) + SECOND.length, end: bytes.indexOf(LAST) + LAST.length };
}

describe('the voting file', () => {
  test('is not created by loading', async () => {
    const dir = temporaryDir();
    expect(await fileIn(dir).load()).toEqual({ type: 'none' });
    expect(readdirSync(dir)).toEqual([]);
  });

  test('returns the entries since the last replacement, across restarts and beyond its spare space', async () => {
    const { dir } = await written();
    const file = fileIn(dir);
    expect(await file.load()).toEqual({ type: 'state', node: NODE, entries: [FIRST, SECOND, LAST] });
    const entries = [entry(4), entry(5, 0), entry(6, 200_000), entry(7, 200_000), entry(8)];
    await file.write(NODE, entries.slice(0, 2), true);
    for (const each of entries.slice(2)) await file.write(NODE, [each], false);
    const found = await fileIn(dir).load();
    expect(found.type === 'state' && Buffer.concat(found.entries).equals(Buffer.concat(entries))).toBe(true);
    expect(found).toMatchObject({ entries: { length: 5 } });
    expect(readdirSync(dir)).toEqual([VOTING_FILE]);
  });

  test('drops a last frame that is cut off or has an unwritten sector, and appends in its place', async () => {
    const { dir, bytes, load, start, end } = await written();
    const torn = [
      ...[start + 1, start + 19, start + 20, 1_024, end - 1].map((length) => bytes.subarray(0, length)),
      Buffer.from(bytes).fill(0, start, 512),
      Buffer.from(bytes).fill(0, 1_024, 1_536),
      Buffer.from(bytes).fill(0, 512),
    ];
    for (const each of torn) expect(await load(each)).toMatchObject({ entries: [FIRST, SECOND] });
    const file = fileIn(dir);
    await file.load();
    await file.write(NODE, [entry(9)], false);
    expect(await fileIn(dir).load()).toMatchObject({ entries: [FIRST, SECOND, entry(9)] });
  });

  test('reports a changed byte anywhere, instead of returning fewer entries', async () => {
    const { bytes, load, start, end } = await written();
    const places = [...Array.from({ length: start + 22 }, (_, at) => at), 1_000, end - 1];
    for (const at of places) {
      const changed = Buffer.from(bytes.subarray(0, end + 5_000));
      changed.writeUInt8(changed.readUInt8(at) ^ 0x10, at);
      expect([at, (await load(changed)).type]).toEqual([at, 'corrupt']);
    }
  });

  test('reports zeros before the last frame, and a file without its first frame', async () => {
    const { bytes, load, start } = await written();
    for (const each of [Buffer.from(bytes).fill(0, start - 41, start), bytes.subarray(0, 50), new Uint8Array(0)])
      expect((await load(each)).type).toBe('corrupt');
  });

  test('refuses a newer format', async () => {
    const { bytes, load } = await written();
    bytes.write('3', 13);
    bytes.writeUInt32BE(crc32(bytes.subarray(0, 39)), 39);
    await expect(load(bytes)).rejects.toMatchObject({ code: 'FormatTooNew' });
  });
});
