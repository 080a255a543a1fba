/** How a member caches the answers of `authorize`, and limits its questions. */
import { afterEach, expect, test, vi } from 'vitest';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import { grantIn } from '../../../../src/core/cluster/space-grants.ts';
import { type Authorization, type AuthorizeRequest, generateKey, issueToken } from '../../../../src/index.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import type { MemberSpaces } from '../../../../src/runtime/spaces/member-spaces.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, until } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const key = generateKey();
const claimsOf = (user: string): Grant => parseToken(issueToken(key, { user })).claims;
const [ANN, BOB] = [claimsOf('ann'), claimsOf('bob')];

/** A member whose app answers when the test tells it to, or at once with `app.always`. */
async function memberWith(authorizeCacheMs?: number) {
  const calls: (AuthorizeRequest & { readonly answer: (right: Authorization) => void })[] = [];
  const app: { always?: Authorization } = {};
  const authorize = (request: AuthorizeRequest): Promise<Authorization> =>
    new Promise((answer) => {
      calls.push({ ...request, answer });
      if ('always' in app) answer(app.always);
    });
  const [store] = await openCluster(1, { key, authorize, authorizeCacheMs, authorizeTimeoutMs: 60_000 });
  const spaces = store?.spaces as MemberSpaces;
  const modeIn = (token: Grant, space: string): Promise<unknown> =>
    spaces.rights.grant(token, space).then(({ mode }) => mode, codeOf);
  return { calls, app, spaces, modeIn };
}

test('concurrent questions are merged, and reauthorize drops only the answers that it names', async () => {
  const { calls, app, spaces, modeIn } = await memberWith();
  app.always = 'write';
  const askAll = (): Promise<unknown> =>
    Promise.all([ANN, BOB, claimsOf('ann')].flatMap((token) => ['a', 'b'].map((space) => modeIn(token, space))));
  const askedAfter = async (call: object): Promise<string[]> => {
    await spaces.reauthorize(call);
    await askAll();
    return calls
      .splice(0)
      .map(({ user, space }) => `${user} ${space}`)
      .toSorted();
  };
  expect(await askedAfter({})).toEqual(['ann a', 'ann b', 'bob a', 'bob b']);
  expect(await askedAfter({ user: 'cem' })).toEqual([]);
  expect(await askedAfter({ user: 'ann' })).toEqual(['ann a', 'ann b']);
  expect(await askedAfter({ space: 'b' })).toEqual(['ann b', 'bob b']);
  expect(await askedAfter({ user: 'bob', space: 'a' })).toEqual(['bob a']);
  expect(await askedAfter({ user: 'bob', space: 'a' })).toEqual(['bob a']);
  expect(await askedAfter({})).toHaveLength(4);
});

test('an answer that a reauthorize has overtaken is not used, also in a batch of very many changes', async () => {
  const { calls, spaces, modeIn } = await memberWith();
  const mode = modeIn(ANN, 'a');
  await until(() => calls.length === 1);
  const { write } = spaces.rights.reauthorize({ user: 'ann' });
  spaces.rights.pathsChanged(null);
  calls[0]?.answer('write');
  await write;
  await until(() => calls.length === 2);
  calls[1]?.answer('read');
  expect(await mode).toBe('read');
});

test('a connection follows the app without reauthorize, once the cached answer is too old', async () => {
  const { calls, app, spaces } = await memberWith(100);
  app.always = 'read';
  const [changed, lost] = [vi.fn<() => void>(), vi.fn<() => void>()];
  const { signal } = new AbortController();
  await spaces.rights.grant(ANN, 'a', { signal, changed });
  await spaces.rights.grant(ANN, 'a', { signal, changed: lost, isGainIgnored: true });
  await until(() => calls.length > 2);
  expect(changed).not.toHaveBeenCalled();
  app.always = 'write';
  await until(() => changed.mock.calls.length > 0);
  expect(lost).not.toHaveBeenCalled();
  app.always = undefined;
  await until(() => lost.mock.calls.length > 0);
  expect(changed).toHaveBeenCalledOnce();
});

test('a user can ask about 1,000 spaces, but cannot flood the app or delay another user', async () => {
  const { calls, app, modeIn } = await memberWith();
  const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  const modes = Array.from({ length: 3_000 }, (_, i) => modeIn(ANN, `team:${i}`));
  now.mockRestore();
  const other = modeIn(BOB, 'a');
  await until(() => calls.length > 8);
  expect(calls.map(({ user }) => user)).toEqual([...Array(8).fill('ann'), 'bob']);
  calls[8]?.answer('read');
  expect(await other).toBe('read');
  app.always = 'write';
  for (const { answer } of calls.slice()) answer('write');
  expect(await Promise.all(modes)).toEqual([...Array(2_000).fill('write'), ...Array(1_000).fill('AuthorizeFailed')]);
});

test('a user whose token lists no space may create 1,000', async () => {
  const { app, spaces } = await memberWith();
  app.always = 'write';
  for (const token of [ANN, parseToken(issueToken(key, { user: 'bob', write: ['bob/'] })).claims])
    expect(await spaces.rights.grant(token, 'a')).toMatchObject({ spacesMax: 1_000 });
});

test('the app is not asked about a space that the token covers, or for a token without a user', async () => {
  const { calls, modeIn } = await memberWith();
  const { claims } = parseToken(issueToken(key, { user: 'ann', spaces: [{ name: 'a', mode: 'read' }] }));
  const listed = { id: '0'.repeat(16), mode: 'write', prefixes: [''], expiresMs: null } as const;
  expect([await modeIn(claims, 'a'), await modeIn(listed, 'a'), await modeIn(ANN, '..')]).toEqual([
    'read',
    'NotPermitted',
    'InvalidSpace',
  ]);
  expect(calls).toEqual([]);
});

test('a right to some keys needs version 4 of the token, and a grant inside a space lists no spaces', () => {
  const spaces = [
    { name: 'a', mode: 'write', keys: ['ann/'] },
    { prefix: '', mode: 'read' },
  ] as const;
  for (const more of [{}, { claims: { role: 'guest' } }]) {
    const { claims, claimBytes } = parseToken(issueToken(key, { user: 'ann', spaces, ...more }));
    expect([claimBytes[0], claims]).toMatchObject([4, { spaces, ...more }]);
    expect(grantIn(claims, 'a')).toMatchObject({ prefixes: [''], writable: ['ann/'] });
    expect(grantIn(claims, 'a')).not.toHaveProperty('spaces');
  }
  expect(parseToken(issueToken(key, { user: 'ann', spacesMax: 7 }))).toMatchObject({
    claimBytes: expect.toSatisfy((bytes: Uint8Array) => bytes[0] === 2),
    claims: { prefixes: [], spacesMax: 7 },
  });
});
