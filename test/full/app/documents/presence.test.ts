/**
 * `hearsay/presence`: participants that join and leave, on one node and on several, and the Yjs awareness that editors
 * use.
 */
import { afterEach, describe, expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { keyPrefix } from '../../../../crdts/encoding/path.ts';
import { fromByteString } from '../../../../crdts/encoding/bytes.ts';
import { presence } from '../../../../src/app/documents/presence.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { type OpenOptions, open, type Store } from '../../../../src/index.ts';

const stores: Store[] = [];
afterEach(async () => {
  vi.useRealTimers();
  await Promise.allSettled(stores.splice(0).map((store) => store.close()));
});

async function openStore(options: Partial<OpenOptions> = {}): Promise<Store> {
  const store = await open({ storage: 'memory', ...options });
  stores.push(store);
  return store;
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise(setImmediate);
}

/** A member, and two apps that know only it. */
async function house() {
  const node = await openStore({ listen: { port: 0 } });
  const join = [node.address as string];
  const apps = [
    await openStore({ role: 'leaf', join }),
    await openStore({ role: 'leaf', join, interests: ['note'] }),
  ] as const;
  await Promise.all(apps.map((store) => store.synced()));
  return { node, ann: apps[0], bob: apps[1] };
}

describe('presence', () => {
  test('is seen by all who hold the key, and is never stored', async () => {
    const { node, ann, bob } = await house();
    const before = node.status().clock;
    const [annHere, bobHere, elsewhere] = [
      presence<string>(ann, 'note'),
      presence<string>(bob, 'note'),
      presence(ann, 'other'),
    ];
    const seen: string[][] = [];
    bobHere.subscribe((others) => seen.push([...others.values()]));
    annHere.set('Ann');
    bobHere.set('Bob');
    await until(() => annHere.others.size === 1 && bobHere.others.size === 1);
    expect([...annHere.others]).toEqual([[bobHere.id, 'Bob']]);
    expect(elsewhere.others.size).toBe(0);
    annHere.clear();
    await until(() => bobHere.others.size === 0);
    expect(seen).toEqual([['Ann'], []]);
    expect(node.status().clock).toBe(before);
    for (const each of [annHere, bobHere, elsewhere]) each.close();
  });

  test('sends only the last of many rapid updates', async () => {
    const { ann, bob } = await house();
    const [annHere, bobHere] = [presence<number>(ann, 'note'), presence<number>(bob, 'note')];
    const seen: number[] = [];
    bobHere.subscribe((others) => seen.push(...others.values()));
    for (let i = 0; i < 1_000; i++) annHere.set(i);
    await until(() => seen.at(-1) === 999);
    expect(seen.length).toBeLessThan(10);
    for (const each of [annHere, bobHere]) each.close();
  });

  test('is seen at once by a late joiner', async () => {
    const store = await openStore();
    vi.useFakeTimers();
    const ann = presence<string>(store, 'note');
    ann.set('Ann');
    const late = presence<string>(store, 'note');
    vi.advanceTimersByTime(100);
    expect([...late.others.values()]).toEqual(['Ann']);
    for (const each of [ann, late]) each.close();
  });

  test('ends when the page is left, and returns when the user navigates back', async () => {
    const store = await openStore();
    const page = new EventTarget();
    vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
    vi.stubGlobal('removeEventListener', page.removeEventListener.bind(page));
    const [ann, bob] = [presence<string>(store, 'note'), presence<string>(store, 'note')];
    ann.set('Ann');
    expect(bob.others.size).toBe(1);
    page.dispatchEvent(new Event('pagehide'));
    expect(bob.others.size).toBe(0);
    page.dispatchEvent(new Event('pageshow'));
    expect(bob.others.size).toBe(1);
    for (const each of [ann, bob]) each.close();
    vi.unstubAllGlobals();
  });

  test('expires without updates, as after a power loss', async () => {
    const store = await openStore();
    vi.useFakeTimers();
    const [here, other] = [presence<string>(store, 'note'), presence<string>(store, 'note')];
    other.set('Ann');
    expect(here.others.size).toBe(1);
    vi.advanceTimersByTime(60_000);
    expect(here.others.size).toBe(1);
    // Nobody says goodbye for it.
    const share = vi.spyOn(store, 'share').mockImplementation(() => {});
    vi.advanceTimersByTime(5_000);
    expect(here.others.size).toBe(1);
    vi.advanceTimersByTime(10_000);
    expect(here.others.size).toBe(0);
    share.mockRestore();
    for (const each of [here, other]) each.close();
  });

  test('keeps a cursor whose tab is hidden and runs no interval timers', async () => {
    const store = await openStore();
    vi.useFakeTimers();
    const intervals = vi.spyOn(globalThis, 'setInterval').mockImplementation(() => 0 as never);
    const hidden = new HearsayProvider(store, 'note', new Y.Doc());
    hidden.awareness.setLocalState({ name: 'Ann' });
    intervals.mockRestore();
    const { awareness } = new HearsayProvider(store, 'note', new Y.Doc());
    // A reader has no state of its own to repeat.
    awareness.setLocalState(null);
    vi.advanceTimersByTime(100);
    const removed: number[] = [];
    awareness.on('change', (change: { removed: number[] }) => removed.push(...change.removed));
    vi.advanceTimersByTime(120_000);
    expect([removed, awareness.getStates().get(hidden.doc.clientID)]).toEqual([[], { name: 'Ann' }]);
    expect(awareness.meta.get(hidden.doc.clientID)?.lastUpdated).toBe(Date.now());
  });

  test('shows a cursor again at once after the back button', async () => {
    const store = await openStore();
    const page = new EventTarget();
    vi.useFakeTimers();
    const { awareness } = new HearsayProvider(store, 'note', new Y.Doc());
    vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
    new HearsayProvider(store, 'note', new Y.Doc()).awareness.setLocalState({ name: 'Ann' });
    vi.unstubAllGlobals();
    vi.advanceTimersByTime(100);
    const sizes = ['pagehide', 'pageshow'].map(
      (type) => page.dispatchEvent(new Event(type)) && awareness.getStates().size,
    );
    expect(sizes).toEqual([1, 2]);
  });

  test('refuses states over a few kilobytes, and invalid values', async () => {
    const store = await openStore();
    const [here, other] = [presence<string>(store, 'note'), presence<string>(store, 'note')];
    expect(() => other.set('x'.repeat(5_000))).toThrow('4096');
    const path = fromByteString(keyPrefix('note'));
    store.share({ path, author: new Uint8Array(8), number: 1, body: Uint8Array.of(255, 1) });
    for (let i = 0; i < 2_000; i++)
      store.share({
        path,
        author: new Uint8Array(new BigUint64Array([BigInt(i)]).buffer),
        number: 1,
        body: Uint8Array.of(1),
      });
    expect(here.others.size).toBe(1_000);
    for (const each of [here, other]) each.close();
  });

  test('survives a listener that throws, and unexpected states from others', async () => {
    const { node, ann, bob } = await house();
    const said = vi.spyOn(console, 'error').mockImplementation(() => {});
    const [annHere, bobHere] = [presence<{ name?: string }>(ann, 'note'), presence<{ name?: string }>(bob, 'note')];
    const names: string[] = [];
    bobHere.subscribe(
      (others) => void names.push(...Array.from(others.values(), ({ name }) => (name as string).toUpperCase())),
    );
    const provider = new HearsayProvider(bob, 'note', new Y.Doc());
    provider.awareness.setLocalStateField('user', 'Bob');
    annHere.set({});
    await until(() => said.mock.calls.length > 0);
    annHere.set({ name: 'Ann' });
    await until(() => names.length > 0);
    expect(names).toEqual(['ANN']);
    for (const store of [node, ann, bob]) expect(store.status().failure).toBeNull();
    said.mockRestore();
  });

  test('ends with the store, and sends nothing after it is closed', async () => {
    const { ann, bob } = await house();
    const [annHere, bobHere, other] = [
      presence<string>(ann, 'note'),
      presence<string>(bob, 'note'),
      presence<string>(ann, 'note'),
    ];
    annHere.set('Ann');
    other.set('Other');
    await until(() => bobHere.others.size === 2);
    other.close();
    other.set('a late mouse');
    await until(() => bobHere.others.size === 1);
    await ann.close();
    await until(() => bobHere.others.size === 0);
    bobHere.close();
  });

  test('works as the awareness of a Yjs document that is reopened', async () => {
    const { ann, bob } = await house();
    const doc = new Y.Doc();
    const other = new HearsayProvider(bob, 'note', new Y.Doc());
    const nameThere = (): unknown => other.awareness.getStates().get(doc.clientID)?.['name'];
    const first = new HearsayProvider(ann, 'note', doc);
    for (let i = 0; i < 20; i++) first.awareness.setLocalStateField('name', `${i}`);
    await until(() => nameThere() === '19');
    first.destroy();
    const second = new HearsayProvider(ann, 'note', doc);
    second.awareness.setLocalStateField('name', 'again');
    await until(() => nameThere() === 'again');
    for (const each of [second, other]) each.destroy();
  });

  test('works as the awareness of a Yjs document', async () => {
    const { ann, bob } = await house();
    const [a, b] = [ann, bob].map((store) => new HearsayProvider(store, 'note', new Y.Doc())) as [
      HearsayProvider,
      HearsayProvider,
    ];
    a.awareness.setLocalStateField('user', { name: 'Ann' });
    b.awareness.setLocalStateField('user', { name: 'Bob' });
    await until(() => a.awareness.getStates().size === 2 && b.awareness.getStates().size === 2);
    await until(() => b.awareness.getStates().get(a.doc.clientID)?.['user'] !== undefined);
    expect(b.awareness.getStates().get(a.doc.clientID)).toEqual({ user: { name: 'Ann' } });
    a.destroy();
    await until(() => b.awareness.getStates().size === 1);
    b.destroy();
  });
});
