/** Live values in Svelte, Vue and Solid, without a provider. test/full/e2e/browser/bindings.test.ts has the bindings. */
import type * as Solid from 'solid-js';
import { compile } from 'svelte/compiler';
import { render } from 'svelte/server';
import { derived, get, type Readable } from 'svelte/store';
import { expect, test } from 'vitest';
import { effectScope, isProxy, nextTick, reactive, ref, watchSyncEffect } from 'vue';
import { Client } from '../../../../src/api/client/index.ts';
import { presence } from '../../../../src/app/documents/presence.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { useLive } from '../../../../src/app/vue/index.ts';
import { collection, defineCollection, oneOf } from '../../../../src/app/collections/index.ts';
import { type Live, live, undoHistory } from '../../../../src/app/live/index.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

const todos = defineCollection('todos', { title: '', done: false });

const titlesOf = (rows: readonly { readonly title: string }[]): string => rows.map(({ title }) => title).join();

/** Has a query show one row, then two, then ticks one. `stop` must end the subscription. */
async function expectFollows(watch: (query: Live<readonly { title: string }[]>, seen: string[]) => Watching) {
  const rows = collection(await openStore(), todos);
  const { id } = rows.insert({ title: 'tea' });
  const query = rows.query({ where: { done: false } });
  const seen: string[] = [];
  const { stop, flush } = watch(query, seen);
  for (const write of [() => rows.insert({ title: 'milk' }), () => rows.update(id, { done: true }), stop]) {
    await flush?.();
    write();
  }
  expect(seen).toEqual(['tea', 'tea,milk', 'milk']);
  expect(query).toMatchObject({ hasSubscribers: false });
}

interface Watching {
  readonly stop: () => void;
  readonly flush?: () => unknown;
}

/** These builds have no type declarations. */
const load = (name: string): Promise<unknown> => import(/* @vite-ignore */ name);

/** Compiles a component without imports of its own, and links it to Svelte's `runtime`. */
function componentOf(source: string, generate: 'client' | 'server', runtime: unknown): (...values: unknown[]) => void {
  const { code } = compile(source, { generate, runes: true }).js;
  const body = code.replaceAll(/^import .*$/gm, '').replace('export default', 'return');
  // oxlint-disable-next-line typescript/no-implied-eval
  return new Function('$', body)(runtime);
}

test('a Svelte component renders a query with the $ prefix', async () => {
  const source = `
<script>
  let { rows } = $props();
  const open = $derived(rows.query({ where: { done: false } }));
</script>

{#each $open as todo (todo.id)}<li>{todo.title}</li>{/each}`;
  const rows = collection(await openStore(), todos);
  for (const title of ['tea', 'milk']) void rows.insert({ title, done: title === 'milk' });
  const List = componentOf(source, 'server', await load('svelte/internal/server'));
  expect(render(List as never, { props: { rows } as never }).body.replaceAll(/<!--.*?-->/g, '')).toBe('<li>tea</li>');
});

test('a Svelte component follows a query until it is destroyed', async () => {
  const runtime = (await load('svelte/internal/client')) as { effect_root(run: () => void): () => void; flush(): void };
  const source = '<script>let { query, show } = $props(); $effect(() => { show($query); });</script>';
  const Component = componentOf(source, 'client', runtime);
  await expectFollows((query, seen) => ({
    stop: runtime.effect_root(() => Component(null, { query, show: (rows: []) => seen.push(titlesOf(rows)) })),
    flush: () => runtime.flush(),
  }));
});

test('a live value is a Svelte store', async () => {
  const store = await openStore();
  const visits: Readable<number> = live(store.counter('visits'));
  const doubled = derived(visits, (count) => 2 * count);
  void store.counter('visits').add(2);
  expect(get(doubled)).toBe(4);
});

test('a Vue ref follows a query until its scope ends', () =>
  expectFollows((query, seen) => {
    const scope = effectScope();
    scope.run(() => {
      const open = useLive(query);
      watchSyncEffect(() => void seen.push(titlesOf(open.value)));
    });
    return { stop: () => scope.stop(), flush: nextTick };
  }));

test("Vue's reactive state leaves the objects of hearsay unwrapped", async () => {
  const store = await openStore();
  await store.spaces.enable({ copies: 1 });
  const rows = collection(store, todos);
  const client = new Client('http://127.0.0.1:1');
  const objects = {
    store,
    space: await store.space('home'),
    session: await store.session(),
    todos,
    rows,
    query: rows.query(),
    filter: oneOf(['tea']),
    write: rows.insert({ title: 'tea' }),
    counter: store.counter('visits'),
    stock: store.stock('seats'),
    watch: store.watch(''),
    history: undoHistory(store),
    files: filesOf(store),
    presence: presence(store, 'room'),
    client,
    remoteRows: collection(client, todos),
    remoteCounter: client.counter('visits'),
  };
  const wrapped = Object.entries(reactive(objects)).filter(([, each]) => isProxy(each));
  expect(wrapped.map(([name]) => name)).toEqual([]);
  const kept = ref({ store, todos }).value as unknown as typeof objects;
  expect(titlesOf(collection(kept.store, kept.todos).query().get())).toBe('tea');
});

test('a Solid signal follows a query until its owner is disposed', async () => {
  // Node resolves 'solid-js' to the server build, which has no reactivity.
  const { createComputed, createRoot, from } = (await load('solid-js/dist/solid.js')) as typeof Solid;
  await expectFollows((query, seen) =>
    createRoot((stop) => {
      const open = from(query, query.get());
      createComputed(() => seen.push(titlesOf(open())));
      return { stop };
    }),
  );
});
