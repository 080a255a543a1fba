/** The build plugins make the page bundle smaller without changing what a page or an add-on can observe. */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { withLets } from '../../bundling/join-declarations.ts';
import { asLeaf } from '../../bundling/leaf-only.ts';
import * as inNode from '../../src/index.ts';

const BUILD = fileURLToPath(new URL('../../dist/browser/', import.meta.url));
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
    const exported = await store.export().next();
    const data = [exported, store.status(), store.copies('a'), await store.inspect().explain('a'), await write, error];
    return { names: [...objects, ...handles].map(namesOf), fields: data.map(fieldsOf) };
  } finally {
    await store.close();
  }
}

describe('shortened names', () => {
  test('public objects and reports have the same names as in Node', async () => {
    expect(await observed(inPage)).toEqual(await observed(inNode));
  });

  test('internal methods do not keep theirs', () => {
    const bundle = readdirSync(BUILD).map((name) => readFileSync(BUILD + name, 'utf8'));
    expect(bundle.join()).toContain('watchStatus');
    expect(bundle.join()).not.toContain('takeEffects');
  });
});

test('every chunk finds its imports and runs', async () => {
  const chunks = await Promise.all(readdirSync(BUILD).map((name): Promise<object> => import(BUILD + name)));
  expect(chunks.filter((chunk) => Object.keys(chunk).length === 0)).toEqual([]);
});

describe('joined declarations', () => {
  test('functions and constants become variables', () => {
    const code = 'const a = () => f(); async function f(x) { return x; } var A = class { b = g(); }; function g() {}';
    expect(withLets('a.js', code)).toBe(
      'let a = () => f(); let f = async(x)  => { return x; }; let A = class { b = g(); }; let g = ()  => {};',
    );
  });

  test.each([
    'let a = f(); function f() {}',
    'let a = { f }; function f() {}',
    'let a = [1].map(() => f()); function f() {}',
    'let A = class { b = f(); }; new A(); function f() {}',
    'let A = class { static b = f(); }; function f() {}',
    'let a = g(); function g() { f(); } function f() {}',
    'function f() { return this; } function* g() {} var a = 1;',
  ])('leaves alone: %s', (code) => expect(withLets('a.js', code)).toBe(code));
});

describe('a page is a leaf', () => {
  test.each([
    ["if (this.#core.role === 'member') f();", "if ('leaf' === 'member') f();"],
    ['const { engine, role } = this.#core;', "const role = 'leaf', { engine } = this.#core;"],
    ['f(this.rights, link.rights, isLeaf(link));', 'f(null, null, false);'],
  ])('%s', (code, folded) => {
    const inClass = (body: string): string => `class A { #core; m() { ${body} } }`;
    expect(asLeaf('link.ts', inClass(code))).toBe(inClass(folded));
  });

  test('a listed variable is replaced where it is read, and a method that is never called is left out', () => {
    const code = 'function f(follower) { if (follower !== x) g(follower, follower?.span); }';
    expect(asLeaf('node.ts', code)).toBe('function f(follower) { if (undefined !== x) g(follower, undefined?.span); }');
    expect(asLeaf('mesh.ts', 'class A { accepted() {} stop() {} }')).toBe('class A {  stop() {} }');
  });

  test.each(['f(link.info.role, entry.role);', 'const { role } = hello;', 'link.rights = rights;', 'f(this.rights);'])(
    'leaves alone: %s',
    (code) => expect(asLeaf('other.ts', code)).toBe(code),
  );
});
