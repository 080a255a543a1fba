/** Undo and redo when a real member refuses some of the writes. */
import 'fake-indexeddb/auto';
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { collection, counter, defineCollection, field, set } from '../../../../src/app/collections/index.ts';
import {
  generateKey,
  issueToken,
  type OpenOptions,
  type ReadingRule,
  type Rule,
  type Store,
} from '../../../../src/index.ts';
import { type UndoOptions, undoHistory } from '../../../../src/app/live/index.ts';
import { GroupCommit } from '../../../../src/runtime/node/group-commit.ts';
import { History } from '../../../../src/core/sync/upload/history.ts';
import { Node } from '../../../../src/runtime/node/node.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const tokenOf = (user: string, quotaBytes?: number): string => issueToken(key, { user, write: [''], quotaBytes });
let pageCount = 0;
const tabs: Store[] = [];

async function openTab(options: OpenOptions): Promise<Store> {
  const tab = await openPage({ name: `refusals ${pageCount}`, ...options });
  later(() => tab.close());
  tabs.push(tab);
  return tab;
}

const inNode = (options: OpenOptions): Promise<Store> => openStore({ storage: 'memory', role: 'leaf', ...options });

const DEVICES = {
  'a leaf in Node': inNode,
  'a named space': (options: OpenOptions) =>
    inNode({
      ...options,
      space: 'team',
      token: issueToken(key, { user: 'ann', spaces: [{ name: 'team', mode: 'write' }] }),
    }),
  'a follower tab': async (options: OpenOptions) => (await openTab(options), openTab(options)),
};
type Device = keyof typeof DEVICES;

/** The member refuses the value 'bad', a counter beyond 100,000, and everything while it is locked. */
async function setUp(device: Device, options: UndoOptions = { groupMs: 0 }, quotaBytes?: number) {
  pageCount++;
  const lock = { isOn: false };
  const validate: Rule = ({ type, newValue }) =>
    !lock.isOn &&
    !(typeof newValue === 'string' && newValue.startsWith('bad')) &&
    !(type === 'counter' && Math.abs(Number(newValue)) > 100_000);
  const { member, proxy } = await openProxied({ key, validate, pace: QUICK, spaces: spacesOption() });
  if (device === 'a named space') await member.spaces.enable({ copies: 1 });
  const store = await DEVICES[device]({ join: [proxy.url], token: tokenOf('ann', quotaBytes) });
  /** The second call waits for what the history writes after the first. */
  const settle = async (): Promise<void> => {
    for (const _ of [1, 2]) await store.synced();
  };
  await settle();
  const history = undoHistory(store, options);
  const refused = async (write: () => unknown): Promise<void> => {
    await settle();
    lock.isOn = true;
    await write();
    await settle();
    lock.isOn = false;
  };
  const offline = async (write: () => unknown): Promise<void> => {
    await settle();
    proxy.cut();
    await write();
    await store.flush();
    proxy.mend();
    await settle();
  };
  return { member, proxy, store, history, settle, refused, offline };
}

/** Makes the leaf drop the unsent values that it has overwritten so far. */
async function overflowHistory(store: Store): Promise<void> {
  const spy = vi.spyOn(History.prototype, 'byteCount', 'get').mockReturnValue(2 ** 30);
  later(() => spy.mockRestore());
  for (const value of [1, 2]) await store.register('filler').set(value);
  spy.mockRestore();
}

const TOO_MUCH = 1_000_000;

const todosNamed = (name: string) =>
  defineCollection(name, { title: field<number>(), votes: counter(), tags: set<number>() }, { isOrdered: true });

/** The data of one story. `pick` is 0 or 1, and `value` is different for each write. */
function dataOf(store: Store, name: string) {
  const rows = collection(store, todosNamed(name));
  const [map, list, count] = [store.map(`${name}:m`), store.list(`${name}:l`), store.counter(`${name}:n`)];
  const setOf = (pick: number) => store.set(`${name}:s`, { wins: pick ? 'on' : 'off' });
  const flagOf = (pick: number) => store.flag(`${name}:f`, { wins: pick ? 'on' : 'off' });
  const writes: Record<string, (pick: number, value: number) => unknown> = {
    setValue: (pick, value) => map.set(`${pick}`, value),
    unsetValue: (pick) => map.delete(`${pick}`),
    addToggle: (pick) => [setOf(pick).add('x'), flagOf(pick).disable()],
    removeToggle: (pick) => [setOf(pick).remove('x'), flagOf(pick).enable()],
    addCount: (pick, value) => count.add(pick ? value : -value),
    resetCount: () => count.reset(),
    insertItem: (pick, value) => list.insert(pick, value),
    setItem: (pick, value) => list.length > pick && list.set(pick, value),
    moveItem: (pick) => list.length > 1 && list.move(pick, pick ? 0 : -1),
    deleteItem: (pick) => list.delete(pick),
    insertRow: (pick, value) =>
      rows.get(`${pick}`) ?? rows.insert({ id: `${pick}`, title: value, votes: 1, tags: [0] }),
    editRow: (pick, value) =>
      rows.get(`${pick}`) && rows.update(`${pick}`, { title: value, tags: [value], votes: { add: 1 } }),
    moveRow: (pick) => rows.move(`${pick}`, { after: null }),
    deleteRow: (pick) => rows.delete(`${pick}`),
  };
  const shown = (): unknown => ({
    mark: store.register(`${name}:mark`).get(),
    map: map.toObject(),
    toggles: [0, 1].flatMap((pick) => [setOf(pick).has('x'), flagOf(pick).get()]),
    count: count.get(),
    list: [...list],
    rows: rows.query().get(),
  });
  /** Every write changes the mark too, so that it is a step. A bad mark gets the batch refused. */
  const write = (what: string, pick: number, value: number, isBad: boolean): unknown =>
    store.batch(() => [
      store.register(`${name}:mark`).set(isBad ? `bad ${value}` : value),
      writes[what]?.(pick, value),
    ]);
  return { names: Object.keys(writes), shown, write };
}

