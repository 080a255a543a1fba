/** Signing in: with the OpenID provider that vite.config.ts names. Without one, by link in a build, and by name in development. */
import { linkAuth } from './link.ts';
import { localAuth } from './local.ts';
import { oidcAuth, type Provider } from './oidc.ts';
import type { Auth } from './types.ts';

declare const OIDC: Provider | null;
declare const IS_BUILD: boolean;

export const isLocal = OIDC === null && !IS_BUILD;
export const isByLink = OIDC === null && IS_BUILD;
export const auth: Auth = OIDC !== null ? oidcAuth(OIDC) : IS_BUILD ? linkAuth() : localAuth;
