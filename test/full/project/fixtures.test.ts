/**
 * Data from released versions stays readable forever (docs/lan/UPGRADING.md): stores, and files that users keep. Messages and
 * recorded exchanges are those of the releases that run beside this one. Each release has a folder in test/fixtures, and the current code reads all of them here.
 */
import { hex, unhex } from '../../../src/core/protocol/terms.ts';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { unpack } from 'msgpackr';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { actorFrom } from '../../../crdts/causality/dot.ts';
import { Replica as Changing } from '../../../crdts/replica.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import { readPacket } from '../../../src/platform/discovery/dns-sd.ts';
import { Responder } from '../../../src/platform/transport/noise.ts';
import { verifyToken } from '../../../src/platform/auth/issuer.ts';
import { parseKey } from '../../../src/platform/auth/key.ts';
import { nodePrimitives } from '../../../src/platform/auth/node-primitives.ts';
import { type TokenClaims, parseToken } from '../../../src/platform/auth/token.ts';
import { decodeFrame, encodeMessage, MESSAGE_TYPES } from '../../../src/core/protocol/codec.ts';
import type { Message } from '../../../src/core/protocol/messages.ts';
import { decodeSession } from '../../../src/core/quorum/session.ts';
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { decodePosition } from '../../../src/core/replica/data/feed.ts';
import { roleInNodeWith } from '../../../src/core/replica/roles.ts';
import type { Rule } from '../../../src/core/replica/rules/validation/rule.ts';
import { refusalsIn, stateIn } from '../../../src/core/replica/outcomes/stored-refusals.ts';
import { KEY_SPACES } from '../../../src/core/sync/key-spaces.ts';
import { openReadOnly } from '../../../src/api/store/read-only.ts';
import { restore } from '../../../src/runtime/backup/restore.ts';
import { openLmdb } from '../../../src/platform/storage/lmdb/lmdb.ts';
import { parseSchedule } from '../../../src/testing/core/schedule.ts';
import { runSchedule } from '../../../src/testing/core/run.ts';
import { cursorOf } from '../../../src/api/store/space/cursor.ts';
import { collect } from '../../support/collect.ts';
import { readDevice } from '../../support/releases/device-fixture.ts';
import { featuresIn } from '../../support/releases/features-fixture.ts';
import { makeRelease, packetOf, proofOf } from '../../support/releases/make-fixtures.ts';
import {
  type BackupFixture,
  clockJson,
  dump,
  type FeaturesFixture,
  FIXTURES,
  holdingsOf,
  load,
  messageJson,
  type Opened,
  type Release,
  releases,
  type SpacesFixture,
  type StoreFixture,
  toJson,
  valuesOf,
} from '../../support/releases/release.ts';
import { findingsIn, findingsInDir } from '../../support/storage/findings.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../support/stores.ts';
import { StrictStore } from '../../support/storage/strict-store.ts';
import { type WireNode, World } from '../../support/replicas/wire.ts';

afterEachTidy();

const RELEASES = releases();
const NEWEST = RELEASES.at(-1) as Release;

const ofThird = <T>(name: string): T => JSON.parse(readFileSync(`${FIXTURES}/40cd10a/${name}.json`, 'utf8')) as T;

/** Release 0.1.0c. Its folder has only what the first release lacks. fixtures-features.test.ts reads the rest of it. */
const THIRD = {
  version: '0.1.0c',
  stores: ofThird<Release['stores']>('stores'),
  backups: ofThird<Release['backups']>('backups'),
  files: ofThird<Pick<Release['files'], 'key' | 'tokens'>>('files'),
};

/** What has come since the newest release, and so is in no folder yet: empty when a release is made. */
const NEWER: { readonly messages: readonly Message['type'][]; readonly keySpaces: readonly string[] } = {
  messages: [],
  keySpaces: [],
};

const optionsOf = (opened: Opened): Partial<ReplicaOptions> => ({ ...opened, random: () => 0.5 });

type Stored = Pick<StoreFixture, 'opened' | 'entries'>;

