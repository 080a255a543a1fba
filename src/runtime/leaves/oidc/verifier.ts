/**
 * Verifies a provider's JWT: an ID token (OpenID Connect Core 1.0, section 3.1.3.7) or an access token (RFC 9068,
 * section 4), with the precautions of RFC 8725. Every refusal names its check in `facts.check`. Those names are public.
 *
 * Only signatures with a public key are accepted. A key or key URL in the token's own header is ignored.
 *
 * The token's `iss` selects the provider. Only that provider's keys and audience count, so none can sign for another.
 */
import {
  createLocalJWKSet,
  decodeJwt,
  decodeProtectedHeader,
  errors,
  type JWK,
  type JWTPayload,
  jwtVerify,
  type JWTVerifyOptions,
  type ProtectedHeaderParameters,
} from 'jose';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { USER_TOKEN_MS_MAX } from '../../../core/cluster/revocations.ts';
import { isUser } from '../../../platform/auth/issuer.ts';
import { quoted } from './fetch-keys.ts';
import type { OidcOptions, ProviderClaims } from './options.ts';
import type { ProviderKeys } from './provider-keys.ts';

/** How far the provider's wall clock may differ from this member's. */
export const SKEW_MS = 30_000;

const ALGORITHMS = ['RS', 'PS', 'ES']
  .flatMap((kind) => [256, 384, 512].map((bits) => kind + bits))
  .concat('EdDSA', 'Ed25519');

/** A provider signs other things with the same keys, such as `logout+jwt`. */
const TYPES = /^(application\/)?(at\+)?jwt$/i;

export interface Verified extends ProviderClaims {
  readonly iat: number;
  readonly exp: number;
}

const CHECKS: JWTVerifyOptions = {
  algorithms: ALGORITHMS,
  requiredClaims: ['sub', 'exp'],
  clockTolerance: SKEW_MS / 1_000,
  // A user's revocation expires soon after this time (revocations.ts). An older JWT could then be exchanged again.
  maxTokenAge: USER_TOKEN_MS_MAX / 1_000,
};

