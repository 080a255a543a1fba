/**
 * Agreement on three members, beside three etcd nodes with default settings. All fsync, and use plain loopback connections.
 *
 * One client process sends compare-and-set requests to the leader. hearsay's HTTP API is compared with etcd's JSON gateway,
 * which is like with like, and with gRPC, which is how etcd is normally used and is faster. The library's own figures have
 * no client connection, so they have no reference.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CLIENTS, firstWrite, type Protocol, replaceRepeatedly } from './agreement-clients.ts';
import { USUAL } from '../harness/data.ts';
import { type EtcdNode, findEtcd, withEtcd } from '../comparisons/etcd-server.ts';
import {
  type Child,
  type Effort,
  type Figures,
  type Group,
  inTurns,
  type Row,
  rowOf,
  withChildren,
  within,
} from '../harness/harness.ts';
import { allEqual, type Member, withMembers } from '../harness/members.ts';
import { agreementStatus, fill, initAgreement, replaceHere, start, stop, writeOutstanding } from '../harness/peer.ts';

const WIDTH = 64;
/** V8 takes about 5,000 requests to optimise the node and the clients. Until then, a request costs 2 to 5 times as much. */
const WARM_UP_ROUNDS = 8;
const LOOK_MS = 20;
const LOOKS_MAX = 1_500;
/** Records are generated in portions, so that the bench itself does not pause the leader. */
const PORTION = 5_000;
const BULK_MS = 120_000;

export const agreement: Group = { name: 'agreement', run };

async function* run(effort: Effort): AsyncGenerator<Row> {
  const command = findEtcd();
  if (command === undefined)
    process.stderr.write('agreement: measured without its reference, there is no etcd on PATH. ETCD may name one.\n');
  yield* await withMembers(3, {}, async (members) => {
    await within('turning agreement on', members[0]!.child.call(initAgreement));
    const ordinary = await withMembers(3, {}, (without) => ordinaryWrites(members, without, effort));
    const ordered = await within('finding the leader', leaderFirst(members));
    const bulk = await within('the bulk sync', bulkSync(ordered, effort.isQuick ? 20_000 : 200_000), BULK_MS);
    const rows = await withChildren((spawn) => {
      const measure = (etcd: EtcdNode[] | null): Promise<Row[]> =>
        besideEtcd(spawn(CLIENTS), bulk.members, etcd, effort);
      return command === undefined ? measure(null) : withEtcd(command, measure);
    });
    return [...rows, bulk.row, ordinary];
  });
}

/** Waits until the table names all members, and returns them with the leader first. */
async function leaderFirst(members: readonly Member[]): Promise<[Member, Member, Member]> {
  for (let look = 0; look < LOOKS_MAX; look++) {
    const reports = await Promise.all(members.map(({ child }) => child.call(agreementStatus)));
    const leader = members[reports.findIndex((report) => report.node === report.leader)];
    const isSettled = reports.every(
      ({ voters, isChangingVoters }) => !isChangingVoters && voters.every(({ state }) => state === 'named'),
    );
    if (leader !== undefined && isSettled)
      return [leader, ...members.filter((member) => member !== leader)] as [Member, Member, Member];
    await sleep(LOOK_MS);
  }
  throw new Error('the members elected no leader');
}

async function ordinaryWrites(
  on: readonly Member[],
  off: readonly Member[],
  { isQuick, rounds }: Effort,
): Promise<Row> {
  const count = isQuick ? 5_000 : 20_000;
  const written = async (members: readonly Member[]): Promise<Figures> => {
    const beginMs = performance.now();
    await members[0]?.child.call(writeOutstanding, 'one', count, 256, USUAL);
    await allEqual(members);
    return { perS: (1_000 * count) / (performance.now() - beginMs) };
  };
  const both = {
    on: () => within('ordinary writes with agreement on', written(on)),
    off: () => within('ordinary writes with agreement off', written(off)),
  };
  await inTurns(1, both);
  const figures = await inTurns(rounds, both);
  const head = { name: 'ordinary writes with agreement on and idle', unit: 'writes/s', limit: { atLeast: 0.95 } };
  return rowOf(head, 'perS', figures.on, ['agreement off', figures.off]);
}

