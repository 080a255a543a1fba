/** A Vue page that hydrates a server's HTML. The code of its list arrives after the store has opened and was written to. */
import { open } from 'hearsay';
import { createSSRApp, defineAsyncComponent, defineComponent, h } from 'vue';
import { renderToString } from 'vue/server-renderer';
import { liveIsHandedOver } from '../../../src/app/binding/hand-over.ts';
import { collection } from '../../../src/app/collections/index.ts';
import { StoreProvider, useIsOpen, useQuery } from '../../../src/app/vue/index.ts';
import type { Store } from '../../../src/index.ts';
import { tasks } from './tasks.ts';

const serverRows = [{ id: 'b', title: 'Bread', done: true, amount: 1, size: 'small' }];

const List = defineComponent(() => {
  const [rows, isOpen] = [useQuery(tasks, { orderBy: 'title', serverRows }), useIsOpen()];
  const items = () => rows.value.map(({ id, title, done }) => h('li', { key: id, class: { done } }, title));
  return () => h('ul', { class: isOpen.value ? 'open' : 'waiting' }, items());
});

function appOf(store: () => Promise<Store>, arrival: Promise<unknown>) {
  const Late = defineAsyncComponent(() => arrival.then(() => List));
  return createSSRApp(() => h(StoreProvider, { store, rendersEarly: true }, () => h(Late)));
}

async function hydrate(): Promise<void> {
  const target = document.body.appendChild(document.createElement('main'));
  const opening = open({ name: 'late' }) as unknown as Promise<Store>;
  target.innerHTML = await renderToString(appOf(() => opening, Promise.resolve()));
  const rows = collection(await opening, tasks);
  // As a list that has hydrated in time does. The first write then ends the use of the server's rows.
  liveIsHandedOver(await opening, tasks).subscribe(() => {});
  for (const row of [...serverRows, { title: 'Apples' }]) await rows.insert(row);
  let arrive: () => void;
  const arrival = new Promise<void>((resolve) => (arrive = resolve));
  // The provider has the store a few microtasks after it has asked for it.
  appOf(() => (setTimeout(() => arrive()), opening), arrival).mount(target);
}

void hydrate();
