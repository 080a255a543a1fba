/** The routes by which somebody with a phone gets into the web app of this node: an invitation, and the token that a page gets for it. */
import { HearsayError } from '../../../crdts/error.ts';
import { NAME_CHARS_MAX } from '../../protocol/messages.ts';
import type { Invitations } from '../../auth/invitation.ts';
import { type Answer, type Call, type Context, json, type Route } from '../route.ts';
import { NUMBER, object, TEXT } from '../schema.ts';

export const INVITATION_ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/v1/invitations',
    summary: 'Invites somebody to the web app of this node: a code that works once, for a day',
    needs: 'admin',
    body: object({}),
    answer: json(object({ code: TEXT, expiresMs: NUMBER })),
    codes: ['AppMissing'],
    handle: ({ context }) => ({ json: invitationsOf(context).create() }),
  },
  {
    method: 'POST',
    path: '/v1/invitations/redeem',
    summary: 'Makes a token for writing of an invitation, which is used up by it',
    needs: 'nobody',
    body: object({
      code: { ...TEXT, description: 'hi1_…, as it stands behind #invite= in the URL.' },
      'name?': { ...TEXT, maxLength: NAME_CHARS_MAX, description: 'What the token is called in the list.' },
    }),
    answer: json(object({ token: TEXT })),
    codes: ['AppMissing', 'InvitationRefused', 'StorageClosed', 'StorageFailed', 'TooManyTokens', 'TooManyTries'],
    handle: redeem,
  },
];

function invitationsOf({ invitations }: Context): Invitations {
  if (invitations !== undefined) return invitations;
  const text = 'this node serves no web app to invite anybody to, or has no cluster key: start it with --serve';
  throw new HearsayError('AppMissing', text);
}

async function redeem({ store, body, from, context }: Call): Promise<Answer> {
  const { code, name = 'invited' } = body as { readonly code: string; readonly name?: string };
  const giveBack = invitationsOf(context).use(code, from);
  try {
    return { json: { token: await store.createToken({ name, mode: 'write', prefixes: [''], expiresMs: null }) } };
  } catch (error) {
    giveBack();
    throw error;
  }
}
