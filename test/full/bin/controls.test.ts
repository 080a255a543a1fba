/** Control characters in user text are escaped on a terminal, in logs and in metrics. */
import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { asciiJson, harmless, harmlessJson, jsonText } from '../../../bin/output/controls.ts';
import { shellQuote } from '../../../bin/formats/format.ts';
import { parseLine } from '../../../bin/shell/words.ts';
import { run } from '../../support/processes/cli-process.ts';
import { afterEachTidy, openStore } from '../../support/stores.ts';
import { hasTool } from '../../support/tools.ts';

afterEachTidy();

/** C0, DEL, C1, and what overrides the direction of text. */
const STEERING = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/;
const EVIL = 'a\u001b[2J\u009b31m\u007f\u202eb\r\u0007';

const texts = fc.string({
  unit: fc.oneof(
    fc.constantFrom('\u001b', '\u009b', '\u007f', '\u202e', '\n', '\t', '"', '\\', 'ü', '\u2028'),
    fc.string({ maxLength: 1 }),
  ),
});

test('JSON output escapes control characters and keeps its value', () => {
  fc.assert(
    fc.property(texts, (text) => {
      for (const json of [jsonText({ [text]: text }), harmlessJson(JSON.stringify({ [text]: text }))]) {
        expect(json).not.toMatch(STEERING);
        expect(JSON.parse(json)).toEqual({ [text]: text });
      }
      expect(harmless(text)).not.toMatch(STEERING);
      const ascii = asciiJson(JSON.stringify({ [text]: text }));
      expect(ascii).toMatch(/^[ -~]*$/);
      expect(JSON.parse(ascii)).toEqual({ [text]: text });
    }),
  );
});

test.skipIf(!hasTool('bash'))('a word in a suggested command stays on one line, and shells read it back', () => {
  const words = [...fc.sample(texts, 200), EVIL, "$(exit 1)`exit 1`'\n"];
  const command = `printf '%s\\0' ${words.map(shellQuote).join(' ')}`;
  expect(command).not.toMatch(/[\n\u2028]/);
  expect(command).not.toMatch(STEERING);
  expect(execFileSync('bash', ['-c', command], { encoding: 'utf8' }).split('\0').slice(0, -1)).toEqual(words);
  expect(parseLine(command).words.slice(2)).toEqual(words);
});

test('a line break in a name starts no line in listings, errors or hints', async () => {
  const name = 'a$(b)\nFORGED';
  const store = await openStore({ storage: 'memory', listen: { port: 0 }, name });
  await openStore({ storage: 'memory', role: 'leaf', name, join: [`${store.address}`] }).then((leaf) => leaf.synced());
  const env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
  await store.map(name).set(name, 1);
  await store.register('z').set(1);
  const commands = [
    ['ls', '--limit', '1'],
    ['incr', name],
    ['list', 'push', name, '1'],
    ['get', `${name}*`],
    ['explain', name],
    ['find', 'large'],
    ['pending'],
    ['clock'],
    ['members'],
    ['status'],
    ['members', 'remove', `no ${name}`],
  ];
  for (const args of commands) {
    const { code, out, err } = await run(args, { env });
    expect([args, code, `${out}\n${err}`]).toEqual([
      args,
      expect.toBeOneOf([0, 1]),
      expect.not.stringMatching(/^FORGED/m),
    ]);
    if (args[0] === 'ls') expect(err).toContain("--after $'a$(b)\\012FORGED'");
  }
});

test('printed values, names and errors contain no control characters', async () => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 }, name: EVIL });
  const env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
  await store.register(`k${EVIL}`).set({ [EVIL]: EVIL });
  await store.set('tags').add(EVIL);
  for (const args of [['export'], ['ls'], ['ls', '--json'], ['status'], ['get', `none${EVIL}`], ['get', EVIL, EVIL]]) {
    const { out, err } = await run(args, { env });
    expect({ args, out, err }).toEqual({
      args,
      out: expect.not.stringMatching(STEERING),
      err: expect.not.stringMatching(STEERING),
    });
  }
  const { out } = await run(['export'], { env });
  const other = await openStore({ storage: 'memory', listen: { port: 0 } });
  const imported = await run(['import', '-', '--url', `${other.port}`], { input: out });
  expect(imported.code).toBe(0);
  expect(other.register(`k${EVIL}`).get()).toEqual({ [EVIL]: EVIL });
  expect(await (await fetch(`${env.HEARSAY_URL}/metrics`)).text()).not.toMatch(STEERING);
});
