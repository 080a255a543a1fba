/** Token functions, users and `destroy` on Node. In pages: test/full/browser/sign-in.test.ts. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { createToken, issueToken } from '../../../../src/platform/auth/issuer.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, open, type OpenOptions, type Store, type TokenFunction } from '../../../../src/index.ts';
import { live, undoHistory } from '../../../../src/app/live/index.ts';
import { checkOptions } from '../../../../src/runtime/options/config.ts';
import type { Node } from '../../../../src/runtime/node/node.ts';
import { SignIn } from '../../../../src/runtime/leaves/sign-in.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { openMember } from '../../../support/features/files.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.useRealTimers());

const key = generateKey();
const tokenOf = (user: string, more: object = {}): string => issueToken(key, { user, write: [`${user}/`], ...more });
const namelessOf = (user: string): string =>
  createToken(key, { mode: 'write', prefixes: [`${user}/`], expiresMs: null }).text();
const idOf = (token: string): string => parseToken(token).claims.id;
const never: TokenFunction = () => new Promise(() => {});

const openLeaf = (options: OpenOptions, member?: Store): Promise<Store> =>
  openStore({
    role: 'leaf',
    ...(options.dir === undefined && { storage: 'memory' }),
    ...(member && { join: [member.address as string] }),
    ...options,
  });

describe('with a member', () => {
  test('a revoked token is replaced, and the new rights apply to keys and files', async () => {
    const member = await openMember({ key });
    await member.register('team/plan').set('x');
    const tokens = [tokenOf('a'), tokenOf('a', { write: ['a/', 'team/'] })];
    let count = 0;
    const leaf = await openLeaf({ token: async () => tokens[count++] as string }, member);
    await leaf.register('a/early').set(1);
    await leaf.synced();
    await filesOf(leaf).put('a/file', new Uint8Array(3));
    expect([member.register('a/early').get(), leaf.has('team/plan'), count]).toEqual([1, false, 1]);
    await member.revokeToken(idOf(tokens[0] as string));
    await until(() => leaf.has('team/plan'));
    await filesOf(leaf).put('team/file', new Uint8Array(3));
    expect(count).toBe(2);
    expect(leaf.status().signIn).toMatchObject({ isNeeded: false, reason: null, tokenId: idOf(tokens[1] as string) });
  });

  test.each(['TokenRevoked', 'TokenExpired', 'WrongKey'])('a string token reports %s once', async (reason) => {
    const member = await openMember({ key: reason === 'WrongKey' ? generateKey() : key });
    const isExpired = reason === 'TokenExpired';
    const token = isExpired ? await member.createToken({ name: 'x', mode: 'write', expiresMs: 1_000 }) : tokenOf('a');
    const leaf = await openLeaf({ token }, member);
    const heard = vi.fn();
    leaf.on('signInNeeded', heard);
    if (reason === 'TokenRevoked') await leaf.synced().then(() => member.revokeToken(idOf(token)));
    await until(() => leaf.status().signIn?.isNeeded === true);
    expect(heard.mock.calls).toEqual([[expect.objectContaining({ isNeeded: true, reason })]]);
  });

  test('a function that repeats the refused token means that the user must sign in', async () => {
    const member = await openMember({ key });
    let token = tokenOf('a');
    await member.revokeToken(idOf(token));
    const leaf = await openLeaf({ token: () => token }, member);
    await until(() => leaf.status().signIn?.isNeeded === true);
    expect(leaf.status().signIn?.reason).toBe('TokenRevoked');
    token = tokenOf('a');
    await leaf.renewToken();
    await leaf.synced();
    expect(leaf.status().signIn).toMatchObject({ isNeeded: false, reason: null });
  });
});

describe('calls of the function', () => {
  const MINUTE_MS = 60_000;

  /** The leaf has no peers, and its only timers that matter are fake. */
  async function openTimed(token: TokenFunction): Promise<Store> {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'] });
    const leaf = await open({ storage: 'memory', role: 'leaf', token });
    later(() => leaf.close());
    return leaf;
  }

  test('a token is renewed five minutes before it expires', async () => {
    const fetchToken = vi.fn(() => tokenOf('a'));
    await openTimed(fetchToken);
    expect(fetchToken).toHaveBeenCalledTimes(0);
    await vi.advanceTimersByTimeAsync(54 * MINUTE_MS);
    expect(fetchToken).toHaveBeenCalledTimes(1);
    await vi.advanceTimersByTimeAsync(2 * MINUTE_MS);
    expect(fetchToken).toHaveBeenCalledTimes(2);
  });

  test.each<[string, () => unknown]>([
    ['hangs', never],
    ['rejects', () => Promise.reject(new Error('offline'))],
    ['throws', () => JSON.parse('{')],
    ['returns undefined', () => undefined],
    ['returns an object', () => ({ token: 'x' })],
    ['returns other text', () => '<html>'],
  ])('one that %s is retried with backoff, until the store closes', async (_, act) => {
    const fetchToken = vi.fn(act as TokenFunction);
    const leaf = await openTimed(fetchToken);
    await vi.advanceTimersByTimeAsync(10 * MINUTE_MS);
    const count = fetchToken.mock.calls.length;
    expect(count).toBeGreaterThan(5);
    expect(count).toBeLessThan(28);
    expect(leaf.status().signIn).toMatchObject({ isNeeded: false, reason: 'RenewalFailed', tokenId: null });
    await leaf.register('k').set(1);
    await leaf.close();
    await vi.advanceTimersByTimeAsync(10 * MINUTE_MS);
    expect(fetchToken).toHaveBeenCalledTimes(count);
  });

  test('one that returns the same token is retried with backoff as the token expires', async () => {
    const token = tokenOf('a', { ttlMs: MINUTE_MS });
    const fetchToken = vi.fn(() => token);
    await openTimed(fetchToken);
    await vi.advanceTimersByTimeAsync(10 * MINUTE_MS);
    expect(fetchToken.mock.calls.length).toBeLessThan(28);
  });

  test('one whose new tokens are all refused is retried with backoff', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'] });
    const token = vi.fn(() => tokenOf('a'));
    const signIn = new SignIn(checkOptions({ storage: 'memory', role: 'leaf', token }), memoryStorage());
    const dial = signIn.dialling(() => (_url, _opened, failed) => {
      const timer = setTimeout(() => failed(new HearsayError('WrongKey', 'refused')));
      return { cancel: () => clearTimeout(timer) };
    });
    const node = { keep() {}, flushUnlessStalled() {} } as unknown as Node;
    await signIn.start(node, { renewing() {}, changed() {}, redial: () => dial?.('', vi.fn(), vi.fn()) });
    await vi.advanceTimersByTimeAsync(10 * MINUTE_MS);
    signIn.stop();
    expect(token.mock.calls.length).toBeGreaterThan(5);
    expect(token.mock.calls.length).toBeLessThan(28);
  });

  test.each([
    [false, null],
    [true, 'SignedOut'],
  ])('after null with navigator.onLine %s, the event online leads to the reason %s', async (onLine, reason) => {
    const page = new EventTarget();
    vi.stubGlobal('navigator', { onLine }).stubGlobal('addEventListener', page.addEventListener.bind(page));
    later(() => vi.unstubAllGlobals());
    const leaf = await openTimed(vi.fn<TokenFunction>(() => tokenOf('a')).mockReturnValueOnce(null));
    await vi.advanceTimersByTimeAsync(MINUTE_MS);
    page.dispatchEvent(new Event('online'));
    await vi.advanceTimersByTimeAsync(MINUTE_MS);
    expect(leaf.status().signIn).toMatchObject({ reason, user: onLine ? null : 'a' });
  });

  test.each(['offline call online null', 'call offline null online', 'call offline online null'])(
    'it is called again after: %s',
    async (steps) => {
      const [page, navigator] = [new EventTarget(), { onLine: steps.startsWith('call') }];
      vi.stubGlobal('navigator', navigator).stubGlobal('addEventListener', page.addEventListener.bind(page));
      later(() => vi.unstubAllGlobals());
      let answer: (token: null) => void;
      const result = new Promise<null>((resolve) => (answer = resolve));
      const leaf = await openTimed(vi.fn<TokenFunction>(() => tokenOf('a')).mockReturnValueOnce(result));
      for (const step of steps.split(' ')) {
        if (step === 'null') answer!(null);
        else if (step !== 'call') {
          navigator.onLine = step === 'online';
          page.dispatchEvent(new Event(step));
        }
        await vi.advanceTimersByTimeAsync(2_000);
      }
      expect(leaf.status().signIn).toMatchObject({ reason: null, user: 'a' });
    },
  );

  test.each([
    ['SignedOut', null],
    ['UserMismatch', tokenOf('b')],
  ])('after %s it is not called until renewToken', async (reason, result) => {
    const first = tokenOf('a');
    const fetchToken = vi.fn<TokenFunction>(() => tokenOf('a')).mockReturnValueOnce(first);
    const leaf = await openTimed(fetchToken.mockReturnValueOnce(result));
    const heard = vi.fn();
    leaf.on('signInNeeded', heard);
    await vi.advanceTimersByTimeAsync(120 * MINUTE_MS);
    expect(heard.mock.calls).toEqual([[expect.objectContaining({ reason, user: 'a', tokenId: idOf(first) })]]);
    expect(fetchToken).toHaveBeenCalledTimes(2);
    await leaf.renewToken();
    await vi.advanceTimersByTimeAsync(1);
    expect(fetchToken).toHaveBeenCalledTimes(3);
    expect(leaf.status().signIn).toMatchObject({ isNeeded: false, reason: null });
  });
});