/** A story is about one kind of data, or about all of them, so that its writes meet often. */
function storyFor(store: Store) {
  const { names } = dataOf(store, 'names');
  return fc.constantFrom(/./, /Value|Toggle/, /Count/, /Item/, /Row/).chain((kind) => {
    const write = fc.constantFrom(...names.filter((name) => kind.test(name)));
    const what = fc.oneof({ weight: 3, arbitrary: write }, fc.constantFrom('undo', 'undo', 'redo'));
    const isRefused = fc.constantFrom(false, false, true);
    return fc.array(fc.record({ what, pick: fc.nat(1), isRefused }), { maxLength: 14, size: 'max' });
  });
}

describe.each(Object.keys(DEVICES) as Device[])('on %s', { timeout: 120_000 }, (device) => {
  test('undo and redo pass through exactly the accepted states', async () => {
    const { store, history, settle, refused } = await setUp(device);
    let value = 0;
    const property = fc.asyncProperty(storyFor(store), async (steps) => {
      history.clear();
      const { shown, write } = dataOf(store, `story${++value}`);
      const states = [shown()];
      let at = 0;
      const undoAll = steps.map(() => ({ what: 'undo', pick: 0, isRefused: false }));
      /** A second refusal gives a step up, and leaves a state that was never shown. support/features/undo-model.ts covers that. */
      const refusedOnce = new Set<string>();
      for (const { what, pick, ...step } of [...steps, ...undoAll]) {
        const isRevert = what === 'undo' || what === 'redo';
        const isRefused = !refusedOnce.delete(`${what} ${at}`) && step.isRefused;
        if (isRevert && isRefused) refusedOnce.add(`${what} ${at}`);
        const act = (): unknown => (isRevert ? history[what]() : write(what, pick, ++value, false));
        if (isRefused) await refused(act);
        else await act();
        if (!isRevert) states.splice(at + 1, Infinity, ...(isRefused ? [] : [shown()]));
        if (!isRefused) at = Math.max(0, Math.min(at + (what === 'undo' ? -1 : 1), states.length - 1));
        expect([history.canUndo.get(), history.canRedo.get()]).toEqual([at > 0, at < states.length - 1]);
        expect(shown()).toEqual(states[at]);
        for (const { id } of refusedWrites(store).get()) void refusedWrites(store).dismiss(id);
      }
      await settle();
    });
    await fc.assert(property, { numRuns: runs(15) });
  });

  test('after offline work, undo passes through the states that the accepted writes made', async () => {
    const { member, store, history, settle, offline } = await setUp(device);
    // These writes mean the same whatever the device shows, so the member can be the model.
    const what = fc.constantFrom('setValue', 'addToggle', 'addCount');
    const story = fc.array(fc.record({ what, pick: fc.nat(1), isBad: fc.boolean() }), { maxLength: 12, size: 'max' });
    let value = 0;
    const property = fc.asyncProperty(story, async (given) => {
      history.clear();
      const [data, model] = [dataOf(store, `story${++value}`), dataOf(member, `model${value}`)];
      const steps = given.map((step) => ({ ...step, value: ++value }));
      const states = [model.shown()];
      for (const step of steps.filter(({ isBad }) => !isBad)) {
        await model.write(step.what, step.pick, step.value, false);
        states.push(model.shown());
      }
      await offline(() => steps.map((step) => data.write(step.what, step.pick, step.value, step.isBad)));
      const seen = [data.shown()];
      while (history.undo()) seen.unshift(data.shown());
      expect(seen).toEqual(states);
      await settle();
      expect(data.shown()).toEqual(states[0]);
    });
    await fc.assert(property, { numRuns: runs(8) });
  });

  test('after any writes, undos and redos that members have not validated yet, undoing everything leaves nothing', async () => {
    const { store, history, settle } = await setUp(device);
    let value = 0;
    const property = fc.asyncProperty(storyFor(store), async (steps) => {
      history.clear();
      const { shown, write } = dataOf(store, `story${++value}`);
      const empty = shown();
      // No validation result can arrive within one turn, which saves the wait for a new connection.
      for (const { what, pick, isRefused } of steps)
        void (what === 'undo' || what === 'redo' ? history[what]() : write(what, pick, ++value, isRefused));
      await settle();
      while (history.undo());
      await settle();
      expect(shown()).toEqual(empty);
    });
    await fc.assert(property, { numRuns: runs(25) });
  });

  test.each([
    [['ab', 'bad', 'abc'], 'abc'],
    [['bad', 'ab', 'bad'], 'ab'],
    [['bad', 'bad!'], undefined],
  ])('typing %j is one step if any of it is accepted', async (typed, last) => {
    const { store, history, offline } = await setUp(device, { groupMs: 60_000 });
    const text = store.register('text');
    await text.set('a');
    history.endGroup();
    await offline(() => {
      for (const each of typed) void text.set(each);
      history.endGroup();
      void text.set('other');
    });
    const seen: unknown[] = [];
    while (history.undo()) seen.push(text.get());
    expect(seen).toEqual([...(last === undefined ? [] : [last]), 'a', undefined]);
  });

  test('an undo of an addition that turns out to be refused subtracts nothing', async () => {
    const { store, history, offline } = await setUp(device);
    const [small, large] = [store.counter('small'), store.counter('large')];
    await store.batch(() => [small.add(7), large.add(8)]);
    await offline(() => {
      void store.batch(() => [small.add(5), store.register('note').set('bad')]);
      void history.undo();
      void large.add(TOO_MUCH);
      void history.undo();
    });
    await until(() => small.get() === 7 && !history.canRedo.get());
    await store.synced();
    expect([small.get(), large.get()]).toEqual([7, 8]);
    await history.undo();
    expect([[...store.keys()], history.canUndo.get()]).toEqual([[], false]);
  });

  test('an undo of a delete that turns out to be refused does not double the counters of the row', async () => {
    const { store, history, offline } = await setUp(device);
    const rows = collection(store, todosNamed('todos'));
    await rows.insert({ id: '1', title: 1, votes: 3 });
    await offline(() => [store.batch(() => [rows.delete('1'), store.register('note').set('bad')]), history.undo()]);
    await until(() => rows.get('1')?.votes === 3 && !history.canRedo.get());
    await store.synced();
    expect(rows.get('1')).toMatchObject({ title: 1, votes: 3 });
    await history.undo();
    expect(rows.get('1')).toBeUndefined();
  });

  test('an undo of an insert removes what a refusal brought back of an earlier row with that id', async () => {
    const { store, history, settle } = await setUp(device);
    const { shown, write } = dataOf(store, 'data');
    const empty = shown();
    // The undo is refused too, because it restores the bad mark.
    void [write('insertRow', 0, 1, true), write('editRow', 0, 2, false), history.undo()];
    void [write('deleteRow', 0, 3, false), write('insertRow', 0, 4, false)];
    await settle();
    await history.undo();
    expect(shown()).toEqual({ ...(empty as object), mark: 3 });
  });

  test('an edit can be undone although the undo that had brought its row back was refused', async () => {
    const { store, history, settle } = await setUp(device);
    const { shown, write } = dataOf(store, 'data');
    const empty = shown();
    await write('insertRow', 0, 1, false);
    const inserted = shown();
    void [write('nothing', 0, 2, true), write('deleteRow', 0, 3, false), history.undo(), write('editRow', 0, 4, false)];
    await settle();
    void [history.undo(), history.undo()];
    expect(shown()).toEqual(inserted);
    await history.undo();
    expect(shown()).toEqual(empty);
  });

  // A step with "!" is refused. "nothing" writes only the mark.
  test.each([
    'insert delete insert! edit',
    'insert delete insert! edit delete!',
    'insert edit! nothing delete insert undo insert!',
    'insert edit! delete insert',
    'insert edit! delete insert! delete',
    'insert! edit delete! insert',
    'insert! edit delete! insert edit',
    'insert delete insert! edit edit',
  ])('after "%s" on a row, undoing everything leaves nothing', async (story) => {
    const { store, history, settle } = await setUp(device);
    const { shown, write } = dataOf(store, 'data');
    const empty = shown();
    for (const [n, step] of story.split(' ').entries())
      void (step === 'undo' ? history.undo() : write(`${step.replace('!', '')}Row`, 0, n + 1, step.endsWith('!')));
    await settle();
    while (history.undo());
    await settle();
    expect(shown()).toEqual(empty);
  });

  test.each(['add! add reset undo add! reset', 'add add! reset undo add! reset', 'add add! reset undo undo reset'])(
    'after "%s" on a counter, undoing everything leaves nothing',
    async (story) => {
      const { store, history, settle } = await setUp(device);
      const { shown, write } = dataOf(store, 'data');
      const empty = shown();
      for (const [n, step] of story.split(' ').entries())
        void (step === 'undo' ? history.undo() : write(`${step.replace('!', '')}Count`, 1, 2 ** n, step.endsWith('!')));
      await settle();
      while (history.undo());
      await settle();
      expect(shown()).toEqual(empty);
    },
  );

  // The rule refuses a step with "!". One with "?" builds on a refused one, and is refused without asking the rule.
  test.each([
    ['do! undo?', 0],
    ['do! undo? redo?', 0],
    ['do undo! redo?', 5],
    ['do undo! redo? undo?', 5],
    ['do! undo? reset', -7],
    ['do! undo? reset!', 0],
    ['do! undo? reset! add reset', -7],
  ])(
    '"%s" changes a counter by %i, even if the device restarts before the writes are validated',
    async (story, change) => {
      const steps = story.split(' ');
      const validated = steps.filter((step) => !step.endsWith('?'));
      // Each batch changes the counter once, so its number tells whether it is marked.
      let batchCount = Number.NEGATIVE_INFINITY;
      const validate: Rule = ({ type }) => type !== 'counter' || validated[batchCount++]?.endsWith('!') !== true;
      for (const restarts of [false, true]) {
        pageCount++;
        batchCount = Number.NEGATIVE_INFINITY;
        const { member, proxy } = await openProxied({ key, validate, pace: QUICK, spaces: spacesOption() });
        if (device === 'a named space') await member.spaces.enable({ copies: 1 });
        const place = device === 'a follower tab' ? {} : { storage: undefined, dir: temporaryDir() };
        const options = { ...place, join: [proxy.url], token: tokenOf('ann') };
        let store = await DEVICES[device](options);
        const count = store.counter('n');
        await count.add(7);
        await store.synced();
        const { undo, redo } = undoHistory(store);
        const acts = { undo, redo, do: () => count.add(5), add: () => count.add(1), reset: () => count.reset() };
        proxy.cut();
        batchCount = 0;
        for (const step of steps) await acts[step.replace(/[!?]/, '') as 'do']();
        await store.flush();
        if (restarts) {
          for (const each of [store, ...tabs.splice(0)]) await each.close();
          store = await DEVICES[device](options);
        }
        proxy.mend();
        for (const _ of [1, 2]) await store.synced();
        expect(store.counter('n').get()).toBe(7 + change);
        // No compensating write was written, which a rule could have refused.
        expect(batchCount).toBe(validated.length);
      }
    },
  );

  // The set tells the rule which step it validates, because it is not asked about the overwritten ones.
  test.each([
    ['do! undo', 0],
    ['do! undo redo', 0],
    ['do! undo redo!', 0],
    ['do undo! redo', 5],
    ['do undo! redo undo', 5],
    ['do! undo reset', -7],
    ['do! undo reset!', 0],
    ['do! undo reset! add reset', -7],
  ])('without its upload history, "%s" changes a counter by %i, after a restart', async (story, change) => {
    pageCount++;
    const steps = story.split(' ');
    const validate: ReadingRule = ({ key }, reader) =>
      key !== 'n' || !steps[reader.set('steps').size - 1]?.endsWith('!');
    const { member, proxy } = await openProxied({ key, validate, pace: QUICK, spaces: spacesOption() });
    if (device === 'a named space') await member.spaces.enable({ copies: 1 });
    const place = device === 'a follower tab' ? {} : { storage: undefined, dir: temporaryDir() };
    const options = { ...place, join: [proxy.url], token: tokenOf('ann') };
    const first = await DEVICES[device](options);
    const count = first.counter('n');
    await count.add(7);
    await first.synced();
    const { undo, redo } = undoHistory(first, { prefixes: ['n'] });
    const acts = { undo, redo, do: () => count.add(5), add: () => count.add(1), reset: () => count.reset() };
    proxy.cut();
    for (const [at, step] of steps.entries()) {
      await first.set('steps').add(at);
      await acts[step.replace('!', '') as 'do']();
    }
    await overflowHistory(first);
    for (const each of [first, ...tabs.splice(0)]) await each.close();
    const store = await DEVICES[device](options);
    proxy.mend();
    await store.synced();
    expect(store.counter('n').get()).toBe(7 + change);
  });

  test('without its upload history, an undo does not store the value of a refused batch', async () => {
    const { store, history, offline } = await setUp(device);
    const value = store.register('value');
    await value.set(0);
    await offline(async () => {
      await store.batch(() => [store.register('mark').set('bad'), value.set(1)]);
      await value.set(2);
      await history.undo();
      await overflowHistory(store);
    });
    expect(value.get()).toBe(0);
  });

  test.each([
    ['add undo', 7],
    ['add undo redo undo', 7],
    ['add undo reset', 0],
    ['reset undo', 7],
  ])(
    'without its upload history, "%s" leaves a counter at %i if the first batch is forbidden',
    async (story, value) => {
      const { store, history, offline } = await setUp(device);
      const count = store.counter('n');
      await count.add(7);
      const acts = {
        undo: history.undo,
        redo: history.redo,
        add: () => count.add(TOO_MUCH),
        reset: () => count.reset(),
      };
      const [first, ...rest] = story.split(' ').map((step) => acts[step as 'add']);
      await offline(async () => {
        const spy = vi.spyOn(History.prototype, 'byteCount', 'get').mockReturnValue(2 ** 30);
        later(() => spy.mockRestore());
        await store.batch(() => [first?.(), store.register('mark').set('bad')]);
        for (const act of rest) await act();
      });
      expect([count.get(), store.has('mark')]).toEqual([value, false]);
    },
  );

  test("a member's copy of a value that was overwritten before it had its dot is no other writer", async () => {
    const { store, history, settle } = await setUp(device);
    const { shown, write } = dataOf(store, 'data');
    const empty = shown();
    void [write('insertRow', 1, 1, true), write('insertRow', 0, 2, false), write('insertRow', 1, 3, false)];
    void [history.undo(), history.undo()];
    await settle();
    while (history.undo());
    await settle();
    expect(shown()).toEqual(empty);
  });

  test('an existing row returns after a refused edit, a delete and an insert', async () => {
    const { store, history, settle } = await setUp(device);
    const { shown, write } = dataOf(store, 'data');
    await write('insertRow', 0, 1, false);
    history.clear();
    const existing = shown();
    void [write('editRow', 0, 2, true), write('deleteRow', 0, 3, false), write('insertRow', 0, 4, false)];
    await settle();
    while (history.undo());
    await settle();
    expect(shown()).toEqual(existing);
  });

  const turns = [0, 1_000].map((turnMs) => ({ turnMs, openDevice: DEVICES[device], where: 'there' }));
  if (device === 'a follower tab') turns.push({ turnMs: 1_000, openDevice: openTab, where: 'in the leader tab' });
  test.each(turns)(
    'an undo in the $turnMs ms turn of a refused addition is refused too, $where',
    async ({ turnMs, openDevice }) => {
      pageCount++;
      let isCapped = false;
      // The rule would accept the subtraction, and refuse its compensating write.
      const validate: Rule = ({ type, newValue }) => type !== 'counter' || !isCapped || Number(newValue) < 7;
      const { member, proxy } = await openProxied({ key, validate, pace: QUICK, spaces: spacesOption() });
      if (device === 'a named space') await member.spaces.enable({ copies: 1 });
      const store = await openDevice({ join: [proxy.url], token: tokenOf('ann') });
      const count = store.counter('n');
      await count.add(7);
      await store.synced();
      isCapped = true;
      const { undo } = undoHistory(store);
      // In a long turn, a commit may close right after a write. Here that is the undo, whose dependencies must still be in it.
      const spy = vi
        .spyOn(GroupCommit.prototype, 'afterWrite')
        .mockImplementationOnce(() => {})
        .mockImplementationOnce(function (this: GroupCommit, beginMs) {
          spy.mockRestore();
          const clock = vi.spyOn(performance, 'now').mockReturnValueOnce(beginMs + turnMs);
          if (turnMs > 0) this.afterWrite(beginMs);
          clock.mockRestore();
        });
      later(() => spy.mockRestore());
      void [count.add(5), undo()];
      for (const _ of [1, 2, 3]) await store.synced();
      expect(count.get()).toBe(7);
    },
  );

  // A step with "!" is in a batch that is refused. So is an undo after it, although the rules allow its value.
  // "-" deletes the value.
  test.each([
    ['1! 2 undo', 2],
    ['1 2! 3! 4 undo', 4],
    ['1! 2 undo 3 undo', 3],
    ['1! 2 undo redo', 2],
    ['1! 2 undo 3', 3],
    ['1 2 undo', 1],
    ['-! 2 undo 3 -', undefined],
    ['- 1! 2 undo', 2],
  ])(
    '"%s" leaves the value %s, even if the device restarts before the writes are validated',
    async (story, expected) => {
      pageCount++;
      const validate: Rule = ({ newValue }) => newValue !== 'bad';
      const { member, proxy } = await openProxied({ key, validate, pace: QUICK, spaces: spacesOption() });
      if (device === 'a named space') await member.spaces.enable({ copies: 1 });
      const place = device === 'a follower tab' ? {} : { storage: undefined, dir: temporaryDir() };
      const options = { ...place, join: [proxy.url], token: tokenOf('ann') };
      const first = await DEVICES[device](options);
      const value = first.register('value');
      await value.set(0);
      await first.synced();
      const history = undoHistory(first, { groupMs: 0 });
      proxy.cut();
      for (const step of story.split(' ')) {
        if (step === 'undo' || step === 'redo') await history[step]();
        else
          await first.batch(() => [
            step[0] === '-' ? value.delete() : value.set(Number(step[0])),
            step[1] === '!' && first.register('mark').set('bad'),
          ]);
      }
      for (const each of [first, ...tabs.splice(0)]) await each.close();
      const store = await DEVICES[device](options);
      proxy.mend();
      for (const _ of [1, 2]) await store.synced();
      expect(store.register('value').get()).toBe(expected);
    },
  );

  test('an undo that has restored a refused value is refused, and can be repeated', async () => {
    const { store, history, offline } = await setUp(device);
    const value = store.register('value');
    const refusedSet = (to: number): unknown => store.batch(() => [value.set(to), store.register('mark').set('bad')]);
    await offline(() => [refusedSet(1), value.set(2), history.undo()]);
    expect(value.get()).toBe(2);
    await history.undo();
    expect(value.get()).toBeUndefined();
    await offline(() => [value.set(3), value.set(4), refusedSet(5), value.set(6), history.undo()]);
    const seen = [value.get()];
    while (history.undo()) seen.push(value.get());
    expect(seen).toEqual([6, 4, 3, undefined]);
  });

  test('an undo is refused also after its history has ended, and a later value stays', async () => {
    const { store, history, offline } = await setUp(device);
    const [mine, theirs] = [store.register('mine'), store.register('theirs')];
    const setBoth = (to: number): unknown => [mine.set(to), theirs.set(to)];
    await store.batch(() => setBoth(0));
    await offline(async () => {
      await store.batch(() => [setBoth(1), store.register('mark').set('bad')]);
      await store.batch(() => setBoth(2));
      await history.undo();
      history.close();
      await theirs.set(1);
    });
    expect([mine.get(), theirs.get()]).toEqual([2, 1]);
  });

  test('a refused undo that is repeated does not subtract from a counter that a later undo has removed', async () => {
    const { store, history, settle } = await setUp(device);
    const { shown, write } = dataOf(store, 'data');
    const empty = shown();
    void [write('addCount', 1, 1, true), write('addCount', 1, 2, false), history.undo(), history.undo()];
    await settle();
    while (history.undo());
    expect(shown()).toEqual(empty);
  });

  // A step with "!" is refused, and so is an undo that follows it. The nth step adds 2 ** n.
  test.each([
    ['add reset! reset add undo', [9, 1, 1, 0]],
    ['add! add undo undo add', [18, 2, 0]],
    ['add reset! undo add undo', [9, 1, 0]],
  ])('after "%s", undo passes through %j', async (story, expected) => {
    const { store, history, settle } = await setUp(device);
    const { shown, write } = dataOf(store, 'data');
    const empty = shown();
    for (const [n, step] of story.split(' ').entries())
      void (step === 'undo' ? history.undo() : write(`${step.replace('!', '')}Count`, 1, 2 ** n, step.endsWith('!')));
    await settle();
    const count = store.counter('data:n');
    const seen = [count.get()];
    while (history.undo()) seen.push(count.get());
    await settle();
    expect([seen, shown()]).toEqual([expected, empty]);
  });

  test('an undo of a reset does not restore an addition that was refused', async () => {
    const { store, history, offline } = await setUp(device);
    const count = store.counter('n');
    await count.add(7);
    await offline(() => [count.add(TOO_MUCH), count.reset()]);
    const seen: unknown[] = [];
    while (history.undo()) seen.push(count.get());
    expect(seen).toEqual([7, 0]);
  });
});

