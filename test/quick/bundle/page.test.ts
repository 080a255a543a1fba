/**
 * The minified page bundle behaves like the library in Node, and has none of the files that only members run. Its source maps
 * make its stack traces readable.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import * as inNode from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { sourcesIn } from '../../support/processes/loaded.ts';

const BUILD = fileURLToPath(new URL('../../../dist/browser/', import.meta.url));
const inPage = (await import(`${BUILD}index.js`)) as typeof inNode;

/** The names of an object's properties, own and inherited. */
function namesOf(object: object | null): string[] {
  if (object === null || object === Object.prototype) return [];
  return [...Object.getOwnPropertyNames(object), ...namesOf(Object.getPrototypeOf(object) as object | null)].sort();
}

/** The field names of plain data, at every depth. */
function fieldsOf(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return null;
  if (Array.isArray(value)) return value.map(fieldsOf);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, fieldsOf(field)]));
}

async function observed({ open }: typeof inNode): Promise<unknown> {
  const store = await open({ storage: 'memory', role: 'leaf', name: 'page', interests: ['a'] });
  try {
    const write = store.register('a').set('tea');
    await store.list('a').push('milk');
    const objects = [store, write, store.with({}), await store.session(), store.watch('a'), store.register('a')];
    const handles = [store.counter('a'), store.set('a'), store.map('a'), store.list('a'), store.flag('a')];
    const error = await store.refresh('b').catch(({ code, facts }: inNode.HearsayError) => ({ code, facts }));
    // A page reports `status().device` once that code is loaded.
    await store.device.list();
    // The counts gain a name when the first scrub ends.
    await eventually(() => expect(store.status().counts).toHaveProperty(['scrub: all records read']));
    const exported = await store.export().next();
    // A page cannot know the addresses of its machine.
    const { machineAddresses: _, ...peers } = store.status().peers;
    const data = [
      exported,
      { ...store.status(), peers },
      store.copies('a'),
      await store.inspect().explain('a'),
      await write,
      error,
    ];
    return { names: [...objects, ...handles].map(namesOf), fields: data.map(fieldsOf) };
  } finally {
    await store.close();
  }
}

const scripts = readdirSync(BUILD).filter((name) => name.endsWith('.js'));

test('public objects and reports have the same names as in Node', async () => {
  expect(await observed(inPage)).toEqual(await observed(inNode));
});

test('every chunk finds its imports and runs', async () => {
  const chunks = await Promise.all(scripts.map((name): Promise<object> => import(BUILD + name)));
  expect(chunks.filter((chunk) => Object.keys(chunk).length === 0)).toEqual([]);
});

/** A page is always a leaf. A member's role (src/core/replica/role.ts) or features bring these files. */
const NOT_IN_PAGES = [
  'src/api/store/features/hand-over.ts',
  'src/core/replica/deadlines/batch-deadlines.ts',
  'src/core/replica/deadlines/key-expiry.ts',
  'src/core/replica/invariants.ts',
  'src/core/replica/member-role.ts',
  'src/core/replica/members/leaving.ts',
  'src/core/replica/members/monitor.ts',
  'src/core/replica/rule-features.ts',
  'src/core/replica/rules/validation/client-edits.ts',
  'src/core/replica/rules/compensation/compensations.ts',
  'src/core/replica/rules/validation/evaluator.ts',
  'src/core/replica/rules/receiving/gate.ts',
  'src/core/replica/rules/validation/rule-runner.ts',
  'src/core/replica/stock/audits.ts',
  'src/core/replica/stock/balancer.ts',
  'src/core/replica/stock/fair-shares.ts',
  'src/core/replica/stock/happened-takes.ts',
  'src/core/replica/stock/shareholder-rpcs.ts',
  'src/core/replica/stock/stopping.ts',
  'src/core/replica/trash/trash-notes.ts',
  'src/core/sync/second-hop.ts',
];

test('no chunk has code that only members or the simulator run', () => {
  const sources = new Set(scripts.flatMap((name) => sourcesIn(BUILD + name)));
  expect(sources).toContain('src/core/replica/leaf-role.ts');
  // A file that was renamed would pass unnoticed.
  expect(NOT_IN_PAGES.filter((path) => !existsSync(new URL(`../../../${path}`, import.meta.url)))).toEqual([]);
  expect(NOT_IN_PAGES.filter((path) => sources.has(path))).toEqual([]);
});

test('a stack trace leads to the line in the source', () => {
  const script = `
    const { open } = await import(${JSON.stringify(pathToFileURL(`${BUILD}index.js`).href)});
    await open({ storage: 'memory', role: 'nobody' }).catch((error) => console.log(error.stack));`;
  const stack = execFileSync(process.execPath, ['--enable-source-maps', '--input-type=module', '-e', script]);
  const [, file = '', line] = /([^\s(]+config\.ts):(\d+)/.exec(String(stack)) ?? [];
  expect(readFileSync(file, 'utf8').split('\n')[Number(line) - 1]).toMatch(/role/);
});
