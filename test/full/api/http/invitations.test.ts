/** Invitations to a node's web app: what a code grants, to whom, how often and for how long. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Invitations } from '../../../../src/platform/auth/invitation.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { type Answer, ask, type Sent, startApi } from '../../../support/api/http-fake.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { eventually } from '../../../support/eventually.ts';

const HOUR_MS = 3_600_000;
const expectCode = (use: () => unknown, code: string): void =>
  expect(use).toThrow(expect.objectContaining({ code }) as Error);

function invitationsAt(now: () => number = Date.now, key = generateKey()): Invitations {
  const used = new Set<string>();
  return new Invitations(() => [key], { has: (id) => used.has(id), add: async (id) => used.add(id) }, now);
}

/** Resolves to `token`, or to the error's code. */
const use = (invitations: Invitations, code: string, from = 'a'): Promise<string> =>
  invitations.redeem(code, from, async () => 'token').catch((error: { code: string }) => error.code);

describe('an invitation', () => {
  test('works once, within a day; wrong, used and expired ones get the same code', async () => {
    let nowMs = 1e12;
    const invitations = invitationsAt(() => nowMs);
    const [first, second, third] = [invitations.create(), invitations.create(), invitations.create()];
    expect(first.code).toMatch(/^hi1_[\w-]{40}$/);
    expect(first.expiresMs).toBe(nowMs + 24 * HOUR_MS);
    expect(await use(invitations, second.code)).toBe('token');
    const foreign = invitationsAt(() => nowMs).create().code;
    for (const wrong of [second.code, foreign, '', 'hi1_', first.code.slice(0, -1), `${first.code} `])
      expect(await use(invitations, wrong)).toBe('InvitationRefused');
    nowMs += 24 * HOUR_MS - 1;
    expect(await use(invitations, first.code)).toBe('token');
    nowMs += 1;
    expect(await use(invitations, third.code)).toBe('InvitationRefused');
  });

  test('can be revoked only while it is unused', async () => {
    const invitations = invitationsAt();
    const [first, second] = [invitations.create().code, invitations.create().code];
    await invitations.revoke(first);
    expect([await use(invitations, first), await use(invitations, second)]).toEqual(['InvitationRefused', 'token']);
    for (const code of [first, second, 'hi1_guess'])
      await expect(invitations.revoke(code)).rejects.toMatchObject({ code: 'InvitationRefused' });
  });

  test('is refused if any character is changed', async () => {
    const invitations = invitationsAt();
    const { code } = invitations.create();
    for (let i = 0; i < code.length; i++) {
      const changed = code.slice(0, i) + (code[i] === 'z' ? 'y' : 'z') + code.slice(i + 1);
      expect(await use(invitations, changed, `${i}`)).toBe('InvitationRefused');
    }
  });

  test('works after ten wrong codes from its address, which all clients behind a proxy share', async () => {
    let nowMs = 1e12;
    const invitations = invitationsAt(() => nowMs);
    const { code } = invitations.create();
    for (let i = 0; i < 10; i++) expect(await use(invitations, 'hi1_guess')).toBe('InvitationRefused');
    expect(await use(invitations, 'hi1_guess')).toBe('TooManyTries');
    expect(await use(invitations, code)).toBe('token');
    expect(await use(invitations, code)).toBe('TooManyTries');
    expect(await use(invitations, code, 'b')).toBe('InvitationRefused');
    nowMs += 60_000;
    expect(await use(invitations, code)).toBe('InvitationRefused');
  });

  test('works at a member that never met its creator, and then at no member that hears of its use', async () => {
    const key = generateKey();
    const member = (): Promise<Store> => open({ storage: 'memory', key, listen: { port: 0, serve: 'ops' } });
    const [ann, bob, cem] = await Promise.all([member(), member(), member()]);
    const { code } = ann.createInvitation();
    await ann.close();
    const redeemAt = ({ port }: Store): Promise<Answer> =>
      ask(port ?? 0, '/v1/invitations/redeem', { method: 'POST', body: { code } });
    expect((await redeemAt(bob)).status).toBe(200);
    await bob.register('after').set(1);
    cem.join(`http://127.0.0.1:${bob.port}`);
    await eventually(() => expect(cem.register('after').get()).toBe(1));
    await cem.synced();
    expect((await redeemAt(cem)).json.code).toBe('InvitationRefused');
    await Promise.all([bob.close(), cem.close()]);
  });
});