describe.each(['first', undefined])("another user's change back to %s is not taken for a compensating write", (old) => {
  test.each(['a write', 'an undo'])('after %s', async (last) => {
    const { member, store, history, settle, offline } = await setUp('a leaf in Node');
    const [own, other] = [store.register('r'), member.register('r')];
    await own.set('earliest');
    await (old === undefined ? own.delete() : own.set(old));
    await offline(() => {
      void store.batch(() => [own.set('draft'), store.register('s').set('bad')]);
      void own.set('second');
    });
    await own.set('draft');
    if (last === 'an undo') await Promise.all([own.set('third'), history.undo()]);
    await settle();
    await (old === undefined ? other.delete() : other.set(old));
    await until(() => own.get() === old);
    while (history.undo()) expect(own.get()).toBe(old);
    expect(own.get()).toBe(old);
  });
});

test('the earlier steps can still be undone if an undo is refused under a new leader tab', async () => {
  const { proxy, store, history, settle } = await setUp('a follower tab');
  const value = store.register('value');
  for (const to of [3, 4]) await value.set(to);
  await settle();
  proxy.cut();
  await store.batch(() => [value.set(5), store.register('mark').set('bad')]);
  await value.set(6);
  await history.undo();
  await store.flush();
  await tabs.at(-2)?.close();
  proxy.mend();
  await settle();
  await until(() => value.get() === 6);
  const seen = [];
  while (history.undo()) seen.push(value.get());
  expect(seen).toEqual([4, 3, undefined]);
});

