/**
 * The recipe of docs/lan/TABLETS.md, on a LAN of network namespaces: three members with one name and a certificate from
 * mkcert, and a Chromium that finds them through Avahi. The steps build on each other.
 */
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { removed } from '../../../support/browser/browser.ts';
import { LanMember } from '../../../support/network/lan-member.ts';
import { Lan } from '../../../support/network/lan.ts';
import { mkcert } from '../../../support/network/mkcert.ts';
import { canRunTablets, Tablet } from '../../../support/browser/tablet.ts';

const APP_URL = 'https://shop.local:7717/';

const SCRIPT = `
  import '/hearsay/offline.js';
  import { collection, counter, defineCollection, field } from '/hearsay/collections.js';
  import { filesOf } from '/hearsay/files.js';
  import { open } from '/hearsay/index.js';
  import { live } from '/hearsay/live.js';

  const store = await open({ name: 'shop', join: [location.origin], pace: 'fast' });
  const orders = collection(store, defineCollection('orders', { item: field(), count: counter() }));
  const motto = live(store.register('motto'));
  motto.subscribe(() => {});
  globalThis.app = { store, orders, motto, files: filesOf(store) };`;

/** A one-shot query, as Android sends it. It prints the addresses in the first response. */
const ASK = `
  const isIPv6 = process.argv[2].includes(':');
  const socket = require('node:dgram').createSocket(isIPv6 ? 'udp6' : 'udp4');
  const question = Buffer.from('abcd00000001000000000000' + '0453484f50056c6f63616c00' + '00010001', 'hex');
  setTimeout(() => process.exit(1), 2000);
  socket.on('message', (bytes) => {
    const { id, answers } = require(process.argv[1]).decode(bytes);
    if (id === 0xabcd) console.log(answers.map(({ data }) => data).sort().join());
    process.exit();
  });
  socket.bind(0, () => {
    socket.setMulticastInterface(process.argv[2]);
    socket.send(question, 5353, isIPv6 ? 'ff02::fb' : '224.0.0.251');
  });`;

/** Each attempt starts a process, so this polls slowly. */
const eventually = <Result>(check: () => Promise<Result>): Promise<Result> =>
  vi.waitFor(check, { timeout: 90_000, interval: 500 });

