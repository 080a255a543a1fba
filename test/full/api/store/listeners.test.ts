/** An app's listener that throws is logged, and stops neither the store nor the other listeners. In pages: e2e/browser/listeners.test.ts. */
import { EventEmitter } from 'node:events';
import { afterEach, describe, expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { presence } from '../../../../src/app/documents/presence.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import type { Store } from '../../../../src/index.ts';
import { live } from '../../../../src/app/live/index.ts';
import { Emitter } from '../../../../src/api/store/emitter.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

// Hooks run in reverse order, and closing a store calls the listeners again.
afterEach(() => void vi.restoreAllMocks());
afterEachTidy();

const BUG = new Error('a bug in the app');
const throwing = (): void => {
  throw BUG;
};

/** Returns a function that counts how often `BUG` was logged. */
function watchReports(): () => number {
  const { mock } = vi.spyOn(console, 'error').mockImplementation(() => {});
  return () => mock.calls.filter((values) => values.includes(BUG)).length;
}

const leafOf = (member: Store): Promise<Store> =>
  openStore({ storage: 'memory', role: 'leaf', join: [member.address as string] });

describe.each([
  ['throws', throwing],
  ['rejects', async (): Promise<void> => throwing()],
])('a listener that %s', (_, broken) => {
  test('on status leaves the store syncing', async () => {
    const reports = watchReports();
    const member = await openStore({ storage: 'memory', listen: { port: 0 } });
    let linkCount = 0;
    member.on('status', broken).on('status', ({ links }) => (linkCount = links.length));
    await (await leafOf(member)).with({ w: 'one' }).register('drink').set('tea');
    await until(() => linkCount === 1 && reports() > 0);
    expect([member.status().state, member.register('drink').get()]).toEqual(['open', 'tea']);
  });

  test('on a live value or a collection is logged at each call', async () => {
    const reports = watchReports();
    const store = await openStore();
    const rows = collection(store, defineCollection('rows', { title: '' }));
    const seen: unknown[] = [];
    const visits = live(store.counter('visits'));
    visits.subscribe(broken);
    visits.subscribe((count) => seen.push(count));
    rows.onChange(broken);
    rows.onChange((changes) => seen.push(changes.length));
    await store.counter('visits').add(5);
    await rows.insert({ title: 'Tea' });
    expect([seen, reports()]).toEqual([[0, 0, 5, 1], 4]);
  });

  test('on presence does not hide a participant', async () => {
    const reports = watchReports();
    const store = await openStore();
    const here = presence(store, 'room');
    const sizes: number[] = [];
    here.subscribe(broken);
    here.subscribe((others) => sizes.push(others.size));
    presence(store, 'room').set('ann');
    await until(() => reports() > 0);
    expect(sizes).toEqual([1]);
  });

  test('as the logger leaves the store syncing', async () => {
    const reports = watchReports();
    const logger = { debug: broken, info: broken, warn: broken, error: broken };
    const member = await openStore({ storage: 'memory', listen: { port: 0 }, logger });
    await (await leafOf(member)).with({ w: 'one' }).register('drink').set('tea');
    expect([member.status().state, reports() > 0]).toEqual(['open', true]);
  });
});

test('an awareness listener that throws does not keep a provider from storing its last change', async () => {
  const reports = watchReports();
  const store = await openStore();
  const provide = (): HearsayProvider => new HearsayProvider(store, 'note', new Y.Doc());
  const [ann, bob] = [provide(), provide()];
  bob.awareness.setLocalState({ name: 'bob' });
  await until(() => ann.awareness.getStates().has(bob.doc.clientID));
  ann.awareness.on('change', throwing);
  ann.doc.getText('text').insert(0, 'Tea');
  ann.destroy();
  expect([provide().doc.getText('text').toJSON(), reports()]).toEqual(['Tea', 2]);
});

test('an emitter reports the first and the last listener of an event, also with `once`', () => {
  const uses: boolean[] = [];
  const emitter = new Emitter<{ tick: [] }>((_, isUsed) => uses.push(isUsed));
  const listener = (): void => {};
  emitter.off('tick', listener);
  emitter.on('tick', listener);
  emitter.once('tick', () => {});
  emitter.off('tick', listener);
  expect(uses).toEqual([true]);
  emitter.emitSafely('tick');
  expect(uses).toEqual([true, false]);
});

test.each([
  'once on emit emit',
  'on once emit emit',
  'once on off emit emit',
  'on once off emit emit',
  'once once on emit off emit',
  'reenter once on emit emit',
])("an emitter calls a listener as often as Node's does: %s", (story) => {
  const play = (emitter: Pick<Emitter<{ tick: [] }>, 'on' | 'once' | 'off'>, emit: () => void): number[] => {
    let count = 0;
    const listener = (): void => void count++;
    return story.split(' ').map((step) => {
      if (step === 'emit') emit();
      else if (step === 'reenter') emitter.once('tick', emit);
      else emitter[step as 'on' | 'once' | 'off']('tick', listener);
      return count;
    });
  };
  const [own, node] = [new Emitter<{ tick: [] }>(), new EventEmitter()];
  expect(play(own, () => own.emitSafely('tick'))).toEqual(play(node, () => node.emit('tick')));
});

test('`once` removes its own registration, so the order of the others stays', () => {
  const emitter = new Emitter<{ tick: [] }>();
  const calls: string[] = [];
  const twice = (): void => void calls.push('twice');
  emitter.once('tick', twice);
  emitter.on('tick', () => calls.push('other'));
  emitter.on('tick', twice);
  for (let i = 0; i < 3; i++) emitter.emitSafely('tick');
  expect(calls.join(' ')).toBe('twice other twice other twice other twice');
});