/** A node of the code of now on a store of then. */
function nodeOn(world: World, { opened, entries }: Stored, options: Partial<ReplicaOptions> = {}): WireNode {
  const store = new StrictStore();
  load(store, entries);
  return world.node(opened.name, { ...optionsOf(opened), ...options, store });
}

function worldAt(atMs: number): World {
  const world = new World();
  world.beginMs = atMs;
  return world;
}

/** A new store is made of the files, which holds what it should. */
async function expectRestored({ files, values }: BackupFixture): Promise<void> {
  const dir = await restored(files);
  const store = await openReadOnly({ dir });
  const read = Array.from(store.scan(), ({ key, type, value }) => ({ key, type, value: toJson(value()) }));
  expect(values).toMatchObject(read);
  await store.close();
  expect(await findingsInDir(dir)).toEqual([]);
}

/** Both the stored keys and the restored backups hold the spaces, and pass verification. */
async function expectSpaces({ entries, files, values }: SpacesFixture): Promise<void> {
  const stored = temporaryDir();
  const storage = await openLmdb({ dir: stored });
  load(storage, entries);
  await storage.close();
  for (const dir of [stored, await restored(files)]) {
    await using store = await openReadOnly({ dir });
    expect(store.spaces.copies).toBe(dir === stored ? 3 : null);
    for (const [name, expected] of Object.entries(values)) {
      const read = store
        .space(name)
        .then((space) => Array.from(space.scan(), ({ key, type, value }) => ({ key, type, value: toJson(value()) })));
      if (expected === null) await expect(read).rejects.toMatchObject({ code: 'SpaceDeleted' });
      else expect(expected).toMatchObject(await read);
    }
    let last: unknown;
    for await (const { data } of store.inspect().verify()) last = data;
    expect(last).toMatchObject({ findings: [], spaces: 2 });
  }
}

/** Each feature reads what it read then, both stores pass verification, and an import of the export loses nothing. */
async function expectFeatures(fixture: FeaturesFixture): Promise<void> {
  // Nothing reads the clock of a purge any more. The flag beside it is converted (src/api/store/features/old-trash.ts).
  const {
    rows: { purge: _, ...rows },
    ...reads
  } = fixture.reads as { rows: { purge?: object } };
  expect(featuresIn(fixture)).toMatchObject({ ...reads, rows });
  for (const entries of [fixture.member, fixture.leaf]) {
    const stored = new StrictStore();
    load(stored, entries);
    expect(findingsIn(stored)).toEqual([]);
  }
  const store = await openStore();
  await store.import(fixture.exported);
  expect(await collect(store.export())).toMatchObject(fixture.exported);
}

async function restored(files: readonly string[]): Promise<string> {
  const scratch = temporaryDir();
  const named = files.map((bytes, i) => {
    writeFileSync(join(scratch, `${i}.backup`), unhex(bytes));
    return join(scratch, `${i}.backup`);
  });
  const dir = join(scratch, 'restored');
  await restore({ dir, files: named });
  return dir;
}

/** Two example hellos of 0.6.0 have one each of the flags that every real one has, and that decoding no longer lists. */
const isPartialHello = (said: unknown): boolean => /"(keepsStocks|readsCompressedUploads)"/.test(JSON.stringify(said));