/** The leader pushes records to one voter. The other is away meanwhile, and then fetches them all. */
async function bulkSync([leader, other, away]: readonly [Member, Member, Member], count: number) {
  const before = await leader.child.call(agreementStatus);
  await away.child.call(stop);
  for (let done = 0; done < count; done += PORTION) await leader.child.call(fill, PORTION, USUAL);
  const address = await away.child.call(start, { ...away.options, join: [leader.address, other.address] });
  const members = [leader, other, { ...away, address }];
  await allEqual(members);
  const terms = await Promise.all(members.map(async ({ child }) => (await child.call(agreementStatus)).term));
  const name = `elections during a bulk sync of ${count} records`;
  return { members, row: { name, unit: 'elections', ours: Math.max(...terms) - before.term, limit: { atMost: 0 } } };
}

async function besideEtcd(
  client: Child,
  members: readonly Member[],
  etcd: readonly EtcdNode[] | null,
  { isQuick, rounds }: Effort,
): Promise<Row[]> {
  const [leader, follower] = await within('finding the leader after the bulk sync', leaderFirst(members));
  const forMs = isQuick ? 500 : 700;
  const rows: Row[] = [];
  for (const width of [WIDTH, 1]) {
    const phase = `compare-and-set by ${width} clients`;
    const over = (protocol: Protocol, url: string | undefined) => async (): Promise<Figures> =>
      url === undefined
        ? {}
        : within(`${phase} over ${protocol}`, client.call(replaceRepeatedly, protocol, url, width, forMs));
    const measurements = {
      http: over('http', leader.address),
      json: over('etcd-json', etcd?.[0]?.url),
      library: () => within(`${phase} in the library`, leader.child.call(replaceHere, width, forMs)),
      grpc: over('etcd-grpc', etcd?.[0]?.url),
    };
    await inTurns(width === WIDTH && !isQuick ? WARM_UP_ROUNDS : 1, measurements);
    const { http, json, library, grpc } = await inTurns(rounds, measurements);
    const [what, unit, figure, limit] =
      width === 1
        ? (['compare-and-set, p50', 'µs', 'p50', { atMost: 1.5 }] as const)
        : ([`compare-and-set, ${WIDTH} clients`, 'writes/s', 'perS', { atLeast: 0.5 }] as const);
    if (etcd === null) rows.push(rowOf({ name: `${what}, HTTP`, unit }, figure, http));
    else {
      rows.push(rowOf({ name: `${what}, HTTP`, unit, limit }, figure, http, ['etcd, JSON gateway', json]));
      rows.push(
        rowOf({ name: `${what}, HTTP beside gRPC`, unit, limit }, figure, http, ['etcd, bare gRPC client', grpc]),
      );
    }
    rows.push(rowOf({ name: `${what}, library on the leader`, unit }, figure, library));
  }

  const failover = async (kill: () => unknown, protocol: Protocol, url: string): Promise<number> => {
    const beginMs = performance.now();
    await kill();
    await within(`the failover over ${protocol}`, client.call(firstWrite, protocol, url));
    return performance.now() - beginMs;
  };
  const name = 'from killing the leader to the next write';
  const ours = await failover(() => leader.child.end(), 'http', follower.address);
  rows.push({ name, unit: 'ms', ours, limit: { atMost: 2_000 } });
  const [first, second] = etcd ?? [];
  if (first !== undefined && second !== undefined) {
    const value = await failover(first.kill, 'etcd-json', second.url);
    rows.push({ name: `${name}, beside etcd`, unit: 'ms', ours, reference: { name: 'etcd', value } });
  }
  return rows;
}
