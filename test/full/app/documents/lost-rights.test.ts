/** An open document while its user loses and regains a right, with Yjs and Automerge. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { withheldWrites } from '../../../../src/app/accounts/index.ts';
import { refusalsAt } from '../../../../src/app/documents/refused-edits.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type Space, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';
import { startDeadEnd } from '../../../support/network/valve.ts';
import { type Editor, LIBRARIES, outcomeOf, type } from '../../../support/features/editors.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

type Right = 'write' | 'read' | 'none';

const key = generateKey();
const REASON = 'The right to edit the document was lost.';
let pageCount = 0;

function tokenOf(right: Right): string {
  const spaces = right === 'none' ? [] : [{ prefix: 'team:', mode: right }];
  const [write, read] = [right === 'write' ? ['note'] : [], right === 'read' ? ['note'] : []];
  return issueToken(key, { user: 'ann', write: ['ann/', ...write], read, spaces });
}

function rightIn(space: Space | Store): Right {
  const { read, write } = space.status().signIn ?? {};
  const covers = (prefixes: readonly string[] | null = []): boolean =>
    prefixes === null || prefixes.some((prefix) => 'note'.startsWith(prefix));
  if (covers(write)) return 'write';
  return covers(read) ? 'read' : 'none';
}

async function dismissAll(space: Space | Store): Promise<void> {
  const withheld = withheldWrites(space);
  await Promise.all(withheld.get().map(({ id }) => withheld.dismiss(id)));
}

describe.each([
  ['yjs', 'a leaf', 'default'],
  ['yjs', 'a leaf', 'team:1'],
  ['yjs', 'the leader tab', 'team:1'],
  ['yjs', 'a follower tab', 'team:1'],
  ['automerge', 'a leaf', 'team:1'],
  ['automerge', 'a follower tab', 'default'],
] as const)('%s in %s, in the space %s', (kind, where, name) => {
  const open = (space: Space | Store): Editor => LIBRARIES[kind].open(space);
  const { refusedPassages, refusedText } = LIBRARIES[kind];
  const spaceOf = async (store: Store): Promise<Space | Store> => (name === 'default' ? store : store.space(name));

  async function setUp() {
    const [member] = (await openCluster(1, { key, addresses: [await startDeadEnd()] })) as [Store];
    const proxy = await startProxy(Number(new URL(member.address as string).port));
    later(() => proxy.close());
    let token = tokenOf('write');
    const options = { join: [proxy.url], user: 'ann', token: () => token };
    const page = `document rights ${++pageCount}`;
    const newTab = async (): Promise<Store> => {
      const tab = await openPage({ name: page, ...options });
      later(() => tab.close());
      return tab;
    };
    if (where === 'a follower tab') await newTab();
    const store = await (where === 'a leaf' ? openStore({ storage: 'memory', role: 'leaf', ...options }) : newTab());
    const other = open(await spaceOf(member));
    await type(other, 'base');
    const space = await spaceOf(store);
    const editor = open(space);
    await until(() => editor.text === 'base');
    /** Changes the right, and then goes online. */
    const grant = async (right: Right): Promise<void> => {
      token = tokenOf(right);
      await store.renewToken();
      await until(() => rightIn(store) === right);
      proxy.mend();
      await until(() => rightIn(space) === right);
    };
    return { member, proxy, store, space, editor, other, grant };
  }

  test.each(['read', 'none'] as const)('an edit that the right %s withholds stops the editor', async (right) => {
    const { proxy, store, space, editor, other, grant } = await setUp();
    proxy.cut();
    await type(editor, ' offline');
    await grant(right);
    await eventually(() => expect(editor.told).toEqual([REASON, 'WriteRefused']));
    expect(await type(editor, ' more')).toBe('WriteRefused');
    if (right === 'read') await eventually(() => expect(refusedText(space)).toBe('base offline more'));
    else expect(refusedText(space) ?? '').toBe('');
    await dismissAll(space);
    await grant('write');
    expect(await type(editor, ' later')).toBe('WriteRefused');
    await eventually(() => expect(refusedText(space)).toBe('base offline more later'));
    expect(await outcomeOf(store.device.saved())).toBe('WritesUnsent');

    const reopened = open(space);
    await eventually(() => expect(reopened.text).toBe('base'));
    await reopened.retry();
    await eventually(() => expect(other.text).toBe('base offline more later'));
    expect([other.isStuck, reopened.told]).toEqual([false, []]);
  });

  test.each(['read', 'none'] as const)('typing with the right %s is unsaved until the right returns', async (right) => {
    const { store, space, editor, other, grant } = await setUp();
    await grant(right);
    const typed = type(editor, ' one');
    expect(await outcomeOf(store.device.saved())).toBe('WritesUnsent');
    expect([await typed, await type(editor, ' two')]).not.toContain('ok');
    await eventually(() => expect(store.status().device).toMatchObject({ isSaved: false, withheld: 1 }));
    await until(() => withheldWrites(space).get().length === 1);
    expect(await outcomeOf(store.destroy())).toBe('WritesUnsent');
    if (right === 'read') await eventually(() => expect(refusedText(space)).toBe('base one two'));
    else expect(Buffer.from(withheldWrites(space).get()[0]?.value as Uint8Array).includes('base')).toBe(false);
    await grant('write');
    expect(await type(editor, ' three')).toBe('ok');
    await store.device.saved();
    await until(() => other.text === 'base one two three');
  });

  test('unsent text stays readable without the right to read, and that of others does not', async () => {
    const { proxy, space, editor, grant } = await setUp();
    proxy.cut();
    await type(editor, ' tea 🍵 nd milk');
    editor.close();
    const second = open(space);
    await until(() => second.text.endsWith('milk'));
    await second.splice('base tea 🍵 '.length, 0, 'a');
    await second.splice(second.text.length - 'milk'.length, 'milk'.length, 'rice');
    for (const word of ['list ', 'My ']) await second.splice(0, 0, word);
    second.close();
    await grant('none');
    await eventually(() => expect(refusedPassages(space).sort()).toEqual([' tea 🍵 and rice', 'My list ']));
    await dismissAll(space);
    await eventually(() => expect(refusedPassages(space)).toEqual([]));
  });

  test('a lost right is no delete, but a delete in the meantime is reported when the right returns', async () => {
    const { member, space, editor, other, grant } = await setUp();
    /** The clock is virtual. An editor compares its document with the store within 1.5 s. */
    const compared = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 2_000));
    await type(editor, ' sent');
    await space.synced();
    await grant('none');
    await until(() => !space.has('note'));
    await compared();
    await type(other, ' more');
    await grant('write');
    await eventually(() => expect(editor.text).toBe(other.text));
    await compared();
    expect(editor.told).toEqual([]);
    await grant('none');
    other.close();
    await (await spaceOf(member)).delete('note');
    await grant('write');
    await eventually(() => expect(editor.told).toEqual(['deleted']));
  });

  test.runIf(where === 'a leaf')('an editor stops even if the app dismisses the edit before it notices', async () => {
    const { proxy, space, editor, grant } = await setUp();
    // As in a frozen tab, the editor learns nothing until the edit is dismissed.
    const refusals = refusalsAt(space);
    const frozen = vi.spyOn(refusals, 'lastWithheld', 'get').mockReturnValue(refusals.lastWithheld);
    proxy.cut();
    await type(editor, ' offline');
    await grant('read');
    await until(() => withheldWrites(space).get()[0]?.isFinal === true);
    await dismissAll(space);
    frozen.mockRestore();
    expect(await type(editor, '')).toBe('WriteRefused');
  });

  test.runIf(name !== 'default')('typing in a deleted space is unsaved until it is dismissed', async () => {
    const { member, store, space, editor } = await setUp();
    await member.spaces.delete(name);
    await until(() => space.status().local?.state === 'deleted');
    expect(await type(editor, ' late')).not.toBe('ok');
    expect([await outcomeOf(store.device.saved()), await outcomeOf(store.destroy())]).toEqual([
      'WritesUnsent',
      'WritesUnsent',
    ]);
    await until(() => withheldWrites(space).get().length === 1);
    await dismissAll(space);
    editor.close();
    await store.device.saved();
  });
});
