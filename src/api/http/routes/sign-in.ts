/** The route at which a user exchanges the JWT of an OpenID provider for a user token (src/runtime/leaves/oidc/). */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { JWT_CHARS_MAX, SIGN_IN_PATH } from '../../../platform/auth/jwt.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { COUNT, NUMBER, object, orNull, TEXT } from '../schema.ts';

export const PROVIDER_STATUS = object(
  { provider: TEXT, keyCount: COUNT, fetchedMs: orNull(NUMBER), error: orNull(TEXT) },
  {
    title: 'ProviderStatus',
    description: "The node's copy of its sign-in provider's keys, and why the latest fetch failed.",
  },
);

export const SIGN_IN_ROUTE: Route = {
  method: 'POST',
  path: SIGN_IN_PATH,
  /** See [sign-in](docs/apps/SIGN-IN.md). A refusal has `facts.check`. */
  summary: "Exchange an OpenID provider's JWT for a user token; nothing is stored",
  needs: 'nobody',
  body: object({
    token: { ...TEXT, maxLength: JWT_CHARS_MAX, description: 'An ID token, or an access token that is a JWT.' },
  }),
  bodyBytesMax: JWT_CHARS_MAX + 1_024,
  answer: json(object({ token: TEXT, id: TEXT, user: TEXT, expiresMs: NUMBER })),
  codes: [
    'Closing',
    'NotPermitted',
    'Overloaded',
    'SignInOff',
    'SignInUnavailable',
    'TokenExpired',
    'TokenRefused',
    'TokenRevoked',
  ],
  handle: signIn,
};

async function signIn({ body, signal, context: { oidc, isClosing } }: Call): Promise<Answer> {
  if (oidc === undefined) {
    const text =
      'This node has no sign-in provider. Start it with --oidc-issuer and --oidc-audience, or the option oidc.';
    throw new HearsayError('SignInOff', text);
  }
  if (isClosing()) throw new HearsayError('Closing', 'The node is shutting down. Use another node.');
  const token = await oidc.exchange((body['token'] as string).trim(), signal());
  const { id, user, expiresMs } = token.claims;
  return { json: { token: token.text(), id, user, expiresMs } };
}
