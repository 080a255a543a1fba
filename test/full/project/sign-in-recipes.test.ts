/**
 * Runs the code of docs/apps/SIGN-IN.md for each provider. The member and the signatures are real. The claims have the
 * provider's shape, and its library is a stand-in.
 */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { generateKey, type Identify, type Store, type TokenFunction } from '../../../src/index.ts';
import { startProvider } from '../../support/servers/oidc-provider.ts';
import { afterEachTidy, later, openStore, until } from '../../support/stores.ts';

afterEachTidy();

const guide = readFileSync(new URL('../../../docs/apps/SIGN-IN.md', import.meta.url), 'utf8');
const provider = await startProvider();
afterAll(() => provider.close());

const SUB = 'id|42';

interface Account {
  readonly email: string;
  readonly isVerified: boolean;
  readonly roles?: readonly string[];
}
const ANN: Account = { email: 'ann@example.com', isVerified: true, roles: ['admin'] };

type Fields = Record<string, unknown>;

interface Shape {
  readonly audience: string;
  readonly claimsOf: (account: Account) => Fields;
  /** The library in each state. Offline, its saved token has expired. */
  readonly signedIn: (jwt: string) => Fields;
  readonly signedOut: readonly Fields[];
  readonly offline: readonly Fields[];
}

