/**
 * A device has been offline with an app of an earlier release, and has unsent work (test/support/devices). It gets the
 * current app, and its member has been upgraded and has write rules. Nothing is lost or counted twice.
 */
import { join } from 'node:path';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import * as accounts from '../../../src/app/accounts/index.ts';
import * as collections from '../../../src/app/collections/index.ts';
import * as documents from '../../../src/app/documents/yjs.ts';
import * as files from '../../../src/app/files/index.ts';
import { issueToken, type OpenOptions, type Store } from '../../../src/index.ts';
import { findBrowser, Profile, serveSite } from '../../support/browser/browser.ts';
import {
  AppSpace,
  type Contents,
  FILLER_COUNT,
  FORBIDDEN,
  textOfFile,
  todosOf,
  type Unsaved,
} from '../../support/devices/app.ts';
import { type Device, deviceIn, leafOf, scriptOf } from '../../support/devices/device.ts';
import {
  type DeviceFixture,
  has,
  type Kind,
  RELEASES,
  type Release,
  RIGHTS,
  readFixture,
  SPACES,
  writeDirectory,
} from '../../support/devices/fixtures.ts';
import { writeSiteData } from '../../support/devices/site-data.ts';
import { eventually } from '../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const DAY_MS = 86_400_000;
const library = { open: openStore, ...accounts, ...collections, ...documents, ...files };

const todos = todosOf(collections);
const RULES: OpenOptions['validate'] = [
  collections.schemaRule(todos),
  collections.rowRules(todos, {
    insert: ({ after }) => after.title !== FORBIDDEN || 'Refused now.',
    update: ({ after }) => after.title !== FORBIDDEN || 'Refused now.',
    delete: () => true,
  }),
  ({ key, newValue }) => key !== 'app/undone' || newValue !== FORBIDDEN || 'Refused now.',
];

/** Moves the wall clock to `days` after the fixture was made, so that the test does not age. Returns the offset. */
function travel({ atMs }: DeviceFixture, days: number): number {
  const { now } = Date;
  const offsetMs = atMs + days * DAY_MS - now();
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + offsetMs);
  later(() => clock.mockRestore());
  return offsetMs;
}

function openMember({ member, key }: DeviceFixture, cors?: readonly string[]): Promise<Store> {
  const dir = temporaryDir();
  writeDirectory(dir, member);
  return openStore({ dir, key, listen: { port: 0, cors }, discovery: 'none', validate: RULES });
}

const spacesOf = (release: Release): string[] => [
  '',
  ...(has(release, 'spaces') ? [SPACES.synced, SPACES.unsent] : []),
  ...(has(release, 'storeOfSpace') ? [SPACES.alone] : []),
];

/** What a space holds once the member has validated all its work. */
function contentsOf(release: Release, kind: Kind, space: string): Contents {
  if (space === SPACES.unsent) return { rows: { new: 'unsent' }, count: 0, text: '', files: [], fillerCount: 0 };
  const isShared = space !== SPACES.alone;
  return {
    rows: {
      kept: 'sent',
      edited: 'unsent',
      new: 'unsent',
      ...(space === '' && { last: 'unsent' }),
      // Row rules refuse an erasing delete. Without batches, they refuse only its removal of `id`.
      ...(!has(release, 'marks') && { deleted: has(release, 'batches') ? 'sent' : '' }),
      // Each record is validated by itself, so only the title is refused.
      ...(!has(release, 'batches') && { unchecked: '' }),
    },
    count: kind === 'page' && isShared && has(release, 'rescue') ? 1_111 : 11,
    text: has(release, 'documents') ? 'Sent. Unsent.' : '',
    files: isShared && has(release, 'files') ? ['files/sent', ...(kind === 'page' ? ['files/unsent'] : [])] : [],
    fillerCount: kind === 'page' && space === '' ? FILLER_COUNT : 0,
  };
}

/** What a space listed when the device went offline. */
const listedIn = (release: Release, space: string): Unsaved => ({
  refused: has(release, 'accounts') && space !== SPACES.unsent ? [`todos/refused ${FORBIDDEN}`] : [],
  withheld: has(release, 'accounts') && space === '' ? ['former/plan unsent'] : [],
});

/** What the upgraded member refuses. */
function refusedNowIn(release: Release, space: string): string[] {
  if (space === SPACES.unsent) return [];
  return [
    ...(has(release, 'undo') ? [`app/undone ${FORBIDDEN}`] : []),
    ...(has(release, 'marks') ? [] : ['todos/deleted']),
    `todos/unchecked ${FORBIDDEN}`,
  ];
}

