/**
 * A real OpenID provider, the package `oidc-provider`, on a loopback port.
 *
 * It has one public client, which uses the authorization code flow with PKCE, and may redirect to any local URL. Its login
 * page has one field, `input[name=login]`, and accepts any name, which becomes `sub`. It asks for no consent.
 *
 * Access tokens are JWTs for `audience`. ID tokens have `clientId` as their audience. Both have `name` and `email`.
 * The provider's default pages load a web font, so all of them are replaced.
 */
import { generateKeyPairSync, type KeyObject, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { SignJWT } from 'jose';
// @ts-expect-error The package has no types.
import Provider from 'oidc-provider';

type Claims = Readonly<Record<string, unknown>>;

export interface ProviderOptions {
  /** Default: `https://hearsay.test`. */
  readonly audience?: string;
  /** The life of access tokens and ID tokens. Default: one hour. */
  readonly ttlS?: number;
  /** A user's claims besides `sub`. Default: for `ann`, the name `Ann` and the verified address `ann@example.com`. */
  readonly claimsOf?: (user: string) => Claims;
}

export interface TestProvider {
  readonly issuer: string;
  readonly audience: string;
  readonly clientId: string;
  /** The path of every request so far. */
  readonly requests: readonly string[];
  /** While true, every request gets the status 503. */
  isDown: boolean;
  /** Has the provider issue an access token, without a login. */
  token(user: string, options?: { readonly ttlS?: number }): Promise<string>;
  /** Signs a token with the current key, for one that the provider would not issue. `claims` override those of `ann`. */
  sign(claims?: Claims, header?: Claims): Promise<string>;
  /** Signs with a new key from now on. */
  rotate(options?: { readonly keepsOld?: boolean }): void;
  close(): Promise<void>;
}

interface SigningKey {
  readonly kid: string;
  readonly key: KeyObject;
}

const CLIENT_ID = 'app';

const newKey = (): SigningKey => ({
  kid: randomUUID(),
  key: generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey,
});

const defaultClaims = (user: string): Claims => ({
  name: user.charAt(0).toUpperCase() + user.slice(1),
  email: `${user}@example.com`,
  email_verified: true,
});

const page = (body: string): string =>
  `<!doctype html><title>Test provider</title><link rel="icon" href="data:,">${body}`;

export async function startProvider(options: ProviderOptions = {}): Promise<TestProvider> {
  const { audience = 'https://hearsay.test', ttlS = 3_600, claimsOf = defaultClaims } = options;
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const resource = { audience, scope: '', accessTokenFormat: 'jwt', jwt: { sign: { alg: 'RS256' } } };
  const requests: string[] = [];
  let keys = [newKey()];
  let provider = create();

  function create() {
    const made = new Provider(issuer, {
      clients: [
        {
          client_id: CLIENT_ID,
          token_endpoint_auth_method: 'none',
          grant_types: ['authorization_code', 'refresh_token'],
          redirect_uris: ['http://127.0.0.1/'],
        },
      ],
      jwks: { keys: keys.map(({ kid, key }) => ({ ...key.export({ format: 'jwk' }), kid })) },
      cookies: { keys: ['for tests'] },
      claims: { openid: ['sub'], profile: ['name'], email: ['email', 'email_verified'] },
      ttl: { AccessToken: ttlS, IdToken: ttlS, Grant: 86_400, Interaction: 600, RefreshToken: 86_400, Session: 86_400 },
      conformIdTokenClaims: false,
      clientBasedCORS: () => true,
      issueRefreshToken: () => true,
      findAccount: (_: unknown, sub: string) => ({ accountId: sub, claims: () => ({ ...claimsOf(sub), sub }) }),
      extraTokenClaims: (_: unknown, { accountId }: { accountId: string }) => claimsOf(accountId),
      renderError: (context: { body: string; type: string }, problem: unknown) => {
        context.type = 'text';
        context.body = JSON.stringify(problem);
      },
      features: {
        devInteractions: { enabled: false },
        resourceIndicators: {
          defaultResource: () => 'urn:hearsay',
          useGrantedResource: () => true,
          getResourceServerInfo: () => resource,
        },
        rpInitiatedLogout: {
          logoutSource: (context: { body: string }, form: string) => {
            const confirm = '<input type="hidden" form="op.logoutForm" name="logout" value="yes">';
            context.body = page(`${form}${confirm}<script>document.forms[0].submit()</script>`);
          },
          postLogoutSuccessSource: (context: { body: string }) => void (context.body = page('Signed out.')),
        },
      },
    });
    const isLocal = (url: string): boolean => /^(127\.0\.0\.1|(.+\.)?localhost)$/.test(new URL(url).hostname);
    Object.assign(made.Client.prototype, { redirectUriAllowed: isLocal, postLogoutRedirectUriAllowed: isLocal });
    return made;
  }

  async function interact(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { prompt, params, session } = await provider.interactionDetails(request, response);
    if (prompt.name === 'login' && request.method === 'GET') {
      const form =
        '<form method="post"><label>User <input name="login" required></label><button>Sign in</button></form>';
      return void response.setHeader('content-type', 'text/html').end(page(form));
    }
    const isLogin = prompt.name === 'login';
    const accountId = isLogin ? new URLSearchParams(await text(request)).get('login') : session.accountId;
    const grant = new provider.Grant({ accountId, clientId: CLIENT_ID });
    grant.addOIDCScope(params.scope);
    const consent = { grantId: await grant.save() };
    await provider.interactionFinished(request, response, { ...(isLogin && { login: { accountId } }), consent });
  }

  server.on('request', (request, response) => {
    const [path = ''] = (request.url ?? '').split('?');
    requests.push(path);
    if (self.isDown) response.writeHead(503).end();
    else if (!path.startsWith('/interaction/')) void provider.callback()(request, response);
    else interact(request, response).catch((error: unknown) => response.writeHead(500).end(String(error)));
  });

  const self: TestProvider = {
    issuer,
    audience,
    clientId: CLIENT_ID,
    requests,
    isDown: false,
    token: async (accountId, { ttlS: expiresIn = ttlS } = {}) => {
      const client = await provider.Client.find(CLIENT_ID);
      const resourceServer = new provider.ResourceServer('urn:hearsay', resource);
      return new provider.AccessToken({ accountId, client, resourceServer, expiresIn }).save();
    },
    sign: (claims, header) => {
      const [{ kid, key }] = keys as [SigningKey];
      const iat = Math.floor(Date.now() / 1_000);
      return new SignJWT({ iss: issuer, aud: audience, sub: 'ann', iat, exp: iat + ttlS, ...claims })
        .setProtectedHeader({ alg: 'RS256', kid, ...header })
        .sign(key);
    },
    rotate: ({ keepsOld = true } = {}) => {
      keys = [newKey(), ...(keepsOld ? keys : [])];
      provider = create();
    },
    close: async () => {
      const closed = once(server.close(), 'close');
      server.closeAllConnections();
      await closed;
    },
  };
  return self;
}
