/**
 * Invitation routes. An invitation lets a user open this node's web app on another device, and the page exchanges it
 * for a token.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { UNNAMED_INVITATION } from '../../../core/cluster/tokens.ts';
import { NAME_CHARS_MAX } from '../../../core/protocol/messages.ts';
import type { Invitations } from '../../../platform/auth/invitation.ts';
import { type Answer, type Call, type Context, json, type Route } from '../route.ts';
import { BOOLEAN, NUMBER, object, TEXT } from '../schema.ts';

const CODE = { ...TEXT, description: 'The code (hi1_…) that follows invite= in the URL.' };

export const INVITATION_ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/v1/invitations',
    summary: "Create an invitation to this node's web app: a single-use code that is valid for a day",
    needs: 'admin',
    body: object({}),
    answer: json(object({ code: TEXT, expiresMs: NUMBER })),
    codes: ['AppMissing'],
    handle: ({ context }) => ({ json: invitationsOf(context).create() }),
  },
  {
    method: 'POST',
    path: '/v1/invitations/redeem',
    /**
     * The token can write all keys, and `hearsay token list` shows it under that name. A code works once, at any
     * member that serves an app, and expires after a day. A wrong, used or expired code fails with
     * `InvitationRefused`. After ten failures within a minute, wrong codes from that address fail with `TooManyTries`
     * instead. A valid code always works.
     */
    summary: 'Exchange an invitation for a write token; this uses up the invitation',
    needs: 'nobody',
    body: object({
      code: CODE,
      'isProof?': {
        ...BOOLEAN,
        description: '`code` is only a proof of the code, and `token` is encrypted under the code. Pages send this.',
      },
      'name?': {
        ...TEXT,
        maxLength: NAME_CHARS_MAX,
        description: 'The name of the token. Lists of devices show it as `deviceName`.',
      },
    }),
    answer: json(object({ token: TEXT })),
    codes: ['AppMissing', 'InvitationRefused', 'StorageClosed', 'StorageFailed', 'TooManyTokens', 'TooManyTries'],
    handle: redeem,
  },
  {
    method: 'POST',
    path: '/v1/invitations/revoke',
    /** A wrong, used, revoked or expired code fails with `InvitationRefused`. A member that is cut off accepts the code until it syncs. */
    summary: 'Revoke an invitation that nobody has used',
    needs: 'admin',
    body: object({ code: CODE }),
    answer: json(object({ isRevoked: BOOLEAN })),
    codes: ['AppMissing', 'InvitationRefused', 'StorageClosed', 'StorageFailed'],
    handle: revoke,
  },
];

function invitationsOf({ invitations }: Context): Invitations {
  if (invitations !== undefined) return invitations;
  const text = 'Invitations need a web app and a cluster key, and this node lacks one of them. Start it with --serve.';
  throw new HearsayError('AppMissing', text);
}

async function revoke({ body, context }: Call): Promise<Answer> {
  await invitationsOf(context).revoke((body as { readonly code: string }).code);
  return { json: { isRevoked: true } };
}

async function redeem({ store, body, from, context }: Call): Promise<Answer> {
  const { code, isProof, name = UNNAMED_INVITATION } = body as { code: string; isProof?: boolean; name?: string };
  const namesDevice = name !== UNNAMED_INVITATION;
  const issue = (): Promise<string> =>
    store.createToken({ name, mode: 'write', prefixes: [''], expiresMs: null, namesDevice });
  return { json: { token: await invitationsOf(context).redeem(code, from, issue, isProof) } };
}
