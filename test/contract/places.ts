/** The places where an app can use the data API, and their cluster: three members, with two copies of each space. */
import { Client, type RemoteSpace } from '../../src/api/client/index.ts';
import { open as openPage } from '../../src/browser/index.ts';
import { generateKey, issueToken, type Rule, type Space, type Store } from '../../src/index.ts';
import { holdersOf, openCluster, PATIENT } from '../support/features/spaces.ts';
import { later, openStore } from '../support/stores.ts';
import { allowAgreement } from '../../src/app/collections/index.ts';

export const SPACE = 'team/7';
const key = generateKey();

/** What a user may do, in whichever space the place has. */
export interface Rights {
  /** The name of another space. */
  readonly alsoRead?: string;
  readonly write: readonly string[];
  readonly read?: readonly string[];
  readonly quotaBytes?: number;
}

function tokenFor(isInSpace: boolean, { write, read, quotaBytes, alsoRead }: Rights = { write: [''] }): string {
  // A user's uploads count against their quota in every place.
  const user = quotaBytes === undefined ? 'ann' : `ann ${write[0]}`;
  const others = alsoRead === undefined ? undefined : [{ name: alsoRead, mode: 'read' as const }];
  if (!isInSpace) return issueToken(key, { user, write, read, quotaBytes, spaces: others });
  const readable = read === undefined ? [] : [{ name: SPACE, mode: 'read' as const, keys: read }];
  const spaces = [
    { name: SPACE, mode: 'write' as const, ...(write[0] !== '' && { keys: write }) },
    ...readable,
    ...(others ?? []),
  ];
  return issueToken(key, { user, spaces, quotaBytes });
}

/** The members refuse a key that ends in `locked`, and the value `bad`. */
export const REASON = 'Not allowed.';
const validate: Rule = ({ key: name, newValue }) => (!name.endsWith('locked') && newValue !== 'bad') || REASON;

export type Local = Store | Space;

/** An open place. */
export type Opened = {
  /** Where a feature's calls go. It may be a client, so that a call which a client lacks fails as it would for an app. */
  readonly here: Local;
  /** The store that has it. A client has none. */
  readonly store?: Store;
} & (
  | { readonly local: Local; readonly remote?: undefined }
  /** `client` has the user's token. `admin` has none, which a member accepts from its own machine. */
  | { readonly remote: RemoteSpace; readonly client: Client; readonly admin: RemoteSpace; readonly local?: undefined }
);

/** Of the space `SPACE`, which `guest` does not hold. Devices and clients join `guest`, so that it relays and forwards. */
export interface Cluster {
  readonly holder: Store;
  readonly other: Store;
  readonly guest: Store;
}

export async function openContractCluster(): Promise<Cluster> {
  const members = await openCluster(3, { key, copies: 2, validate: [validate, allowAgreement(() => true)] });
  const { holders, others } = holdersOf(members, SPACE);
  const [holder, other, guest] = [...holders, ...others] as [Store, Store, Store];
  await holder.agreement.init({ voters: [holder.status().node] });
  return { holder, other, guest };
}

export interface Place {
  /** The column's title. */
  readonly name: string;
  readonly what: string;
  readonly kind: 'member' | 'leaf' | 'page' | 'client';
  readonly isInSpace: boolean;
  /** A member ignores `rights`. Default: the user may write every key. */
  open(cluster: Cluster, rights?: Rights): Promise<Opened>;
}

type Opener = (cluster: Cluster, token: string) => Promise<Store>;

const leaf =
  (space?: string): Opener =>
  ({ guest }, token) =>
    openStore({ ...PATIENT, storage: 'memory', role: 'leaf', join: [guest.address as string], token, space });

let pageCount = 0;

/** The test file provides a page's globals. */
const tab =
  (role: 'leader' | 'follower'): Opener =>
  async ({ guest }, token) => {
    const options = { ...PATIENT, name: `contract ${++pageCount}`, join: [guest.address as string], token };
    const openTab = async (): Promise<Store> => {
      const opened = await openPage(options);
      later(() => opened.close());
      return opened;
    };
    const leader = await openTab();
    return role === 'leader' ? leader : openTab();
  };

/** `how` says whether the place is a store's default space, one that it opens, or the only space of a store. */
function local(kind: Place['kind'], name: string, what: string, how: 'store' | 'space' | 'only', open: Opener): Place {
  const isInSpace = how !== 'store';
  return {
    name,
    what,
    kind,
    isInSpace,
    async open(cluster, rights) {
      const store = await open(cluster, tokenFor(isInSpace, rights));
      const here = how === 'space' ? await store.space(SPACE) : store;
      await here.synced();
      return { here, local: here, store };
    },
  };
}

const remote = (name: string, what: string, isInSpace: boolean): Place => ({
  name,
  what,
  kind: 'client',
  isInSpace,
  async open({ guest }, rights) {
    const url = `http://127.0.0.1:${guest.port}`;
    const inSpace = (client: Client): RemoteSpace => (isInSpace ? client.space(SPACE) : client);
    const client = new Client(url, { token: tokenFor(isInSpace, rights) });
    const space = inSpace(client);
    return { here: space as unknown as Local, remote: space, client, admin: inSpace(new Client(url)) };
  },
});

const onHolder: Opener = async (cluster) => cluster.holder;
const onGuest: Opener = async (cluster) => cluster.guest;

export const PLACES: readonly Place[] = [
  local('member', 'member', 'The store of a member.', 'store', onHolder),
  local('member', "member's space", '`store.space(name)` on a member that holds the space.', 'space', onHolder),
  local('member', 'guest copy', '`store.space(name)` on any other member.', 'space', onGuest),
  local('leaf', 'leaf', 'The store of a leaf in Node.', 'store', leaf()),
  local('leaf', "leaf's space", '`store.space(name)` on such a leaf.', 'space', leaf()),
  local('leaf', 'leaf of a space', 'A leaf that was opened with the option `space`.', 'only', leaf(SPACE)),
  local('page', 'leader tab', 'The store of a page, in the tab that has the connections.', 'store', tab('leader')),
  local('page', 'follower tab', 'The store of a page, in any other tab.', 'store', tab('follower')),
  local('page', "leader's space", '`store.space(name)` in the leader tab.', 'space', tab('leader')),
  local('page', "follower's space", '`store.space(name)` in a follower tab.', 'space', tab('follower')),
  remote('client', 'A `Client` of `hearsay/client`.', false),
  remote("client's space", '`client.space(name)`.', true),
];

/** The places of `npm test`. Each feature works in one of them. */
export const QUICK_PLACES = PLACES.filter(({ name }) => ['member', "leaf's space", 'client'].includes(name));
