/** Invitations to a node's web app: what a code grants, to whom, how often and for how long. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Invitations } from '../../../../src/platform/auth/invitation.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { type Answer, ask, type Sent, startApi } from '../../../support/http-fake.ts';
import { Contract, type Document } from '../../../support/contract.ts';

const HOUR_MS = 3_600_000;
const expectCode = (use: () => unknown, code: string): void =>
  expect(use).toThrow(expect.objectContaining({ code }) as Error);

describe('an invitation', () => {
  test('works once, within a day; wrong, used and expired ones get the same refusal', () => {
    let nowMs = 1e12;
    const invitations = new Invitations(() => nowMs);
    const [first, second, third] = [invitations.create(), invitations.create(), invitations.create()];
    expect(first.code).toMatch(/^hi1_[\w-]{24}$/);
    expect(first.expiresMs).toBe(nowMs + 24 * HOUR_MS);
    invitations.use(second.code, 'a');
    const refusals: unknown[] = [];
    const refused = (code: string): void => {
      expectCode(() => invitations.use(code, 'a'), 'InvitationRefused');
      try {
        invitations.use(code, 'a');
      } catch (error) {
        refusals.push(String(error));
      }
    };
    refused(second.code);
    for (const wrong of ['', 'hi1_', first.code.slice(0, -1), `${first.code} `]) refused(wrong);
    nowMs += 24 * HOUR_MS - 1;
    invitations.use(first.code, 'a');
    nowMs += 1;
    refused(third.code);
    expect(new Set(refusals).size).toBe(1);
  });

  test('becomes valid again if its redemption fails', () => {
    const invitations = new Invitations();
    const { code } = invitations.create();
    const giveBack = invitations.use(code, 'a');
    expectCode(() => invitations.use(code, 'a'), 'InvitationRefused');
    giveBack();
    invitations.use(code, 'a');
  });

  test('is dropped, oldest first, when there are more than 100', () => {
    const invitations = new Invitations();
    const codes = Array.from({ length: 101 }, () => invitations.create().code);
    expect(new Set(codes).size).toBe(101);
    expectCode(() => invitations.use(codes[0] ?? '', 'a'), 'InvitationRefused');
    for (const code of codes.slice(1)) invitations.use(code, 'a');
  });

  test('works after ten wrong codes from its address, which all clients behind a proxy share', () => {
    let nowMs = 1e12;
    const invitations = new Invitations(() => nowMs);
    const { code } = invitations.create();
    for (let i = 0; i < 10; i++) expectCode(() => invitations.use('hi1_guess', 'a'), 'InvitationRefused');
    expectCode(() => invitations.use('hi1_guess', 'a'), 'TooManyTries');
    invitations.use(code, 'a');
    expectCode(() => invitations.use(code, 'a'), 'TooManyTries');
    expectCode(() => invitations.use(code, 'b'), 'InvitationRefused');
    nowMs += 60_000;
    expectCode(() => invitations.use(code, 'a'), 'InvitationRefused');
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
  const invitations = new Invitations();
  const node = await startApi({ invitations });
  const { code } = invitations.create();
  for (let i = 0; i < 2; i++) {
    expect((await node.post('/v1/invitations/redeem', { code })).json).toMatchObject({ code: 'KeyMissing' });
  }
  await node.close();
});
