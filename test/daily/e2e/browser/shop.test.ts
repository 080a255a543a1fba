/**
 * A bad day in the shop that `hearsay new --template shop` creates: three members and two tablets on a LAN of network
 * namespaces. The steps build on each other. After each, every order that a till has confirmed must be on all members
 * that run, and the stock must be what was loaded less what was sold.
 */
import { cpSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { removed } from '../../../support/browser/browser.ts';
import { LanMember } from '../../../support/network/lan-member.ts';
import { Lan } from '../../../support/network/lan.ts';
import { mkcert } from '../../../support/network/mkcert.ts';
import { canRunTablets, Tablet } from '../../../support/browser/tablet.ts';
import { newShop, Till } from '../../../support/templates/till.ts';

/** From the template's files. Only the tickets are strict. */
const LOADED = { ticket: 3, cup: 24, honey: 12 };
const CENTS = { ticket: 1_200, cup: 650, honey: 690 };
type Product = keyof typeof LOADED;

interface Listing<Value> {
  readonly items: readonly { readonly key: string; readonly value: Value }[];
}

/** Each attempt starts a process, so this polls slowly. */
const eventually = <Result>(check: () => Promise<Result>): Promise<Result> =>
  vi.waitFor(check, { timeout: 90_000, interval: 300 });

describe.skipIf(!canRunTablets())('a shop with three machines and two tills', { timeout: 180_000 }, () => {
  let dir: string;
  let lan: Lan;
  let flags: string[];
  let members: [LanMember, LanMember, LanMember];
  const tablets: Tablet[] = [];
  let front: Till;
  let back: Till;
  /** The baskets that the tills have confirmed. */
  const sold: Product[][] = [];

  async function sell(till: Till, ...basket: Product[]): Promise<string> {
    const notice = await till.sell(...basket);
    if (notice.startsWith('Sold for')) sold.push(basket);
    return notice;
  }

  /** Tries again like a cashier, because a till may first have to find a member. */
  const mustSell = (till: Till, ...basket: Product[]): Promise<void> =>
    eventually(async () => expect(await sell(till, ...basket)).toMatch(/^Sold for/));

  async function ordersAt(member: LanMember): Promise<string[]> {
    type Order = { lines: { product: string; count: number }[] };
    const { items } = await member.get<Listing<Order>>('/v1/keys?prefix=sales/&values=true');
    return items.map(({ value }) => value.lines.flatMap(({ product, count }) => Array(count).fill(product)).join());
  }

  async function booksAgree(running: readonly LanMember[] = members): Promise<void> {
    const items = sold.flat();
    const baskets = sold.map(String).sort();
    for (const member of running)
      await eventually(async () => expect((await ordersAt(member)).sort()).toEqual(baskets));
    const takings = (items.reduce((sum, id) => sum + CENTS[id], 0) / 100).toFixed(2);
    for (const till of [front, back]) {
      await till.shows('.today', `Today · ${sold.length} orders €${takings}`);
      await till.shows('#standing', /^Saved on/);
      for (const [id, loaded] of Object.entries(LOADED)) {
        const left = loaded - items.filter((each) => each === id).length;
        await till.shows(`[data-key="${id}"] .left`, left === 0 ? 'Sold out' : `${left} left`);
      }
      expect(till.faults).toEqual([]);
    }
  }

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'hearsay-shop-'));
    const scripts = await newShop(join(dir, 'shop'));
    flags = [...scripts.start.slice(1), '--mdns-name', 'shop.local'];
    lan = await Lan.start(['ann', 'bob', 'cem', 'front', 'back']);
    const certificates = mkcert(join(dir, 'ca'), ['shop.local', 'localhost', '10.77.0.1', '10.77.0.2', '10.77.0.3']);
    const key = generateKey().text();
    const member = (name: string): LanMember => {
      const cwd = join(dir, name);
      cpSync(join(dir, 'shop'), cwd, { recursive: true });
      return new LanMember(lan, name, { dir: join(cwd, '.hearsay'), cwd, key, certificates });
    };
    members = [member('ann'), member('bob'), member('cem')];
    const [ann, bob, cem] = members;
    await ann.start([...flags, '--alone']);
    await Promise.all([bob.start(flags), cem.start(flags)]);
    await eventually(async () =>
      expect(await ann.findings('app')).toMatchObject([{ text: expect.stringMatching(/^ann, bob, cem serve/) }]),
    );
    for (const each of scripts.loads) await ann.run(...each);

    const openTill = async (name: string): Promise<Till> => {
      const tablet = await Tablet.start(lan, name, { dir: join(dir, name), authority: certificates.authority });
      tablets.push(tablet);
      await eventually(() => tablet.resolve('shop.local'));
      const till = await Till.open(await (await tablet.browser()).newPage(), await ann.invite());
      await till.isCached();
      return till;
    };
    [front, back] = await Promise.all([openTill('front'), openTill('back')]);
  }, 300_000);

  afterAll(async () => {
    for (const tablet of tablets) await tablet.close();
    await lan?.stop();
    await removed(dir);
  });

  test('both tills sell, and each member takes a backup', async () => {
    await Promise.all([mustSell(front, 'cup', 'cup', 'honey'), mustSell(back, 'cup')]);
    await booksAgree();
    await Promise.all(members.map((member) => member.run('backups', 'now')));
  });

  test('during a partition, both sides sell, and together no more than the three tickets', async () => {
    const even = { items: [{ shares: members.map(() => ({ share: 1 })) }] };
    for (const member of members)
      await eventually(async () => expect(await member.get('/v1/stocks?prefix=products/ticket')).toMatchObject(even));
    const sides = [
      ['ann', 'front'],
      ['bob', 'cem', 'back'],
    ] as const;
    const cuts = sides[0].flatMap((one) =>
      sides[1].flatMap((two) => [lan.cutOneWay(one, two), lan.cutOneWay(two, one)]),
    );
    await Promise.all(cuts);
    const sellOut = async (till: Till, count: number, holder: string): Promise<void> => {
      for (let i = 0; i < count; i++) await mustSell(till, 'ticket', 'cup');
      expect(await sell(till, 'ticket')).toMatch(
        new RegExp(`^Tea tasting ticket is in stock, but held by .*${holder} \\(1\\)`),
      );
    };
    await Promise.all([sellOut(front, 1, '(bob|cem)'), sellOut(back, 2, 'ann')]);
    await front.shows('#standing', 'Saved on 1 machine · cut off from bob, cem');
    await back.shows('#standing', 'Saved on 2 machines · cut off from ann');
    for (const name of sides.flat()) await lan.mend(name);
    await booksAgree();
    expect(await sell(front, 'ticket')).toBe('Tea tasting ticket is sold out.');
  });

  test('the member that served a till loses power, and both tills reload and sell', async () => {
    const dying = members.find(({ name }) => lan.addressOf(name) === back.server) as LanMember;
    await lan.plug(dying.name, false);
    await dying.stop();
    await mustSell(back, 'honey');
    await Promise.all([front.page.reload(), back.page.reload()]);
    await Promise.all([mustSell(front, 'cup'), mustSell(back, 'cup')]);
    await booksAgree(members.filter((each) => each !== dying));
    await lan.plug(dying.name, true);
    await dying.start(flags);
    await booksAgree();
  });

  test('the key is rotated while one till sells offline, and both work after the old key is retired', async () => {
    await lan.plug('back', false);
    await Promise.all([
      members[1].run('key', 'rotate', '--timeout', '1m'),
      mustSell(front, 'cup'),
      mustSell(back, 'honey'),
    ]);
    await lan.plug('back', true);
    await booksAgree();
    // Without --yes, the command fails while it would lock out a till.
    await eventually(() => members[2].run('key', 'retire'));
    await Promise.all([front.page.reload(), back.page.reload()]);
    await Promise.all([mustSell(front, 'cup'), mustSell(back, 'cup')]);
    await booksAgree();
  });

  test('deleted products come back without the items that were sold since the backup', async () => {
    const [ann, bob] = members;
    await lan.plug('back', false);
    const keys = (await ann.run('ls', '--keys', 'products/')).trim().split('\n');
    await ann.run('del', ...keys, '--w', '3');
    await front.shows('#products li', '');
    // This till has not seen the delete.
    await mustSell(back, 'honey');
    await lan.plug('back', true);
    await back.shows('#products li', '');
    await bob.run('undelete', 'products/', '--yes');
    await booksAgree();
    expect(await back.page.locator('#products li').count()).toBe(13);
    expect(await sell(back, 'ticket')).toBe('Tea tasting ticket is sold out.');
    await Promise.all([mustSell(front, 'honey'), mustSell(back, 'cup')]);
    await booksAgree();
    for (const member of members) expect(await member.findings('stock')).toEqual([]);
  });
});
