/** Undo and redo of files, and the contents of a file whose delete is refused. */
import 'fake-indexeddb/auto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { SYSTEM } from '../../../../crdts/encoding/path.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { writtenBackIn } from '../../../../src/app/live/written-back.ts';
import { FileContents } from '../../../../src/runtime/files/contents.ts';
import { CHUNK_BYTES, KEEP_MS } from '../../../../src/core/protocol/files.ts';
import { eventually } from '../../../support/eventually.ts';
import { drain } from '../../../support/features/feeds.ts';
import {
  contentsOf,
  digestOf,
  digestOfBlob,
  fileRecordsIn,
  openMember,
  openProxied,
} from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';
import type { AskMember } from '../../../../src/api/access/features.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const key = generateKey();
const pace = { ...QUICK, expiryGraceMs: 1_000 };
const patient = { timeoutMs: 30_000 };
const [ONE, TWO] = [contentsOf(CHUNK_BYTES + 1, 1), contentsOf(CHUNK_BYTES + 2, 2)];
const NAMES = new Map([
  [digestOf(ONE), 'one'],
  [digestOf(TWO), 'two'],
]);
const realNow = Date.now.bind(Date);
let pageCount = 0;

const read = async (store: Store, key = 'a/f'): Promise<string | undefined> =>
  NAMES.get((await digestOfBlob(await filesOf(store).get(key, patient))) ?? '');

const isOnline = (store: Store): boolean => store.status().peers.targets.some(({ state }) => state === 'linked');

/** Resolves once the member has freed a file that was deleted after this call. */
async function swept(member: Store): Promise<void> {
  const before = new Set(fileRecordsIn(member));
  await filesOf(member).put('bait', ONE);
  const bait = fileRecordsIn(member).filter((path) => !before.has(path));
  await filesOf(member).delete('bait');
  await until(() => !fileRecordsIn(member).includes(bait[0] as string));
}

const noticesOf = (store: Store): string[] =>
  refusedActions(store)
    .get()
    .map(({ reason, writes }) => `${writes.map(({ key }) => key).join()}: ${reason}`);
const LOST = 'a/f: Cannot bring back "a/f". Its contents have been freed.';

async function openTab(options: OpenOptions): Promise<Store> {
  const tab = await openPage({ name: `undo ${pageCount}`, ...options });
  later(() => tab.close());
  return tab;
}

const DEVICES = {
  'a leaf in Node': (options: OpenOptions) => openStore({ storage: 'memory', role: 'leaf', ...options }),
  'a leader tab': openTab,
  'a follower tab': async (options: OpenOptions) => (await openTab(options), openTab(options)),
};

async function setUp(device: keyof typeof DEVICES, options: OpenOptions = {}, quotaBytes?: number) {
  pageCount++;
  const { member, proxy } = await openProxied({ key, pace, ...options });
  await filesOf(member).put('a/f', ONE);
  const token = issueToken(key, { user: 'ann', write: ['a/'], quotaBytes, ttlMs: 3 * KEEP_MS });
  const store = await DEVICES[device]({ join: [proxy.url], token });
  await store.synced();
  const files = filesOf(store);
  const settle = async (): Promise<void> => {
    await files.uploaded();
    await store.synced();
  };
  const goOffline = async (): Promise<void> => {
    proxy.cut();
    await until(() => !isOnline(store));
  };
  return { member, proxy, store, files, history: undoHistory(store), settle, goOffline };
}

test.each(Object.keys(DEVICES) as (keyof typeof DEVICES)[])(
  "on %s, the undo of an insert keeps a row that has somebody else's file, and removes one with the user's own",
  async (device) => {
    const { member, store, files, history, settle } = await setUp(device);
    const tasks = collection(store, defineCollection('tasks', { title: '' }).under('a/'));
    const ids = (): string[] =>
      tasks
        .query()
        .get()
        .map(({ id }) => id);
    await tasks.insert({ id: 'shared' });
    await filesOf(member).put('a/tasks/shared/files/1', ONE);
    await tasks.insert({ id: 'own' });
    await files.put('a/tasks/own/files/1', TWO);
    await files.put('a/tasks/later/files/1', TWO);
    await store.register('a/tasks/later/cover').set('red');
    await tasks.insert({ id: 'later' });
    await settle();
    await store.batch(() => [tasks.insert({ id: 'batch' }), store.counter('a/tasks/batch/views').add(2)]);
    while (await history.undo());
    expect(ids()).toEqual(['shared']);
  },
);