/** Returns the first match after a heading. */
function codeOf(heading: string, pattern: RegExp): string {
  const section = guide.split(/^#+ /m).find((text) => text.startsWith(`${heading}\n`)) ?? '';
  return pattern.exec(section)?.[0] ?? expect.fail(`The section ${heading} lacks ${pattern}.`);
}

const evaluate = (code: string, scope: Fields = {}): unknown =>
  compileFunction(code, Object.keys(scope))(...Object.values(scope));
const failing =
  (fields: Fields = {}) =>
  (): Promise<never> =>
    Promise.reject(Object.assign(new Error('failed'), fields));

const supabase = (session: Fields | null, error: Error | null = null): Fields => ({
  supabase: { auth: { getSession: async () => ({ data: { session }, error }) } },
});

const SHAPES: Readonly<Record<string, Shape>> = {
  Auth0: {
    audience: 'https://app.example.com',
    claimsOf: ({ email, isVerified, roles = [] }) => {
      const claims: Fields = {
        aud: ['https://app.example.com', `${provider.issuer}/userinfo`],
        azp: 'client',
        scope: 'openid',
      };
      evaluate(`${codeOf('Auth0', /^exports\..*?^};/ms)} exports.onExecutePostLogin(event, api);`, {
        exports: {},
        event: { user: { email, email_verified: isVerified }, authorization: { roles } },
        api: { accessToken: { setCustomClaim: (name: string, value: unknown) => (claims[name] = value) } },
      });
      return claims;
    },
    signedIn: (jwt) => ({ auth0: { getTokenSilently: async () => jwt } }),
    signedOut: ['login_required', 'missing_refresh_token', 'invalid_grant'].map((error) => ({
      auth0: { getTokenSilently: failing({ error }) },
    })),
    offline: [{}, { error: 'timeout' }].map((fields) => ({ auth0: { getTokenSilently: failing(fields) } })),
  },
  Clerk: {
    audience: 'hearsay',
    claimsOf: ({ email, isVerified, roles }) => {
      const user: Fields = { primary_email_address: email, email_verified: isVerified, 'public_metadata.roles': roles };
      const filled = codeOf('Clerk', /^{.*?^}/ms).replace(/"{{user\.(.*?)}}"/g, (_, name: string) =>
        JSON.stringify(user[name] ?? null),
      );
      return { azp: 'https://app.example.com', ...(JSON.parse(filled) as Fields) };
    },
    signedIn: (jwt) => ({
      clerk: { session: { getToken: async ({ template }: Fields) => template === 'hearsay' && jwt } },
    }),
    signedOut: [{ clerk: { session: null } }],
    // Before it has loaded, in Core 2, and in Core 3.
    offline: [undefined, { getToken: async () => null }, { getToken: failing() }].map((session) => ({
      clerk: { session },
    })),
  },
  Supabase: {
    audience: 'authenticated',
    // With "Confirm email", only an anonymous user has a session without a verified address.
    claimsOf: ({ email, isVerified, roles }) => ({
      aud: 'authenticated',
      role: 'authenticated',
      email: isVerified ? email : '',
      is_anonymous: !isVerified,
      app_metadata: { provider: 'email', roles },
      user_metadata: { email: ANN.email, email_verified: true, roles: ['admin'] },
    }),
    signedIn: (jwt) => supabase({ access_token: jwt }),
    signedOut: [supabase(null)],
    offline: [supabase(null, new Error('fetch failed'))],
  },
  Cognito: {
    audience: 'client',
    claimsOf: ({ email, isVerified, roles }) => ({
      aud: 'client',
      token_use: 'id',
      email,
      email_verified: isVerified,
      'cognito:groups': roles,
    }),
    signedIn: (jwt) => ({ fetchAuthSession: async () => ({ tokens: { idToken: { toString: () => jwt } } }) }),
    signedOut: [{ fetchAuthSession: async () => ({}) }],
    offline: [{ fetchAuthSession: failing() }],
  },
  Keycloak: {
    audience: 'hearsay',
    claimsOf: ({ email, isVerified, roles = [] }) => ({
      aud: ['hearsay', 'account'],
      typ: 'Bearer',
      email,
      email_verified: isVerified,
      realm_access: { roles: ['offline_access', ...roles] },
    }),
    signedIn: (token) => ({ keycloak: { authenticated: true, token, updateToken: async () => false } }),
    signedOut: [{ keycloak: { authenticated: false, updateToken: failing() } }],
    offline: [{ keycloak: { authenticated: true, token: 'expired', updateToken: failing() } }],
  },
};

const openMember = (audience: string, identify: Identify): Promise<Store> =>
  openStore({
    storage: 'memory',
    key: generateKey(),
    listen: { port: 0 },
    oidc: { issuer: provider.issuer, audience, identify },
  });

const openLeaf = ({ address }: Store, token: TokenFunction): Promise<Store> =>
  openStore({ storage: 'memory', role: 'leaf', join: [address as string], user: SUB, token });

test('every provider of the guide is tested', () => {
  expect(guide.match(/(?<=^### ).*/gm)).toEqual(Object.keys(SHAPES));
});

describe.each(Object.entries(SHAPES))('%s', (name, { audience, claimsOf, signedIn, signedOut, offline }) => {
  const identify = evaluate(
    `${codeOf(name, /^const profileOf.*?;$/ms)} return ${codeOf('Map claims to rights', /function identify.*?^}/ms)}`,
  ) as Identify;
  const tokenFrom = (library: Fields): Promise<string | null> =>
    evaluate(`return (async () => ${codeOf(name, /(?<=Token:\*\* `)[^`]+/)})();`, library) as Promise<string | null>;

  test('the token function returns null only if the user is signed out', async () => {
    for (const library of signedOut) expect(await tokenFrom(library)).toBeNull();
    for (const library of offline) await expect(tokenFrom(library)).rejects.toThrow(/failed|offline/);
  });

  test('identify admits only verified addresses of the domain, and finds the role', () => {
    const identityOf = (account: Account): unknown =>
      identify({ claims: { ...claimsOf(account), sub: SUB }, user: SUB, signal: new AbortController().signal });
    expect(identityOf(ANN)).toMatchObject({ claims: { email: ANN.email, isAdmin: true } });
    expect(identityOf({ email: ANN.email, isVerified: true })).toMatchObject({ claims: { isAdmin: false } });
    expect(identityOf({ ...ANN, isVerified: false })).toBeNull();
    expect(identityOf({ ...ANN, email: 'ann@example.org' })).toBeNull();
  });

  test('a device that starts offline syncs by itself when the provider is back', async () => {
    const member = await openMember(audience, identify);
    const jwt = await provider.sign({ aud: undefined, ...claimsOf(ANN), sub: SUB });
    const key = `user:${encodeURIComponent(SUB)}/note`;
    let library = offline[0] as Fields;
    vi.useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout'],
      shouldAdvanceTime: true,
      shouldClearNativeTimers: true,
    });
    later(() => vi.useRealTimers());
    const leaf = await openLeaf(member, () => tokenFrom(library));
    await leaf.register(key).set('written offline');
    await until(() => leaf.status().signIn?.reason !== null);
    expect(leaf.status().signIn).toMatchObject({ isNeeded: false, reason: 'RenewalFailed' });
    library = signedIn(jwt);
    vi.advanceTimersByTime(1_000);
    await until(() => member.has(key));
    expect(leaf.status().signIn).toMatchObject({ reason: null, user: SUB });
  });
});

test("Cognito's access token signs in, although it has no aud", async () => {
  const claims = { aud: undefined, sub: SUB, token_use: 'access', client_id: 'client', username: 'ann' };
  const leaf = await openLeaf(await openMember('client', () => ({ write: ['a/'] })), () => provider.sign(claims));
  await leaf.synced();
  expect(leaf.status().signIn).toMatchObject({ reason: null, write: ['a/'] });
});