describe('a node that serves an app', () => {
  let dir: string;
  let store: Store;
  let contract: Contract;
  /** From another machine, as a proxy tells of it. */
  const ELSEWHERE = { 'x-forwarded-for': '203.0.113.9' };

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'hearsay-invitations-'));
    writeFileSync(join(dir, 'index.html'), 'the app');
    store = await open({ storage: 'memory', key: generateKey(), listen: { port: 0, serve: dir } });
    contract = new Contract((await send('/v1/openapi.json')).json as Document);
  });
  afterAll(async () => {
    await store.close();
    rmSync(dir, { recursive: true });
  });

  const send = (path: string, sent: Sent = {}): Promise<Answer> => ask(store.port ?? 0, path, sent);

  /** Says what the document at /v1/openapi.json does, too. */
  async function post(path: string, body: unknown, headers: Sent['headers'] = {}): Promise<Answer> {
    const answer = await send(path, { method: 'POST', body, headers });
    const { status, json } = answer;
    const told = { status, json: json as unknown, type: String(answer.headers['content-type']) };
    expect(contract.mismatchOf(contract.operationOf('POST', path), told)).toBeUndefined();
    return answer;
  }

  const redeem = (body: unknown): Promise<Answer> => post('/v1/invitations/redeem', body, ELSEWHERE);

  test('exchanges an invitation for a write token, which is listed and can be revoked', async () => {
    const { code, expiresMs } = (await post('/v1/invitations', {})).json as { code: string; expiresMs: number };
    expect(expiresMs - Date.now()).toBeGreaterThan(23 * HOUR_MS);
    const { status, json, headers } = await redeem({ code, name: "Ann's phone" });
    expect({ status, json: json as unknown }).toEqual({ status: 200, json: { token: expect.stringMatching(/^ht1_/) } });
    expect(headers['cache-control']).toBe('no-store');
    const bearer = { ...ELSEWHERE, authorization: `Bearer ${json.token}` };
    const write = (): Promise<Answer> => send('/v1/keys/x', { method: 'PUT', body: { value: 1 }, headers: bearer });
    expect((await write()).status).toBe(200);
    expect((await post('/v1/invitations', {}, bearer)).json.code).toBe('NotPermitted');
    const [listed] = store.tokens();
    expect(listed).toMatchObject({ name: "Ann's phone", mode: 'write', prefixes: [''], expiresMs: null });
    await store.revokeToken(listed?.id ?? '');
    expect((await write()).json.code).toBe('TokenRevoked');
    expect(await redeem({ code })).toMatchObject({ status: 403, json: { code: 'InvitationRefused' } });
  });

  test('also accepts invitations from the library, and two concurrent redemptions get only one token', async () => {
    const { code } = store.createInvitation();
    const answers = await Promise.all([redeem({ code }), redeem({ code })]);
    expect(new Set(answers.map(({ status }) => status))).toEqual(new Set([200, 403]));
  });

  test('revokes an unused invitation for an admin only', async () => {
    const { code } = store.createInvitation();
    expect((await post('/v1/invitations/revoke', { code }, ELSEWHERE)).json.code).toBe('TokenRequired');
    expect(await post('/v1/invitations/revoke', { code })).toMatchObject({ status: 200, json: { isRevoked: true } });
    expect((await post('/v1/invitations/revoke', { code })).json.code).toBe('InvitationRefused');
    expect((await redeem({ code })).json.code).toBe('InvitationRefused');
  });

  test('refuses a malformed request without using up the invitation', async () => {
    const { code } = store.createInvitation();
    expect((await redeem({})).json.code).toBe('InvalidRequest');
    expect((await redeem({ code, name: 'x'.repeat(65) })).json.code).toBe('InvalidRequest');
    expect((await redeem({ code, mode: 'admin' })).json.code).toBe('InvalidRequest');
    expect((await redeem({ code, name: 'ä'.repeat(1_000) })).json.code).toBe('BodyTooLarge');
    const chunked = { ...ELSEWHERE, 'transfer-encoding': 'chunked' };
    const large = await post('/v1/invitations/redeem', { code, name: 'x'.repeat(1_000) }, chunked);
    expect(large.json.code).toBe('BodyTooLarge');
    expect((await redeem({ code })).status).toBe(200);
  });

  test('creates no invitation for unauthenticated callers or cross-site pages', async () => {
    expect((await post('/v1/invitations', {}, ELSEWHERE)).json.code).toBe('TokenRequired');
    expect((await post('/v1/invitations', {}, { origin: 'https://evil.example' })).json.code).toBe('ForeignPage');
  });

  test('tells a client that keeps guessing to wait, and still accepts a valid code', async () => {
    const codes = new Set<string>();
    // Those of the tests before count as well: they come from one address.
    for (let i = 0; i < 11; i++) codes.add((await redeem({ code: `hi1_${i}` })).json.code as string);
    expect([...codes]).toEqual(['InvitationRefused', 'TooManyTries']);
    const { status, headers } = await redeem({ code: 'hi1_guess' });
    expect([status, headers['retry-after']]).toEqual([429, '60']);
    expect((await redeem({ code: store.createInvitation().code })).status).toBe(200);
  });
});

test.each([
  ['serves no app', { key: generateKey(), listen: { port: 0 } }],
  ['has no key', { listen: { port: 0, serve: 'docs' } }],
  ['does not listen', {}],
])('a node that %s creates no invitations', async (_, options) => {
  const store = await open({ storage: 'memory', ...options });
  expectCode(() => store.createInvitation(), 'AppMissing');
  for (const path of store.port === null ? [] : ['/v1/invitations', '/v1/invitations/redeem']) {
    const body = path.endsWith('redeem') ? { code: 'hi1_x' } : {};
    expect(await ask(store.port ?? 0, path, { method: 'POST', body })).toMatchObject({
      status: 409,
      json: { code: 'AppMissing' },
    });
  }
  await store.close();
});

test('an invitation stays valid if its token could not be created', async () => {
  const invitations = invitationsAt();
  const node = await startApi({ invitations });
  const { code } = invitations.create();
  for (let i = 0; i < 2; i++) {
    expect((await node.post('/v1/invitations/redeem', { code })).json).toMatchObject({ code: 'KeyMissing' });
  }
  await node.close();
});