test.each(['a leader tab', 'a follower tab'] as const)(
  '%s is not saved until the undo of a file has ended',
  async (device) => {
    const { member, store, files, history } = await setUp(device);
    await files.get('a/f');
    await files.delete('a/f');
    await store.device.saved();
    void history.undo();
    await until(() => store.status().device?.isSaved === true);
    expect(member.has('a/f')).toBe(true);
  },
);

test('keys that were under a row before a step do not keep the row', async () => {
  const { member, store, history, settle } = await setUp('a leaf in Node');
  const definition = defineCollection('tasks', { title: '' }).under('a/');
  const tasks = collection(store, definition);
  await member.register('a/tasks/1/cover').set('red');
  await member.register('a/tasks/2/cover').set('red');
  await collection(member, definition).insert({ id: '1' });
  await filesOf(member).put('a/tasks/1/file', ONE);
  await until(() => store.has('a/tasks/1/file') && tasks.get('1') !== undefined && store.has('a/tasks/2/cover'));
  const seen = async (write: unknown): Promise<unknown[]> => {
    await write;
    await settle();
    return [tasks.get('1') !== undefined, await read(store, 'a/tasks/1/file')];
  };
  expect(await seen(store.batch(() => [tasks.delete('1'), store.delete('a/tasks/1/file')]))).toEqual([
    false,
    undefined,
  ]);
  expect(await seen(history.undo())).toEqual([true, 'one']);
  expect(await seen(history.redo())).toEqual([false, undefined]);

  await tasks.insert({ id: '2' });
  await history.undo();
  expect(tasks.get('2')).toBeUndefined();
});

test.each(['overwritten', 'brought back'])(
  "somebody else's value under a row keeps it, also one that was %s",
  async (kind) => {
    const { member, store, history, settle } = await setUp('a leaf in Node');
    const tasks = collection(store, defineCollection('tasks', { title: '' }).under('a/'));
    const cover = store.register('a/tasks/1/cover');
    await store.batch(() => [tasks.insert({ id: '1' }), kind === 'overwritten' && cover.set('red')]);
    await settle();
    await member.register('a/tasks/1/cover').set('blue');
    await until(() => cover.get() === 'blue');
    if (kind === 'brought back') {
      await store.batch(() => [tasks.delete('1'), cover.delete()]);
      await history.undo();
      await history.redo();
      expect([tasks.get('1'), cover.get()]).toEqual([undefined, undefined]);
      await history.undo();
    }
    await history.undo();
    expect([tasks.get('1')?.id, cover.get()]).toEqual(['1', 'blue']);
  },
);

describe('a row that was deleted with its file, and brought back', () => {
  async function restoredRow() {
    const { member, store, history, settle } = await setUp('a leaf in Node');
    const tasks = collection(store, defineCollection('tasks', { title: '' }).under('a/'));
    const attach = async (key: string, contents: Uint8Array): Promise<void> => {
      await filesOf(member).put(key, contents);
      await eventually(async () => expect(await read(store, key)).toBe(await read(member, key)));
    };
    await tasks.insert({ id: '1' });
    await attach('a/tasks/1/file', ONE);
    await store.batch(() => [tasks.delete('1'), store.delete('a/tasks/1/file')]);
    await settle();
    await history.undo();
    await settle();
    await until(() => member.has('a/tasks/1/file'));
    const state = async () => (await settle(), [tasks.get('1') !== undefined, await read(store, 'a/tasks/1/file')]);
    return { history, attach, state };
  }

  test("outlasts the undo of its insert, because the file is somebody else's", async () => {
    const { history, state } = await restoredRow();
    await history.undo();
    expect(await state()).toEqual([true, 'one']);
  });

  test('goes again in a redo, which leaves the file that somebody else has uploaded in its place', async () => {
    const { history, attach, state } = await restoredRow();
    await attach('a/tasks/1/file', TWO);
    expect([history.redo()?.skipped, await state()]).toEqual([['a/tasks/1/file'], [false, 'two']]);
  });
});

