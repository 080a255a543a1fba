/** The view behind live values in the tabs of a page, over an IndexedDB in memory. */
import 'fake-indexeddb/auto';
import { afterEach, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open } from '../../../src/browser/open.ts';
import type { OpenOptions, Store } from '../../../src/index.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { sourceOf } from '../../../src/app/live/source.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { afterEachTidy, later, openStore, until } from '../../support/stores.ts';
import { stepsOf, viewOf } from '../../support/features/live-view.ts';
import { startValve, writeWithGap } from '../../support/network/valve.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

let count = 0;

async function twoTabs(options: OpenOptions = {}): Promise<[leader: Store, follower: Store]> {
  const name = `live tabs ${++count}`;
  const tabs = [await open({ ...options, name }), await open({ ...options, name })] as [Store, Store];
  for (const tab of tabs) later(() => tab.close());
  return tabs;
}

const all = (view: ReturnType<typeof viewOf>): unknown[] => [
  view.register('a').get(),
  view.register('b').get(),
  view.counter('n').get(),
];

/** Both tabs have a batch in their stores, but not the message that says that it is whole. */
async function heldBack(splitMin?: number) {
  const member = await openStore({ storage: 'memory', listen: { port: 0 } });
  const valve = await startValve(member);
  const tabs = await twoTabs({ join: [valve.url] });
  const engine = hostOf(tabs[0]).context?.observed?.engine;
  if (engine !== undefined && splitMin !== undefined) engine.counters.splitMin = splitMin;
  await member.batch(() => {
    for (const key of 'ab') member.register(key).set('old');
    member.counter('n').add(10);
  });
  await until(() => tabs.every((tab) => tab.has('a') && sourceOf(tab).isSettled && !sourceOf(tab).isLoading));
  // No wait ends on a busy machine.
  const real = performance.now.bind(performance);
  const fromMs = real();
  vi.spyOn(performance, 'now').mockImplementation(() => fromMs + (real() - fromMs) / 20);
  valve.shutAtComplete();
  await writeWithGap(member, () => {
    for (const key of 'ab') member.register(key).set('new');
    member.counter('n').add(5);
  });
  await until(() => tabs.every((tab) => tab.register('a').get() === 'new'));
  return { tabs, valve };
}

test.each([undefined, 1])('every tab shows a batch in one step (counters split at %s chains)', async (splitMin) => {
  const { tabs, valve } = await heldBack(splitMin);
  const steps = tabs.map((tab) => stepsOf(tab, all));
  for (const tab of tabs) expect([all(viewOf(tab)), sourceOf(tab).isSettled]).toEqual([['old', 'old', 10], false]);
  valve.open();
  await until(() => tabs.every((tab) => sourceOf(tab).isSettled));
  expect(steps).toEqual([[['new', 'new', 15]], [['new', 'new', 15]]]);
});

test.each([0, 1])(
  'tab %i shows its own writes immediately and only once, while a batch is held back',
  async (index) => {
    const { tabs, valve } = await heldBack();
    const tab = tabs[index] as Store;
    const steps = stepsOf(tab, (view) => [...all(view), view.register('c').get()]);
    const write = tab.batch(() => {
      tab.register('a').set('mine');
      tab.register('c').set('mine');
      tab.counter('n').add(1);
    });
    expect(steps).toHaveLength(1);
    await write;
    expect([steps, viewOf(tab).register('c').get()]).toEqual([[['mine', 'old', 11, 'mine']], 'mine']);
    valve.open();
    await until(() => sourceOf(tab).isSettled);
    expect(steps.slice(1)).toEqual([['mine', 'new', 16, 'mine']]);
  },
);

test('each write is one step in its own tab and one in the other', async () => {
  const tabs = await twoTabs();
  const steps = tabs.map((tab) => stepsOf(tab, all));
  const expected: unknown[] = [];
  for (const [i, tab] of [...tabs, ...tabs].entries()) {
    await tab.batch(() => {
      tab.register('a').set(i);
      tab.counter('n').add(1);
    });
    expected.push([i, undefined, i + 1]);
    await until(() => tabs.every((each) => each.register('a').get() === i));
    expect(steps).toEqual([expected, expected]);
  }
});

test.each([0, 1])('a large delete in tab %i is one step in both', async (index) => {
  const tabs = await twoTabs();
  const tab = tabs[index] as Store;
  await tab.batch(() => {
    for (let i = 0; i < 500; i++) tab.set('x').add(i);
  });
  await until(() => tabs.every((each) => each.has('x')));
  const sizes = tabs.map((each) => stepsOf(each, (view) => [...view.set('x').values()].length));
  await tab.delete('x');
  await until(() => tabs.every((each) => !each.has('x')));
  expect(sizes).toEqual([[0], [0]]);
});

test('a write that the leader rejects disappears in a step', async () => {
  const [, follower] = await twoTabs({ interests: ['a'] });
  const steps = stepsOf(follower, (view) => view.register('b').get());
  await expect(follower.register('b').set(1)).rejects.toMatchObject({ code: 'OutsideInterests' });
  expect(steps).toEqual([1, undefined]);
});

test('the view keeps working when its tab becomes the leader', async () => {
  const { tabs, valve } = await heldBack();
  const [leader, follower] = tabs;
  const source = sourceOf(follower);
  const steps = stepsOf(follower, (view) => [...all(view), source.isLoading || source.isSettled]);
  vi.restoreAllMocks();
  await leader.close();
  valve.open();
  await until(() => source.isSettled);
  await follower.register('a').set('mine');
  expect([steps.at(0), steps.at(-1)]).toEqual([
    ['new', 'new', 15, true],
    ['mine', 'new', 15, true],
  ]);
});