test('an undo that has removed a counter does not bring back what somebody else has reset', async () => {
  const { member, store, history, settle, offline } = await setUp('a leaf in Node');
  const [own, other] = [store.counter('n'), member.counter('n')];
  await own.add(10);
  await offline(async () => {
    await store.batch(() => [own.reset(), store.register('mark').set('bad')]);
    await own.add(5);
    await history.undo();
    await other.reset();
  });
  await settle();
  // The undo has built on the refused reset, so it is refused too. The other reset has not seen the 5.
  expect([own.get(), other.get()]).toEqual([5, 5]);
});

test('undo writes nothing into a row that somebody else has deleted or inserted again', async () => {
  const { member, store, history, settle } = await setUp('a leaf in Node');
  const todos = todosNamed('todos');
  const [own, other] = [collection(store, todos), collection(member, todos)];
  for (const id of ['1', '2']) await other.insert({ id, title: 1, tags: [7] });
  await until(() => own.get('2') !== undefined);
  await own.update('1', { tags: [] });
  await own.update('2', { votes: { add: 5 } });
  await own.delete('2');
  await settle();
  await other.delete('1');
  await other.insert({ id: '2', title: 2 });
  await until(() => own.get('2')?.title === 2);
  await own.insert({ id: '1', title: 3 });
  while (history.undo());
  expect([store.has('todos/1'), own.get('2')]).toEqual([false, { id: '2', title: 2, votes: 0, tags: [] }]);
});

