/** The page of app.ts in Svelte. */
import { mount, unmount } from 'svelte';
import { install } from './app.ts';
import Root from './Root.svelte';

install((target, first, openStore) => {
  const root = mount(Root, { target, props: { first, openStore } });
  return { set: root.set, unmount: () => void unmount(root) };
});
