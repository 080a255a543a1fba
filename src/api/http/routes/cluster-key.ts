/** Routes that replace the cluster key. Only the node's owner can get a key from them. All others get the ids of keys. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { plainAddress } from '../../../platform/auth/owner.ts';
import { isLoopback } from '../../diagnosis/text.ts';
import { isProxied } from '../server/browsers.ts';
import { type RunningNode, runningNodeOf } from '../../types/running-node.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, ID, list, NUMBER, object, oneOf, orNull, TEXT } from '../schema.ts';

const KEY_STATUS = object(
  {
    phase: oneOf('single', 'spreading', 'switched'),
    key: { ...TEXT, description: 'The id of the newest key. An id is not secret.' },
    members: list(
      object({
        node: ID,
        name: TEXT,
        current: orNull(TEXT),
        accepted: list(TEXT),
        isSaved: orNull(BOOLEAN),
        problem: orNull(TEXT),
      }),
    ),
    lockedOut: list(
      object({ kind: oneOf('device', 'http', 'unseen', 'backend'), id: TEXT, name: TEXT, atMs: orNull(NUMBER) }),
    ),
  },
  { title: 'KeyStatus' },
);

export const CLUSTER_KEY_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/cluster-key',
    /**
     * `phase` covers the members that have answered: `single` if they have one key, `spreading` while some do not use
     * the newest, and `switched` while old keys remain. For any other member, `current` is null and `problem` says why.
     * `lockedOut` lists the tokens that would stop working without the old keys.
     */
    summary: 'Ask every member which cluster keys it uses and accepts',
    needs: 'admin',
    answer: json(KEY_STATUS),
    codes: ['KeyChangeRefused', 'KeyMissing'],
    handle: async (call) => ({ json: await keysOf(call).rotation.status() }),
  },
  {
    method: 'POST',
    path: '/v1/cluster-key/rotate',
    /** It resumes a rotation that is under way. Repeat it until every member's `current` is `key`. */
    summary: 'Give a new cluster key to the members, and switch to it if all have it',
    needs: 'admin',
    body: object({}),
    answer: json(KEY_STATUS),
    codes: ['KeyChangeRefused', 'KeyMissing'],
    handle: async (call) => ({ json: await keysOf(call).rotation.rotate() }),
  },
  {
    method: 'POST',
    path: '/v1/cluster-key/retire',
    /** Every member must use the newest key. Repeat it until each has answered and accepts only that one. */
    summary: 'End the old cluster keys and their tokens',
    needs: 'admin',
    body: object({ 'isForced?': { ...BOOLEAN, description: 'Retire them even if that locks someone out.' } }),
    answer: json(KEY_STATUS),
    codes: ['KeyChangeRefused', 'KeyMissing'],
    handle: async (call) => ({ json: await keysOf(call).rotation.retire(call.body['isForced'] === true) }),
  },
  {
    method: 'POST',
    path: '/v1/cluster-key/replace',
    /** Only this member changes. It drops all other keys at once, and exchanges no tokens. */
    summary: 'Take the key in the file cluster.supplied of the data directory',
    needs: 'admin',
    body: object({}),
    answer: json(object({ key: TEXT, isChanged: BOOLEAN })),
    codes: [
      'InvalidKey',
      'KeyChangeRefused',
      'KeyFileExposed',
      'KeyFileNotWritable',
      'KeyFileUnreadable',
      'KeyMissing',
    ],
    handle: (call) => ({ json: keysOf(call).rotation.replace() }),
  },
  {
    method: 'POST',
    path: '/v1/cluster-key/reveal',
    /** `hearsay invite` uses it if a program has passed the key to `open`. Other tokens, pages and other machines get `NotPermitted`. */
    summary: "Get the current cluster key, with the owner's token only",
    needs: 'admin',
    body: object({}),
    answer: json(object({ secret: TEXT })),
    codes: ['KeyMissing'],
    handle: reveal,
  },
  {
    method: 'POST',
    path: '/v1/token-exchange',
    /** The new token has the same id, rights and expiry. Outside a rotation, it is the same token. */
    summary: "Exchange the request's token for one of the current cluster key",
    needs: 'read',
    body: object({}),
    answer: json(object({ token: TEXT })),
    codes: ['KeyMissing'],
    handle: exchange,
  },
];

function keysOf({ store }: Call): NonNullable<RunningNode['keys']> {
  const keys = runningNodeOf(store)?.keys;
  if (keys !== undefined) return keys;
  throw new HearsayError('KeyMissing', 'This node has no cluster key. Use a running member that has one.');
}

/**
 * An `admin` token can be revoked, and must not become a member. The console's link has the owner's token too, so
 * pages, other machines and the visitors of a proxy are refused.
 */
function reveal(call: Call): Answer {
  const { keyring } = keysOf(call);
  const { caller, headers, store } = call;
  const from = plainAddress(call.from);
  const isHere = isLoopback(from) || store.status().peers.machineAddresses?.includes(from) === true;
  if (caller.token === null && isHere && headers['origin'] === undefined && !isProxied({ headers }))
    return { json: { secret: keyring.current.text() } };
  const text =
    "Only the node's owner may read the cluster key. Run this on its machine, as its user and without a token.";
  throw new HearsayError('NotPermitted', text);
}

async function exchange(call: Call): Promise<Answer> {
  const { rotation } = keysOf(call);
  const token = call.caller.token && (await rotation.exchange(call.caller.token));
  if (token) return { json: { token: token.text() } };
  throw new HearsayError('TokenRequired', 'Send the token to exchange, with --token-file or the header authorization.');
}
