/** One user takes all of a limit on leaves' connections, each time with a new token. Another user is still served. */
import { connect } from 'node:net';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { AGREEMENT_QUERY, encodeLeafMessage, OPEN_MAX } from '../../../../src/core/protocol/agreement-leaf.ts';
import { FILES_QUERY } from '../../../../src/core/protocol/files.ts';
import { encodeRequest, SPACE_QUERY } from '../../../../src/core/protocol/space-preamble.ts';
import { type Connection, SUBPROTOCOL } from '../../../../src/platform/transport/contract.ts';
import { sealedDial } from '../../../../src/platform/transport/seal.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { isThorough } from '../../../support/effort.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const spaces = [{ prefix: '', mode: 'write' }] as const;
const tokenOf = (user: string): string => issueToken(key, { user, write: [''], spaces });

interface Client {
  readonly connection: Connection;
  messageCount: number;
  closeCode?: string;
}

let nodeCount = 0;

/** Resolves when the member has sent its first message after `skipCount`, or has closed the connection. */
function dial(member: Store, user: string, query = '', first?: Uint8Array, skipCount = 0): Promise<Client> {
  const node = Buffer.alloc(16);
  node.writeUInt32BE(++nodeCount);
  const self = () => ({ node, cluster: new Uint8Array(0) });
  const credentials = { kind: 'leaf', token: parseToken(tokenOf(user)) } as const;
  return new Promise((resolve, reject) => {
    const opened = (connection: Connection): void => {
      const client: Client = { connection, messageCount: 0 };
      later(() => connection.close('Closing', 'The test is over.'));
      connection.onMessage = () => {
        if (skipCount-- > 0) return;
        client.messageCount++;
        resolve(client);
      };
      connection.onClose = (code) => {
        client.closeCode = code;
        resolve(client);
      };
      if (first !== undefined) connection.send(first);
    };
    sealedDial(dialWebSocket, { credentials, self })(`${syncUrl(member.address as string)}?${query}`, opened, reject);
  });
}

/** Ann can open `limit` connections and no more. Bob then gets one, at the cost of her oldest. */
async function expectFairShare(limit: number, open: (user: string) => Promise<Client>): Promise<void> {
  const anns: Client[] = [await open('ann')];
  while (anns.length < limit) {
    const count = Math.min(64, limit - anns.length);
    anns.push(...(await Promise.all(Array.from({ length: count }, () => open('ann')))));
  }
  expect(anns.flatMap(({ closeCode }) => closeCode ?? [])).toEqual([]);
  expect(await open('ann')).toMatchObject({ messageCount: 0, closeCode: expect.stringMatching(/Refused|Overloaded/) });
  const bob = await open('bob');
  await until(() => anns[0]?.closeCode !== undefined);
  expect((await open('ann')).messageCount).toBe(0);
  expect([bob.closeCode, anns.filter(({ closeCode }) => closeCode !== undefined).length]).toEqual([undefined, 1]);
}

const openLeaf = (member: Store, user: string, options: OpenOptions = {}): Promise<Store> =>
  openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], token: tokenOf(user), ...options });

const requestFor = (name: string): Uint8Array => encodeRequest({ name, cluster: null, linked: [] });

test('users share the connections of a port', async () => {
  const member = await openMember({ key, listen: { port: 0, connectionsMax: 6 } });
  await expectFairShare(6, (user) => dial(member, user, FILES_QUERY));
  await member.register('tea').set('green');
  const leaf = await openLeaf(member, 'eve');
  await until(() => leaf.register('tea').get() === 'green');
});

test('a member joins through a port that leaves have filled', async () => {
  const member = await openMember({ key, listen: { port: 0, connectionsMax: 2 } });
  await member.register('tea').set('green');
  const leaves = [await dial(member, 'ann', FILES_QUERY), await dial(member, 'bob', FILES_QUERY)];
  const other = await openMember({ key }, [member]);
  await until(() => other.register('tea').get() === 'green');
  expect(leaves.map(({ closeCode }) => closeCode)).toEqual([undefined, undefined]);
});

