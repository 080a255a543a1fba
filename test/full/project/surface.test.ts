/**
 * The public surface, as text files in surface/: exports, types, commands and flags, routes, error codes and profiles.
 *
 * A program that follows the manual must keep working, so a line that a guide shows is not removed or changed. Another line may go if it
 * only exposes internals, and the changelog then lists it. After any change, run `npx vitest run test/full/project/surface.test.ts -u`
 * and review the difference.
 */
import { expect, test } from 'vitest';
import { createProgram } from '../../../bin/program.ts';
import { codesOf } from '../../../src/api/http/openapi.ts';
import { statusOfCode } from '../../../src/api/http/problem.ts';
import { ROUTES } from '../../../src/api/http/routes.ts';
import { AGREEMENT_PROFILES } from '../../../src/testing/agreement/simulate.ts';
import { SPACES_PROFILES } from '../../../src/testing/spaces/simulate.ts';
import { commandsOf } from '../../support/processes/command-tree.ts';
import { entryPoints, publicTypes } from '../../support/releases/public-types.ts';

const expectSurface = (name: string, lines: readonly string[]): Promise<void> =>
  expect(`${lines.join('\n')}\n`).toMatchFileSnapshot(`surface/${name}.txt`);

const values: (readonly [entry: string, type: string, name: string])[] = [];
for (const [entry, path] of [...entryPoints(), ['hearsay (browser)', 'src/browser/index.ts'] as const]) {
  const module = (await import(/* @vite-ignore */ new URL(`../../../${path}`, import.meta.url).href)) as object;
  for (const [name, value] of Object.entries(module)) values.push([entry, typeof value, name]);
}

test('each entry point exports the same values', () =>
  expectSurface('exports', values.map((parts) => parts.join(' ')).sort()));

test('the simulators have the same profiles', () =>
  expectSurface('profiles', [
    ...AGREEMENT_PROFILES.map((name) => `agreement ${name}`),
    ...SPACES_PROFILES.map((name) => `spaces ${name}`),
  ]));

test('the exported types and the error codes are unchanged', async () => {
  const lines = publicTypes(new Set(values.map(([, , name]) => name)));
  const union = lines.find((line) => line.startsWith('ErrorCode = '))!.slice('ErrorCode = '.length);
  const codes = union.match(/\w+/g) ?? [];
  await expectSurface(
    'error-codes',
    codes.map((code) => `${code} ${statusOfCode(code)}`),
  );
  await expectSurface(
    'types',
    lines.map((line) => line.replace(union, '(see error-codes.txt)')),
  );
});

test('the commands, arguments and flags are unchanged', async () => {
  const lines = Array.from(commandsOf(createProgram('0.0.0')), ([names, command]) => {
    const name = ['hearsay', ...names].join(' ');
    const flags = command.options.map(({ flags, envVar, defaultValue }) =>
      [name, flags, envVar, JSON.stringify(defaultValue)].filter((part) => part !== undefined).join(' '),
    );
    return [[name, command.usage(), ...command.aliases()].join(' '), ...flags.sort()];
  });
  await expectSurface('commands', lines.flat());
});

test('the routes are unchanged, with their rights, parameters and error codes', async () => {
  const lines = ROUTES.map((route) => {
    const { method, path, needs, query = {}, headers = {} } = route;
    const lists = [Object.keys(query), Object.keys(headers), codesOf(route)].map((list) => list.toSorted().join());
    return `${method} ${path} ${needs} query=${lists[0]} headers=${lists[1]} codes=${lists[2]}`;
  });
  await expectSurface('routes', lines.sort());
});
