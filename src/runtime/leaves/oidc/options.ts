/** The option `oidc`: its public types, and their validation. Only members have it, so pages do not load this file. */
import type { IssueOptions } from '../../../platform/auth/issuer.ts';
import { check, checkFunction, isList, unknownOption } from '../../../platform/system/checks.ts';
import { isLoopbackHost } from '../../../platform/discovery/addresses.ts';

export interface OidcOptions {
  /**
   * The provider's issuer, exactly as in the claim `iss` of its tokens. Its keys are found by OpenID Connect discovery.
   * Without `jwksUrl`, it must be an https URL, except on loopback.
   */
  readonly issuer: string;
  /** A token's claim `aud` must contain this value, or one of these. Cognito's access tokens have it in `client_id`. */
  readonly audience: string | readonly string[];
  /** The URL of the provider's keys, in place of discovery. It must be https, except on loopback. */
  readonly jwksUrl?: string | undefined;
  /** Maps a token's claims to a user and their rights. Default: everyone signs in, with only what `authorize` grants. */
  readonly identify?: Identify | undefined;
  /** In a list, this provider's users keep their `sub` as id. Set it for the provider that was the only one before. */
  readonly keepUserIds?: boolean | undefined;
}

/** One provider, or a list. A `sub` is unique only within its issuer, so the users of a list are named `ISSUER#SUB`. */
export type Providers = OidcOptions | readonly OidcOptions[];

export const isProviderList = (oidc: Providers): oidc is readonly OidcOptions[] => Array.isArray(oidc);

/** Gives `identify` to each provider that has none. */
export function withIdentify(oidc: Providers, identify: Identify | undefined): Providers {
  const complete = (provider: OidcOptions): OidcOptions => ({ ...provider, identify: provider.identify ?? identify });
  return isProviderList(oidc) ? oidc.map(complete) : complete(oidc);
}

/** The claims of a provider's token that has passed every check. */
export interface ProviderClaims {
  readonly sub: string;
  readonly [name: string]: unknown;
}

export interface IdentifyRequest {
  readonly claims: ProviderClaims;
  /** The user's default id: `sub`, or `ISSUER#SUB` with a list of providers. A member always passes it. */
  readonly user?: string;
  /** Aborted when the member stops waiting for the answer, after 10 s. */
  readonly signal: AbortSignal;
}

/**
 * The options of `issueToken`. `user` defaults to that of the request. `claims` defaults to the provider's `name`, and
 * its `email` if that is verified. Whatever `ttlMs` says, the user token expires with the provider's token at the latest.
 */
export type Identity = Omit<IssueOptions, 'user'> & { readonly user?: string | undefined };

/** Returns nothing to refuse the user. If it throws or hangs, the device retries and keeps its data. */
export type Identify = (request: IdentifyRequest) => IdentifyResult | PromiseLike<IdentifyResult>;
type IdentifyResult = Identity | false | null | undefined | void;

/** A member's copy of the provider's keys. */
export interface ProviderStatus {
  /** The issuer. */
  readonly provider: string;
  readonly keyCount: number;
  /** When the keys were last fetched, as wall-clock time. Null if that has not happened since the node started. */
  readonly fetchedMs: number | null;
  /** Why the latest fetch failed. Null if it succeeded. */
  readonly error: string | null;
}

const NAMES = ['issuer', 'audience', 'jwksUrl', 'identify', 'keepUserIds'] satisfies (keyof OidcOptions)[];
const SECURE_URL = 'an https URL without a user name, or an http URL on loopback';

/** The keys of all providers are fetched at once when a member starts. */
const PROVIDERS_MAX = 32;

/** Throws `InvalidOption`. */
export function checkOidc(oidc: Providers): void {
  if (!isProviderList(oidc)) return checkProvider('oidc', oidc);
  check('oidc.length', oidc.length, oidc.length > 0 && oidc.length <= PROVIDERS_MAX, `from 1 to ${PROVIDERS_MAX}`);
  for (const [index, provider] of oidc.entries()) {
    checkProvider(`oidc[${index}]`, provider);
    const { issuer } = provider;
    const isFirst = oidc.findIndex((other) => other.issuer === issuer) === index;
    const isValid = !issuer.includes('#') && isFirst;
    check(`oidc[${index}].issuer`, issuer, isValid, 'an issuer without "#" that is listed only once');
  }
  const [, second] = oidc.filter(({ keepUserIds }) => keepUserIds);
  if (second !== undefined)
    check(`oidc[${oidc.indexOf(second)}].keepUserIds`, true, false, 'true for only one provider');
}

function checkProvider(option: string, oidc: OidcOptions): void {
  check(option, oidc, typeof oidc === 'object' && oidc !== null, '{ issuer, audience }');
  const unknown = Object.keys(oidc).find((name) => !(NAMES as string[]).includes(name));
  if (unknown !== undefined) throw unknownOption(`${option}.${unknown}`, NAMES);
  const { issuer, audience, jwksUrl, identify, keepUserIds = false } = oidc;
  check(`${option}.keepUserIds`, keepUserIds, typeof keepUserIds === 'boolean', 'true or false');
  if (jwksUrl === undefined) {
    check(`${option}.issuer`, issuer, isSecureUrl(issuer) && !/[?#]/.test(issuer), `${SECURE_URL}, with no query`);
  } else {
    check(`${option}.jwksUrl`, jwksUrl, isSecureUrl(jwksUrl), SECURE_URL);
    check(`${option}.issuer`, issuer, isName(issuer), "the claim iss of the provider's tokens");
  }
  const audiences = [audience].flat();
  const expected = "the claim aud of the provider's tokens for this app, or a list of them";
  check(`${option}.audience`, audience, isList(audiences) && audiences.every(isName), expected);
  if (identify !== undefined) checkFunction(`${option}.identify`, identify);
}

const isName = (value: unknown): boolean => typeof value === 'string' && value !== '';

/** Whoever can change the keys in transit can sign in as any user. */
export function isSecureUrl(text: unknown): text is string {
  if (typeof text !== 'string' || !URL.canParse(text)) return false;
  const { protocol, hostname, username, password } = new URL(text);
  return username + password === '' && (protocol === 'https:' || (protocol === 'http:' && isLoopbackHost(hostname)));
}
