/** `status().leaf.onlyHere` counts the user's unsent writes, in Node and in the tabs of a page. */
import 'fake-indexeddb/auto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { withheldWrites } from '../../../../src/app/accounts/withheld.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { generateKey, open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';

vi.stubGlobal('WebSocket', WebSocket);
vi.stubGlobal('navigator', { locks: new FakeLocks() });

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

async function kept(opening: Promise<Store>): Promise<Store> {
  const store = await opening;
  undo.push(() => store.close());
  return store;
}

const newNode = (options: OpenOptions = {}): Promise<Store> =>
  kept(open({ storage: 'memory', alone: true, listen: { port: 0 }, ...options }));

/** Opens the same leaf each time that it is called. */
type Device = (options?: OpenOptions) => Promise<Store>;

function newDirectory(): string {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-unsent-'));
  undo.push(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

function inNode(): Device {
  const dir = newDirectory();
  return (options) => kept(open({ dir, role: 'leaf', ...options }));
}

let pageCount = 0;
function inPage(): Device {
  const name = `unsent ${++pageCount}`;
  return (options) => kept(openPage({ name, ...options }));
}

function standing(store: Store): unknown[] {
  const { leaf, sync } = store.status();
  return [leaf?.onlyHere, leaf?.savedOn, sync];
}

const SAVED = [0, 1, 'in sync'];

describe.each([
  ['Node', inNode],
  ['a page', inPage],
])('a leaf in %s', (_, newDevice) => {
  test('counts one unsent write as 1 after an offline restart, and as 0 once it is sent', async () => {
    const [dir, device] = [newDirectory(), newDevice()];
    let node = await newNode({ storage: undefined, dir });
    let leaf = await device({ join: [node.address as string] });
    for (let i = 0; i < 10; i++) await leaf.register(`sent ${i}`).set(i);
    await leaf.synced();
    expect(standing(leaf)).toEqual(SAVED);
    await leaf.close();
    await node.close();

    leaf = await device();
    await leaf.register('unsent').set(1);
    await leaf.close();
    leaf = await device();
    expect(standing(leaf)).toEqual([1, 0, 'cut off']);
    await leaf.close();

    node = await newNode({ storage: undefined, dir });
    leaf = await device({ join: [node.address as string] });
    await eventually(() => expect(standing(leaf)).toEqual(SAVED));
    await leaf.close();
    await node.close();
    expect((await device()).status().leaf?.onlyHere).toBe(0);
  });

  test('counts a batch, an overwrite and a large delete as one write each', async () => {
    const device = newDevice();
    let leaf = await device();
    await leaf.batch(() => Array.from({ length: 300 }, (_, i) => leaf.set('s').add(i)));
    for (let i = 0; i < 40; i++) void leaf.register('r').set(i);
    const deleted = leaf.delete('s');
    expect(leaf.status().leaf?.onlyHere).toBe(42);
    await deleted;
    await leaf.close();
    leaf = await device();
    expect(standing(leaf)).toEqual([42, 0, 'cut off']);
    leaf.join((await newNode()).address as string);
    await eventually(() => expect(standing(leaf)).toEqual(SAVED));
  });

  test('stops counting a write that is withheld, and does not send it with a later token', async () => {
    const [node, device] = [await newNode({ key: generateKey() }), newDevice()];
    const as = async (mode: 'read' | 'write', urls = [node.address as string]): Promise<Store> =>
      device({ join: urls, token: await node.createToken({ name: mode, mode }) });
    let leaf = await as('write', []);
    await leaf.register('mine').set(1);
    await leaf.close();

    await node.register('news').set(1);
    leaf = await as('read');
    await leaf.synced();
    expect([leaf.register('news').get(), node.register('mine').get()]).toEqual([1, undefined]);
    await eventually(() => expect(standing(leaf)).toEqual(SAVED));
    await leaf.close();

    leaf = await as('write');
    await eventually(() => expect(standing(leaf)).toEqual(SAVED));
    expect(node.register('mine').get()).toBeUndefined();
    expect(withheldWrites(leaf).get()).toMatchObject([{ key: 'mine', value: 1 }]);
  });
});

test('a read-only leaf keeps its earlier write for the app when its node is replaced by an empty one', async () => {
  const [key, device] = [generateKey(), inNode()];
  const as = async (node: Store, mode: 'read' | 'write'): Promise<Store> =>
    device({ join: [node.address as string], token: await node.createToken({ name: mode, mode }) });
  const first = await newNode({ key });
  const writer = await as(first, 'write');
  await writer.register('mine').set(1);
  await writer.synced();
  await Promise.all([writer.close(), first.close()]);
  const reader = await as(await newNode({ key }), 'read');
  await eventually(() => expect(withheldWrites(reader).get()).toMatchObject([{ key: 'mine', value: 1 }]));
});

test('a store without the record of unsent writes, as earlier versions left it, counts the records that it wrote', async () => {
  const [first, second] = [memoryStorage(), memoryStorage()];
  const before = await kept(open({ storage: first, role: 'leaf' }));
  await before.register('a').set(1);
  await before.register('b').set(1);
  for (const [key, value] of first.range('', '\u0100')) if (key !== 'h\0\0u') second.put(key, value);
  expect(standing(await kept(open({ storage: second, role: 'leaf' })))).toEqual([2, 0, 'cut off']);
});

test('a follower tab counts its write from the call until a node has it', async () => {
  const [node, device] = [await newNode(), inPage()];
  await (await device({ join: [node.address as string] })).synced();
  const follower = await device();
  await eventually(() => expect(standing(follower)).toEqual(SAVED));
  await node.close();
  await eventually(() => expect(follower.status().sync).toBe('cut off'));
  for (let count = 1; count <= 5; count++) {
    const write = follower.counter('n').add(1);
    expect(standing(follower)).toEqual([count, 0, 'cut off']);
    await write;
    expect(standing(follower)).toEqual([count, 0, 'cut off']);
  }
});