test('a listener that is added after open hears that the user is signed out', async () => {
  const token = vi.fn(() => null);
  const leaf = await openLeaf({ dir: temporaryDir(), token, user: 'a' });
  expect(token).toHaveBeenCalledTimes(0);
  expect(await new Promise((resolve) => leaf.once('signInNeeded', resolve))).toMatchObject({ reason: 'SignedOut' });
});

test('a store keeps the claims and the user of its token, but not the token', async () => {
  const dir = temporaryDir();
  const token = tokenOf('a');
  const first = await openLeaf({ dir, user: 'a', token: () => token });
  await until(() => first.status().signIn?.tokenId !== null);
  await first.close();
  const stored = Buffer.concat(readdirSync(dir).map((name) => readFileSync(join(dir, name))));
  const secret = Buffer.from(token.slice(4), 'base64url').subarray(-32);
  expect([stored.includes(token), stored.includes(secret), stored.includes(idOf(token))]).toEqual([false, false, true]);
  expect(await findingsInDir(dir)).toEqual([]);

  const nameless = namelessOf('a');
  for (const options of [
    { token: tokenOf('b') },
    { token: nameless },
    { token: never, user: 'b' },
    { token, user: 'b' },
  ])
    await expect(openLeaf({ dir, ...options })).rejects.toMatchObject({ code: 'UserMismatch' });
  await (await openLeaf({ dir, token: nameless, user: 'a' })).close();
  const offline = await openLeaf({ dir, token: never, user: 'a' });
  await offline.register('a/k').set(1);
  expect(codeThrown(() => offline.register('b/k').set(1))).toBe('OutsideInterests');
});

