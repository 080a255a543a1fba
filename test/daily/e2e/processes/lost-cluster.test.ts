/**
 * Runs "Restore a lost cluster" of docs/lan/RECOVERY.md as it is written: real processes, the questions on a terminal, write
 * rules, a page in a browser, and a device of release 0.4.0.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import type * as Hearsay from '../../../../src/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { findBrowser, openTab, Profile, serveSite } from '../../../support/browser/browser.ts';
import { run, Running, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const GUIDE = readFileSync(new URL('../../../../docs/lan/RECOVERY.md', import.meta.url), 'utf8');

/** Users write only under their own names. Nobody may write `forbidden`. */
const RULES = `export default ({ key, token, newValue }) =>
  newValue !== 'forbidden' && (!token?.user || key.startsWith(token.user + '/') || key === 'cups');`;

interface Page {
  readonly hearsay: typeof Hearsay;
  store: Hearsay.Store;
}

const browserPath = findBrowser();

test.skipIf(browserPath === undefined || !hasRelease('0.4.0'))(
  'the guide restores two members, and a page and a device of 0.4.0 return what the backups lack',
  async () => {
    const section = GUIDE.slice(GUIDE.indexOf('## Restore a lost cluster'), GUIDE.indexOf('## A network partition'));
    const commands = Array.from(section.matchAll(/^ *hearsay (.*)$/gm), ([, line = '']) => line.split(' '));
    const [restore = [], start = [], status = [], close = []] = commands;
    expect(commands.map(([name]) => name)).toEqual(['restore', 'start', 'recovery', 'recovery']);

    const [cwd, usb, key] = [temporaryDir(), temporaryDir(), generateKey().text()];
    const site = await serveSite();
    later(site.close);
    writeFileSync(join(cwd, 'rules.mjs'), RULES);
    const options = ['--rules', 'rules.mjs', '--backups', usb, '--cors', site.origin];
    const member = async (args: readonly string[], env = {}): Promise<StartedNode> => {
      const node = await startNode([...options, ...args], { cwd, env });
      later(() => node.stop('SIGKILL'));
      await node.line();
      return node;
    };
    const must = async (node: StartedNode, ...args: string[]): Promise<string> => {
      const { code, out, err } = await run([...args, '--url', node.url], { cwd });
      expect(code, err).toBe(0);
      return out;
    };
    const ann = await member(['--dir', 'ann', '--name', 'ann', '--new'], { HEARSAY_KEY: key });
    const bob = await member(['--dir', 'bob', '--name', 'bob', '--join', ann.url], { HEARSAY_KEY: key });
    await must(ann, 'stock', 'add', 'cups', '10');
    const tokenOf = async (user: string): Promise<string> =>
      (await new Client(ann.url).issueToken({ user, write: [''] })).token;

    const browser = new Profile(browserPath as string);
    later(() => browser.end());
    await browser.start();
    const given = { url: ann.url, token: await tokenOf('eva') };
    const tab = await openTab(browser, site);
    await tab.evaluate(async ({ url, token }) => {
      const page = window as unknown as Page;
      page.store = await page.hearsay.open({ name: 'shop', token, join: [url] });
      await page.store.register('eva/before').set(1);
      await page.store.synced();
    }, given);
    const released = await buildRelease('0.4.0').load<typeof Hearsay>('hearsay');
    const tillOptions = { dir: temporaryDir(), role: 'leaf', token: await tokenOf('till'), join: [ann.url] } as const;
    let till = await released.open(tillOptions);
    later(() => till.close());
    await till.synced();
    for (const node of [ann, bob]) await must(node, 'backups', 'now');

    // No backup has what follows. Only the till has its own last write, and only the page has the server's last one.
    await must(bob, 'stock', 'take', 'cups', '1');
    await must(bob, 'set', 'server/early', '2');
    await till.stock('cups').reserve(3);
    await till.stock('cups').take(2);
    await till.register('till/sale').set(3);
    await until(() => till.register('server/early').get() === 2 && till.stock('cups').get() === 7);
    await till.synced();
    await till.close();
    await must(ann, 'set', 'server/late', '4');
    const shown = (): Promise<unknown> =>
      tab.evaluate(() =>
        Object.fromEntries(Array.from((window as unknown as Page).store.scan(), (item) => [item.key, item.value()])),
      );
    await tab.evaluate(async () => {
      const { store } = window as unknown as Page;
      await store.register('eva/after').set(5);
      await store.synced();
    });
    const saved = { cups: 7, 'eva/before': 1, 'server/early': 2, 'till/sale': 3, 'server/late': 4, 'eva/after': 5 };
    await eventually(async () => expect(await shown()).toEqual(saved));

    const typed = restore.map((word) => (word === '/mnt/usb/hearsay' ? usb : word));
    const early = await run([...typed, '--yes'], { cwd, env: { HEARSAY_KEY: key } });
    expect([early.code, early.err]).toEqual([1, expect.stringContaining('[MemberAlive]')]);
    await Promise.all([ann.stop('SIGKILL'), bob.stop('SIGKILL')]);
    await tab.evaluate(async () => {
      const { store } = window as unknown as Page;
      await store.register('eva/outage').set(6);
      await store.register('eva/bad').set('forbidden');
    });

    const restoring = new Running(typed, { cwd, isOnTerminal: true });
    let screen = '';
    restoring.child.stdout?.on('data', (text: string) => (screen += text));
    for (const [question, answer] of [
      ['Cluster key:', key],
      ['Open the recovery window', 'yes'],
      ['Type "restore"', 'restore'],
    ] as const) {
      await eventually(() => expect(screen).toContain(question));
      restoring.child.stdin?.write(`${answer}\r`);
    }
    expect((await restoring.end).code, screen).toBe(0);
    expect(screen).toMatch(/data +as of \d{4}-.*ago/);
    expect(screen).not.toContain(key);

    const dan = await member([...start.slice(1), '--port', String(ann.port)]);
    till = await released.open(tillOptions);
    const all = { ...saved, 'eva/outage': 6 };
    const exported = async (node: StartedNode): Promise<unknown> => {
      const lines = (await must(node, 'export')).trim().split('\n').slice(1, -1);
      const items = lines.map((line) => JSON.parse(line) as { key: string; value: unknown });
      return Object.fromEntries(items.map((item) => [item.key, item.value]));
    };
    await eventually(async () => expect(await exported(dan)).toEqual(all));
    await eventually(async () => expect(await shown()).toEqual(all));
    await till.synced();
    expect(Object.fromEntries(Array.from(till.scan(), (item) => [item.key, item.value()]))).toEqual(all);
    expect(await must(dan, ...status)).toMatch(/eva.*returned/);

    const cem = await member(['--dir', 'cem', '--join', dan.url], { HEARSAY_KEY: key });
    await eventually(async () => expect(await exported(cem)).toEqual(all));
    await must(dan, ...close);
    // That ends the till's link. It has one cup, which it can give only once it is back.
    await must(dan, 'set', 'server/closed', '7');
    await until(() => till.register('server/closed').get() === 7);
    await till.synced();
    await must(cem, 'stock', 'take', 'cups', '7');
    await eventually(async () => expect(JSON.parse(await must(dan, 'status', '--json'))).not.toHaveProperty('stock'));
  },
  300_000,
);