describe.each(RELEASES.filter(({ messages }) => messages.length > 0))('messages of version $version', (release) => {
  test.each(release.messages.filter(({ message }) => !isPartialHello(message)))(
    '[PROTOCOL] a message is read: $name',
    ({ bytes, number, message: said }) => {
      const frame = decodeFrame(unhex(bytes));
      expect(frame.number).toBe(number);
      const message = frame.message as Message;
      expect(messageJson(message)).toMatchObject(said as object);
      // Written now it is the same, but for items that may have been added behind: those who read the old one read it too.
      const then = unpack(unhex(bytes)) as unknown[];
      const now = unpack(Uint8Array.from(encodeMessage(message, number))) as unknown[];
      expect(now.slice(0, then.length)).toEqual(then);
    },
  );

  test.each(release.conversations)('[PROTOCOL] a recorded exchange is processed: $name', (conversation) => {
    const { speaker, listener, frames, values } = conversation;
    const world = worldAt(conversation.atMs);
    const node = world.node(listener.name, optionsOf(listener));
    const link = world.newLink();
    node.strangers.set(link, () => {});
    const { node: id, role, grant = listener.grant } = speaker;
    node.replica.connect(link, world.now(), false, { node: id, role, ...(grant !== undefined && { grant }) });
    for (const [afterMs, bytes] of frames) {
      world.run(afterMs - world.monoMs);
      node.replica.receive(link, unhex(bytes), world.now());
      world.settle();
    }
    expect(node.closed).toEqual([]);
    expect(valuesOf(node.replica, world.now().wallMs)).toMatchObject(values);
    expect(findingsIn(node.store)).toEqual([]);
  });

  test.each(release.conversations)(
    '[PROTOCOL] its hello is accepted, and encoded with the same flags: $name',
    ({ frames }) => {
      const bytes = frames[0]?.[1] as string;
      const { message, number } = decodeFrame(unhex(bytes));
      expect(message).toMatchObject({ type: 'hello' });
      expect(message).not.toHaveProperty('isOutdated');
      expect(hex(encodeMessage(message as Message, number))).toBe(bytes);
    },
  );

  test('[SEAL] its handshake challenge gets a valid answer, with the same plaintext fields', () => {
    const { seal, key, tokens } = release.files;
    const clusterKey = parseKey(key.text);
    const token = parseToken((tokens[0] as { text: string }).text);
    for (const [credentials, psk, open] of [
      [{ kind: 'member', key: clusterKey }, clusterKey.sealPsk, seal.member],
      [{ kind: 'leaf', token }, token.sealPsk(nodePrimitives), seal.leaf],
    ] as const) {
      const proof = proofOf(unhex(seal.challenge), credentials);
      const opened = proof.subarray(0, -64);
      // Behind the versions: whether it is a member or a leaf, and its claims.
      expect(hex(opened).slice(14)).toBe(open.slice(14));
      const prologue = Buffer.concat([unhex(seal.challenge), opened]);
      expect(hex(new Responder(nodePrimitives, psk, prologue).read(proof.subarray(-64)) as Uint8Array)).toBe(seal.node);
    }
  });
});

describe.each([...RELEASES, THIRD])('data written by version $version', (release) => {
  describe.each(release.stores)('the store of $name', (fixture) => {
    test('[STORAGE] opens with its original contents', () => {
      const node = nodeOn(worldAt(fixture.atMs), fixture);
      expect(holdingsOf(node.replica, fixture.atMs)).toMatchObject(fixture.holds);
      expect(findingsIn(node.store)).toEqual([]);
    });

    test('[STORAGE] can be written to, and opened again', () => {
      const world = worldAt(fixture.atMs);
      const node = nodeOn(world, fixture);
      const key = `${fixture.opened.interests?.[0] ?? ''}new`;
      node.data.register(key).set('written by a later version');
      node.data.counter(key).add(7);
      node.data.set(key).add('x');
      for (const { key: old, type } of fixture.holds.values as { key: string; type: string }[]) {
        if (type === 'register') node.data.register(old).delete();
      }
      world.settle();
      expect(findingsIn(node.store)).toEqual([]);
      const again = nodeOn(worldAt(fixture.atMs), { ...fixture, entries: dump(node.store) });
      expect(again.replica.node).toBe(fixture.holds.node);
      expect(again.data.register(key).get()).toBe('written by a later version');
      expect(again.data.counter(key).get()).toBe(7);
      expect(Array.from(again.data.scan()).filter(({ type }) => type === 'register')).toHaveLength(1);
      expect(again.data.key(key).has()).toBe(true);
    });

    test('[AE] syncs to an empty node', () => {
      const world = worldAt(fixture.atMs);
      const node = nodeOn(world, fixture);
      const other = world.node('another', {
        ...optionsOf({ ...fixture.opened, role: 'member' }),
        interests: undefined,
      });
      const values = valuesOf(node.replica, fixture.atMs);
      world.connect(node, other, fixture.opened.grant);
      world.run(2_000);
      // A leaf that was changing its prefixes closes the link once, dials again, and drops the keys that it has sent.
      const isMoving = fixture.name === 'a leaf that is to hold other keys';
      if (isMoving) {
        world.connect(node, other, fixture.opened.grant);
        world.run(2_000);
      }
      expect([...node.closed, ...other.closed]).toEqual(isMoving ? ['PrefixesChanged', 'PrefixesChanged'] : []);
      // A leaf speaks for itself alone: of the others' events it brings the records.
      if (fixture.opened.role === 'member')
        expect(clockJson(other.replica.engine.clock)).toEqual(clockJson(node.replica.engine.clock));
      expect(valuesOf(other.replica, fixture.atMs)).toEqual(values);
      expect(valuesOf(node.replica, fixture.atMs)).toEqual(isMoving ? [] : values);
      expect(findingsIn(other.store)).toEqual([]);
    });
  });

  test.each(release.backups)('[BACKUP] is restored: $name', expectRestored);

  test.each(release.files.tokens)('[TRUST] a token is accepted: $claims.id', ({ text, claims }) => {
    const key = parseKey(release.files.key.text);
    const at = { isRevoked: () => false, nowMs: Date.UTC(2025, 11) };
    expect(verifyToken(text, key, at)).toMatchObject(claims as TokenClaims);
  });
});

