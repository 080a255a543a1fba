/**
 * Real builds of the releases before the previous one meet a member of this build. Their members are turned away. So are their
 * leaves, except those that cannot be told from the previous release's. No leaf loses any work.
 */
import { describe, expect, test } from 'vitest';
import { endOfPrefix } from '../../../../crdts/encoding/path.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { liveEntries } from '../../../../crdts/records/record.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { diagnose } from '../../../../src/api/diagnosis/diagnosis.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { NOTICES } from '../../../../src/core/cluster/notices.ts';
import { AGREEMENT_QUERY } from '../../../../src/core/protocol/agreement-leaf.ts';
import { FILES_QUERY } from '../../../../src/core/protocol/files.ts';
import { OUTDATED_REASONS } from '../../../../src/core/protocol/messages.ts';
import { SPACE_QUERY } from '../../../../src/core/protocol/space-preamble.ts';
import type * as Hearsay from '../../../../src/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { nodePrimitives } from '../../../../src/platform/auth/node-primitives.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { CARRIER_QUERY } from '../../../../src/platform/transport/channels.ts';
import type { Connection } from '../../../../src/platform/transport/contract.ts';
import { HEAD_BYTES, LEAF, MAGIC, NODE_BYTES, PROOF } from '../../../../src/platform/transport/handshake-messages.ts';
import { Initiator } from '../../../../src/platform/transport/noise.ts';
import { Sealed } from '../../../../src/platform/transport/sealed.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import RELEASED from '../../../fixtures/releases.json' with { type: 'json' };
import { eventually } from '../../../support/eventually.ts';
import { buildRelease, hasRelease, PREVIOUS, type Version } from '../../../support/releases/released.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const ALL = Object.keys(RELEASED) as Version[];
const OLDER = ALL.slice(0, ALL.indexOf(PREVIOUS));
/** Their leaves send the same hello as those of the previous release, if they have no token. */
const SERVED = ALL.slice(ALL.indexOf('0.3.0'));
const TURNED_AWAY = ALL.filter((version) => !SERVED.includes(version));

const SLOW = { timeout: 180_000 };
const key = generateKey();
const listen = { port: 0, host: '127.0.0.1', console: false } as const;

async function openReleased(version: Version, options: OpenOptions): Promise<Store> {
  const store = await (await buildRelease(version).load<typeof Hearsay>('hearsay')).open(options);
  later(() => store.close());
  return store;
}

/** Stops the member, and starts this build on its directory and port. */
async function upgrade(member: Store, options: OpenOptions, meanwhile?: () => Promise<unknown>): Promise<Store> {
  const port = Number(new URL(member.address as string).port);
  await member.close();
  await meanwhile?.();
  return openStore({ ...options, listen: { ...listen, port } });
}

const refusedWith = (store: Store, reason: string): Promise<void> =>
  until(() => store.status().peers.targets.some(({ refusal }) => refusal?.includes(reason)));

async function clientOf(member: Store, hasKey: boolean): Promise<Client> {
  const token = hasKey ? await member.createToken({ name: 'admin', mode: 'admin' }) : undefined;
  return new Client(member.address as string, { token });
}

async function adviceOf(client: Client): Promise<string[]> {
  const findings = diagnose({ status: await client.status(), disk: null, openFilesMax: null });
  return findings.filter(({ text }) => text.includes('turns away')).map(({ state, text }) => `${state}: ${text}`);
}

