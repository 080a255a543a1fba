/** Turns the `--oidc-…` options of `hearsay start` into the option `oidc`. The library validates their values. */
import type { OidcOptions } from '../src/index.ts';
import { usageFailure } from './failure.ts';

export interface OidcFlags {
  readonly oidcIssuer?: string;
  readonly oidcAudience?: readonly string[];
  readonly oidcJwksUrl?: string;
}

/** Returns undefined if none is set. An empty value, as from an unset variable in a Compose file, counts as unset. */
export function oidcOf({ oidcIssuer, oidcAudience = [], oidcJwksUrl }: OidcFlags): OidcOptions | undefined {
  const [issuer, jwksUrl] = [oidcIssuer || undefined, oidcJwksUrl || undefined];
  const audience = oidcAudience.filter((each) => each !== '');
  const hasProvider = (issuer ?? jwksUrl) !== undefined;
  if (hasProvider && audience.length > 0) return { issuer, audience, jwksUrl };
  if (hasProvider) {
    throw usageFailure(
      'A sign-in provider requires --oidc-audience.',
      "Pass the claim aud of the provider's tokens for this app. Without it, tokens for any other app would work.",
    );
  }
  if (audience.length > 0) throw usageFailure('--oidc-audience requires --oidc-issuer or --oidc-jwks-url.');
  return undefined;
}