test('an undo of a delete restores the tag that a refused edit had removed, and none that was added afterwards', async () => {
  const { store, history, offline } = await setUp('a leaf in Node');
  const rows = collection(store, todosNamed('todos'));
  const refusedBatch = (write: () => unknown): unknown =>
    store.batch(() => [write(), store.register('mark').set('bad')]);
  await rows.insert({ id: '1', title: 1, tags: [1, 2] });
  await offline(() => [
    refusedBatch(() => rows.update('1', { tags: [2] })),
    rows.delete('1'),
    refusedBatch(() => rows.insert({ id: '1', title: 2, tags: [1] })),
    rows.update('1', { tags: [3] }),
  ]);
  while (rows.get('1') === undefined && history.undo());
  expect(rows.get('1')).toEqual({ id: '1', title: 1, votes: 0, tags: [1, 2] });
});

// An offline delete has not seen the other user's edit, so its undo wins against that edit.
test.each([
  ['removed the tag', 'later', [2]],
  ['removed the tag', 'offline', [2]],
  ['replaced the row', 'later', [7]],
  ['replaced the row', 'offline', [7]],
])(
  'somebody else has %s: a refused removal of a tag does not affect the undo of a delete made %s',
  async (what, when, tags) => {
    for (const hasRefusal of [false, true]) {
      const { member, store, history, settle, offline } = await setUp('a leaf in Node');
      const todos = todosNamed('todos');
      const [own, other] = [collection(store, todos), collection(member, todos)];
      await other.insert({ id: '1', title: 1, tags: [1, 2] });
      await until(() => own.get('1') !== undefined);
      await offline(async () => {
        if (hasRefusal) await store.batch(() => [own.update('1', { tags: [2] }), store.register('mark').set('bad')]);
        if (what === 'removed the tag') await other.update('1', { tags: [2] });
        else await Promise.all([other.delete('1'), other.insert({ id: '1', title: 2, tags: [7] })]);
        if (when === 'offline') await own.delete('1');
      });
      await member.flag('arrived').enable();
      await until(() => store.has('arrived'));
      await settle();
      if (when === 'later') await own.delete('1');
      history.undo();
      expect([hasRefusal, own.get('1')?.tags]).toEqual([hasRefusal, tags]);
    }
  },
);