describe.each([
  ['with', true],
  ['without', false],
])('%s a cluster key', (_, hasKey) => {
  const secret = hasKey ? { key: key.text() } : {};
  const spaces = [{ name: 'team', mode: 'write' }] as const;
  const ofAnn = hasKey ? { token: issueToken(key, { user: 'ann', write: [''], spaces }) } : {};

  test.for(TURNED_AWAY)(
    'a leaf of %s is turned away, and this build sends its work',
    SLOW,
    async (version, { skip }) => {
      skip(!hasRelease(version));
      const asMember = { dir: temporaryDir(), ...secret };
      const before = await openReleased(version, { ...asMember, listen });
      const token = hasKey ? { token: await before.createToken({ name: 'till', mode: 'write' }) } : {};
      const asLeaf = { dir: temporaryDir(), role: 'leaf', join: [before.address as string], ...token } as const;
      const old = await openReleased(version, asLeaf);
      await old.counter('n').add(1);
      await until(() => before.counter('n').get() === 1);

      const member = await upgrade(before, asMember);
      await Promise.all([old.counter('n').add(2), member.register('news').set(true)]);
      await refusedWith(old, OUTDATED_REASONS.leaf);
      expect([member.counter('n').get(), old.counter('n').get(), old.has('news')]).toEqual([1, 3, false]);
      const client = await clientOf(member, hasKey);
      const listed = { node: old.status().node, minRelease: PREVIOUS, tokenName: hasKey ? 'till' : null };
      expect(await client.leaves()).toMatchObject({ items: [], outdated: [listed] });
      expect(await adviceOf(client)).toEqual([expect.stringMatching(/^warning: .* 1 device /)]);

      await old.close();
      const updated = await openStore(asLeaf);
      await updated.device.saved();
      expect(member.counter('n').get()).toBe(3);
      expect([(await client.leaves()).outdated, await adviceOf(client)]).toEqual([undefined, []]);
    },
  );

  test.for(['0.1.0c', '0.2.0'] as const)(
    'a leaf of %s that holds one space keeps it',
    SLOW,
    async (version, { skip }) => {
      skip(!hasRelease(version));
      const asMember = { dir: temporaryDir(), ...secret };
      const before = await openReleased(version, { ...asMember, listen });
      await before.spaces.enable({ copies: 1 });
      const asLeaf = {
        dir: temporaryDir(),
        role: 'leaf',
        space: 'team',
        join: [before.address as string],
        ...ofAnn,
      } as const;
      const old = await openReleased(version, asLeaf);
      await old.counter('n').add(1);
      await old.synced();

      const member = await upgrade(before, asMember);
      await old.counter('n').add(2);
      await until(() => old.status().space?.refusal?.code === 'VersionMismatch');
      const team = await member.space('team');
      expect([team.counter('n').get(), old.counter('n').get()]).toEqual([1, 3]);
      const client = await clientOf(member, hasKey);
      await eventually(async () => expect((await client.leaves()).outdated).toMatchObject([{ minRelease: PREVIOUS }]));

      await old.close();
      await (await openStore(asLeaf)).synced();
      expect(team.counter('n').get()).toBe(3);
    },
  );

  test.for(['0.2.0', ...SERVED] as const)(
    'the work of a device of %s arrives, in all its spaces',
    SLOW,
    async (version, { skip }) => {
      skip(!hasRelease(version));
      const asMember = { dir: temporaryDir(), ...secret };
      const before = await openReleased(version, { ...asMember, listen });
      await before.spaces.enable({ copies: 1 });
      const asLeaf = { dir: temporaryDir(), role: 'leaf', join: [before.address as string], ...ofAnn } as const;
      const old = await openReleased(version, asLeaf);
      const held = [old, await old.space('team')];
      for (const space of held)
        await space
          .counter('n')
          .add(1)
          .then(() => space.synced());

      const write = () => Promise.all(held.map((space) => space.counter('n').add(2)));
      const member = await upgrade(before, { ...asMember, validate: () => true }, write);
      const copies = [member, await member.space('team')];
      const countsOf = (all: typeof held): number[] => all.map((space) => space.counter('n').get());
      if (!SERVED.includes(version)) {
        await refusedWith(old, OUTDATED_REASONS.leaf);
        expect([countsOf(copies), countsOf(held)]).toEqual([
          [1, 1],
          [3, 3],
        ]);
        await old.close();
        await openStore(asLeaf);
      }
      await eventually(() => expect(countsOf(copies)).toEqual([3, 3]));
    },
  );

  test.for(OLDER)('a member of %s is turned away until it is upgraded', SLOW, async (version, { skip }) => {
    skip(!hasRelease(version));
    const asFirst = { dir: temporaryDir(), name: 'first', ...secret };
    const before = await openReleased(version, { ...asFirst, listen });
    const asSecond = { dir: temporaryDir(), name: 'second', listen, join: [before.address as string], ...secret };
    const old = await openReleased(version, asSecond);
    await old.counter('n').add(1);
    await until(() => before.counter('n').get() === 1);

    const member = await upgrade(before, asFirst);
    await Promise.all([old.counter('n').add(2), member.register('news').set(true)]);
    await refusedWith(old, OUTDATED_REASONS.member);
    expect([member.counter('n').get(), old.counter('n').get(), old.has('news')]).toEqual([1, 3, false]);
    const client = await clientOf(member, hasKey);
    expect(await adviceOf(client)).toEqual([expect.stringMatching(/^bad: .* 1 member .*: second\.$/)]);

    await old.close();
    const upgraded = await openStore(asSecond);
    await until(() => member.counter('n').get() === 3 && upgraded.has('news'));
    expect(await adviceOf(client)).toEqual([]);
  });
});

test.for(ALL)(
  '%s: its leaf counts as the oldest app, and keeps its work for the newer one',
  SLOW,
  async (version, { skip }) => {
    skip(!hasRelease(version));
    const member = await openStore({ storage: 'memory', key, listen, minAppVersion: 1 });
    const token = await member.createToken({ name: 'till', mode: 'write' });
    const options = { dir: temporaryDir(), role: 'leaf', token, join: [member.address as string] } as const;
    const old = await openReleased(version, options);
    await old.counter('n').add(1);
    await refusedWith(old, 'Update the app to version 1');
    await old.close();
    expect(member.counter('n').get()).toBe(0);
    await (await openStore({ ...options, appVersion: 1 })).synced();
    expect(member.counter('n').get()).toBe(1);
  },
);