test('handshakes that never finish make room, starting with the address that has most', async () => {
  const member = await openMember({ key, listen: { port: 0, connectionsMax: 6 } });
  const port = Number(new URL(member.address as string).port);
  const stall = (localAddress: string): Promise<WebSocket> => {
    const createConnection = () => connect({ host: '127.0.0.1', port, localAddress });
    const socket = new WebSocket(syncUrl(member.address as string), SUBPROTOCOL, { createConnection });
    later(() => socket.terminate());
    return new Promise((resolve, reject) => socket.once('message', () => resolve(socket)).on('error', reject));
  };
  // Only Linux answers at every loopback address.
  const slow = process.platform === 'linux' ? await stall('127.0.0.2') : undefined;
  const flood: WebSocket[] = [];
  for (let i = 0; i < 200; i++) flood.push(await stall('127.0.0.1'));
  expect((await dial(member, 'bob', FILES_QUERY)).messageCount).toBe(1);
  await until(() => flood.filter(({ readyState }) => readyState === WebSocket.OPEN).length < 70);
  if (slow !== undefined) expect(slow.readyState).toBe(WebSocket.OPEN);
});

test('users share the file connections', async () => {
  const member = await openMember({ key });
  await expectFairShare(256, (user) => dial(member, user, FILES_QUERY));
});

test.runIf(isThorough)('users share the agreement connections', { timeout: 300_000 }, async () => {
  const member = await openMember({ key });
  await expectFairShare(8_192, async (user) => {
    const client = await dial(member, user, AGREEMENT_QUERY);
    // The member closes a silent connection, and a busy machine needs minutes to open them all.
    const pings = setInterval(() => client.connection.send(encodeLeafMessage({ type: 'ping' })), 60_000);
    later(() => clearInterval(pings));
    return client;
  });
});

test('users share the waits for locks and jobs', async () => {
  const member = await openMember({ key });
  await member.agreement.init();
  const wait = ({ connection }: Client, id: number): void =>
    connection.send(encodeLeafMessage({ type: 'wait', id, kind: 'job', name: 'q', after: 0 }));
  /** Resolves with the number of replies to the calls before. */
  const repliesTo = async (client: Client, count: number): Promise<number> => {
    const before = client.messageCount;
    for (let id = 1; id <= count; id++) wait(client, id);
    client.connection.send(encodeLeafMessage({ type: 'ping' }));
    await until(() => client.messageCount > before);
    return client.messageCount - before - 1;
  };
  const anns = await Promise.all(Array.from({ length: 8 }, () => dial(member, 'ann', AGREEMENT_QUERY)));
  for (const ann of anns) expect(await repliesTo(ann, OPEN_MAX.wait)).toBe(0);
  expect(await repliesTo(await dial(member, 'ann', AGREEMENT_QUERY), 1)).toBe(1);
  expect(await repliesTo(await dial(member, 'bob', AGREEMENT_QUERY), 1)).toBe(0);
  await until(() => anns[0]?.closeCode === 'Refused');
});

test('users share the room for leaves that are relayed to a holder', async () => {
  const each = (index: number) => (index === 0 ? { listen: { port: 0, connectionsMax: 4 } } : {});
  const members = await openCluster(2, { key, copies: 1, each });
  const [holder, relay] = members as [Store, Store];
  const names = Array.from({ length: 50 }, (_, i) => `team:${i}`);
  const name = names.find((one) => holdersOf(members, one).holders[0] === holder) as string;
  // The relay sends the leaf's rights before it asks the holder.
  await expectFairShare(4, (user) => dial(relay, user, SPACE_QUERY, requestFor(name), 1));
});

test('users share the room for spaces that leaves keep open', async () => {
  const [member] = (await openCluster(1, { key, limits: { loadedMax: 4 } })) as [Store];
  const anns: Client[] = [];
  for (let i = 0; i < 4; i++) anns.push(await dial(member, 'ann', SPACE_QUERY, requestFor(`team:${i}`)));
  const cem = await dial(member, 'cem', SPACE_QUERY, requestFor('team:0'));
  const leaf = await openLeaf(member, 'bob', { space: 'bob' });
  await leaf.register('tea').set('green');
  await leaf.synced();
  // Cem keeps the first space open, so Ann loses the second too.
  const codes = (): unknown[] => [...anns, cem].map(({ closeCode }) => closeCode);
  await until(() => anns[1]?.closeCode !== undefined);
  expect(codes()).toEqual(['Overloaded', 'Overloaded', undefined, undefined, undefined]);
});