interface Trial {
  readonly release: Release;
  readonly kind: Kind;
  readonly fixture: DeviceFixture;
  readonly device: Device;
  readonly member: Store;
  /** Returns the options that say where a store is kept. */
  readonly placeOf: (name: 'store' | 'alone') => OpenOptions;
}

async function openStores({ release, fixture, device, placeOf }: Trial, addresses: string[]): Promise<void> {
  const options = { token: fixture.token ?? issueToken(fixture.key, RIGHTS), join: addresses };
  await device.open({ ...placeOf('store'), ...options });
  if (has(release, 'storeOfSpace')) await device.open({ ...placeOf('alone'), ...options, space: SPACES.alone });
}

const isOfStore = (space: string): boolean => space === '' || space === SPACES.alone;

async function checkOffline(trial: Trial): Promise<void> {
  const { release, kind, device } = trial;
  await openStores(trial, []);
  for (const name of spacesOf(release)) {
    if (!isOfStore(name)) await device.openSpace(name);
    const { rows, ...rest } = contentsOf(release, kind, name);
    const unchecked = name === SPACES.unsent ? {} : { unchecked: FORBIDDEN };
    const space = device.space(name);
    await eventually(async () => {
      expect(await space.contents(), name).toEqual({ ...rest, rows: { ...rows, ...unchecked, deleted: undefined } });
      expect(await space.unsaved(), name).toEqual(listedIn(release, name));
    });
    if (rest.files.includes('files/unsent')) expect(await space.readFile('files/unsent')).toBe(textOfFile('unsent'));
  }
  for (const name of spacesOf(release).filter(isOfStore)) await device.close(name);
}

/** The app opens a named space only after the member has its work. */
async function checkUpload(trial: Trial): Promise<void> {
  const { release, kind, device, member } = trial;
  await openStores(trial, [member.address!]);
  for (const name of spacesOf(release)) {
    const expected = contentsOf(release, kind, name);
    const atMember = new AppSpace(library, name === '' ? member : await member.space(name));
    await eventually(async () => expect(await atMember.contents(), name).toEqual(expected));
    for (const key of expected.files) expect(await atMember.readFile(key)).toBe(textOfFile(key.slice('files/'.length)));

    if (!isOfStore(name)) await device.openSpace(name);
    const space = device.space(name);
    await space.synced();
    const { refused, withheld } = listedIn(release, name);
    await eventually(async () => {
      expect(await space.contents(), name).toEqual(expected);
      expect(await space.unsaved(), name).toEqual({
        refused: [...refused, ...refusedNowIn(release, name)].sort(),
        withheld,
      });
    });
    expect(await atMember.contents(), name).toEqual(expected);
  }
  expect(member.has('former/plan')).toBe(false);
}

async function leafTrial(release: Release, days: number): Promise<Trial> {
  const [fixture, dir] = [readFixture(release, 'leaf'), temporaryDir()];
  travel(fixture, days);
  writeDirectory(dir, fixture.leaf!);
  const placeOf = (name: string): OpenOptions => ({ role: 'leaf', dir: join(dir, name), discovery: 'none' });
  return { release, kind: 'leaf', fixture, device: leafOf(library), member: await openMember(fixture), placeOf };
}

describe.each(RELEASES)('a leaf of %s', (release) => {
  test('shows its work offline, and uploads it', async () => {
    const trial = await leafTrial(release, 7);
    await checkOffline(trial);
    await checkUpload(trial);
  });

  test('uploads its work at the first start, after a year', async () => checkUpload(await leafTrial(release, 365)));
});

const command = findBrowser();

describe.skipIf(command === undefined)('a page', () => {
  let script: string;
  beforeAll(async () => void (script = await scriptOf()));

  async function pageTrial(release: Release, days: number): Promise<Trial> {
    const [site, profile] = [await serveSite(undefined, script), new Profile(command!)];
    later(site.close);
    later(() => profile.end());
    const page = await (await profile.start()).newPage();
    const fixture = readFixture(release, 'page');
    await page.addInitScript(
      (offsetMs) => {
        const { now } = Date;
        Date.now = () => now() + offsetMs;
      },
      travel(fixture, days),
    );
    await page.goto(site.origin);
    await page.evaluate(writeSiteData, fixture.page!);
    const member = await openMember(fixture, [site.origin]);
    return { release, kind: 'page', fixture, device: deviceIn(page), member, placeOf: () => ({ name: 'app' }) };
  }

  describe.each(RELEASES.filter((release) => has(release, 'pages')))('of %s', (release) => {
    test('shows its work offline, and uploads it', async () => {
      const trial = await pageTrial(release, 7);
      await checkOffline(trial);
      await checkUpload(trial);
    });

    test('uploads its work at the first visit, after a year', async () => checkUpload(await pageTrial(release, 365)));
  });
});
