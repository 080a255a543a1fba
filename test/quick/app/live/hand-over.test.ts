/** When a query with `serverRows` turns to the device's rows. */
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { expect, test } from 'vitest';
import { createSSRApp, defineComponent, h } from 'vue';
import { renderToString as renderVue } from 'vue/server-renderer';
import { liveIsHandedOver } from '../../../../src/app/binding/hand-over.ts';
import { Scope } from '../../../../src/app/binding/scope.ts';
import { collection, defineCollection, seed } from '../../../../src/app/collections/index.ts';
import { liveCatchUp } from '../../../../src/app/live/index.ts';
import * as react from '../../../../src/app/react/index.ts';
import * as vue from '../../../../src/app/vue/index.ts';
import { openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const todos = defineCollection('todos', { title: '' });
const notes = defineCollection('notes', { text: '' });

async function openDevice(url: string, dir = temporaryDir()) {
  const store = await openStore({ dir, role: 'leaf', join: [url] });
  const seen: boolean[] = [];
  later(liveIsHandedOver(store, todos).subscribe((value) => seen.push(value)));
  const reaches = (state: string) => until(() => liveCatchUp(store).get().state === state);
  return { store, seen, reaches };
}

test('a device takes over once it has caught up, and at once when it returns offline', async () => {
  const { proxy } = await openProxied();
  const dir = temporaryDir();
  const first = await openDevice(proxy.url, dir);
  await first.reaches('caught up');
  proxy.cut();
  await first.reaches('offline');
  expect(first.seen).toEqual([false, true]);
  await first.store.close();

  const second = await openDevice(proxy.url, dir);
  await second.reaches('offline');
  expect(second.seen.at(-1)).toBe(true);
});

test("a device without data keeps the server's rows offline, until its user writes to them", async () => {
  const { proxy } = await openProxied();
  proxy.cut();
  const { store, seen, reaches } = await openDevice(proxy.url);
  await reaches('offline');
  await collection(store, notes).insert({ text: 'Elsewhere' });
  expect(seen).toEqual([false]);
  void collection(store, todos).insert({ title: 'Tea' });
  expect(seen).toEqual([false, true]);
});

test('a seed is not a write of the user', async () => {
  const { proxy } = await openProxied();
  proxy.cut();
  const { store, seen, reaches } = await openDevice(proxy.url);
  await seed(store, todos, [{ id: 'tea', title: 'Tea' }]);
  await reaches('offline');
  expect(liveIsHandedOver(store, todos).get()).toBe(false);
  expect(seen).toEqual([false]);
});

const serverRows = [{ id: 'a', title: 'Tea' }];
const neverOpens = () => expect.unreachable('A server opens no store.');

test("React renders the server's rows on a server, and another hook names the cure", () => {
  const render = (List: () => string[]) =>
    renderToString(createElement(react.StoreProvider, { store: neverOpens, rendersEarly: true }, createElement(List)));
  expect(render(() => react.useQuery(todos, { serverRows }).map(({ title }) => title))).toBe('Tea');
  expect(() => render(() => [...react.useQueryIds(todos)])).toThrow(/a server never opens it.*useIsOpen/);
  const promised = Promise.resolve(serverRows) as never;
  expect(() => render(() => react.useQuery(todos, { serverRows: promised }) as never)).toThrow(/Await the query/);
});

test("an open store answers once the options differ from those of the server's rows", async () => {
  const { proxy } = await openProxied();
  proxy.cut();
  const store = await openStore({ storage: 'memory', role: 'leaf', join: [proxy.url] });
  const rows = [...serverRows];
  const optionsFor = (title: string) => ({ where: { title }, serverRows: rows });
  const inReact = (title: string) => {
    const List = () => react.useQuery(todos, optionsFor(title)).length;
    return renderToString(createElement(react.StoreProvider, { store }, createElement(List)));
  };
  const scope = new Scope({ store: () => store }, '');
  const inOthers = (title: string) => scope.query((live) => live.get(), todos, optionsFor(title)).length;
  expect(['Tea', 'Tea', 'Rice'].map(inReact)).toEqual(['1', '1', '0']);
  expect(['Tea', 'Rice'].map(inOthers)).toEqual([1, 0]);
});

test("Vue renders the server's rows or the fallback on a server", async () => {
  const List = defineComponent(() => {
    const rows = vue.useQuery(todos, { serverRows });
    return () => h('p', rows.value[0]?.title);
  });
  const slots = { default: () => h(List), fallback: () => h('p', 'Opening') };
  const render = (rendersEarly: boolean) =>
    renderVue(createSSRApp(() => h(vue.StoreProvider, { store: neverOpens, rendersEarly }, slots)));
  expect(await render(true)).toContain('<p>Tea</p>');
  expect(await render(false)).toContain('<p>Opening</p>');
});
