/** `hearsay import` of files that were edited or re-encoded by people, editors and shells. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Outcome, run } from '../../../support/processes/cli-process.ts';
import { openStore, afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const LONG_MS = 60_000;

const LINES = [
  '{"export":1,"createdMs":1893456000000}',
  '{"key":"city","type":"register","value":"Zürich"}',
  '{"key":"price","type":"register","value":"€ 5\u2028each"}',
  '{"end":2}',
];

async function node() {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
  const file = join(temporaryDir(), 'saved.jsonl');
  return {
    store,
    env,
    importing: (bytes: string | Uint8Array, ...options: string[]): Promise<Outcome> => {
      writeFileSync(file, bytes);
      return run(['import', file, ...options], { env });
    },
  };
}

test(
  'a file is imported correctly with any byte order mark, line endings and empty lines',
  async () => {
    const { store, importing } = await node();
    const saved = [
      Buffer.from(`\ufeff${LINES.join('\r\n')}\r\n`),
      Buffer.from(`\ufeff${LINES.join('\r\n')}\r\n`, 'utf16le'),
      Buffer.from(`\ufeff${LINES.join('\r')}`, 'utf16le').swap16(),
      Buffer.from(`\n\n${LINES.join('\n \n\ufeff')}\n\0\0\0\u001a`),
    ];
    for (const bytes of saved) {
      await store.register('city').delete();
      expect(await importing(bytes, '--json')).toMatchObject({
        code: 0,
        out: expect.stringContaining('"isWhole":true'),
      });
      expect(store.register('city').get()).toBe('Zürich');
      expect(store.register('price').get()).toBe('€ 5\u2028each');
    }
  },
  LONG_MS,
);

test(
  'an export in another encoding is imported with --encoding',
  async () => {
    const { store, importing } = await node();
    const bytes = Buffer.from(LINES.join('\n'), 'utf16le');
    const { out } = await importing(bytes, '--encoding', 'utf-16le', '--json');
    expect(out).toContain('"isWhole":true');
    expect(store.register('city').get()).toBe('Zürich');
  },
  LONG_MS,
);

test(
  'an ambiguous encoding, and a number that JSON would change, are refused before anything is written',
  async () => {
    const { store, env, importing } = await node();
    // More than one request has.
    const many = Array.from({ length: 1_200 }, (_, i) => `{"key":"k${i}","type":"register","value":"Zürich"}`);
    const large = '{"key":"tweet","type":"register","value":{"id":1541815603606036481}}';
    const cases: [bytes: Buffer, code: string, told: string[]][] = [
      [Buffer.from(LINES.join('\n'), 'latin1'), 'InvalidText', ['Line 2', 'UTF-8']],
      [Buffer.from(many.join('\n'), 'utf16le'), 'InvalidText', ['Line 1 ', 'UTF-16', '--encoding']],
      [Buffer.from([...many, large].join('\n')), 'InvalidValue', ['Line 1201', '{"$bigint": "1541815603606036481"}']],
      [Buffer.concat([Buffer.from(`${many.join('\n')}\n`), Buffer.of(0xfc)]), 'InvalidText', ['Line 1201']],
    ];
    for (const [bytes, code, told] of cases) {
      const { code: exitCode, err } = await importing(bytes);
      expect({ exitCode, err }).toEqual({ exitCode: 1, err: expect.stringContaining(`[${code}]`) });
      for (const text of told) expect(err).toContain(text);
    }
    expect([...store.keys()]).toEqual([]);
    // A pipe can be read once: it is said what was written.
    const piped = await run(['import', '-'], { env, input: [...many, large].join('\n') });
    expect(piped.err).toContain('--skip 1000');
    expect([...store.keys()]).toHaveLength(1_000);
  },
  LONG_MS,
);

test('a line that is not in the export format is diagnosed, with an example', async () => {
  const { importing } = await node();
  const cases = [
    ['[{"key":"a","type":"register","value":1}]', 'an export has one item per line'],
    ['"{""key"":""a""}"', 'is not a JSON object'],
    ['{"export":"1"}', 'without a valid version'],
    ['{"export":3}', 'A newer version'],
    ['{"name":"a"}', 'no column is called "id" or "key"'],
  ];
  for (const [line = '', told] of cases) {
    const { code, err } = await importing(line);
    expect({ line, code, err }).toEqual({ line, code: 1, err: expect.stringContaining(told as string) });
  }
});

test('a malformed last line is reported as invalid JSON, not as truncated', async () => {
  const { store, importing } = await node();
  const wrong = [
    '{"key":"a","type":"register","value":1,}',
    "{'key':'a'}",
    '{"key":"a","type":"register","value":1}}',
    '{"key":"a","type":"register","value":treu',
    '{"key":"a" "type":"register"',
  ];
  for (const line of wrong) {
    for (const rest of ['', '\n', '\n{"key":"b","type":"flag"}\n']) {
      const { code, err } = await importing(`${line}${rest}`);
      expect({ line, code, err }).toEqual({
        line,
        code: 1,
        err: expect.stringMatching(/Line 1 is not a JSON object/),
      });
    }
  }
  expect([...store.keys()]).toEqual([]);
}, 60_000);

test(
  'a truncated file is imported up to the cut, and the truncation is reported',
  async () => {
    const { store, importing } = await node();
    const many = Array.from({ length: 700 }, (_, i) => `{"key":"k${i}","type":"register","value":"Zürich ${i}"}`);
    const whole = Buffer.from(`${many.join('\n')}\n{"end":700}\n`);
    // In the middle of a line, and of a character.
    const inLine = whole.indexOf('Zürich 650');
    for (const length of [inLine + 9, inLine + 2]) {
      const cut = await importing(whole.subarray(0, length));
      expect(cut).toMatchObject({
        code: 1,
        err: expect.stringMatching(/truncated in the middle of line 651\./),
      });
      expect([...store.keys()]).toHaveLength(650);
      for (const key of store.keys()) void store.delete(key);
      await store.flush();
    }
    const ends = ['{"key":"a\\', '{"key":"a","value":tr', '{"key":"a","value":-', '{"key":"a","value":[1,', '{'];
    // The last one is of a disk that lost its power.
    for (const end of [...ends, '{"key":"a\0\0\0'])
      expect((await importing(end)).err).toContain('truncated in the middle of line 1');
    const lacking = await importing(`${many.slice(0, 5).join('\n')}\n{"end":700}\n`);
    expect(lacking).toMatchObject({ code: 0, err: expect.stringContaining('counts a different number of items') });
    const wrong = await importing(`${many[6]}\nnonsense\n${many[7]}\n`);
    expect(wrong).toMatchObject({
      code: 1,
      err: expect.stringMatching(/first 1 lines were imported.*Line 2 is not a JSON object/s),
    });
    expect(store.has('k6') && !store.has('k7')).toBe(true);
    expect((await importing('{"key":"f","type":"flag","value":false}')).err).toContain('[InvalidItem]');
  },
  LONG_MS,
);
