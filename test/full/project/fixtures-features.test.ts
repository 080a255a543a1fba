/**
 * The current code reads what release 0.1.0c stored for files, collections, agreement and spaces, and what the previous release
 * sends for them. test/fixtures/40cd10a/make.mjs and test/support/releases/make-feature-messages.ts made these bytes.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { open as openRoot } from 'lmdb';
import { describe, expect, test } from 'vitest';
import { collection, counter, defineCollection, set } from '../../../src/app/collections/index.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { message as betweenMembers } from '../../../src/core/agreement/messages.ts';
import * as wire from '../../../src/core/agreement/wire.ts';
import * as leaf from '../../../src/core/protocol/agreement-leaf.ts';
import { decodeFileMessage, encodeFileMessage } from '../../../src/core/protocol/file-messages.ts';
import { requestIn } from '../../../src/core/protocol/files.ts';
import * as preamble from '../../../src/core/protocol/space-preamble.ts';
import { decodeSpacesMessage, encodeSpacesMessage } from '../../../src/core/protocol/spaces.ts';
import { hex, unhex } from '../../../src/core/protocol/terms.ts';
import { restore, type Store } from '../../../src/index.ts';
import { compact } from '../../../src/runtime/backup/compact.ts';
import { formatOf } from '../../support/storage/format.ts';
import { FIXTURES, type FilesFixture, type StoreFixture, toJson } from '../../support/releases/release.ts';
import { plain } from '../../support/releases/make-feature-messages.ts';
import { PREVIOUS } from '../../support/releases/released.ts';
import { findingsInDir } from '../../support/storage/findings.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../support/stores.ts';

afterEachTidy();

const FOLDER = join(FIXTURES, '40cd10a');
const jsonOf = <T>(name: string): T => JSON.parse(readFileSync(join(FOLDER, `${name}.json`), 'utf8')) as T;
const key = jsonOf<FilesFixture>('files').key.text;

function unpackFile(name: string, dir: string): string {
  const file = join(dir, basename(name, '.gz'));
  writeFileSync(file, gunzipSync(readFileSync(join(FOLDER, name))));
  return file;
}

/** Unpacks a data directory, and checks that it has the format that its name says. */
async function dirOfFormat(format: number): Promise<string> {
  const dir = temporaryDir();
  for (const name of readdirSync(join(FOLDER, `format-${format}`))) unpackFile(`format-${format}/${name}`, dir);
  const root = openRoot({ path: dir, noSubdir: false, encoding: 'binary', readOnly: true, maxDbs: 2 });
  expect(root.getBinary('format')?.toString('latin1')).toBe(`hearsay ${format}`);
  await root.close();
  return dir;
}

const todos = defineCollection('todos', { title: '', done: false, votes: counter(), tags: set() });

async function expectFeatureData(store: Store): Promise<void> {
  const file = await filesOf(store).get('menu');
  expect([file?.name, file?.type]).toEqual(['menu.txt', 'text/plain']);
  expect(await file?.text()).toBe('Tea\n'.repeat(16_001));
  expect(collection(store, todos).query({ orderBy: 'title' }).get()).toEqual([
    { id: 'rice', title: 'Rice', done: true, votes: 2, tags: [] },
    { id: 'tea', title: 'Tea', done: false, votes: 0, tags: ['hot', 'shop'] },
  ]);
  expect([...store.list('steps')]).toEqual(['boil', 'pour']);
  await using team = await store.space('team:7');
  expect(team.register('title').get()).toBe('Kitchen');
}

async function expectAgreedData(store: Store): Promise<void> {
  expect(await store.agreed('name:ann').get()).toMatchObject({ value: { user: 7 } });
  expect(await store.lock('report', ({ token }) => token)).toBeGreaterThan(
    store.register<number>('fencing token').get() as number,
  );
  const jobs: unknown[] = [];
  const worker = store.queue('mail').work(({ value }) => jobs.push(value));
  await until(() => jobs.length > 0);
  expect(jobs).toEqual([{ to: 'ann' }]);
  await worker.stop();
}

