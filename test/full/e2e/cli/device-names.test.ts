/** The name in an invitation shows wherever its device is listed, and finds its shares. */
import { describe, expect, test, vi } from 'vitest';
import { setRegister } from '../../../../crdts/types/register.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { CREATED_TOKENS, Tokens } from '../../../../src/core/cluster/tokens.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

async function openShop(options: OpenOptions = {}) {
  const key = generateKey();
  const member = await openStore({
    name: 'ann',
    storage: 'memory',
    key,
    listen: { port: 0, serve: 'ops' },
    ...options,
  });
  const url = `http://127.0.0.1:${member.port}`;
  const client = new Client(url);
  await member.stock('ticket').add(10);
  const openTill = async (token: string, more: OpenOptions = { storage: 'memory' }): Promise<Store> => {
    const till = await openStore({ name: 'shop', role: 'leaf', token, join: [url], ...more });
    await till.synced();
    return till;
  };
  const invite = async (name?: string): Promise<Store> => {
    const body = { code: member.createInvitation().code, name };
    return openTill((await client.request<{ token: string }>('POST', '/v1/invitations/redeem', { body })).json.token);
  };
  const cli = (...args: string[]) => run([...args, '--url', url]);
  return { key, url, member, client, openTill, invite, cli };
}

async function reserve(till: Store, count: number): Promise<string> {
  await till.stock('ticket').reserve(count);
  await till.synced();
  return till.status().node;
}

/** A leaf keeps its reserve only if it has a directory. */
async function loseTill(shop: Awaited<ReturnType<typeof openShop>>, name: string, count: number): Promise<string> {
  const token = await shop.member.createToken({ name, mode: 'write', namesDevice: true });
  const till = await shop.openTill(token, { dir: temporaryDir() });
  const node = await reserve(till, count);
  await till.close();
  await eventually(() => expect(shop.member.status().links.filter(({ role }) => role === 'leaf')).toEqual([]));
  return node;
}

describe('an invited device', { timeout: 60_000 }, () => {
  test('is listed under its name, which stays text', async () => {
    const { member, client, invite, cli } = await openShop();
    const deviceName = 'Front\u001b[2J';
    const till = await invite(deviceName);
    await member.stock('cup').add(0);
    await member.stock('cup').allowShortfall();
    await eventually(() => expect(till.stock('cup').allowsShortfall).toBe(true));
    await till.stock('cup').take(1, { hasHappened: true });
    await till.register('note').set('hello');
    await reserve(till, 3);

    const named = { name: 'shop', deviceName };
    expect((await client.leaves()).items).toMatchObject([named]);
    expect((await client.stock('cup').report())?.shortfall?.takes).toMatchObject([named]);
    expect((await client.stock('ticket').report())?.shares).toContainEqual(expect.objectContaining(named));
    await member.recovery.open();
    await eventually(() => expect(member.status().recovery?.devices).toMatchObject([{ ...named, state: 'returned' }]));
    const commands = [
      'status',
      'stock ls',
      'stock shares cup',
      'explain note',
      'explain ticket',
      'clock',
      'recovery status',
    ];
    for (const command of commands) {
      const { out, err } = await cli(...command.split(' '));
      expect(out + err, command).toContain('"Front\\u001b[2J"');
      expect(out + err, command).not.toContain('\u001b[2J');
    }
  });

  test('is reclaimed by its name, also at a member that it never reached', async () => {
    const shop = await openShop();
    const holder = await loseTill(shop, 'Front', 3);
    const bob = await openStore({ storage: 'memory', key: shop.key, join: [shop.url] });
    await bob.synced();
    await eventually(async () => expect(await bob.reclaimStock('Front', { dryRun: true })).toMatchObject({ holder }));
    await expect(shop.client.reclaimStock('Back')).rejects.toMatchObject({ code: 'InvalidOption', status: 400 });
    expect(await shop.cli('stock', 'reclaim', 'Front', '--yes')).toMatchObject({
      code: 0,
      err: expect.stringContaining('Reclaimed 3 in 1 stock from Front.'),
    });
  });

  test('is not reclaimed by a name that another holder has too', async () => {
    const shop = await openShop();
    const holders = [await loseTill(shop, 'Front', 3), await loseTill(shop, 'Front', 2)];
    const { code, err } = await shop.cli('stock', 'reclaim', 'Front', '--yes');
    expect(code).toBe(2);
    expect(err).toContain(`${holders[0]} (not connected here, holds 3)`);
    expect(err).toContain(`${holders[1]} (not connected here, holds 2)`);
    await expect(shop.client.reclaimStock('Front')).rejects.toMatchObject({ code: 'InvalidOption' });
    await shop.client.reclaimStock(holders[0] as string);
    expect(await shop.client.reclaimStock('Front')).toMatchObject({ holder: holders[1], amount: 2 });
  });

  test('gets its name from a token of an earlier release when it next connects', async () => {
    const { member, openTill } = await openShop();
    const [token, dir] = [await member.createToken({ name: 'Front', mode: 'write' }), temporaryDir()];
    const before = await openTill(token, { dir });
    await before.register('note').set('hello');
    await before.synced();
    await before.close();
    const writer = async () => (await member.inspect().explain('note')).items[0]?.dots[0];
    expect(await writer()).toMatchObject({ name: 'shop' });
    expect(await writer()).not.toHaveProperty('deviceName');
    const unmarked = setRegister(CREATED_TOKENS + member.tokens()[0]?.id, ['Front', 'write', [''], null, 0], 0);
    // The list gets the record that those releases wrote for the token of an invitation.
    const note = vi.spyOn(Tokens.prototype, 'note').mockImplementation((_, apply) => apply(unmarked));
    await member.createToken({ name: 'Front', mode: 'write' }).finally(() => note.mockRestore());
    await openTill(token, { dir });
    await eventually(async () => expect(await writer()).toMatchObject({ deviceName: 'Front' }));
  });

  test('keeps its node name if its invitation has none', async () => {
    const { member, invite } = await openShop();
    await invite();
    expect(member.status().links.map(({ name, deviceName }) => [name, deviceName])).toEqual([['shop', undefined]]);
  });

  test('has its name in a named space, under another id', async () => {
    const { member, openTill } = await openShop();
    await member.spaces.enable();
    const till = await openTill(await member.createToken({ name: 'Front', mode: 'admin', namesDevice: true }));
    const space = await till.space('fair');
    await space.register('note').set('hello');
    await space.synced();
    const { items } = await (await member.space('fair')).inspect().explain('note');
    expect(items[0]?.dots).toMatchObject([{ node: space.status().node, deviceName: 'Front' }]);
  });
});