describe("undo keeps somebody else's count", () => {
  async function twoUsers() {
    const parts = await setUp('a leaf in Node');
    const todos = todosNamed('todos');
    const [own, other] = [collection(parts.store, todos), collection(parts.member, todos)];
    const asOther = async (write: () => unknown): Promise<void> => {
      await parts.settle();
      await write();
      await until(() => own.get('1')?.votes === other.get('1')?.votes);
    };
    return { ...parts, own, other, asOther };
  }

  test.each([false, true])(
    'in a row that they have inserted again (the delete is part of a batch: %s)',
    async (isBatch) => {
      const { store, history, own, other, asOther } = await twoUsers();
      await asOther(() => other.insert({ id: '1', title: 1 }));
      await own.update('1', { votes: { add: 5 } });
      await store.batch(() => [own.delete('1'), isBatch && store.register('mark').set(1)]);
      await asOther(() => other.insert({ id: '1', title: 2, votes: 8 }));
      while (history.undo());
      expect(own.get('1')).toMatchObject({ title: 2, votes: 8 });
    },
  );

  test('in a row that they have inserted again, even after a later delete of it was undone', async () => {
    const { store, history, own, other, asOther } = await twoUsers();
    await asOther(() => other.insert({ id: '1', title: 1 }));
    await own.update('1', { votes: { add: 5 } });
    await store.batch(() => [own.delete('1'), store.register('mark').set(1)]);
    await asOther(() => other.insert({ id: '1', title: 2, votes: 8 }));
    history.undo();
    await own.delete('1');
    while (history.undo());
    expect(own.get('1')?.votes).toBe(8);
  });

  test.each(['they', 'this user'])('that cancels their count in an earlier row, which %s inserted', async (who) => {
    const { history, own, other, asOther } = await twoUsers();
    if (who === 'they') await asOther(() => other.insert({ id: '1', title: 1, votes: 1 }));
    else {
      await own.insert({ id: '1', title: 1, votes: 1 });
      await asOther(() => other.update('1', { votes: { add: 1 } }));
    }
    await own.delete('1');
    await own.insert({ id: '1', title: 2, votes: who === 'they' ? 0 : 1 });
    await asOther(() => other.update('1', { votes: { add: -1 } }));
    history.undo();
    expect(own.get('1')?.title).toBe(2);
  });

  test('that an undo of a delete has written back', async () => {
    const { history, own, other, asOther } = await twoUsers();
    await own.insert({ id: '1', title: 1, votes: 1 });
    await asOther(() => other.update('1', { votes: { add: 2 } }));
    await own.delete('1');
    while (history.undo());
    expect(own.get('1')?.votes).toBe(3);
  });

  test('that equals the leftover which the insert has replaced', async () => {
    const { store, history, offline, own, other, asOther } = await twoUsers();
    await offline(() => [
      store.batch(() => [own.insert({ id: '1', title: 1 }), store.register('mark').set('bad')]),
      own.update('1', { votes: { add: 2 } }),
    ]);
    await own.insert({ id: '1', title: 2, votes: 1 });
    await asOther(() => other.update('1', { votes: { add: 2 } }));
    history.undo();
    expect(own.get('1')?.title).toBe(2);
  });
});

