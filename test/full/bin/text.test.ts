/** Reading text files: encodings, byte order marks and line endings, however the input is split. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readText } from '../../../bin/input/text-file.ts';
import { decodeText, encodingOf, textLines } from '../../../bin/input/text.ts';
import { asciiOf } from '../../../src/platform/system/ascii.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const swapped = (bytes: Buffer): Buffer => Buffer.from(bytes).swap16();

const SAVED: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16, little end first': (text) => Buffer.from(text, 'utf16le'),
  'UTF-16, little end first, with a mark': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16, big end first': (text) => swapped(Buffer.from(text, 'utf16le')),
  'UTF-16, big end first, with a mark': (text) => swapped(Buffer.from(`\ufeff${text}`, 'utf16le')),
};

async function* piecesOf(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

async function linesOf(bytes: Uint8Array, size: number): Promise<string[]> {
  const lines: string[] = [];
  for await (const some of textLines(piecesOf(bytes, size))) lines.push(...some);
  return lines;
}

test.each(Object.entries(SAVED))('%s is decoded correctly', async (_, save) => {
  const line = fc.string({ unit: fc.constantFrom('a', 'ü', '€', '\u2028', '🙂', '"', ' ', '\u0a0d') });
  await fc.assert(
    fc.asyncProperty(
      fc.array(line, { minLength: 1 }),
      fc.constantFrom('\n', '\r\n', '\r'),
      fc.integer({ min: 1, max: 9 }),
      async (rest, lineEnd, size) => {
        const lines = ['{', ...rest];
        const text = lines.join(lineEnd);
        expect(decodeText(save(text))).toBe(text);
        const isEnded = lines.at(-1) === '';
        expect(await linesOf(save(text), size)).toEqual(isEnded ? lines.slice(0, -1) : lines);
      },
    ),
  );
});

test('Windows-1252 is refused with its line number, however the input is split', async () => {
  const bytes = Buffer.from('first\r\nsecond\r\nZürich\r\n', 'latin1');
  expect(encodingOf(bytes)).toBe('utf-8');
  expect(() => decodeText(bytes)).toThrow('Line 3 is not valid UTF-8.');
  for (const size of [1, 7, 100])
    await expect(linesOf(bytes, size)).rejects.toMatchObject({
      code: 'InvalidText',
      message: 'Line 3 is not valid UTF-8.',
    });
});

test('a truncated character is refused', async () => {
  for (const bytes of [Buffer.from('a\n€').subarray(0, -1), Buffer.from('a\nb', 'utf16le').subarray(0, -1)])
    await expect(linesOf(bytes, 2)).rejects.toMatchObject({ message: expect.stringContaining('Line 2 ') });
});

test('an endless line is refused before it fills the memory', async () => {
  let sent = 0;
  async function* endless(): AsyncGenerator<Uint8Array> {
    for (;;) yield Buffer.alloc(2 ** 20, `${sent++}`);
  }
  await expect(textLines(endless()).next()).rejects.toMatchObject({ code: 'InvalidText' });
  expect(sent).toBeLessThan(20);
});

test('keys and certificates are read in any encoding, and with surrounding text', () => {
  for (const save of Object.values(SAVED)) expect(asciiOf(save('hk1_x\r\n'))).toBe('hk1_x\r\n');
  expect(asciiOf(Buffer.from('Zürich\n-----BEGIN', 'latin1'))).toContain('\n-----BEGIN');
});

test('files with a token, a session or a schedule are decoded the same way', () => {
  const file = join(temporaryDir(), 'saved');
  for (const save of Object.values(SAVED)) {
    writeFileSync(file, save('ht1_x\n'));
    expect(readText(file)).toBe('ht1_x\n');
  }
  writeFileSync(file, Buffer.of(0x61, 0xfc));
  expect(() => readText(file)).toThrow(expect.objectContaining({ code: 'InvalidText', exitCode: 1 }));
  expect(() => readText(`${file}-none`)).toThrow(expect.objectContaining({ code: 'FileUnreadable' }));
});