describe('files written by version 0.1.0c', () => {
  test('[STORAGE] a store of format 4 keeps its large counter, and can add to it', async () => {
    const [{ holds, opened }] = jsonOf<[StoreFixture]>('stores');
    const dir = await dirOfFormat(4);
    const store = await openStore({ dir, name: opened.name });
    const read = Array.from(store.scan(), (each) => ({ key: each.key, type: each.type, value: toJson(each.value()) }));
    expect(holds.values).toMatchObject(read);
    await store.counter('counter:large').add(1);
    expect(store.counter('counter:large').get()).toBe(781);
    await store.close();
    expect(await findingsInDir(dir)).toEqual([]);
  });

  test('[STORAGE] a store of format 5 keeps its files, rows, spaces and agreed data', async () => {
    const store = await openStore({ dir: await dirOfFormat(5), key });
    await expectFeatureData(store);
    await expectAgreedData(store);
    let last: unknown;
    for await (const { data } of store.inspect().verify()) last = data;
    expect(last).toMatchObject({ findings: [], spaces: 1 });
  });

  test('[STORAGE] compacting a store of format 5 migrates it, with all its data', async () => {
    const dir = await dirOfFormat(5);
    await compact({ dir });
    expect(await formatOf(dir)).toBe('hearsay 10');
    const store = await openStore({ dir, key });
    await expectFeatureData(store);
    await expectAgreedData(store);
    await store.close();
    expect(await findingsInDir(dir)).toEqual([]);
  });

  test('[BACKUP] a backup of format 2 restores its files, rows, spaces and agreed data', async () => {
    const file = unpackFile('format-2.backup.gz', temporaryDir());
    expect(readFileSync(file, 'latin1')).toMatch(/^hearsay backup 2\n/);
    const dir = join(temporaryDir(), 'restored');
    const { of } = await restore({ dir, files: [file] });
    const store = await openStore({ dir, alone: true });
    await store.agreement.recover({ absent: [of.node] });
    await store.remove(of.node);
    await store.spaces.enable({ copies: 2 });
    await expectFeatureData(store);
    await expectAgreedData(store);
  });
});

/** Decodes a message, and encodes it again. */
type RoundTrip = (bytes: Uint8Array) => readonly [message: unknown, bytes: Uint8Array];

const roundTrip =
  <T>(decode: (bytes: Uint8Array) => T | null, encode: (message: T) => Uint8Array): RoundTrip =>
  (bytes) => {
    const message = decode(bytes) as T;
    return [message, encode(message)];
  };

const PROTOCOLS = {
  agreement: roundTrip(
    (bytes) => wire.decode(betweenMembers, bytes),
    (message) => wire.encode(betweenMembers, message),
  ),
  'agreement from a leaf': roundTrip(leaf.decodeLeafMessage, leaf.encodeLeafMessage),
  'agreement to a leaf': roundTrip(leaf.decodeMemberMessage, leaf.encodeMemberMessage),
  spaces: roundTrip(decodeSpacesMessage, encodeSpacesMessage),
  'space request': roundTrip(preamble.decodeRequest, preamble.encodeRequest),
  'space access': roundTrip(preamble.decodeAccess, preamble.encodeAccess),
  'space members': roundTrip(preamble.decodeMembers, preamble.encodeMembers),
  'space answer': roundTrip(preamble.decodeAnswer, preamble.encodeAnswer),
  files(message) {
    const { header, bytes } = decodeFileMessage(message);
    // A request must also pass the member's validation.
    return ['key' in header ? requestIn(header) : header, encodeFileMessage(header, bytes)];
  },
} satisfies Record<string, RoundTrip>;

interface FeatureMessage {
  readonly name: string;
  readonly protocol: keyof typeof PROTOCOLS;
  readonly bytes: string;
  /** With bytes in hexadecimal, and bigints as text. */
  readonly message: object;
}

const SENT = JSON.parse(readFileSync(join(FIXTURES, `v${PREVIOUS}/feature-messages.json`), 'utf8')) as FeatureMessage[];

test.each(SENT)(
  `[PROTOCOL] a message of version ${PREVIOUS} is read, and encoded to the same bytes: $name`,
  ({ protocol, bytes, message }) => {
    const [read, encoded] = PROTOCOLS[protocol](unhex(bytes));
    // Every request sets that flag, so decoding no longer lists it.
    const { readsAccess: _, ...said } = message as { readsAccess?: true };
    expect({ ...(plain(read) as object) }).toMatchObject(said);
    expect(hex(encoded)).toBe(bytes);
  },
);
