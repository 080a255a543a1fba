/** Routes for an application's backend: issuing tokens to its users, and revoking them. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { type IssueOptions, SPACES_MAX } from '../../../platform/auth/issuer.ts';
import { USER_TOKEN_MS_MAX } from '../../../core/cluster/revocations.ts';
import { type Answer, type ApiUserTokens, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, integer, list, NUMBER, object, oneOf, type Schema, TEXT } from '../schema.ts';

const USER: Schema = { ...TEXT, description: "The application's id of the user: 1–255 bytes, no control characters." };

export const USER_TOKEN_ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/v1/user-tokens',
    /**
     * `user` has 1–255 bytes of UTF-8, without control characters. A write under a prefix in `read` fails with
     * `NotPermitted`. `read` and `write` together have up to 100 prefixes and about 4 kB, in which `claims` count too.
     * `spaces` has up to 100 rights, each with `name` or `prefix`, and optionally with `keys`, a list of key prefixes.
     *
     * `DELETE /v1/tokens/{id}` revokes one such token, and `POST /v1/user-tokens/revoke` all of a user's.
     * [SECURITY.md](docs/lan/SECURITY.md#tokens) has the exact rule.
     */
    summary: 'Issue a token to a user; nothing is stored',
    needs: 'admin',
    body: object({
      user: USER,
      'read?': { ...list(TEXT), description: 'Key prefixes that the user may read.' },
      'write?': { ...list(TEXT), description: 'Key prefixes that the user may read and write.' },
      'ttlMs?': { ...integer(1, USER_TOKEN_MS_MAX), description: 'The life of the token. Default: one hour.' },
      'quotaBytes?': { ...COUNT, description: 'The size quota. Default: none.' },
      'spaces?': {
        ...list(object({ 'name?': TEXT, 'prefix?': TEXT, mode: oneOf('read', 'write'), 'keys?': list(TEXT) })),
        description:
          'Named spaces that the user may use, each by its name or by a prefix of names. `keys` limits a right to key prefixes.',
      },
      'spacesMax?': {
        ...integer(0, SPACES_MAX.max),
        description: 'How many spaces each member creates for the user. Default: 100 with `spaces`, otherwise 1,000.',
      },
      'claims?': { type: 'object', description: "The application's own claims, such as a role. Write rules get them." },
    }),
    answer: json(object({ token: TEXT, id: TEXT, user: TEXT, expiresMs: NUMBER })),
    codes: ['InvalidToken', 'KeyMissing'],
    handle: issue,
  },
  {
    method: 'POST',
    path: '/v1/user-tokens/revoke',
    summary: 'Revoke all tokens issued to a user so far; responds after two seconds',
    needs: 'admin',
    body: object({ user: USER }),
    answer: json(object({ user: TEXT, isRevoked: BOOLEAN })),
    codes: ['InvalidToken', 'KeyMissing', 'StorageFull'],
    handle: revoke,
  },
];

function issue(call: Call): Answer {
  const token = userTokensOf(call).issue(call.body as unknown as IssueOptions);
  const { id, user, expiresMs } = token.claims;
  return { json: { token: token.text(), id, user, expiresMs } };
}

async function revoke(call: Call): Promise<Answer> {
  const user = call.body['user'] as string;
  await userTokensOf(call).revoke(user);
  return { json: { user, isRevoked: true } };
}

function userTokensOf({ context: { userTokens } }: Call): ApiUserTokens {
  if (userTokens !== undefined) return userTokens;
  throw new HearsayError('KeyMissing', 'User tokens need a running member that has the cluster key.');
}