test('a feed names the user who has uploaded a file, or brought it back', async () => {
  const { member, files, history, settle } = await setUp('a leaf in Node');
  await using feed = member.feed('files', { prefix: 'a/new' });
  const nextUser = async (type: string): Promise<unknown> => {
    await settle();
    const changes = await drain(feed, (all) => all.some((change) => change.type === type));
    return changes.flatMap((change) => ('writer' in change ? [change.writer.user] : [])).at(-1);
  };
  await files.put('a/new', TWO);
  expect(await nextUser('set')).toBe('ann');
  await files.delete('a/new');
  expect(await nextUser('delete')).toBe('ann');
  await history.undo();
  expect(await nextUser('set')).toBe('ann');
});

test('on a member, undo and redo pass through every version', async () => {
  const member = await openMember({ pace });
  const [files, history] = [filesOf(member), undoHistory(member, { prefixes: ['a/'] })];
  await files.put('a/f', ONE);
  await files.put('a/f', TWO);
  await files.delete('a/f');
  await swept(member);
  const seen: unknown[] = [];
  for (const step of [history.undo, history.redo]) while (await step()) seen.push(await read(member));
  expect(seen).toEqual(['two', 'one', undefined, 'one', 'two', undefined]);

  vi.spyOn(Date, 'now').mockImplementation(() => realNow() + KEEP_MS + 60_000);
  await eventually(() => expect(fileRecordsIn(member)).toEqual([]));
  await expect(history.undo()).rejects.toMatchObject({ code: 'FileUnavailable', facts: { key: 'a/f', isGone: true } });
  expect(await files.list()).toEqual([]);
});

test('a file returns through a member that did not receive it', async () => {
  const first = await openMember({ pace });
  const second = await openMember({ pace, join: [first.address as string] });
  await filesOf(first).put('a/f', ONE);
  await second.synced();
  const [files, history] = [filesOf(second), undoHistory(second)];
  await files.delete('a/f');
  await swept(first);
  await history.undo();
  await swept(first);
  expect([await read(first), await read(second)]).toEqual(['one', 'one']);
});

describe.each(Object.keys(DEVICES) as (keyof typeof DEVICES)[])('on %s', { timeout: 60_000 }, (device) => {
  test('undo brings back a deleted or replaced file after members would have freed it, also at the quota', async () => {
    const { member, store, files, history, settle } = await setUp(device, {}, 70_000);
    await files.put('a/f', TWO, patient);
    await settle();
    await store.batch(() => [store.register('a/note').set('gone'), store.delete('a/f')]);
    await settle();
    await files.evict('a/f');
    await swept(member);
    const seen: unknown[] = [];
    for (const step of [history.undo, history.redo]) {
      while (await step()) {
        await settle();
        await eventually(async () => expect(await read(member)).toBe(await read(store)));
        seen.push([await read(store), member.has('a/note')]);
      }
    }
    expect(seen).toEqual([
      ['two', false],
      ['one', false],
      ['two', false],
      [undefined, true],
    ]);
  });

  test('an offline delete is undone at once, and an online delete is undone when the connection is back', async () => {
    const { member, proxy, store, files, history, settle, goOffline } = await setUp(device);
    await goOffline();
    void files.delete('a/f');
    await history.undo();
    expect(await files.list()).toHaveLength(1);
    proxy.mend();
    await settle();
    await history.redo();
    await settle();
    await swept(member);
    await goOffline();
    const undone = history.undo();
    proxy.mend();
    await undone;
    await swept(member);
    expect([await read(member), await read(store)]).toEqual(['one', 'one']);
  });

  test('a redo cancels the restoring of a file', async () => {
    const { member, store, files, history, settle } = await setUp(device);
    await files.delete('a/f');
    await Promise.all([history.undo(), history.redo()]);
    await settle();
    expect([member.has('a/f'), await files.list()]).toEqual([false, []]);
    await history.undo();
    expect(await read(store)).toBe('one');
  });

  test("undo leaves somebody else's later file alone", async () => {
    const { member, store, files, history, settle } = await setUp(device);
    await files.delete('a/f');
    await settle();
    await filesOf(member).put('a/f', TWO);
    await until(() => store.has('a/f'));
    expect([history.undo()?.skipped, await read(store)]).toEqual([['a/f'], 'two']);
  });

  test('a file that somebody else has deleted meanwhile is not restored, and a notice says so', async () => {
    const { member, proxy, store, files, history, goOffline } = await setUp(device);
    await goOffline();
    await files.delete('a/f');
    await history.undo();
    await filesOf(member).delete('a/f');
    await swept(member);
    proxy.mend();
    await eventually(async () => expect([await files.list(), await filesOf(member).list()]).toEqual([[], []]));
    await eventually(() => expect(noticesOf(store)).toEqual([LOST]));
  });

  test('a refused delete keeps the contents, and adds no undo step', async () => {
    const validate: OpenOptions['validate'] = ({ newValue }) => newValue !== undefined || 'Files stay.';
    const { member, proxy, store, files, history, settle, goOffline } = await setUp(device, { validate });
    await files.prefetch('a/f', patient);
    await goOffline();
    await files.delete('a/f');
    proxy.mend();
    await until(() => !history.canUndo.get() && store.has('a/f'));
    await settle();
    await swept(member);
    expect([await files.isCached('a/f'), await read(member), await read(store)]).toEqual([
      device !== 'a leaf in Node',
      'one',
      'one',
    ]);
  });
});