describe.each(RELEASES)('files written by version $version', (release) => {
  test('[STORAGE] the LMDB file opens as a store, is written to, and reopens', async () => {
    const dir = temporaryDir();
    cpSync(release.storeDir, dir, { recursive: true });
    const [{ holds, opened }] = release.stores as [StoreFixture];
    const store = await openStore({ dir, name: opened.name });
    // What had a time to live has lived, now as at the time of the fixture.
    const read = Array.from(store.scan(), ({ key, type, value }) => ({ key, type, value: toJson(value()) }));
    expect(holds.values).toMatchObject(read);
    expect(store.status()).toMatchObject({ node: holds.node, cluster: holds.cluster, wentBack: false });
    await store.register('new').set('written by a later version');
    await store.close();
    const again = await openStore({ dir, name: opened.name });
    expect(again.register('new').get()).toBe('written by a later version');
    expect(Array.from(again.scan()).length).toBe(read.length + 1);
  });

  test.each(release.spaces)('[BACKUP] a store with spaces is read, and its backups are restored', expectSpaces);

  test.each(release.features)('[STORAGE] deadlines, stocks, the trash and other features are read', expectFeatures);

  test('[TRUST] the key still gives the same cluster', () => {
    const { key } = release.files;
    expect(hex(parseKey(key.text).discoveryTag)).toBe(key.discoveryTag);
  });

  test('[SESSION] session tokens and feed positions are read', () => {
    const { cluster, sessions, positions, cursors = [] } = release.files;
    const bytesOf = (text: string): Uint8Array => Buffer.from(text, 'base64url');
    for (const { token, clock } of sessions)
      expect({
        cluster: decodeSession(bytesOf(token)).cluster,
        clock: clockJson(decodeSession(bytesOf(token)).clock),
      }).toEqual({ cluster, clock });
    for (const { text, clock } of positions) expect(clockJson(decodePosition(bytesOf(text)))).toEqual(clock);
    for (const { text, ...expected } of cursors) {
      const { position, evictionNumber } = cursorOf(text, '');
      expect({ clock: clockJson(position), evictionNumber }).toEqual(expected);
    }
  });

  test('[CRDTS] changes that an app has saved are merged', () => {
    const { bytes, values } = release.files.changes;
    const whole = bytes.at(-1) as string;
    for (const [i, kept] of [bytes.slice(0, -1), [whole]].entries()) {
      const replica = new Changing({
        actor: actorFrom(new Uint8Array(8).fill(i)),
        nowMs: () => Date.UTC(2025, 9, 9, 8),
      });
      for (const changes of kept) replica.merge(unhex(changes));
      const read = Array.from(replica.scan(), ({ key, type, value }) => ({ key, type, value: toJson(value()) }));
      expect(read).toEqual(values);
    }
  });

  test('[DISCOVERY] its announcement is parsed', () => {
    const { packet, from, sighting } = release.files.announcement;
    expect(readPacket(packetOf(packet), from).sightings).toMatchObject([sighting]);
  });

  test('[SIMULATOR] a saved schedule runs', () => {
    expect(runSchedule(parseSchedule(release.schedule)).failure?.message).toBeUndefined();
  });
});

