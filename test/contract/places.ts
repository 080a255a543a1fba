/** The places where an app can use the data API, all in one cluster: three members, with two copies of each space. */
import 'fake-indexeddb/auto';
import { WebSocket } from 'ws';
import { Client, type RemoteSpace } from '../../src/api/client/index.ts';
import { open as openPage } from '../../src/browser/open.ts';
import { generateKey, issueToken, type OpenOptions, type Rule, type Space, type Store } from '../../src/index.ts';
import { fakeLocalStorage } from '../support/local-storage.ts';
import { FakeLocks } from '../support/locks.ts';
import { holdersOf, openCluster, PATIENT } from '../support/spaces.ts';
import { later, openStore } from '../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
Object.defineProperty(globalThis, 'navigator', { value: { locks: new FakeLocks() }, configurable: true });

const SPACE = 'team/7';
const key = generateKey();
const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: SPACE, mode: 'write' }] });

/** The members refuse a key that ends in `locked`, and the value `bad`. */
export const REASON = 'Not allowed.';
const validate: Rule = ({ key: name, newValue }) => (!name.endsWith('locked') && newValue !== 'bad') || REASON;

export type Local = Store | Space;

/** An open place. `witness` is the same space on another member, which holds it. */
export type Opened = { readonly witness: Local } & (
  | { readonly local: Local; readonly remote?: undefined }
  /** `admin` has no token. */
  | { readonly remote: RemoteSpace; readonly admin: RemoteSpace; readonly local?: undefined }
);

/** Of the space `SPACE`, which `guest` does not hold. Devices and clients join `guest`, so that it relays and forwards. */
export interface Cluster {
  readonly holder: Store;
  readonly other: Store;
  readonly guest: Store;
}

export async function openContractCluster(): Promise<Cluster> {
  const members = await openCluster(3, { key, copies: 2, validate });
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
  open(cluster: Cluster): Promise<Opened>;
}

const leaf = ({ guest }: Cluster, options: OpenOptions = {}): Promise<Store> =>
  openStore({ ...PATIENT, storage: 'memory', role: 'leaf', join: [guest.address as string], token, ...options });

let pageCount = 0;

async function tabs({ guest }: Cluster, count: number): Promise<Store> {
  const options = { ...PATIENT, name: `contract ${++pageCount}`, join: [guest.address as string], token };
  for (;;) {
    const tab = await openPage(options);
    later(() => tab.close());
    if (--count === 0) return tab;
  }
}

const local = (
  kind: Place['kind'],
  name: string,
  what: string,
  isInSpace: boolean,
  open: (cluster: Cluster) => Promise<Local>,
): Place => ({
  name,
  what,
  kind,
  isInSpace,
  async open(cluster) {
    const [opened, witness] = [await open(cluster), isInSpace ? await cluster.other.space(SPACE) : cluster.other];
    await opened.synced();
    return { local: opened, witness };
  },
});

const remote = (name: string, what: string, isInSpace: boolean): Place => ({
  name,
  what,
  kind: 'client',
  isInSpace,
  async open({ guest, other }) {
    const url = `http://127.0.0.1:${guest.port}`;
    const inSpace = (client: Client): RemoteSpace => (isInSpace ? client.space(SPACE) : client);
    const witness = isInSpace ? await other.space(SPACE) : other;
    return { remote: inSpace(new Client(url, { token })), admin: inSpace(new Client(url)), witness };
  },
});

export const PLACES: readonly Place[] = [
  local('member', 'member', 'The store of a member.', false, async ({ holder }) => holder),
  local('member', "member's space", '`store.space(name)` on a member that holds the space.', true, ({ holder }) =>
    holder.space(SPACE),
  ),
  local('member', 'guest copy', '`store.space(name)` on any other member.', true, ({ guest }) => guest.space(SPACE)),
  local('leaf', 'leaf', 'The store of a leaf in Node.', false, leaf),
  local('leaf', "leaf's space", '`store.space(name)` on such a leaf.', true, async (cluster) =>
    (await leaf(cluster)).space(SPACE),
  ),
  local('leaf', 'leaf of a space', 'A leaf that was opened with the option `space`.', true, (cluster) =>
    leaf(cluster, { space: SPACE }),
  ),
  local('page', 'leader tab', 'The store of a page, in the tab that has the connections.', false, (cluster) =>
    tabs(cluster, 1),
  ),
  local('page', 'follower tab', 'The store of a page, in any other tab.', false, (cluster) => tabs(cluster, 2)),
  local('page', "leader's space", '`store.space(name)` in the leader tab.', true, async (cluster) =>
    (await tabs(cluster, 1)).space(SPACE),
  ),
  local('page', "follower's space", '`store.space(name)` in a follower tab.', true, async (cluster) =>
    (await tabs(cluster, 2)).space(SPACE),
  ),
  remote('client', 'A `Client` of `hearsay/client`.', false),
  remote("client's space", '`client.space(name)`.', true),
];