describe.skipIf(!canRunTablets())('a tablet at a name that three members share', { timeout: 180_000 }, () => {
  let dir: string;
  let lan: Lan;
  let tablet: Tablet;
  let page: Page;
  /** The address from which the page first loaded. */
  let server: string;
  let flags: string[];
  let ann: LanMember;
  let bob: LanMember;
  let cem: LanMember;
  let other: LanMember;

  const addressesOf = (...members: LanMember[]): string => members.map(({ name }) => lan.addressOf(name)).join();
  const oneShot = async (from = lan.addressOf('tablet')): Promise<string> => {
    const decoder = join(import.meta.dirname, '../../../../node_modules/dns-packet');
    return (await lan.run('tablet', [process.execPath, '-e', ASK, decoder, from])).trim();
  };
  const textsAt = async (member: LanMember): Promise<string> =>
    (await member.findings('app')).map(({ state, text }) => `${state}: ${text}`).join('\n');
  const opened = (): Promise<unknown> => page.waitForFunction('globalThis.app');
  const items = (): Promise<string[]> => page.evaluate('app.orders.query().get().map(({ item }) => item).sort()');
  const order = (item: string): Promise<unknown> =>
    page.evaluate(`app.orders.insert({ item: '${item}', count: 1 }); app.store.flush()`);
  const isAt = (member: LanMember, item: string): Promise<void> =>
    eventually(async () =>
      expect(JSON.stringify(await member.get('/v1/keys?prefix=orders&values=true'))).toContain(item),
    );

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'hearsay-tablet-'));
    mkdirSync(join(dir, 'app'));
    writeFileSync(
      join(dir, 'app/index.html'),
      '<!doctype html><title>Shop</title><script type=module src=app.js></script>',
    );
    writeFileSync(join(dir, 'app/app.js'), SCRIPT);
    flags = ['--serve', join(dir, 'app'), '--mdns-name', 'Shop'];
    lan = await Lan.start(['ann', 'bob', 'cem', 'other', 'tablet']);
    const certificates = mkcert(join(dir, 'ca'), ['shop.local', 'localhost', '10.77.0.1', '10.77.0.2', '10.77.0.3']);
    const key = generateKey().text();
    const member = (name: string): LanMember => new LanMember(lan, name, { dir: join(dir, name), key, certificates });
    [ann, bob, cem] = [member('ann'), member('bob'), member('cem')];
    other = new LanMember(lan, 'other', {
      dir: join(dir, 'other'),
      certificates: mkcert(join(dir, 'ca'), ['localhost']),
    });
    tablet = await Tablet.start(lan, 'tablet', { dir: join(dir, 'tablet'), authority: certificates.authority });
  }, 120_000);

  afterAll(async () => {
    await tablet?.close();
    await lan?.stop();
    await removed(dir);
  });

  test('doctor warns of a single server, and is content with three', async () => {
    expect((await ann.start([...flags, '--alone'])).app).toBe(APP_URL);
    await eventually(async () => expect(await textsAt(ann)).toMatch(/^warning: Only ann serves the app[^\n]*$/));
    await Promise.all([bob.start(flags), cem.start(flags)]);
    const good = `ann, bob, cem serve the same app at ${APP_URL}, so its pages outlive any one of them.`;
    await eventually(async () => expect(await textsAt(cem)).toBe(`good: ${good}`));
    expect(await cem.run('doctor')).toContain(good);
    await eventually(async () => expect(await oneShot()).toBe(addressesOf(ann, bob, cem)));
  });

  test('the name is answered over IPv6 too', async () => {
    await eventually(async () => expect(await oneShot('::%eth0')).toBe(addressesOf(ann, bob, cem)));
  });

  test('a member that is cut off leaves the answers, and is no conflict when it returns', async () => {
    await lan.plug('cem', false);
    await eventually(async () => expect(await oneShot()).toBe(addressesOf(ann, bob)));
    await lan.plug('cem', true);
    await eventually(async () => expect(await oneShot()).toBe(addressesOf(ann, bob, cem)));
    await eventually(async () => expect(await textsAt(ann)).toMatch(/^good/));
    expect(ann.log + bob.log + cem.log).not.toContain('another device answers');
  });

  test('another cluster that wants the name stays silent, and its doctor says why', async () => {
    await other.start([...flags, '--new']);
    await eventually(async () => expect(await textsAt(other)).toMatch(/bad: other hears another device.*10\.77\.0\.1/));
    expect(await textsAt(other)).toMatch(/other does not answer meanwhile[^]*not valid for shop\.local/);
    expect(await textsAt(ann)).toMatch(/^good/);
    await other.stop();
  });

  test('an invitation works after the member that made it has lost power', async () => {
    const link = await ann.invite();
    expect(link).toMatch(/^https:\/\/shop\.local:7717\/#invite=hi1_/);
    await lan.plug('ann', false);
    await ann.stop();
    await eventually(async () => expect(await oneShot()).toBe(addressesOf(bob, cem)));
    await eventually(async () => expect(addressesOf(bob, cem)).toContain(await tablet.resolve('shop.local')));
    page = await (await tablet.browser()).newPage();
    server = (await (await page.goto(link))?.serverAddr())?.ipAddress ?? '';
    expect([bob, cem].map((each) => addressesOf(each))).toContain(server);
    await opened();
    await order('teapot');
    await isAt(cem, 'teapot');
    await page.evaluate('navigator.serviceWorker.ready.then(() => {})');
  });

  test('the page keeps syncing and reloads when its member dies, although the browser has cached that address', async () => {
    const [dying, left] = server === lan.addressOf('bob') ? [bob, cem] : [cem, bob];
    await lan.plug(dying.name, false);
    await dying.stop();
    await order('cup');
    await isAt(left, 'cup');
    await page.reload();
    await opened();
    await order('saucer');
    await isAt(left, 'saucer');
    await eventually(async () => expect(await textsAt(left)).toContain(`only ${left.name} is up`));
    await left.stop('TERM');
  });

  test('without any member, a restarted browser loads collections, live values and files', async () => {
    await tablet.close();
    page = await (await tablet.browser()).newPage();
    await page.goto(APP_URL);
    await opened();
    await order('tray');
    expect(await items()).toEqual(['cup', 'saucer', 'teapot', 'tray']);
    await page.evaluate("app.store.register('motto').set('open')");
    expect(await page.evaluate('app.motto.get()')).toBe('open');
    await page.evaluate("app.files.put('receipt', new Blob(['one tray'])).then(() => {})");
    expect(await page.evaluate("app.files.get('receipt').then((blob) => blob.text())")).toBe('one tray');
  });

  test('a member that returns alone answers, takes the offline work, and delivers a changed app', async () => {
    writeFileSync(join(dir, 'app/app.js'), `${SCRIPT}\nglobalThis.isNew = true;`);
    await lan.plug('ann', true);
    await ann.start(flags);
    await eventually(async () => expect(await tablet.resolve('shop.local')).toBe(addressesOf(ann)));
    await isAt(ann, 'tray');
    expect(await textsAt(ann)).toContain('different app files');
    await eventually(async () => {
      await page.evaluate('navigator.serviceWorker.ready.then((each) => each.update()).then(() => {})');
      await page.reload();
      await opened();
      expect(await page.evaluate('globalThis.isNew')).toBe(true);
    });
  });

  test('members and commands connect at new addresses, which the certificate lacks', async () => {
    await tablet.close();
    await lan.setAddress('ann', '10.77.0.101');
    await lan.setAddress('bob', '10.77.0.102');
    await lan.plug('bob', true);
    await bob.start(flags);
    await isAt(bob, 'tray');
    await eventually(async () => expect(await oneShot()).toBe(addressesOf(ann, bob)));
    const tokenFile = join(dir, 'admin.token');
    writeFileSync(tokenFile, await ann.run('token', 'create', 'owner', '--mode', 'admin'));
    await eventually(() => ann.run('diff', 'ann', 'bob', '--token-file', tokenFile));
  });
});