test.each(RELEASES.filter(({ version }) => !/^0\.[1-5]\./.test(version)))(
  '[STORAGE] a device of version $version keeps its starter rows, its pause and its kept spaces',
  async ({ version }) => {
    const folder = `${FIXTURES}/v${version}`;
    expect(await readDevice(folder)).toMatchObject(JSON.parse(readFileSync(`${folder}/device.json`, 'utf8')) as object);
  },
);

test('[BACKUP] the first format of spaces is read, from a store and from its backups', async () => {
  await expectSpaces(JSON.parse(readFileSync(`${FIXTURES}/spaces.json`, 'utf8')) as SpacesFixture);
});

/**
 * A leaf has stored one refusal, of `title`. It wrote `shared` concurrently with the member. It then wrote five batches
 * offline, with a restart after the second. The third and the fourth also add 1 to `total`.
 */
describe("the first format of a leaf's history and refusals", () => {
  const fixture = JSON.parse(readFileSync(`${FIXTURES}/unsent.json`, 'utf8')) as {
    atMs: number;
    leaf: Stored;
    member: Stored;
  };
  const TEXT = 'A text that is long enough to be stored as a difference';
  const kindsIn = ({ store }: WireNode): string =>
    Array.from(store.range('h\0\0', 'h\0\x01'), ([key]) => key[3]).join('');

  test('[STORAGE] is read', () => {
    const leaf = nodeOn(worldAt(fixture.atMs), fixture.leaf);
    expect(kindsIn(leaf)).toBe('aooooopqrs');
    expect(findingsIn(leaf.store)).toEqual([]);
    const refusals = [...refusalsIn(leaf.store)];
    expect(refusals).toMatchObject([
      { key: 'title', type: 'register', reason: 'Not that.', atMs: 1_800_000_001_000, batchSize: 1, isDropped: false },
    ]);
    expect(refusals.map(({ value }) => hex(value))).toEqual([hex(encodeValue('bad'))]);
    expect(stateIn(leaf.store)).toMatchObject({
      version: 1,
      bytes: 109,
      time: 1_800_000_001_000_000,
      ranges: [{ from: 3, to: 3 }],
    });
  });

  test('[STORAGE] is uploaded batch by batch', () => {
    const world = worldAt(fixture.atMs);
    const seen: unknown[] = [];
    const rule: Rule = ({ newValue }) => seen.push(newValue) > 0 && newValue !== 'bad';
    const member = nodeOn(world, fixture.member, { makeRole: roleInNodeWith([rule]) });
    const leaf = nodeOn(world, fixture.leaf);
    world.connect(leaf, member);
    world.run(5_000);
    expect(seen).toEqual(['mine', TEXT, `${TEXT}.`, `${TEXT}..`, 1, 'bad', 'bad']);
    for (const { data } of [leaf, member]) {
      expect(data.register('shared').conflicts()).toEqual(['theirs', 'mine']);
      expect([data.register('note').get(), data.counter('total').get()]).toEqual([`${TEXT}..`, 1]);
    }
    expect(Array.from(refusalsIn(leaf.store), ({ key }) => key)).toEqual(['title', 'note', 'total', 'shared']);
    expect(kindsIn(leaf)).not.toMatch(/[op]/);
  });
});

