/** Sign-in with OpenID Connect, against a real provider: the member's checks, its keys, leaves and the HTTP client. */
import { createHmac, generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { decodeJwt, SignJWT } from 'jose';
import { afterAll, afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Client, type ClientOptions } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import {
  generateKey,
  type Identify,
  type OidcOptions,
  type OpenOptions,
  type ProposedWrite,
  type Store,
} from '../../../../src/index.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { ProviderKeys } from '../../../../src/runtime/leaves/oidc/provider-keys.ts';
import { silent } from '../../../../src/runtime/node/logger.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { startProvider, type TestProvider } from '../../../support/servers/oidc-provider.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { allowAgreement } from '../../../../src/app/collections/index.ts';

afterEachTidy();
afterEach(() => void vi.useRealTimers());

const key = generateKey();
const shared = await startProvider();
afterAll(() => shared.close());

const nowS = (): number => Math.floor(Date.now() / 1_000);
const ownKeys: Identify = ({ claims }) => ({ write: [`${claims.sub}/`] });
const keyFetches = ({ requests }: TestProvider): number => requests.filter((path) => path === '/jwks').length;

async function ownProvider(): Promise<TestProvider> {
  const provider = await startProvider();
  later(() => provider.close());
  return provider;
}

function openMember(provider: TestProvider, oidc: Partial<OidcOptions> = {}, more: OpenOptions = {}): Promise<Store> {
  const { issuer, audience } = provider;
  const place = more.dir === undefined && ({ storage: 'memory' } as const);
  return openStore({
    ...place,
    key,
    listen: { port: 0 },
    oidc: { issuer, audience, identify: ownKeys, ...oidc },
    ...more,
  });
}

const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;

const openLeaf = (member: Store, token: OpenOptions['token'], more: OpenOptions = {}): Promise<Store> =>
  openStore({ role: 'leaf', storage: 'memory', join: [urlOf(member)], token, ...more });

interface Answer {
  readonly status: number;
  readonly token: string;
  readonly expiresMs: number;
  readonly code?: string;
  readonly detail?: string;
  readonly facts?: { readonly check?: string };
}

async function exchange(member: Store, token: string): Promise<Answer> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ token }) };
  const response = await fetch(`${urlOf(member)}/v1/sign-in`, init);
  return { ...((await response.json()) as Answer), status: response.status };
}

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  later(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function findingOf(member: Store): Promise<unknown> {
  const { json } = await new Client(urlOf(member)).request<{ items: { check: string }[] }>('GET', '/v1/doctor');
  return json.items.find(({ check }) => check === 'sign-in');
}

const encoded = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');

describe('the checks of a JWT', () => {
  const withPart = async (index: number, value: object): Promise<string[]> =>
    (await shared.sign()).split('.').with(index, encoded(value));
  const withPublicKeyAsSecret = async (): Promise<string> => {
    const { keys } = (await (await fetch(`${shared.issuer}/jwks`)).json()) as { keys: [{ kid: string }] };
    const signed = (await withPart(0, { alg: 'HS256', kid: keys[0].kid })).slice(0, 2).join('.');
    return `${signed}.${createHmac('sha256', JSON.stringify(keys[0])).update(signed).digest('base64url')}`;
  };

  test.each<[string, string, () => Promise<string>]>([
    ['an opaque token', 'format', async () => 'abc'],
    ['an unsigned token', 'algorithm', async () => (await withPart(0, { alg: 'none' })).with(2, '').join('.')],
    ['HS256 with the public key', 'algorithm', withPublicKeyAsSecret],
    ['a logout token', 'type', () => shared.sign({}, { typ: 'logout+jwt' })],
    ['another issuer', 'issuer', () => shared.sign({ iss: `${shared.issuer}/` })],
    ['no issuer', 'issuer', () => shared.sign({ iss: undefined })],
    ['another audience', 'audience', () => shared.sign({ aud: ['other'] })],
    ['no audience', 'audience', () => shared.sign({ aud: undefined })],
    [
      "another client's Cognito token",
      'audience',
      () => shared.sign({ aud: undefined, token_use: 'access', client_id: 'other' }),
    ],
    [
      'a Cognito token for another resource',
      'audience',
      () => shared.sign({ aud: 'other', token_use: 'access', client_id: shared.audience }),
    ],
    ['client_id without token_use', 'audience', () => shared.sign({ aud: undefined, client_id: shared.audience })],
    ['an unknown key', 'key', () => shared.sign({}, { kid: 'other' })],
    ['changed claims', 'signature', async () => (await withPart(1, decodeJwt(await shared.token('bob')))).join('.')],
    ['an expired token', 'expiry', () => shared.sign({ exp: nowS() - 31 })],
    ['no expiry', 'expiry', () => shared.sign({ exp: undefined })],
    ['a token that is not valid yet', 'notBefore', () => shared.sign({ nbf: nowS() + 600 })],
    ['a token from the future', 'issuedAt', () => shared.sign({ iat: nowS() + 600 })],
    ['a token that has outlived revocations', 'issuedAt', () => shared.sign({ iat: nowS() - 31 * 86_400 })],
    ['no issue time', 'issuedAt', () => shared.sign({ iat: undefined })],
    ['no subject', 'subject', () => shared.sign({ sub: undefined })],
    ['a subject with a line break', 'subject', () => shared.sign({ sub: 'a\nb' })],
  ])('%s fails the check %s', async (name, check, make) => {
    const identify = vi.fn(ownKeys);
    const answer = await exchange(await openMember(shared, { identify }), await make());
    const code = name === 'an expired token' ? 'TokenExpired' : 'TokenRefused';
    expect(answer).toMatchObject({ status: 401, code, facts: { check } });
    expect(answer.detail).toContain(`the check "${check}"`);
    expect(identify).not.toHaveBeenCalled();
  });

  test('the clocks may differ by 30 s, and one of several audiences is enough', async () => {
    const member = await openMember(shared, { audience: ['first', shared.audience] });
    const exp = nowS() - 5;
    const late = await exchange(member, await shared.sign({ exp, iat: exp - 60 }));
    expect(late).toMatchObject({ status: 200, expiresMs: (exp + 30) * 1_000 });
    const early = await shared.sign({ nbf: nowS() + 20, iat: nowS() + 20, aud: ['x', shared.audience] });
    expect((await exchange(member, early)).status).toBe(200);
  });

  test('the answers match the OpenAPI document', async () => {
    const member = await openMember(shared);
    const contract = new Contract((await (await fetch(`${urlOf(member)}/v1/openapi.json`)).json()) as Document);
    const mismatchOf = (method: string, path: string, status: number, json: unknown): unknown => {
      const type = status === 200 ? 'application/json' : 'application/problem+json';
      return contract.mismatchOf(contract.operationOf(method, path), { status, type, json });
    };
    const { status, ...issued } = await exchange(member, await shared.token('ann'));
    expect(mismatchOf('POST', '/v1/sign-in', status, issued)).toBeUndefined();
    expect(mismatchOf('POST', '/v1/sign-in', 401, await exchange(member, 'abc'))).toBeUndefined();
    const own = await new Client(urlOf(member)).status();
    expect(own.oidc).toMatchObject({ provider: shared.issuer, keyCount: 1, error: null });
    expect(mismatchOf('GET', '/v1/status', 200, own)).toBeUndefined();
    expect(await new Client(urlOf(member), { token: issued.token }).status()).not.toHaveProperty('oidc');
  });

  test('a large JWT works, and a larger body is refused', async () => {
    const member = await openMember(shared);
    expect((await exchange(member, await shared.sign({ name: 'x'.repeat(11_000) }))).status).toBe(200);
    expect((await exchange(member, 'x'.repeat(20_000))).code).toBe('BodyTooLarge');
  });
});

describe('the user token', () => {
  test('names the subject, and has only its name and a verified address', async () => {
    const member = await openMember(shared, { identify: undefined });
    const claimsOf = async (jwt: string): Promise<object> => parseToken((await exchange(member, jwt)).token).claims;
    const claims = { name: 'Auth0|7', email: 'auth0|7@example.com' };
    expect(await claimsOf(await shared.token('auth0|7'))).toMatchObject({ user: 'auth0|7', prefixes: [], claims });
    expect(await claimsOf(await shared.sign({ email: 'boss@example.com', role: 'x' }))).not.toHaveProperty('claims');
  });

  test('expires with the JWT, or after an hour, and is the same at every member', async () => {
    const [member, other] = [await openMember(shared), await openMember(shared)];
    const jwt = await shared.token('ann', { ttlS: 300 });
    const answer = await exchange(member, jwt);
    expect(answer.expiresMs).toBe(decodeJwt(jwt).exp! * 1_000);
    expect((await exchange(other, jwt)).token).toBe(answer.token);
    expect((await exchange(other, await shared.token('ann', { ttlS: 300 }))).token).not.toBe(answer.token);
    const long = await exchange(member, await shared.token('ann', { ttlS: 86_400 }));
    expect(long.expiresMs).toBeLessThanOrEqual(Date.now() + 3_601_000);
  });

  test('revoking a user ends their earlier JWTs, also through a member that has not heard of it', async () => {
    const [member, unaware] = [await openMember(shared), await openMember(shared)];
    const jwt = await shared.token('ann');
    await member.revokeUser('ann');
    expect(await exchange(member, jwt)).toMatchObject({ code: 'TokenRevoked', facts: { check: 'revocation' } });
    const { token } = await exchange(unaware, jwt);
    await expect(new Client(urlOf(member), { token }).request('GET', '/v1/rights')).rejects.toMatchObject({
      code: 'TokenRevoked',
    });
    expect((await exchange(member, await shared.token('ann'))).status).toBe(200);
  });

  test.each<[string, unknown, string]>([
    ['returns nothing', () => {}, 'NotPermitted'],
    ['throws', () => Promise.reject(new Error('secret')), 'SignInUnavailable'],
    ['returns true', () => true, 'SignInUnavailable'],
    ['misspells a limit', () => ({ quota: 1 }), 'SignInUnavailable'],
    ['returns too much', () => ({ claims: { text: 'x'.repeat(5_000) } }), 'SignInUnavailable'],
  ])('is not issued if identify %s', async (_, identify, code) => {
    const error = vi.fn();
    const member = await openMember(shared, { identify: identify as Identify }, { logger: { ...silent, error } });
    const answer = await exchange(member, await shared.token('ann'));
    expect(answer.code).toBe(code);
    expect(answer.detail).not.toContain('secret');
    expect(error).toHaveBeenCalledTimes(code === 'NotPermitted' ? 0 : 1);
  });

  test('is not issued if identify hangs, which is then told to stop', async () => {
    let called!: (signal: AbortSignal) => void;
    const call = new Promise<AbortSignal>((resolve) => (called = resolve));
    const member = await openMember(shared, { identify: ({ signal }) => new Promise(() => called(signal)) });
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const answer = exchange(member, await shared.token('ann'));
    const signal = await call;
    // Fake timers would also stop the member and `fetch`.
    timers.mock.calls.findLast(([, ms]) => ms === 10_000)?.[0]();
    timers.mockRestore();
    expect([(await answer).code, signal.aborted]).toEqual(['SignInUnavailable', true]);
  });

  test('one user cannot keep identify busy, or keep others out', async () => {
    const member = await openMember(shared);
    const jwt = await shared.token('ann');
    const answers = await Promise.all(Array.from({ length: 150 }, () => exchange(member, jwt)));
    expect(new Set(answers.map(({ code }) => code))).toEqual(new Set([undefined, 'Overloaded']));
    expect((await exchange(member, await shared.token('bob'))).status).toBe(200);
  });
});

describe("the provider's keys", () => {
  test('a new key works at once, and a withdrawn one stops working', async () => {
    const provider = await ownProvider();
    const member = await openMember(provider);
    const old = await provider.token('ann');
    expect((await exchange(member, old)).status).toBe(200);
    provider.rotate();
    for (const jwt of [await provider.token('ann'), old, await provider.sign({}, { kid: undefined })])
      expect((await exchange(member, jwt)).status).toBe(200);
    expect(keyFetches(provider)).toBe(2);
    provider.rotate({ keepsOld: false });
    expect((await exchange(member, await provider.token('ann'))).status).toBe(200);
    expect((await exchange(member, old)).facts).toEqual({ check: 'key' });
  });

  test('are fetched again after ten minutes, without any token', async () => {
    const provider = await ownProvider();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const keys = new ProviderKeys(provider, null, silent);
    later(() => keys.close());
    await keys.started;
    const [first] = keys.keys;
    provider.rotate({ keepsOld: false });
    vi.advanceTimersByTime(600_000);
    vi.useRealTimers();
    await until(() => keys.keys[0] !== first);
    expect(keys.keys.map(({ kid }) => kid)).not.toContain(first?.kid);
  });

  test('a fetch that gets no response ends after 5 s', async () => {
    const jwksUrl = await serve(() => {});
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const keys = new ProviderKeys({ issuer: 'i', jwksUrl, audience: 'x' }, null, silent);
    later(() => keys.close());
    vi.advanceTimersByTime(5_000);
    vi.useRealTimers();
    await keys.started;
    expect(keys.status.error).toContain('no response in 5 s');
  });

  test.each([false, true])('unknown key ids do not flood the provider (down: %s)', async (isDown) => {
    const provider = await ownProvider();
    provider.isDown = isDown;
    const member = await openMember(provider);
    const beginMs = performance.now();
    for (let round = 0; round < 10; round++) {
      const jwts = await Promise.all([1, 2, 3, 4, 5].map((each) => provider.sign({}, { kid: `${round}.${each}` })));
      for (const { code } of await Promise.all(jwts.map((jwt) => exchange(member, jwt))))
        expect(code).toBe(isDown ? 'SignInUnavailable' : 'TokenRefused');
    }
    const fetchCount = provider.requests.filter((path) => path.startsWith('/.well-known/')).length;
    expect(fetchCount).toBeLessThanOrEqual(4 + (performance.now() - beginMs) / 10_000);
  });

  test('outlast an outage and a restart, but not a change of the provider', async () => {
    const provider = await ownProvider();
    const [dir, jwt] = [temporaryDir(), await provider.token('ann')];
    const first = await openMember(provider, {}, { dir });
    expect((await exchange(first, jwt)).status).toBe(200);
    expect(await findingOf(first)).toMatchObject({ state: 'good' });
    provider.isDown = true;
    expect((await exchange(first, await provider.sign({}, { kid: 'new' }))).code).toBe('SignInUnavailable');
    expect((await exchange(first, jwt)).status).toBe(200);
    await first.close();
    const second = await openMember(provider, {}, { dir });
    expect((await exchange(second, jwt)).status).toBe(200);
    expect(await findingOf(second)).toMatchObject({ state: 'warning', text: expect.stringContaining('status 503') });
    await second.close();
    const third = await openMember(provider, { jwksUrl: `${provider.issuer}/other` }, { dir });
    expect((await exchange(third, jwt)).code).toBe('SignInUnavailable');
  });

  test.each(['ES256', 'EdDSA'])('a JWKS URL needs no discovery, and %s works', async (alg) => {
    const pair = alg === 'ES256' ? generateKeyPairSync('ec', { namedCurve: 'P-256' }) : generateKeyPairSync('ed25519');
    const keys = [null, { kty: 'unknown' }, pair.publicKey.export({ format: 'jwk' })];
    const jwksUrl = await serve((_, response) => response.end(JSON.stringify({ keys })));
    const member = await openMember(shared, { jwksUrl });
    const jwt = new SignJWT(decodeJwt(await shared.token('ann'))).setProtectedHeader({ alg });
    expect((await exchange(member, await jwt.sign(pair.privateKey))).status).toBe(200);
  });

  test.each<[string, (issuer: string) => Parameters<typeof JSON.stringify>[0]]>([
    ['names the issuer', () => ({ issuer: shared.issuer, jwks_uri: `${shared.issuer}/jwks` })],
    ['not an https URL', (issuer) => ({ issuer, jwks_uri: issuer.replace('http:', 'ftp:') })],
    ['not a JSON Web Key Set', (issuer) => ({ issuer, jwks_uri: issuer })],
    ['larger than', (issuer) => ({ issuer, filler: 'x'.repeat(300_000) })],
    ['status 302', () => undefined],
  ])('doctor explains a wrong discovery document: %s', async (text, documentOf) => {
    const issuer: string = await serve((_, response) => {
      const document = JSON.stringify(documentOf(issuer));
      response.writeHead(document === undefined ? 302 : 200, { location: `${shared.issuer}/jwks` }).end(document);
    });
    const member = await openMember(shared, { issuer });
    expect((await exchange(member, await shared.sign({ iss: issuer }))).code).toBe('SignInUnavailable');
    expect(await findingOf(member)).toMatchObject({ state: 'bad', text: expect.stringContaining(text) });
  });
});

test.each<[string, object, OpenOptions?]>([
  ['oidc.issuer', { issuer: 'http://provider.invalid' }],
  ['oidc.issuer', { issuer: undefined }],
  ['oidc.issuer', { issuer: undefined, jwksUrl: 'https://provider.invalid/keys' }],
  ['oidc.jwksUrl', { jwksUrl: 'http://provider.invalid/keys' }],
  ['oidc.audience', { audience: undefined }],
  ['oidc.audience', { audience: [] }],
  ['oidc.identify', { identify: 'file.js' }],
  ['oidc.audiance', { audiance: 'x' }],
  ['oidc', {}, { key: undefined }],
  ['oidc', {}, { role: 'leaf' }],
])('open refuses a wrong %s: %j %j', async (option, oidc, more) => {
  // Without `listen`, nothing is fetched even if the check were missing.
  const opening = openMember(shared, oidc, { ...more, listen: undefined });
  await expect(opening).rejects.toMatchObject({ code: 'InvalidOption', facts: { option } });
});

describe('a list of providers', () => {
  const entryOf = ({ issuer, audience }: TestProvider): OidcOptions => ({ issuer, audience });
  const userAt = async (member: Store, jwt: Promise<string>): Promise<unknown> => {
    const { token, facts, code } = await exchange(member, await jwt);
    return code === undefined ? parseToken(token).claims.user : `refused: ${facts?.check ?? code}`;
  };

  test('keeps their users, keys and audiences apart', async () => {
    const other = await ownProvider();
    const member = await openMember(shared, {}, { oidc: [entryOf(shared), { ...entryOf(other), audience: 'own' }] });
    expect(await userAt(member, shared.sign())).toBe(`${shared.issuer}#ann`);
    await member.revokeUser(`${shared.issuer}#ann`);
    expect(await userAt(member, other.sign({ aud: 'own', iat: nowS() - 60 }))).toBe(`${other.issuer}#ann`);
    expect(await userAt(member, other.sign())).toBe('refused: audience');
    expect(await userAt(member, other.sign({ iss: shared.issuer }))).toBe('refused: key');
    expect(await userAt(member, other.sign({ iss: 'third' }))).toBe('refused: issuer');
    expect(await userAt(member, shared.sign({ sub: 'x'.repeat(255) }))).toBe('refused: subject');
  });

  test("calls each one's own identify, which may keep earlier ids", async () => {
    const oidc: OidcOptions[] = [
      { ...entryOf(shared), identify: ({ claims }) => ({ user: claims.sub }) },
      { ...entryOf(shared), issuer: 'tenant', jwksUrl: `${shared.issuer}/jwks`, identify: ({ user }) => ({ user }) },
    ];
    const member = await openMember(shared, {}, { oidc });
    expect(await userAt(member, shared.sign())).toBe('ann');
    expect(await userAt(member, shared.sign({ iss: 'tenant' }))).toBe('tenant#ann');
  });

  test('with keepUserIds, the earlier provider keeps its users, revocations and saved keys', async () => {
    const [first, dir] = [await ownProvider(), temporaryDir()];
    const before = await openMember(first, {}, { dir });
    expect(await userAt(before, first.sign())).toBe('ann');
    await before.revokeUser('bob');
    await before.close();
    first.isDown = true;
    const oidc = [entryOf(shared), { ...entryOf(first), keepUserIds: true }];
    const member = await openMember(first, {}, { dir, oidc });
    expect(await userAt(member, first.sign())).toBe('ann');
    expect(await userAt(member, first.sign({ sub: 'bob', iat: nowS() - 600 }))).toBe('refused: revocation');
    expect(await userAt(member, shared.sign())).toBe(`${shared.issuer}#ann`);
    expect(await userAt(member, first.sign({ sub: `${shared.issuer}#ann` }))).toBe('refused: subject');
    await member.close();
    await expect(openMember(first, {}, { dir, oidc: [first, shared].map(entryOf) })).rejects.toThrow('keepUserIds');
    expect(await userAt(await openMember(first, {}, { dir, oidc }), first.sign())).toBe('ann');
  });

  test('saves the keys of each, whatever the order, and reports each', async () => {
    const [other, dir] = [await ownProvider(), temporaryDir()];
    const signInAll = async (providers: TestProvider[]): Promise<Store> => {
      const member = await openMember(shared, {}, { dir, oidc: providers.map(entryOf) });
      for (const each of providers) expect(await userAt(member, each.sign())).toBe(`${each.issuer}#ann`);
      return member;
    };
    await (await signInAll([other, shared])).close();
    other.isDown = true;
    const client = new Client(urlOf(await signInAll([shared, other])));
    const { json } = await client.request<{ items: { check: string }[] }>('GET', '/v1/doctor');
    expect(json.items.filter(({ check }) => check === 'sign-in')).toMatchObject([
      { text: expect.stringContaining(`saved 1 key of ${other.issuer}`) },
      { text: expect.stringContaining(`has 1 key of ${shared.issuer}`) },
    ]);
  });

  const keys = { jwksUrl: `${shared.issuer}/jwks`, audience: 'x' };
  test.each<[string, unknown[]]>([
    ['no entry', []],
    ['too many entries', Array.from({ length: 33 }, (_, i) => ({ ...keys, issuer: `i${i}` }))],
    ['null', [entryOf(shared), null]],
    ['a repeated issuer', [entryOf(shared), entryOf(shared)]],
    ['no issuer', [keys]],
    ['keepUserIds twice', ['a', 'b'].map((issuer) => ({ ...keys, issuer, keepUserIds: true }))],
    ['an issuer with #', [{ ...keys, issuer: 'a#b' }]],
  ])('is refused with %s', async (_, oidc) => {
    await expect(openMember(shared, {}, { oidc: oidc as OidcOptions[] })).rejects.toMatchObject({
      code: 'InvalidOption',
    });
  });
});

describe('a leaf', () => {
  test('syncs, stores files and uses agreement, and its claims reach authorize and write rules', async () => {
    const seen: Record<string, unknown> = {};
    const member = await openMember(
      shared,
      {
        identify: ({ claims }) => ({
          user: `u:${claims.sub}`,
          write: ['ann/'],
          claims: { team: claims['name'] as string },
        }),
      },
      {
        dir: temporaryDir(),
        authorize: ({ user, claims }) => ((seen['authorize'] = [user, claims]), 'write'),
        validate: [
          ({ token }: ProposedWrite) => ((seen['rule'] = [token?.user, token?.claims]), true),
          allowAgreement(() => true),
        ],
      },
    );
    await member.spaces.enable();
    await member.agreement.init();
    const leaf = await openLeaf(member, () => shared.token('ann'));
    await leaf.register('ann/x').set(1);
    await leaf.synced();
    await filesOf(leaf).put('ann/file', new Uint8Array(3));
    await leaf.agreed('ann/agreed').set(2);
    const space = await leaf.space('team:1');
    await space.register('y').set(3);
    await space.synced();
    expect([member.register('ann/x').get(), (await member.agreed('ann/agreed').get())?.value]).toEqual([1, 2]);
    expect(seen).toEqual({ authorize: ['u:ann', { team: 'Ann' }], rule: ['u:ann', { team: 'Ann' }] });
  });

  test('gets a new JWT when its token expires', async () => {
    const member = await openMember(shared);
    const ttls = [2, 3_600];
    const leaf = await openLeaf(member, () => shared.token('ann', { ttlS: ttls.shift()! }));
    const needed = vi.fn();
    leaf.on('signInNeeded', needed);
    await until(() => (leaf.status().signIn?.expiresMs ?? 0) > Date.now() + 60_000);
    await leaf.register('ann/x').set(1);
    await leaf.synced();
    expect(needed).not.toHaveBeenCalled();
  });

  test('reports the failed check, and keeps its data whatever goes wrong', async () => {
    const provider = await ownProvider();
    const member = await openMember(provider);
    let jwt = await provider.token('ann');
    const leaf = await openLeaf(member, () => jwt);
    await leaf.register('ann/x').set(1);
    await leaf.synced();
    const statusWith = async (next: string, isDone: (detail: string) => boolean): Promise<unknown> => {
      jwt = next;
      await leaf.renewToken();
      await until(() => isDone(leaf.status().signIn?.detail ?? ''));
      expect(leaf.register('ann/x').get()).toBe(1);
      return leaf.status().signIn;
    };
    const wrong = await statusWith(await provider.sign({ aud: 'x' }), (detail) => detail.includes('"audience"'));
    expect(wrong).toMatchObject({ isNeeded: true, reason: 'TokenRefused', write: ['ann/'] });
    provider.rotate();
    provider.isDown = true;
    const outage = await statusWith(await provider.token('ann'), (detail) => detail.includes('cannot fetch'));
    expect(outage).toMatchObject({ isNeeded: false, reason: 'RenewalFailed', write: ['ann/'] });
    provider.isDown = false;
    await until(() => leaf.status().signIn?.reason === null);
    expect(leaf.status().signIn).not.toHaveProperty('detail');
  });

  test('passes over a frozen address and a member without a provider, and keeps a path prefix', async () => {
    const paths: unknown[] = [];
    const frozen = await serve(({ method, url }) => void (method === 'POST' && paths.push(url)));
    const plain = await openStore({ storage: 'memory', key, listen: { port: 0 } });
    const member = await openMember(shared);
    const join = [`${frozen.replace('http', 'ws')}/db/v1/sync`, urlOf(plain), urlOf(member)];
    const leaf = await openLeaf(member, () => shared.token('ann'), { join });
    await until(() => leaf.status().signIn?.user === 'ann');
    expect(paths).toEqual(['/db/v1/sign-in']);
  });

  test('is told to pass a JWT through a function', async () => {
    await expect(openLeaf(await openMember(shared), await shared.token('ann'))).rejects.toThrow('this is a JWT');
  });
});

describe('hearsay/client', () => {
  const rightsOf = async (client: Client): Promise<unknown> => (await client.request('GET', '/v1/rights')).json;

  test('exchanges a JWT once for concurrent requests, and again after a revocation', async () => {
    const member = await openMember(shared);
    const token = vi.fn(() => shared.token('ann'));
    const client = new Client(urlOf(member), { token });
    await Promise.all([1, 2, 3].map(() => client.counter('ann/n').add()));
    expect(token).toHaveBeenCalledTimes(1);
    await member.revokeUser('ann');
    await client.counter('ann/n').add();
    expect([member.counter('ann/n').get(), token.mock.calls.length]).toEqual([4, 2]);
  });

  test.each(['events', 'websocket'] as const)('a watch over %s outlives its token', async (transport) => {
    const member = await openMember(shared);
    const ttls = [2, 3_600];
    const token = () => shared.token('ann', { ttlS: ttls.shift() ?? 3_600 });
    const client = new Client(urlOf(member), { token, WebSocket } as ClientOptions);
    await member.register('ann/first').set(1);
    void until(() => ttls.length === 0).then(() => member.register('ann/second').set(2));
    for await (const event of client.watch('ann/', { transport }))
      if (JSON.stringify(event).includes('ann/second')) break;
    expect(ttls).toEqual([]);
  });

  test('takes a JWT as a string, and exchanges it at a member that can', async () => {
    const plain = await openStore({ storage: 'memory', key, listen: { port: 0 } });
    const urls = [urlOf(plain), urlOf(await openMember(shared))];
    const client = new Client(urls, { token: await shared.token('ann') });
    expect(await rightsOf(client)).toMatchObject({ prefixes: ['ann/'] });
  });

  test("replaces a backend's token when it is refused, and before an upload", async () => {
    const member = await openMember(shared);
    const issued: string[] = [];
    const token = async (): Promise<string> => {
      issued.push(await member.issueToken({ user: 'ann', write: ['ann/'] }));
      return issued.at(-1) as string;
    };
    const revoke = (): Promise<unknown> => member.revokeToken(parseToken(issued.at(-1) as string).claims.id);
    const client = new Client(urlOf(member), { token });
    await client.counter('ann/n').add();
    await revoke();
    await client.counter('ann/n').add();
    await revoke();
    await client.files.put('ann/file', new Blob(['abc']));
    expect([member.counter('ann/n').get(), issued.length]).toEqual([2, 3]);
  });

  test('sends no request without a token, and passes a refusal on', async () => {
    const url = urlOf(await openMember(shared));
    await expect(rightsOf(new Client(url, { token: () => null }))).rejects.toMatchObject({ code: 'TokenRequired' });
    const wrong = new Client(url, { token: () => shared.sign({ aud: 'x' }) });
    await expect(rightsOf(wrong)).rejects.toMatchObject({ code: 'TokenRefused', facts: { check: 'audience' } });
  });
});
