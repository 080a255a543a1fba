/**
 * Writes the fixtures of one release's devices (fixtures.ts), with that release's own code. It needs Chromium.
 *
 *     npx tsx test/support/devices/make-fixtures.ts X.Y.Z
 *
 * For a version whose commit is not listed yet, that is the build of this checkout.
 *
 * The device works with a member of its release, and one write is refused. Then the member stops. The device goes on
 * working, and loses a right. In a browser, a follower tab is closed at last, with writes that are still pending.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BrowserContext, Page } from 'playwright-core';
import type * as Hearsay from '../../../src/index.ts';
import type { OpenOptions } from '../../../src/index.ts';
import { findBrowser, Profile, serveSite } from '../browser/browser.ts';
import RELEASED from '../../fixtures/releases.json' with { type: 'json' };
import { buildIn, buildRelease, type Version } from '../releases/released.ts';
import { FORBIDDEN, type Library } from './app.ts';
import { type Device, deviceIn, entryPointsIn, leafOf, scriptOf } from './device.ts';
import * as fixtures from './fixtures.ts';
import { type DeviceFixture, type Kind, type Release, RIGHTS, readDirectory, SPACES } from './fixtures.ts';
import { readSiteData, type SiteData } from './site-data.ts';

const release = process.argv[2] as Release;
if (!fixtures.RELEASES.includes(release)) throw new Error(`Name one of ${fixtures.RELEASES.join(', ')}.`);
const has = fixtures.has.bind(undefined, release);
const version = release in RELEASED ? (release as Version) : undefined;
const build = version === undefined ? buildIn() : buildRelease(version);
const library = await build.load<typeof Hearsay & Library>(...entryPointsIn(build.dir).keys());
const scratch = mkdtempSync(join(tmpdir(), 'hearsay-devices-'));

async function until(holds: () => Promise<boolean>): Promise<void> {
  while (!(await holds())) await sleep(20);
}

interface Cluster {
  readonly online: OpenOptions;
  /** With a token that no longer allows `former/`. */
  readonly offline: OpenOptions;
  stop(): Promise<void>;
  fixture(): DeviceFixture;
}

async function startCluster(kind: Kind, cors?: readonly string[]): Promise<Cluster> {
  const [key, dir] = [library.generateKey().text(), join(scratch, `member-of-${kind}`)];
  const member = await library.open({
    dir,
    key,
    name: 'member',
    listen: { port: 0, cors },
    discovery: 'none',
    // The device stores this address. Nothing can listen on port 0, so it never dials another program.
    addresses: ['http://127.0.0.1:0'],
    ...(has('accounts') && { validate: ({ newValue }) => newValue !== FORBIDDEN || 'Refused before.' }),
  });
  if (has('storeOfSpace')) await member.spaces.enable({ copies: 1 });
  const listed = has('accounts') ? undefined : await member.createToken({ name: 'device', mode: 'write' });
  const tokenFor = (write: readonly string[]): string => listed ?? library.issueToken(key, { ...RIGHTS, write });
  return {
    online: { token: tokenFor([...RIGHTS.write, 'former/']), join: [member.address!] },
    offline: { token: tokenFor(RIGHTS.write), join: [] },
    stop: () => member.close(),
    fixture: () => ({ atMs: Date.now(), key, ...(listed && { token: listed }), member: readDirectory(dir) }),
  };
}

/** Leaves the store open, with `SPACES.synced`. `placeOf` returns the options that say where a store is kept. */
async function work(device: Device, kind: Kind, cluster: Cluster, placeOf: (name: string) => OpenOptions) {
  await device.open({ ...placeOf('store'), ...cluster.online });
  if (has('spaces')) await device.openSpace(SPACES.synced);
  if (has('storeOfSpace')) await device.open({ ...placeOf('alone'), ...cluster.online, space: SPACES.alone });
  const names = ['', ...(has('spaces') ? [SPACES.synced] : []), ...(has('storeOfSpace') ? [SPACES.alone] : [])];
  const hasFiles = (name: string): boolean => name !== SPACES.alone && has('files');
  for (const name of names) {
    const space = device.space(name);
    await space.workOnline(hasFiles(name));
    if (!has('accounts')) continue;
    await space.insert('refused', FORBIDDEN);
    await until(async () => (await space.unsaved()).refused.length > 0);
    await space.synced();
  }

  await cluster.stop();
  for (const name of names) {
    const space = device.space(name);
    // A leaf in Node keeps no files.
    await space.workOffline(hasFiles(name) && kind === 'page');
    await space.insert('unchecked', FORBIDDEN);
    if (has('undo')) await space.undoForbiddenAddition();
  }
  if (has('spaces')) {
    await device.openSpace(SPACES.unsent);
    await device.space(SPACES.unsent).insert('new', 'unsent');
  }
  if (has('accounts')) await device.space('').set('former/plan', 'unsent');
  if (has('storeOfSpace')) await device.close(SPACES.alone);
  await device.close('');

  await device.open({ ...placeOf('store'), ...cluster.offline });
  if (has('accounts')) await until(async () => (await device.space('').unsaved()).withheld.length > 0);
  if (has('spaces')) await device.openSpace(SPACES.synced);
  await device.space('').insert('last', 'unsent');
}

