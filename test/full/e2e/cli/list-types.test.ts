/** Lists and documents beside other types: in the library, over HTTP, in the client and on the command line. */
import { beforeEach, describe, expect, test } from 'vitest';
import { DocumentLog } from '../../../../crdts/documents/document-log.ts';
import { Client } from '../../../../src/api/client/index.ts';
import type { Store } from '../../../../src/index.ts';
import { type Outcome, run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

let store: Store;
let url: string;
const documentAt = (key: string) => new DocumentLog(store.key(key), 'sketch');
const chunksAt = (key: string): number => [...documentAt(key).chunks()].length;

beforeEach(async () => {
  store = await openStore({ storage: 'memory', listen: { port: 0 } });
  url = `http://127.0.0.1:${store.port}`;
  for (const key of ['todo', 'all']) {
    for (const item of ['a', 'b', 'c']) await store.list(key).push(item);
    await store.list(key).move(2, 0);
  }
  for (const key of ['note', 'all']) await documentAt(key).append(Uint8Array.of(1, 2, 3));
  for (const key of ['user', 'all']) await store.map(key).set('title', 'T');
});

describe('the library', () => {
  test('refuses to change a field of an item that is stored as one object', async () => {
    const list = store.list('cards');
    await list.push({ title: 'z' });
    const map = list.item(list.at(0)?.id as string).map();
    const writes = [() => map.set('title', 'x'), () => map.delete('title'), () => map.field('n').counter().add()];
    for (const write of writes) expect(write).toThrow(expect.objectContaining({ code: 'TypeMismatch' }));
    expect(map.get('title')).toBeUndefined();
    expect([...list]).toEqual([{ title: 'z' }]);
  });

  test('reads a map item that was replaced by a value as that value, also in the whole list', async () => {
    const list = store.list('cards');
    await list.add().map().set('title', 'z');
    await list.set(0, { title: 'x' });
    expect([...list]).toEqual([{ title: 'x' }]);
    expect([...store.scan('cards')][0]?.value()).toEqual([{ title: 'x' }]);
    expect(await new Client(url).list('cards').get()).toEqual([{ title: 'x' }]);
  });

  test.each(['store', 'client'])('clears a list through the %s and keeps what is beside it', async (way) => {
    const data = way === 'store' ? store : new Client(url);
    for (const key of ['all', 'note', 'user', 'todo']) await data.list(key).clear();
    expect([store.list('all').length, store.has('todo')]).toEqual([0, false]);
    expect([store.map('all').get('title'), store.map('user').get('title')]).toEqual(['T', 'T']);
    expect([chunksAt('all'), chunksAt('note')]).toEqual([1, 1]);
  });
});

describe('HTTP', () => {
  async function ask(path: string, method = 'GET', body?: object): Promise<Record<string, unknown>> {
    const sent = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    const response = await fetch(`${url}/v1/${path}`, { method, ...sent });
    return { status: response.status, ...((await response.json()) as object) };
  }

  test('says which maps hold lists and documents', async () => {
    expect((await ask('keys'))['items']).toEqual([
      { key: 'all', type: 'map', kinds: ['map', 'list', 'document'] },
      { key: 'note', type: 'map', kinds: ['document'] },
      { key: 'todo', type: 'map', kinds: ['list'] },
      { key: 'user', type: 'map' },
    ]);
    expect((await ask('keys/todo'))['values']).toEqual([{ type: 'map', kinds: ['list'], value: ['c', 'a', 'b'] }]);
    await store.map('todo').set('title', 'T');
    expect((await ask('keys/todo'))['values']).toEqual([
      { type: 'map', value: { title: 'T' } },
      { type: 'list', value: ['c', 'a', 'b'] },
    ]);
  });

  test('reads, pages, changes and explains with type=list', async () => {
    expect(await ask('keys/all?type=list', 'POST', { op: 'insert', value: 'd' })).toMatchObject({ type: 'list' });
    expect((await ask('keys/all?type=list'))['value']).toEqual(['c', 'a', 'b', 'd']);
    expect((await ask('keys/user?type=list'))['value']).toEqual([]);
    const page = await ask('keys/all?type=list&limit=3&values=true');
    expect(page['items']).toMatchObject([{ value: 'c' }, { value: 'a' }, { value: 'b' }]);
    const rest = await ask(`keys/all?type=list&values=true&after=${page['next'] as string}`);
    expect(rest).toMatchObject({ items: [{ value: 'd' }], next: null });
    const { items } = await ask('explain/all?type=list');
    expect(items).toMatchObject(Array.from({ length: 6 }, () => ({ partOf: 'list' })));
  });

  test('reads and deletes with type=document, and refuses to write', async () => {
    expect((await ask('keys/all?type=document'))['value']).toMatchObject([{ kind: 'sketch', bytes: 3 }]);
    expect((await ask('keys/all?type=document', 'PUT', { value: 1 }))['status']).toBe(400);
    await ask('keys/all?type=document', 'DELETE');
    expect((await ask('keys/all?type=document'))['status']).toBe(404);
    expect([store.list('all').length, store.map('all').get('title')]).toEqual([3, 'T']);
  });
});

describe('the command line', { timeout: 60_000 }, () => {
  const hearsay = (line: string): Promise<Outcome> => run(line.split(' '), { env: { HEARSAY_URL: url } });

  test('names lists and documents', async () => {
    expect((await hearsay('ls')).out.split('\n')).toEqual([
      'all\tmap\t{"title":"T"}',
      'all\tlist\t[…]',
      'all\tdocument\t(sketch)',
      'note\tdocument\t(sketch)',
      'todo\tlist\t["c","a","b"]',
      'user\tmap\t{"title":"T"}',
      '',
    ]);
    expect((await hearsay('get all')).out).toMatch(/^map\t\{"title":"T"\}\ndocument\t.*\nlist\t\["c","a","b"\]\n$/);
    expect((await hearsay('get all --type list --all')).out).toBe('c\na\nb\n');
    expect((await hearsay('explain all --type document')).out).toMatch(/^all → ~doc:\S+ {2}register in a document/);
  });

  test('refuses a field in a list, and list items in a map', async () => {
    expect(await hearsay('set todo x -f title')).toMatchObject({
      code: 1,
      err: expect.stringContaining('todo is a list'),
    });
    expect(await hearsay('list push user x --json')).toMatchObject({
      code: 1,
      err: expect.stringContaining('TypeMismatch'),
    });
    expect([store.map('todo').has('title'), store.list('user').length]).toEqual([false, 0]);
    expect((await hearsay('set all x -f title')).code).toBe(0);
  });

  test('writes a field beside a document, and deletes a list without it', async () => {
    expect((await hearsay('set note x')).err).toContain('note is a document');
    expect((await hearsay('set note x -f title')).code).toBe(0);
    await hearsay('del all --type list');
    expect([store.list('all').length, chunksAt('all')]).toEqual([0, 1]);
  });
});