describe.each(['Node', 'a page'])('an offline undo in %s, followed by a restart', { timeout: 60_000 }, (place) => {
  test.each([
    ['keeps the file', { isDeletedTwice: false, isCached: false, hasFiles: true }],
    ['notices that the contents are gone', { isDeletedTwice: true, isCached: false, hasFiles: true }],
    ['notices that also if `filesOf` is called later', { isDeletedTwice: true, isCached: false, hasFiles: false }],
    ['uses the contents that the device has', { isDeletedTwice: true, isCached: true, hasFiles: true }],
  ])('%s', async (_, { isDeletedTwice, isCached, hasFiles }) => {
    pageCount++;
    const { member, proxy } = await openProxied({ pace });
    await filesOf(member).put('a/f', ONE);
    const [join, dir] = [[proxy.url], temporaryDir()];
    const open = (): Promise<Store> => (place === 'Node' ? openStore({ dir, role: 'leaf', join }) : openTab({ join }));
    const before = await open();
    await before.synced();
    if (hasFiles) filesOf(before);
    if (isCached) await filesOf(before).prefetch('a/f', patient);
    const history = undoHistory(before);
    proxy.cut();
    await until(() => !isOnline(before));
    await before.delete('a/f');
    await history.undo();
    expect([before.has('a/f'), noticesOf(before)]).toEqual([true, []]);
    await before.close();
    if (isDeletedTwice) await filesOf(member).delete('a/f');
    await swept(member);

    proxy.mend();
    const store = await open();
    const files = filesOf(store);
    await until(() => writtenBackIn(store).length === 0);
    await files.uploaded();
    await store.synced();
    await swept(member);
    const isBack = !isDeletedTwice || (isCached && place === 'a page');
    expect([await read(store), await read(member), noticesOf(store)]).toEqual(
      isBack ? ['one', 'one', []] : [undefined, undefined, [LOST]],
    );
  });
});

test('an offline undo is checked again if the member cannot tell whether the contents are gone', async () => {
  const { member, proxy, store, files, history, goOffline } = await setUp('a leaf in Node');
  await goOffline();
  await files.delete('a/f');
  await history.undo();
  await filesOf(member).delete('a/f');
  await swept(member);
  const { ask } = Object.getOwnPropertyDescriptors(FileContents.prototype);
  let unsureCount = 0;
  vi.spyOn(FileContents.prototype, 'ask').mockImplementation(async function (this: FileContents, ...values) {
    if (values[0].type === 'keep' && ++unsureCount <= 2) return { isGone: false };
    return (ask.value as FileContents['ask']).apply(this, values);
  });
  proxy.mend();
  await eventually(async () => expect([await files.list(), noticesOf(store)]).toEqual([[], [LOST]]));
});

test('a file that an undo has written back without contents is removed, although a rule forbids deletes', async () => {
  let isLocked = false;
  const validate: OpenOptions['validate'] = ({ newValue }) => !isLocked || newValue !== undefined;
  const { member, proxy, store, files, history, goOffline } = await setUp('a leaf in Node', { validate });
  await goOffline();
  await files.delete('a/f');
  await history.undo();
  await filesOf(member).delete('a/f');
  await swept(member);
  const { ask } = Object.getOwnPropertyDescriptors(FileContents.prototype);
  vi.spyOn(FileContents.prototype, 'ask').mockImplementation(function (this: FileContents, ...values) {
    isLocked ||= values[0].type === 'cancel';
    return (ask.value as FileContents['ask']).apply(this, values);
  });
  proxy.mend();
  await until(() => writtenBackIn(store).length === 0);
  expect([await files.list(), noticesOf(store)]).toEqual([[], [LOST]]);
});

