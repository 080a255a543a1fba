/** A leaf with spaces whose process is killed: after its writes, and at each step of `drop` and `destroy`. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { spaceDirectories } from '../../../../src/platform/storage/lmdb/space-directories.ts';
import { compileChild } from '../../../support/processes/compile-child.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const NAMES = ['team:closed', 'team:dropped', 'team:open'];

/** Yields the directory that each kill leaves: in the first removal of a file, in the second, and so on, and after the action. */
async function* kills(action: 'write' | 'drop' | 'destroy'): AsyncGenerator<string> {
  const script = await compileChild('device-child');
  for (let removal = 1; ; removal++) {
    const dir = temporaryDir();
    const { signal, stdout, stderr } = spawnSync(process.execPath, [script, dir, action, `${removal}`], {
      encoding: 'utf8',
    });
    expect(signal, stderr).toBe('SIGKILL');
    yield dir;
    if (stdout === 'finished') return expect(removal > 1).toBe(action !== 'write');
  }
}

const reopen = (dir: string): Promise<Store> =>
  openStore({ dir, role: 'leaf', user: 'ann', token: () => new Promise(() => {}) });

async function titlesIn(store: Store): Promise<unknown[]> {
  const spaces = await Promise.all(NAMES.map((name) => store.space(name)));
  return spaces.map((space) => space.register('title').get());
}

test('the unsent writes of open and closed spaces are uploaded after a kill', async () => {
  for await (const dir of kills('write')) {
    const key = generateKey();
    const [member] = (await openCluster(1, { key })) as [Store];
    const token = issueToken(key, { user: 'ann', write: ['ann/'], spaces: [{ prefix: 'team:', mode: 'write' }] });
    const leaf = await openStore({ dir, role: 'leaf', token, join: [member.address as string] });
    expect(leaf.status().device?.isSaved).toBe(false);
    await leaf.device.saved();
    expect([member.register('ann/title').get(), ...(await titlesIn(member))]).toEqual(['home', ...NAMES]);
  }
});

test('an interrupted drop leaves all of the space or nothing, and the others stay', { timeout: 180_000 }, async () => {
  const outcomes: boolean[] = [];
  for await (const dir of kills('drop')) {
    await using leaf = await reopen(dir);
    const listed = await leaf.device.list();
    // The space closes while the drop is being committed, so a kill in its first removals may come before that commit.
    const isKept = listed.some(({ name }) => name === 'team:dropped');
    const names = NAMES.filter((name) => isKept || name !== 'team:dropped');
    expect(listed).toMatchObject(names.map((name) => ({ name, unsent: 1 })));
    await until(() => spaceDirectories(dir).length === names.length);
    expect(await titlesIn(leaf)).toEqual(NAMES.map((name) => (names.includes(name) ? name : undefined)));
    outcomes.push(isKept);
  }
  // The last kills are in the removal of the directory, and after the drop.
  expect(outcomes.slice(-2)).toEqual([false, false]);
});

test('an interrupted destroy leaves everything or nothing', { timeout: 300_000 }, async () => {
  const outcomes = new Set<boolean>();
  for await (const dir of kills('destroy')) {
    await using leaf = await reopen(dir);
    const isKept = leaf.register('ann/title').get() === 'home';
    expect(spaceDirectories(dir).length).toBe(isKept ? 3 : 0);
    expect(await titlesIn(leaf)).toEqual(NAMES.map((name) => (isKept ? name : undefined)));
    outcomes.add(isKept);
  }
  expect(outcomes).toContain(false);
});