describe('the folders of released versions', () => {
  const spacesOf = (entries: StoreFixture['entries']): string[] =>
    entries.map(([key]) => toByteString(unhex(key)).slice(0, 1));

  test('hold every type of message that the newest release knows', () => {
    const kept = new Set(NEWEST.messages.map(({ message }) => (message as Message).type));
    expect([...kept, ...NEWER.messages].toSorted()).toEqual(MESSAGE_TYPES.toSorted());
  });

  test('hold keys of every kind that the newest release stores', () => {
    const kept = new Set([...NEWEST.stores, ...NEWEST.spaces].flatMap(({ entries }) => spacesOf(entries)));
    expect([...kept, ...NEWER.keySpaces].toSorted()).toEqual(Object.keys(KEY_SPACES).toSorted());
  });

  test('are generated by a script that still works, and covers all current formats', async () => {
    const { messages, stores, backups, spaces } = makeRelease();
    for (const each of spaces) await expectSpaces(each);
    for (const backup of backups) await expectRestored(backup);
    const types = new Set(messages.map(({ message }) => (message as Message).type));
    expect([...types].toSorted()).toEqual(MESSAGE_TYPES.toSorted());
    const kinds = new Set([...stores, ...spaces].flatMap(({ entries }) => spacesOf(entries)));
    expect([...kinds].toSorted()).toEqual(Object.keys(KEY_SPACES).toSorted());
  });

  test('get an example of each feature from that script', async () => {
    const [fixture] = makeRelease().features as [FeaturesFixture];
    await expectFeatures(fixture);
    const [time, ids] = [expect.any(Number), [expect.any(String)]];
    const lasting = { endMs: null, count: 2, fields: { name: 'Ann' } };
    expect(fixture.reads).toMatchObject({
      deadlines: {
        coming: { ...lasting, endMs: Date.UTC(2100, 0) },
        passed: { endMs: null, count: 0 },
        persisted: lasting,
        replaced: lasting,
      },
      redis: { text: '007', integer: '7' },
      stocks: {
        strict: { amount: 10 },
        recounted: { amount: 4 },
        again: { amount: 2 },
        short: { allowsShortfall: true, shortfall: 2, takes: [{ amount: 3, keys: ['order:18'] }] },
      },
      schemas: {
        rules: [{ name: 'projects', trash: { retentionMs: time }, uniques: [['name']] }, { name: 'tasks' }],
        push: [{ spaces: 'team:' }],
      },
      rows: { trashedMs: time, notes: [{ seenMs: time }, { seenMs: time }], isDefault: true },
      retries: {
        dots: expect.arrayContaining(ids),
        attempts: [{ acceptsOtherRequest: false, additions: [{ amount: 2 }] }],
        duplicates: [{ reason: 'stock-addition' }],
      },
      seeds: { generation: 2, reached: ids, listed: ids },
      leaf: { reservation: { amount: 3, isStanding: true }, share: 3, evictionNumber: 1, contact: { savedOn: ids } },
      lateAddition: { amounts: [100, 100], handedBack: [5] },
    });
    for (const property of ['keyExpiresMs', 'allowsShortfall'])
      expect(fixture.exported.filter((item) => property in item)).not.toEqual([]);
  });

  test('exist for each release, and each names its commit', () => {
    const commits = JSON.parse(readFileSync(`${FIXTURES}/releases.json`, 'utf8')) as Record<string, string>;
    const changelog = readFileSync(new URL('../../../CHANGELOG.md', import.meta.url), 'utf8');
    const released = Array.from(changelog.matchAll(/^## \[?(\d+\.\d+\.\d+)/gm), ([, version]) => version as string);
    const versions = RELEASES.map(({ version }) => version);
    // A letter tells apart the releases that have one version.
    const numbered = Object.keys(commits).map((name) => name.replace(/[a-z]$/, ''));
    expect(versions).toEqual(expect.arrayContaining([...released, ...numbered]));
    // A commit cannot name itself: that of the newest is noted by the next.
    expect(numbered).toEqual(expect.arrayContaining(versions.slice(0, -1)));
    for (const commit of Object.values(commits)) expect(commit).toMatch(/^[0-9a-f]{40}$/);
  });
});