async function makeLeaf(): Promise<DeviceFixture> {
  const [cluster, device, dir] = [await startCluster('leaf'), leafOf(library), join(scratch, 'leaf')];
  await work(device, 'leaf', cluster, (name) => ({ role: 'leaf', dir: join(dir, name), discovery: 'none' }));
  const leaf = readDirectory(dir);
  await device.close('');
  return { ...cluster.fixture(), leaf };
}

/** Lets a page drop the messages of other tabs, once `isDeaf` is set. */
const DEAFNESS = `window.BroadcastChannel = class extends BroadcastChannel {
  constructor(name) {
    super(name);
    this.addEventListener('message', (event) => window.isDeaf && event.stopImmediatePropagation());
  }
};`;

const hasBlocks = ({ databases }: SiteData): boolean =>
  databases.some(({ tables }) =>
    tables.some(({ name, entries }) => name === 'owner' && entries.some(([key]) => typeof key === 'number')),
  );

async function makePage(): Promise<DeviceFixture> {
  let onHang = (): void => {};
  const site = await serveSite(() => new Promise(() => onHang()), await scriptOf(version));
  const profile = new Profile(findBrowser()!);
  const visit = async (browser: BrowserContext): Promise<Page> => {
    const page = await browser.newPage();
    await page.goto(site.origin);
    return page;
  };
  try {
    const [cluster, browser] = [await startCluster('page', [site.origin]), await profile.start()];
    // tsx wraps named functions in `__name`.
    await browser.addInitScript(`window.__name = (named) => named; ${DEAFNESS}`);
    const [leader, follower, reader] = [await visit(browser), await visit(browser), await visit(browser)];
    await work(deviceIn(leader), 'page', cluster, () => ({ name: 'app' }));
    await deviceIn(leader).space('').fill();
    if (has('blocks')) await until(async () => hasBlocks(await reader.evaluate(readSiteData)));
    if (has('rescue')) {
      const hang = (): Promise<void> =>
        new Promise((resolve) => {
          onHang = resolve;
          leader
            .evaluate("{ const r = new XMLHttpRequest(); r.open('GET', '/told/', false); r.send(); }")
            .catch(() => {});
        });
      await leavePendingWrites(follower, deviceIn(leader), cluster.offline, hang);
    }
    return { ...cluster.fixture(), page: await reader.evaluate(readSiteData) };
  } finally {
    site.close();
    await profile.end();
  }
}

/** In each space, the leader has applied the follower's first write, and never gets the second. */
async function leavePendingWrites(page: Page, leader: Device, options: OpenOptions, hang: () => Promise<void>) {
  const follower = deviceIn(page);
  await follower.open({ name: 'app', ...options });
  if (has('spaces')) await follower.openSpace(SPACES.synced);
  const names = ['', ...(has('spaces') ? [SPACES.synced] : [])];
  await page.evaluate('window.isDeaf = true');
  for (const name of names) {
    await follower.space(name).beginToAdd(100);
    await until(async () => (await leader.space(name).count()) === 111);
    // A durable write shows that the one before it is durable.
    await leader.space(name).set('app/applied', 'yes');
  }
  await hang();
  for (const name of names) await follower.space(name).beginToAdd(1_000);
  await page.goto(`${page.url()}?closed`);
  const copies = await page.evaluate(() => Object.keys(localStorage).filter((key) => key.includes('(unsaved)')));
  if (copies.length !== names.length) throw new Error('The follower has taken the lead meanwhile. Try again.');
}

try {
  for (const kind of fixtures.kindsOf(release))
    fixtures.writeFixture(release, kind, await (kind === 'leaf' ? makeLeaf() : makePage()));
} finally {
  rmSync(scratch, { recursive: true });
}