test("somebody else's refused write leaves this user's steps as they are", async () => {
  const { member, store, history, settle } = await setUp('a leaf in Node');
  await store.batch(() => [store.register('r').set(1), store.counter('n').add(2), store.set('s').add('x')]);
  await settle();
  const other = await openLeaf(member.address, { token: tokenOf('bob') });
  await other.batch(() => [other.register('r').set('bad'), other.counter('n').reset(), other.set('s').clear()]);
  await until(() => other.register('r').get() === 1);
  // The compensating writes arrive no later than this.
  await member.flag('corrected').enable();
  await until(() => store.has('corrected'));
  await settle();
  await history.undo();
  expect([store.register('r').get(), store.counter('n').get(), store.set('s').size]).toEqual([undefined, 0, 0]);
});

test('the history is cleared when the token stops covering the space', async () => {
  const { member } = await setUp('a named space');
  let name = 'team';
  const token = (): string => issueToken(key, { user: 'bob', spaces: [{ name, mode: 'write' }] });
  const store = await openLeaf(member.address, { space: 'team', token });
  const history = undoHistory(store);
  await store.register('plan').set('secret');
  await store.synced();
  name = 'other';
  await store.renewToken();
  await eventually(() => expect(history.canUndo.get()).toBe(false));
});

test('an undo that exceeds the quota stays on the stack, and works once there is room', async () => {
  const { member, store, history, settle } = await setUp('a leaf in Node', { groupMs: 0 }, 1_500);
  const text = 'x'.repeat(1_000);
  await store.register('mine').set(text);
  await store.delete('mine');
  await settle();
  await member.register('theirs').set(text);
  await history.undo();
  await until(() => !history.canRedo.get() && !store.has('mine'));
  await member.delete('theirs');
  await history.undo();
  await settle();
  expect(member.register('mine').get()).toBe(text);
});