test('the rules still validate the removal of any other description', async () => {
  let isLocked = false;
  const { member, store, files, history, goOffline, proxy } = await setUp('a leaf in Node', {
    validate: ({ newValue }) => !isLocked || newValue !== undefined,
  });
  const { file, hash } = (await files.info('a/f'))!;
  await goOffline();
  await files.delete('a/f');
  await history.undo();
  proxy.mend();
  await store.synced();
  await member.register('a/copy').set(member.register('a/f').get()!);
  isLocked = true;
  const asked = vi.spyOn(FileContents.prototype, 'ask');
  await read(store);
  const [contents, asker] = [asked.mock.contexts[0] as FileContents, asked.mock.calls[0]?.[2]];
  const ask: AskMember = (request) => contents.ask(request, undefined, asker);
  for (const id of [
    { key: 'a/f', hash },
    { key: 'a/f', hash: '0'.repeat(64) },
    { key: 'a/copy', hash },
  ])
    await expect(ask({ ...id, file, type: 'cancel', deletes: [file] })).rejects.toMatchObject({ code: 'WriteRefused' });
});

test('an undo that does not fit the quota says so, and can be repeated', async () => {
  const { member, store, files, history, settle } = await setUp('a leaf in Node', {}, 70_000);
  await files.delete('a/f');
  await settle();
  await filesOf(member).put('a/other', TWO);
  await expect(history.undo()).rejects.toMatchObject({ code: 'WriteRefused' });
  expect([history.canUndo.get(), history.canRedo.get()]).toEqual([true, false]);
  await filesOf(member).delete('a/other');
  await history.undo();
  expect(await read(store)).toBe('one');
});

test("contents that are kept for an undo are freed to make room for the user's new files", async () => {
  const { member, files } = await setUp('a leaf in Node', {}, 70_000);
  for (let i = 1; i <= 6; i++) {
    const { file } = await files.put('a/f', contentsOf(60_000, i), patient);
    await until(() => fileRecordsIn(member).filter((path) => path.endsWith('k')).length >= Math.min(i, 2));
    expect((await filesOf(member).info('a/f'))?.file).toBe(file);
  }
});

test("kept contents count towards the user's allowance, whoever uploaded them", async () => {
  const { member, files, settle } = await setUp('a leaf in Node', {}, 70_000);
  const asked = vi.spyOn(FileContents.prototype, 'ask');
  for (let i = 1; i <= 6; i++) {
    const { file } = await filesOf(member).put('a/f', contentsOf(60_000, i));
    await eventually(async () => expect((await files.info('a/f'))?.file).toBe(file));
    await files.delete('a/f');
    await until(() => asked.mock.calls.some(([request]) => request.type === 'keep' && request.file === file));
    await Promise.all([settle(), ...asked.mock.results.map(({ value }) => value)]);
  }
  expect(fileRecordsIn(member).filter((path) => path.startsWith(`${SYSTEM}F`) && path.endsWith('k'))).toHaveLength(3);
});

test('an undo writes no description that a rule forbids, even if the file is still there', async () => {
  const { member, store, files, history } = await setUp('a leaf in Node', { validate: () => 'Files stay.' });
  const before = member.register('a/f').get();
  await Promise.all([files.delete('a/f'), history.undo()]);
  await store.synced();
  expect([member.register('a/f').get(), await read(store)]).toEqual([before, 'one']);
});

test('a member that is cut off from the others does not report contents as gone', async () => {
  const first = await openMember({ pace });
  const second = await openMember({ pace, join: [first.address as string] });
  await second.synced();
  const ask = hostOf(second).context?.features.files?.ask as AskMember;
  const request = { type: 'keep', key: 'a/f', file: 'a'.repeat(32), hash: 'b'.repeat(64) } as const;
  await eventually(async () => expect(await ask(request)).toEqual({ isGone: true }));
  await first.close();
  await eventually(async () => expect(await ask(request)).toEqual({ isGone: false }));
});