test("without a token or user, a user's store can only be destroyed", async () => {
  const dir = temporaryDir();
  const first = await openLeaf({ dir, token: tokenOf('a') });
  await first.register('a/diary').set('private');
  await first.close();
  await expect(openLeaf({ dir, listen: { port: 0 } })).rejects.toMatchObject({ code: 'UserMismatch' });
  const store = await openLeaf({ dir });
  const uses = [() => [...store.keys()], () => live(store, 'a/'), () => store.on('destroyed', () => {}).space('x')];
  for (const use of uses) expect(codeThrown(use)).toBe('UserMismatch');
  await expect(store.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
  await store.destroy({ isForced: true });
  expect(readdirSync(dir)).toEqual([]);
});

test('a store without a user does not show what the next token does not cover', async () => {
  const dir = temporaryDir();
  const first = await openLeaf({ dir, token: namelessOf('a') });
  await first.register('a/diary').set('private');
  await first.close();
  const second = await openLeaf({ dir, token: namelessOf('b') });
  expect([...second.keys()]).toEqual([]);
});

describe('destroy', () => {
  test("removes the store's files and no others, and live values read as empty", async () => {
    const member = await openMember({ key });
    const dir = temporaryDir();
    writeFileSync(join(dir, 'notes.txt'), 'mine');
    const leaf = await openLeaf({ dir, token: tokenOf('a') }, member);
    const history = undoHistory(leaf);
    const [followed, unfollowed] = [live(leaf.register('a/k')), live(leaf, 'a/')];
    const seen: unknown[] = [];
    followed.subscribe((value) => seen.push(value));
    leaf.on('destroyed', () => seen.push(readdirSync(dir)));
    await leaf.register('a/k').set(1);
    await leaf.list('a/list').push('x');
    await leaf.synced();
    await until(() => leaf.status().leaf?.onlyHere === 0);
    expect([unfollowed.get().length, history.canUndo.get(), leaf.list('a/list').length]).toEqual([2, true, 1]);
    await leaf.destroy();
    expect(seen).toEqual([undefined, 1, undefined, ['notes.txt']]);
    expect([unfollowed.get(), history.canUndo.get(), [...leaf.keys()]]).toEqual([[], false, []]);
    expect(leaf.list('a/list').length).toBe(0);
    expect(codeThrown(() => leaf.register('a/k').set(2))).toBe('StorageClosed');
    expect(member.register('a/k').get()).toBe(1);

    const next = await openLeaf({ dir, token: tokenOf('b') });
    await leaf.destroy();
    expect([[...next.keys()], readdirSync(dir).includes('data.mdb')]).toEqual([[], true]);
  });

  test('refuses while a write is unsent, unless forced', async () => {
    const leaf = await openLeaf({ token: never });
    void leaf.register('k').set(1);
    await expect(leaf.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
    await leaf.register('k').set(2);
    await leaf.destroy({ isForced: true });
    expect([leaf.has('k'), leaf.status().state]).toEqual([false, 'closed']);
  });

  test('refuses while a write from before the first token is withheld', async () => {
    const member = await openMember({ key });
    const leaf = await openLeaf({ token: () => tokenOf('a') }, member);
    void leaf.register('other').set(1);
    await leaf.synced();
    await until(() => leaf.status().leaf?.onlyHere === 0);
    await expect(leaf.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
  });

  test('is refused for a member, a storage of the app and a closed store', async () => {
    for (const store of [await openStore(), await openLeaf({ storage: memoryStorage() })])
      await expect(store.destroy({ isForced: true })).rejects.toMatchObject({ code: 'InvalidOption' });
    const leaf = await openLeaf({});
    await leaf.close();
    await expect(leaf.destroy()).rejects.toMatchObject({ code: 'StorageClosed' });
  });
});
