/** Turns the `--oidc-…` options of `hearsay start` into the option `oidc`. The library validates their values. */
import type { OidcOptions } from '../../src/index.ts';
import { usageFailure } from '../output/failure.ts';

export interface OidcFlags {
  readonly oidcIssuer?: string;
  readonly oidcAudience?: readonly string[];
  readonly oidcJwksUrl?: string;
  readonly oidcProvider?: readonly string[];
}

/** Returns undefined if none is set. An empty value, as from an unset variable in a Compose file, counts as unset. */
export function oidcOf(flags: OidcFlags): OidcOptions | OidcOptions[] | undefined {
  // `hearsay invite` prints a provider both in its command and among the options to add.
  const listed = [...new Set((flags.oidcProvider ?? []).flatMap((text) => text.match(/\S+/g) ?? []))];
  const first = onlyProviderOf(flags);
  if (listed.length === 0) return first;
  if (first === undefined) return listed.map(parseProvider);
  return [{ ...first, keepUserIds: true }, ...listed.map(parseProvider)];
}

function parseProvider(text: string): OidcOptions {
  const fields = text.split(',');
  const valuesOf = (prefix: string): string[] =>
    fields.filter((field) => field.startsWith(prefix)).map((field) => field.slice(prefix.length));
  const [[issuer], audience, [jwksUrl]] = [valuesOf('issuer='), valuesOf('audience='), valuesOf('jwks-url=')];
  const usedCount = 1 + audience.length + (jwksUrl === undefined ? 0 : 1);
  if (issuer !== undefined && audience.length > 0 && usedCount === fields.length) return { issuer, audience, jwksUrl };
  throw usageFailure(
    `Invalid --oidc-provider ${JSON.stringify(text)}.`,
    'Write issuer=URL,audience=AUD. You may repeat audience, and add jwks-url=URL.',
  );
}

function onlyProviderOf({ oidcIssuer, oidcAudience = [], oidcJwksUrl }: OidcFlags): OidcOptions | undefined {
  const [issuer, jwksUrl] = [oidcIssuer || undefined, oidcJwksUrl || undefined];
  const audience = oidcAudience.filter((each) => each !== '');
  if (issuer !== undefined && audience.length > 0) return { issuer, audience, jwksUrl };
  if (issuer !== undefined) {
    throw usageFailure(
      'A sign-in provider requires --oidc-audience.',
      "Pass the claim aud of the provider's tokens for this app. Without it, tokens for any other app would work.",
    );
  }
  if (audience.length === 0 && jwksUrl === undefined) return undefined;
  throw usageFailure('A sign-in provider requires --oidc-issuer.', 'Pass the claim iss of its tokens.');
}