test.skipIf(!hasRelease('0.5.0'))('a leaf of this build keeps its work from an older member', SLOW, async () => {
  const asMember = { dir: temporaryDir(), key: key.text() };
  const old = await openReleased('0.5.0', { ...asMember, listen });
  const token = issueToken(key, { user: 'ann', write: [''] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', token, join: [old.address as string] });
  await leaf.counter('n').add(1);
  await refusedWith(leaf, OUTDATED_REASONS.member);
  expect(old.counter('n').get()).toBe(0);
  const member = await upgrade(old, asMember);
  await until(() => member.counter('n').get() === 1);
});

test.each([
  ['', 'VersionMismatch'],
  [SPACE_QUERY, 'VersionMismatch'],
  [FILES_QUERY, 'Refused'],
  [AGREEMENT_QUERY, 'Refused'],
  [`${FILES_QUERY}&${CARRIER_QUERY}`, 'Refused'],
])('version 1 of the handshake at ?%s is closed with %s before any message', async (query, code) => {
  const member = await openStore({ storage: 'memory', key, listen });
  const token = parseToken(issueToken(key, { user: 'ann', write: [''] }));
  const { claimBytes } = token;
  const open = Buffer.from([
    ...MAGIC,
    PROOF,
    1,
    1,
    1,
    LEAF,
    claimBytes.length >> 8,
    claimBytes.length & 255,
    ...claimBytes,
  ]);
  const node = new Uint8Array(NODE_BYTES).fill(1);
  const first = await new Promise((resolve, reject) => {
    const prove = (connection: Connection): void => {
      connection.onMessage = (challenge) => {
        const initiator = new Initiator(
          nodePrimitives,
          token.sealPsk(nodePrimitives),
          Buffer.concat([challenge, open]),
        );
        connection.send(Buffer.concat([open, initiator.write(node)]));
        connection.onMessage = (answer) => {
          const { keys } = initiator.read(answer.subarray(HEAD_BYTES))!;
          connection.send(keys.sealer.seal([]));
          const sealed = new Sealed(connection, keys, { kind: 'member', node }, undefined);
          sealed.onMessage = resolve;
          sealed.onClose = (...ending) => resolve(ending);
        };
      };
    };
    dialWebSocket(`${syncUrl(member.address as string)}?${query}`, prove, reject);
  });
  expect(first).toEqual([code, OUTDATED_REASONS.leaf]);
});

describe.skipIf(!hasRelease('0.2.0'))('a leaf of 0.2.0 with a token', () => {
  async function setUp() {
    const asMember = { dir: temporaryDir(), key: key.text() };
    const before = await openReleased('0.2.0', { ...asMember, listen });
    await before.agreement.init();
    const token = issueToken(key, { user: 'ann', write: [''] });
    const old = await openReleased('0.2.0', {
      storage: 'memory',
      role: 'leaf',
      token,
      join: [before.address as string],
    });
    await old.synced();
    return { old, token, member: await upgrade(before, asMember) };
  }

  test('finds files and agreement unavailable, as if it were offline', SLOW, async () => {
    const { old, member } = await setUp();
    const released = await buildRelease('0.2.0').load<{ filesOf: typeof filesOf }>('hearsay/files');
    const wait = { timeoutMs: 3_000 };
    await Promise.all([
      expect(released.filesOf(old).put('menu', new Blob(['tea']), wait)).rejects.toMatchObject({
        code: 'FileUnavailable',
      }),
      expect(old.agreed('k').set(1, wait)).rejects.toMatchObject({ code: 'NoMajority' }),
    ]);
    expect([await filesOf(member).list(), (await member.agreed('k').get()).value]).toEqual([[], undefined]);
  });

  test('does not hear that the token is revoked, which could make it erase data', SLOW, async () => {
    const { old, member, token } = await setUp();
    await member.revokeToken(parseToken(token).claims.id);
    await refusedWith(old, 'Upgrade the older node');
    expect(old.status().signIn?.reason).not.toBe('TokenRevoked');
  });
});

test.skipIf(!hasRelease('0.1.0c'))(
  'notices of single records are listed once, and say what they lack',
  SLOW,
  async () => {
    const asMember = { dir: temporaryDir(), validate: () => 'No.' };
    const before = await openReleased('0.1.0c', { ...asMember, listen });
    const asLeaf = { dir: temporaryDir(), role: 'leaf', join: [before.address as string] } as const;
    const old = await openReleased('0.1.0c', asLeaf);
    await old.batch(() => {
      for (let n = 0; n < 25; n++) void old.register(`wide/${n}`).set(n);
    });
    await until(() => [...old.keys()].length === 0);
    await old.synced();
    await old.close();

    const member = await upgrade(before, asMember);
    const leaf = await openStore(asLeaf);
    await leaf.synced();
    const actions = refusedActions(leaf);
    expect(actions.get()).toMatchObject([{ reason: 'No.', writes: { length: 20 }, missingCount: 5 }]);
    const notices = () => [...hostOf(member).scan(NOTICES, endOfPrefix(NOTICES))];
    await until(() => notices().every(([, entries]) => liveEntries(entries, 0).length === 0));
    await actions.dismiss(actions.get()[0]!.id);
    await until(() => actions.get().length === 0);
  },
);