export class Verifier {
  readonly #providers: readonly ProviderKeys[];
  readonly #sets = new WeakMap<readonly JWK[], ReturnType<typeof createLocalJWKSet>>();
  /** Signatures are checked on the threads that also write the log. One at a time leaves them room during a flood. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(providers: readonly ProviderKeys[]) {
    this.#providers = providers;
  }

  /** Throws `TokenRefused`, `TokenExpired`, or `SignInUnavailable` if the token's key is unknown during an outage. */
  async verify(jwt: string): Promise<[claims: Verified, provider: OidcOptions]> {
    const keys = this.#checkUnsigned(jwt);
    return [await this.#verifyWith(jwt, keys), keys.options];
  }

  async #verifyWith(jwt: string, keys: ProviderKeys): Promise<Verified> {
    await keys.started;
    try {
      return await this.#verifyInTurn(jwt, keys);
    } catch (error) {
      // A provider may also replace a key and keep its id, or use no ids.
      if (!['key', 'signature'].includes((error as HearsayError).facts['check'] as string)) throw error;
    }
    await keys.refresh();
    return this.#verifyInTurn(jwt, keys).catch((error: HearsayError) => {
      if (error.facts['check'] !== 'key' || keys.status.error === null) throw error;
      const { kid } = decodeProtectedHeader(jwt);
      const text = `This member lacks the provider's key ${quoted(kid)}, and cannot fetch it. Retry, or run: hearsay doctor`;
      throw new HearsayError('SignInUnavailable', text);
    });
  }

  /** Refuses what no key can make valid, and returns the keys of the token's issuer. */
  #checkUnsigned(jwt: string): ProviderKeys {
    let header: ProtectedHeaderParameters;
    let claims: JWTPayload;
    try {
      [header, claims] = [decodeProtectedHeader(jwt), decodeJwt(jwt)];
    } catch {
      throw refused(
        'format',
        'It is not a signed JWT. A provider may issue opaque tokens unless asked for an audience.',
      );
    }
    const { alg = '', typ = 'JWT' } = header;
    if (!ALGORITHMS.includes(alg))
      throw refused(
        'algorithm',
        `It has alg ${quoted(alg)}. Use a signature with a public key, such as RS256 or ES256.`,
      );
    if (typeof typ !== 'string' || !TYPES.test(typ))
      throw refused('type', `It has typ ${quoted(typ)}. Send an ID token or an access token.`);
    const keys = this.#providers.find(({ options: { issuer } }) => issuer === claims.iss);
    if (keys !== undefined) return keys;
    const expected = this.#providers.map(({ options }) => quoted(options.issuer)).join(' or ');
    throw refused('issuer', `It has iss ${quoted(claims.iss)}, but this member expects ${expected}.`);
  }

  #verifyInTurn(jwt: string, keys: ProviderKeys): Promise<Verified> {
    const result = this.#queue.then(() => this.#verifySigned(jwt, keys));
    this.#queue = result.catch(() => {});
    return result;
  }

  async #verifySigned(jwt: string, { keys, options }: ProviderKeys): Promise<Verified> {
    let claims: JWTPayload;
    try {
      claims = await this.#claimsOf(jwt, keys);
    } catch (error) {
      throw this.#refusalOf(error, jwt);
    }
    checkAudience(claims, [options.audience].flat());
    if (isUser(claims.sub)) return claims as Verified;
    throw refused('subject', `It has sub ${quoted(claims.sub)}, which names no user.`);
  }

  async #claimsOf(jwt: string, keys: readonly JWK[]): Promise<JWTPayload> {
    const set = this.#sets.get(keys) ?? createLocalJWKSet({ keys: [...keys] });
    this.#sets.set(keys, set);
    try {
      return (await jwtVerify(jwt, set, CHECKS)).payload;
    } catch (error) {
      if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error;
      for await (const key of error) {
        try {
          return (await jwtVerify(jwt, key, CHECKS)).payload;
        } catch (failure) {
          if (!(failure instanceof errors.JWSSignatureVerificationFailed)) throw failure;
        }
      }
      throw new errors.JWSSignatureVerificationFailed();
    }
  }

  #refusalOf(error: unknown, jwt: string): HearsayError {
    if (error instanceof errors.JWTExpired || error instanceof errors.JWTClaimValidationFailed)
      return this.#claimRefusalOf(error);
    if (error instanceof errors.JWSSignatureVerificationFailed)
      return refused('signature', "It was changed, or was not signed with the provider's key.");
    if (
      error instanceof errors.JWSInvalid ||
      error instanceof errors.JWTInvalid ||
      error instanceof errors.JOSENotSupported
    )
      return refused('format', `It is not a valid JWT: ${quoted(error.message)}.`);
    const { kid, alg } = decodeProtectedHeader(jwt);
    const why =
      error instanceof errors.JWKSNoMatchingKey ? '' : ` that can be used: ${quoted((error as Error).message)}`;
    return refused('key', `The provider publishes no ${alg} key with the id ${quoted(kid)}${why}.`);
  }

  #claimRefusalOf({ claim, reason, payload }: errors.JWTExpired | errors.JWTClaimValidationFailed): HearsayError {
    const has = `It has ${claim} ${quoted(payload[claim])}`;
    if (claim === 'sub') return refused('subject', `${has}, which names no user.`);
    const check = claim === 'exp' ? 'expiry' : claim === 'nbf' ? 'notBefore' : 'issuedAt';
    if (reason !== 'check_failed') return refused(check, `${has}, but needs a time in seconds.`);
    const now = `${has}, and this member's clock shows ${Math.floor(Date.now() / 1_000)}.`;
    if (claim === 'exp') return refused(check, `${now} Get a new token.`, 'TokenExpired');
    return refused(check, `${now} A token must be valid now, and at most 30 days old. Check the clocks.`);
  }
}

/** Cognito marks its access tokens with `token_use`, and names the app in `client_id`. An `aud` always takes precedence. */
function checkAudience(claims: JWTPayload, expected: readonly unknown[]): void {
  const name = claims.aud === undefined && claims['token_use'] === 'access' ? 'client_id' : 'aud';
  if ([claims[name]].flat().some((audience) => expected.includes(audience))) return;
  throw refused(
    'audience',
    `It has ${name} ${quoted(claims[name])}, but this member expects one of ${quoted(expected)}.`,
  );
}

export const refused = (check: string, why: string, code = 'TokenRefused'): HearsayError =>
  new HearsayError(code, `The provider's token failed the check "${check}". ${why}`, { check });
