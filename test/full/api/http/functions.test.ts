/** Server functions: who may call them, what they get, and what the caller learns. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, HearsayError, issueToken, open, type ServerFunctions } from '../../../../src/index.ts';
import { afterEachTidy, codeOf, openStore } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();

async function memberWith(functions: ServerFunctions) {
  const store = await openStore({ storage: 'memory', key, listen: { port: 0 }, functions });
  const clientOf = (token?: string): Client => new Client(store.address as string, { token });
  return { store, clientOf, ann: clientOf(issueToken(key, { user: 'ann', claims: { plan: 'free' } })) };
}

test("a function gets the token's user and the input, and values keep their types", async () => {
  const { ann } = await memberWith({ echo: ({ user, claims, input }) => ({ user, claims, input }), none() {} });
  const input = { user: 'bob', at: new Date(0), big: 2n ** 60n, $odd: [null] };
  expect(await ann.call('echo', input)).toEqual({ user: 'ann', claims: { plan: 'free' }, input });
  expect(await ann.call('none')).toBeUndefined();
});

test('a caller without a valid user token runs nothing', async () => {
  let callCount = 0;
  const { store, clientOf } = await memberWith({ count: () => ++callCount });
  const admin = (await clientOf().createToken({ name: 'admin', mode: 'admin' })).token;
  const foreign = issueToken(generateKey(), { user: 'ann' });
  const codes = await Promise.all(
    [undefined, admin, foreign].map((each) => clientOf(each).call('count').catch(codeOf)),
  );
  expect(codes).toEqual(['NotPermitted', 'NotPermitted', 'TokenRefused']);
  const proxied = await fetch(`${store.address}/v1/call`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-forwarded-for': '127.0.0.1' },
    body: '{"name":"count"}',
  });
  expect([proxied.status, callCount]).toEqual([401, 0]);
});

test('the caller gets the message of a refusal, and not that of a bug', async () => {
  const { ann } = await memberWith({
    refuse: () => Promise.reject(new HearsayError('NotPermitted', 'Only admins.')),
    crash: () => Promise.reject(new Error('secret')),
    unstorable: () => new Map(),
  });
  await expect(ann.call('refuse')).rejects.toMatchObject({ code: 'NotPermitted', message: 'Only admins.' });
  for (const name of ['crash', 'unstorable'])
    await expect(ann.call(name)).rejects.toMatchObject({
      code: 'Internal',
      message: expect.not.stringContaining('secret'),
    });
  for (const name of ['missing', 'constructor', '__proto__'])
    expect(await ann.call(name).catch(codeOf)).toBe('NotFound');
});

test('a call that has failed midway is not repeated, whatever its error, and reveals no facts', async () => {
  const codes = ['NotReady', 'Leaving', 'SpaceUnavailable', 'Closing', 'Overloaded', 'TokenExpired', 'NotFound'];
  const calls: unknown[] = [];
  const functions: ServerFunctions = {
    fail({ input }) {
      calls.push(input);
      throw new HearsayError(input as string, 'No.', { hasRun: false, path: 'secret' });
    },
  };
  const urls = (await Promise.all([memberWith(functions), memberWith(functions)])).map(({ store }) => store.address!);
  const client = new Client(urls, { token: () => issueToken(key, { user: 'ann' }) });
  for (const code of codes) {
    const error = (await client.call('fail', code).catch((cause: unknown) => cause)) as HearsayError;
    expect([error.code, error.facts['path']]).toEqual([code === 'NotFound' ? code : 'Internal', undefined]);
  }
  expect(calls).toEqual(codes);
});

test('a function learns that its caller has gone', async () => {
  const caller = new AbortController();
  let ended!: Promise<unknown>;
  const { ann } = await memberWith({
    wait({ signal }) {
      caller.abort();
      return (ended = new Promise((resolve) => signal.addEventListener('abort', () => resolve(null))));
    },
  });
  await expect(ann.call('wait', null, { signal: caller.signal })).rejects.toMatchObject({ name: 'AbortError' });
  await ended;
});

test('open refuses functions without a key, and values that are not functions', async () => {
  for (const wrong of [{ functions: {} }, { key, functions: [] }, { key, functions: { a: 1 } }])
    expect(await open({ storage: 'memory', ...(wrong as object) }).catch(codeOf)).toBe('InvalidOption');
});