describe.each(Object.keys(DEVICES) as (keyof typeof DEVICES)[])(
  'without `filesOf`, on %s',
  { timeout: 60_000 },
  (device) => {
    async function withFiles(...names: string[]) {
      pageCount++;
      const { member, proxy } = await openProxied({ pace });
      for (const name of names) await filesOf(member).put(name, ONE);
      const store = await DEVICES[device]({ join: [proxy.url] });
      await until(() => names.every((name) => store.has(name)));
      const history = undoHistory(store);
      const asked = vi.spyOn(FileContents.prototype, 'ask');
      /** Resolves once the member keeps the contents, and would otherwise have freed them. */
      const deleteLongAgo = async (name: string): Promise<void> => {
        await store.delete(name);
        await store.synced();
        await until(() => asked.mock.calls.some(([request]) => request.type === 'keep'));
        await swept(member);
      };
      const goOffline = async (): Promise<void> => {
        proxy.cut();
        await until(() => !isOnline(store));
      };
      return { member, proxy, store, history, deleteLongAgo, goOffline };
    }

    test('an undo brings a file back long after, and a redo deletes it again', async () => {
      const { member, store, history, deleteLongAgo } = await withFiles('a/f');
      await deleteLongAgo('a/f');
      vi.spyOn(Date, 'now').mockImplementation(() => realNow() + 40_000);
      await history.undo();
      expect([store.has('a/f'), await read(member)]).toEqual([true, 'one']);
      await history.redo();
      await store.synced();
      expect(member.has('a/f')).toBe(false);
    });

    test('an offline undo brings files back, whether or not their delete was sent', async () => {
      const { member, proxy, store, history, deleteLongAgo, goOffline } = await withFiles('sent', 'unsent');
      await deleteLongAgo('sent');
      await goOffline();
      await store.delete('unsent');
      await history.undo();
      expect(store.has('unsent')).toBe(true);
      const undone = history.undo();
      proxy.mend();
      await undone;
      await store.synced();
      expect([await read(member, 'sent'), await read(member, 'unsent')]).toEqual(['one', 'one']);
    });

    test('a later `filesOf` takes over an undo that waits for a member', async () => {
      const { member, proxy, store, history, deleteLongAgo, goOffline } = await withFiles('a/f');
      await deleteLongAgo('a/f');
      await goOffline();
      const undone = history.undo();
      const files = filesOf(store);
      const redone = history.redo();
      proxy.mend();
      await Promise.all([undone, redone]);
      await store.synced();
      expect(member.has('a/f')).toBe(false);
      await history.undo();
      await files.uploaded();
      expect([await read(member), await read(store)]).toEqual(['one', 'one']);
    });
  },
);

describe('in a page', { timeout: 60_000 }, () => {
  test('files that were never uploaded come back, offline and long after', async () => {
    const { member, proxy, store, files, history, settle, goOffline } = await setUp('a leader tab');
    await goOffline();
    await files.put('a/new', ONE);
    await files.put('a/new', TWO);
    await files.delete('a/new');
    vi.spyOn(Date, 'now').mockImplementation(() => realNow() + 30_000);
    proxy.mend();
    await settle();
    await swept(member);
    await goOffline();
    const seen: unknown[] = [];
    for (const step of [history.undo, history.undo, history.undo, history.redo]) {
      await step();
      seen.push(await read(store, 'a/new'));
    }
    expect(seen).toEqual(['two', 'one', undefined, 'one']);
    proxy.mend();
    await settle();
    expect(await read(member, 'a/new')).toBe('one');
  });

  test('a refused replacement leaves the earlier contents, and undo shows them again', async () => {
    const validate: OpenOptions['validate'] = ({ oldValue }) => oldValue === undefined || 'Files stay.';
    const { member, store, files, history, settle } = await setUp('a leader tab', { validate });
    await files.prefetch('a/f', patient);
    await files.put('a/f', TWO);
    await expect(files.uploaded()).rejects.toMatchObject({ code: 'WriteRefused' });
    await swept(member);
    await history.undo();
    await settle();
    expect([await files.isCached('a/f'), await read(store), await read(member)]).toEqual([true, 'one', 'one']);
  });

  test('a file whose contents are gone is not listed, and the undo says so', async () => {
    const { member, files, history, settle } = await setUp('a leader tab');
    await files.delete('a/f');
    await settle();
    await swept(member);
    vi.spyOn(Date, 'now').mockImplementation(() => realNow() + KEEP_MS + 60_000);
    await eventually(() => expect(fileRecordsIn(member)).toEqual([]));
    const counts: number[] = [];
    files.live().subscribe((list) => counts.push(list.length));
    await expect(history.undo()).rejects.toMatchObject({ code: 'FileUnavailable', facts: { isGone: true } });
    expect(counts).toEqual([0]);
  });
});