test('an undo that the store is too busy for keeps its step, and a refusal needs no further write', async () => {
  const { member, store, history, offline } = await setUp('a leaf in Node');
  await store.counter('n').add(7);
  const write = vi.spyOn(Node.prototype, 'write');
  later(() => write.mockRestore());
  const overloaded = (): never => {
    throw new HearsayError('Overloaded', 'Too many writes are not durable yet.');
  };
  await offline(async () => {
    await store.batch(() => [store.counter('n').add(5), store.register('mark').set('bad')]);
    write.mockImplementationOnce(overloaded);
    expect(history.undo).toThrow('Too many writes');
    await history.undo();
    write.mockImplementation(overloaded);
  });
  expect([store.counter('n').get(), member.counter('n').get()]).toEqual([7, 7]);
});

test.each(['before', 'after'])(
  "an undo %s the validation result does not restore another tab's refused value",
  async (when) => {
    const { store, history, offline, settle } = await setUp('a follower tab');
    const leader = tabs.at(-2) as Store;
    await offline(async () => {
      await leader.batch(() => [leader.register('r').set(1), leader.register('mark').set('bad')]);
      await until(() => store.has('r'));
      await store.register('r').set(2);
      if (when === 'before') await history.undo();
    });
    while (history.undo());
    await settle();
    expect(store.register('r').get()).toBe(2);
  },
);

test.each(['a leaf in Node', 'a follower tab'] as const)(
  'on %s, concurrent undos count once and hide no edit',
  async (device) => {
    const { member, store, history, offline } = await setUp(device);
    const todos = todosNamed('todos');
    const [own, other] = [collection(store, todos), collection(member, todos)];
    await member.batch(() => [
      member.counter('n').add(1),
      ['1', '2'].map((id) => other.insert({ id, title: 1, votes: 5 })),
    ]);
    await until(() => own.get('2') !== undefined);
    await store.counter('n').add(3);
    const theirs = undoHistory(member);
    await offline(async () => {
      await Promise.all([member.counter('n').reset(), history.undo()]);
      await Promise.all([own.delete('1'), other.delete('1'), history.undo(), theirs.undo()]);
      await Promise.all([other.update('2', { title: 2 }), own.update('2', { title: 3 }), history.undo()]);
    });
    expect([member.counter('n').get(), other.get('1')?.votes, other.get('2')?.title]).toEqual([0, 5, 2]);
  },
);
