/** Signing in: with the OpenID provider that vite.config.ts names, or by name in development. */
import { localAuth } from './local.ts';
import { oidcAuth, type Provider } from './oidc.ts';
import type { Auth } from './types.ts';

declare const OIDC: Provider | null;

export const isLocal = OIDC === null;
export const auth: Auth = OIDC === null ? localAuth : oidcAuth(OIDC);
