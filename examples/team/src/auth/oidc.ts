/** OpenID Connect in the page: the authorization code flow with PKCE. Members accept the provider's access token. */
import { ErrorResponse, OidcClient, UserManager, WebStorageStateStore } from 'oidc-client-ts';
import type { Auth } from './types.ts';

export interface Provider {
  readonly issuer: string;
  readonly clientId: string;
  readonly audience: string;
  readonly scope: string;
  /** For a provider that chooses the audience by a resource indicator (RFC 8707). */
  readonly resource?: string;
}

/** The store asks for a new token at most this long before its own expires. */
const MARGIN_SECONDS = 5 * 60;

/** A refresh token may work only once, so tabs take turns. */
const LOCK = 'oidc-user';

export function oidcAuth({ issuer, clientId, audience, scope, resource }: Provider): Auth {
  const manager = new UserManager({
    authority: issuer,
    client_id: clientId,
    scope,
    resource,
    redirect_uri: `${location.origin}/`,
    post_logout_redirect_uri: `${location.origin}/`,
    extraQueryParams: { audience },
    extraTokenParams: resource === undefined ? {} : { resource },
    // Unlike the default, this storage is shared by all tabs and survives a restart, so the app opens offline.
    userStore: new WebStorageStateStore({ store: localStorage }),
    automaticSilentRenew: false,
    requestTimeoutInSeconds: 10,
  });

  async function token() {
    const user = await manager.getUser();
    if (user === null) return null;
    if ((user.expires_in ?? Infinity) > MARGIN_SECONDS) return user.access_token;
    if (user.refresh_token === undefined) return user.expired ? null : user.access_token;
    try {
      return (await manager.signinSilent({ resource }))?.access_token ?? null;
    } catch (error) {
      if (error instanceof ErrorResponse && error.error === 'invalid_grant') return null;
      if (user.expired) throw error;
      return user.access_token;
    }
  }

  return {
    async session() {
      if (new URLSearchParams(location.search).has('state')) {
        const { href } = location;
        history.replaceState(null, '', '/');
        const { state: hash } = await manager.signinRedirectCallback(href);
        history.replaceState(null, '', `/${hash as string}`);
      }
      const { profile } = (await manager.getUser()) ?? {};
      if (profile === undefined) return null;
      const name = profile.name || profile.preferred_username || profile.email || profile.sub;
      return { user: profile.sub, name: name.slice(0, 60).toWellFormed() };
    },
    // `state` stays in the browser. It brings the user back to the page, such as an invitation.
    signIn: () =>
      manager.signinRedirect({
        state: location.hash,
        prompt: scope.includes('offline_access') ? 'consent' : undefined,
      }),
    async signOut() {
      const user = await manager.getUser();
      await navigator.locks.request(LOCK, () => manager.removeUser());
      // These fail offline, and with a provider that lacks the endpoint. The device is signed out all the same.
      if (user?.refresh_token)
        await new OidcClient(manager.settings).revokeToken(user.refresh_token, 'refresh_token').catch(() => {});
      await manager.signoutRedirect({ id_token_hint: user?.id_token }).catch(() => location.replace('/'));
    },
    getToken: () => navigator.locks.request(LOCK, token),
  };
}
