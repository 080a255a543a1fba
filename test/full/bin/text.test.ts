/** Reading text files: encodings, byte order marks and line endings, however the input is split. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readText } from '../../../bin/input/text-file.ts';
import { decodeText, loadAllEncodings, textLines } from '../../../bin/input/text.ts';
import { asciiOf } from '../../../src/platform/system/ascii.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const swapped = (bytes: Buffer): Buffer => Buffer.from(bytes).swap16();

type Save = (text: string) => Buffer;

const SAVED: Readonly<Record<string, Save>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE with a mark': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE with a mark': (text) => swapped(Buffer.from(`\ufeff${text}`, 'utf16le')),
};

const UNMARKED: Readonly<Record<string, Save>> = {
  'utf-16le': (text) => Buffer.from(text, 'utf16le'),
  'utf-16be': (text) => swapped(Buffer.from(text, 'utf16le')),
};

async function* piecesOf(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

async function linesOf(bytes: Uint8Array, size: number, encoding?: string): Promise<string[]> {
  const lines: string[] = [];
  for await (const some of textLines(piecesOf(bytes, size), false, encoding)) lines.push(...some);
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
  expect(() => decodeText(bytes)).toThrow('Line 3 is not valid UTF-8.');
  for (let size = 1; size <= bytes.length; size++)
    await expect(linesOf(bytes, size)).rejects.toMatchObject({
      code: 'InvalidText',
      message: 'Line 3 is not valid UTF-8.',
    });
});

test.each(Object.entries(UNMARKED))('unmarked %s is refused unless it is named', async (encoding, save) => {
  const refusal = { message: expect.stringContaining('UTF-16'), hint: expect.stringContaining('--encoding') };
  for (const text of ['a', 'tea', 'Zürich']) {
    const bytes = save(`${text}\n`);
    for (const wrong of [undefined, 'windows-1252']) {
      expect(() => decodeText(bytes, wrong)).toThrow(expect.objectContaining(refusal));
      await expect(linesOf(bytes, 100, wrong)).rejects.toMatchObject(refusal);
    }
    expect(await linesOf(bytes, 1, encoding)).toEqual([text]);
  }
});

test.each([
  ['windows-1252', [0x80, 0x93, 0xfc], '€“ü'],
  ['shift_jis', [0x96, 0xbc, 0x95, 0xeb], '名簿'],
])('%s is decoded if it is named', async (encoding, bytes, text) => {
  await loadAllEncodings();
  expect(decodeText(Uint8Array.from(bytes), encoding)).toBe(text);
  expect(await linesOf(Uint8Array.from(bytes), 1, encoding)).toEqual([text]);
});

test.each(Object.entries(SAVED).slice(1))('%s overrides the named encoding', async (_, save) => {
  expect(decodeText(save('€'), 'windows-1252')).toBe('€');
  expect(await linesOf(save('€'), 1, 'windows-1252')).toEqual(['€']);
});

test('a truncated character is refused', async () => {
  for (const bytes of [Buffer.from('a\n€').subarray(0, -1), Buffer.from('\ufeffa\nb', 'utf16le').subarray(0, -1)])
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
  for (const save of Object.values({ ...SAVED, ...UNMARKED })) expect(asciiOf(save('hk1_x\r\n'))).toBe('hk1_x\r\n');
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
