/**
 * The inspection commands on a prepared cluster. kitchen and cellar wrote before they met. attic is offline and lacks a
 * delete.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { minus } from '../../../../bin/commands/clock.ts';
import { dotText, placeText, timeText } from '../../../../bin/formats/records.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { type Outcome, pause, run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();
// Each command is a process, and a machine that runs other tests takes its time for them.
vi.setConfig({ testTimeout: 60_000 });

let scratch: string;
let kitchen: StartedNode;
let cellar: StartedNode;
let attic: string;

const hearsay = (args: readonly string[], node = kitchen): Promise<Outcome> =>
  run(args, { env: { HEARSAY_URL: node.url } });

/** What it prints, when all is well; fields of a line in a pipe have tabs between. */
async function lines(...args: string[]): Promise<string[]> {
  const { code, out, err } = await hearsay(args);
  expect(code, err).toBe(0);
  return out.split('\n').slice(0, -1);
}

async function objects(...args: string[]): Promise<Record<string, unknown>[]> {
  return (await lines(...args, '--json')).map((line) => JSON.parse(line) as Record<string, unknown>);
}

const start = (name: string, ...args: string[]): Promise<StartedNode> =>
  startNode(['--dir', join(scratch, name), '--name', name, '--pace', 'fast', ...args]);

async function until(holds: () => Promise<boolean>): Promise<void> {
  while (!(await holds())) await pause();
}

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-cli-why-'));
  kitchen = await start('kitchen', '--journal', '100');
  cellar = await start('cellar');
  await hearsay(['set', 'colour', 'blue'], cellar);
  await hearsay(['set', 'colour', 'green']);
  await hearsay(['set', 'colour', 'red']);
  await hearsay(['set', 'gone', 'soon']);
  await hearsay(['set', 'user:1', 'Ann', '--field', 'name']);
  await hearsay(['set', 'code', '1', '--ttl', '1h']);
  await hearsay(['add', 'tags', 'a', 'b', 'c']);
}, 120_000);

afterAll(async () => {
  await Promise.all([kitchen?.stop('SIGKILL'), cellar?.stop('SIGKILL')]);
  rmSync(scratch, { recursive: true, force: true });
});

describe('two nodes that have not met', () => {
  test('diff says which records differ and what one has that the other lacks, and exits with 1', async () => {
    const { code, out, err } = await hearsay(['diff', kitchen.url, cellar.url]);
    expect(code).toBe(1);
    const rows = out.split('\n').map((line) => line.split('\t'));
    const colour = rows.filter(([where]) => where === 'colour').map((row) => row.slice(1, 5));
    expect(colour).toEqual([
      ['register', 'kitchen', '"red"', 'kitchen'],
      ['register', 'cellar', '"blue"', 'cellar'],
    ]);
    expect(err).toMatch(
      /^cellar lacks \d+ events that kitchen has; kitchen lacks 2 events that cellar has; \d+ records differ\.$/m,
    );
    const json = await hearsay(['diff', kitchen.url, cellar.url, '--json']);
    const told = json.out
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(told.find(({ key }) => key === 'colour')).toMatchObject({
      type: 'register',
      first: { isDeleted: false, dots: [{ value: 'red', name: 'kitchen' }] },
      second: { isDeleted: false, dots: [{ value: 'blue', name: 'cellar' }] },
    });
  });

  test('clock --diff says whose events one has seen and the other has not', async () => {
    const { code, out } = await hearsay(['clock', '--diff', cellar.url]);
    expect(code).toBe(1);
    const rows = out
      .split('\n')
      .slice(0, -1)
      .map((line) => line.split('\t').slice(1));
    expect(rows.toSorted((a, b) => String(a[0]).localeCompare(String(b[0])))).toEqual([
      ['cellar', '', '1–2'],
      ['kitchen', expect.stringMatching(/^1–\d+$/) as string, ''],
    ]);
  });
});

describe('a cluster with one member offline', () => {
  beforeAll(async () => {
    await cellar.stop();
    cellar = await start('cellar', '--join', kitchen.url);
    const away = await start('attic', '--join', kitchen.url);
    attic = away.node;
    const isKnown = async (node: StartedNode): Promise<boolean> =>
      (await hearsay(['status'], node)).out.includes('2 of them equal');
    await until(async () => (await isKnown(kitchen)) && (await isKnown(cellar)) && (await isKnown(away)));
    await away.stop();
    await hearsay(['del', 'gone', '--w', '2']);
  }, 120_000);

  test('explain shows the winner and the reason, the members that have it, and the earlier values', async () => {
    const text = (await lines('explain', 'colour')).join('\n');
    expect(text).toMatch(/^colour {2}register {2}is "red"$/m);
    expect(text).toMatch(/✓ {2}"red" {2}by kitchen {2}\d{4}-.* {2}on 2 of 3 members, was on attic when last heard$/m);
    expect(text).toMatch(/^ {6}concurrent with 1 other write, and its timestamp is the latest, by \d.* m?s$/m);
    expect(text).toMatch(/· {2}"blue" {2}by cellar/);
    expect(text).toMatch(/before:\n {4}"green" {2}by kitchen .* replaced .* by kitchen$/m);
    expect(await objects('explain', 'colour')).toMatchObject([{ key: 'colour', value: 'red', dots: [{}, {}] }]);
    const gone = (await lines('explain', 'gone')).join('\n');
    expect(gone).toMatch(/^gone {2}register {2}has no value$/m);
    expect(gone).toMatch(/× {2}delete {2}by kitchen .* on 2 of 3 members, not known to be on attic$/m);
    expect(gone).toMatch(/before:\n {4}"soon" {2}by kitchen/);
  });

  test('explain is paged, shows fields and elements, and exits with 1 for an unknown key', async () => {
    expect((await lines('explain', 'user:1'))[0]).toBe('user:1 → name  register  is "Ann"');
    expect((await lines('explain', 'user:1', '--field', 'name', '--type', 'register')).length).toBe(4);
    const { out, err } = await hearsay(['explain', 'tags', '--limit', '2']);
    expect(out).toMatch(/^tags ∋ a {2}set {2}is in the set$/m);
    const [, cursor = ''] = /--after ([0-9a-f]+)/.exec(err) ?? [];
    expect((await lines('explain', 'tags', '--after', cursor))[0]).toBe('tags ∋ c  set  is in the set');
    const nothing = await hearsay(['explain', 'nobody']);
    expect([nothing.code, nothing.err]).toEqual([
      1,
      'This node has no record of "nobody", and no earlier value in its journal.\n',
    ]);
    const asJson = await hearsay(['explain', 'nobody', '--json']);
    expect([asJson.code, JSON.parse(asJson.err)]).toMatchObject([1, { error: { code: 'NotFound' } }]);
  });

  test('get --all-versions prints every concurrent value with its writer', async () => {
    const rows = (await lines('get', 'colour', '--all-versions')).map((line) => line.split('\t'));
    expect(rows.map(([value, outcome, by]) => [value, outcome, by])).toEqual([
      ['"red"', 'wins', 'kitchen'],
      ['"blue"', 'loses', 'cellar'],
    ]);
    expect(await objects('get', 'colour', '--all-versions')).toMatchObject([{ value: 'red' }, { value: 'blue' }]);
    expect((await hearsay(['get', 'nobody', '--all-versions'])).code).toBe(1);
  });

  test('pending names the members that a tombstone waits for', async () => {
    const rows = (await lines('pending')).map((line) => line.split('\t'));
    const gone = rows.find(([where]) => where === 'gone');
    expect(gone?.slice(1, 4)).toEqual(['register', 'delete', 'kitchen']);
    expect(gone?.[5]).toMatch(/^attic is not known to have it: it is (not connected|suspect|down), silent for /);
    expect(await objects('pending')).toMatchObject([{ key: 'gone', waitsFor: [{ node: attic, name: 'attic' }] }]);
    expect((await hearsay(['pending'])).err).toBe('1 tombstone is pending.\n');
  });

  test('clock, find and ls --sizes', async () => {
    const clock = (await lines('clock')).map((line) => line.split('\t'));
    expect(new Set(clock.map(([, node]) => node))).toEqual(new Set(['kitchen', 'cellar', 'attic']));
    expect((await hearsay(['clock', '--diff', cellar.url])).err).toBe(
      'The clocks are equal: both nodes have seen the same events.\n',
    );
    expect((await lines('find'))[0]).toMatch(/^colour\t\t"red" by kitchen \| "blue" by cellar$/);
    expect((await lines('find', 'expiring', '--within', '2h'))[0]).toMatch(/^code\tregister\t\d+ B\t\d{4}-/);
    expect(await objects('find', 'large', '--bytes', '1', '--prefix', 'user:')).toMatchObject([{ key: 'user:1' }]);
    expect((await hearsay(['find', 'large'])).err).toMatch(/^No matches in \d+ records\.\n$/);
    expect((await lines('ls', '--sizes', 'tags'))[0]).toMatch(/^tags\tset\t3\t\d+$/);
    expect((await objects('ls', '--sizes', 'tags'))[0]).toMatchObject({ key: 'tags', records: 3, isMore: false });
  });

  test('diff and clock --diff take the names and ids of members', async () => {
    expect((await hearsay(['diff', 'kitchen', 'cellar'])).err).toBe('kitchen and cellar are equal.\n');
    expect((await hearsay(['diff', kitchen.node.slice(0, 8), cellar.url])).err).toBe('kitchen and cellar are equal.\n');
    expect((await hearsay(['clock', '--diff', 'cellar'])).err).toMatch(/^The clocks are equal/);
  });

  test('diff reports equal nodes as equal, by clock and by contents', async () => {
    for (const deep of [[], ['--deep']]) {
      const { code, out, err } = await hearsay(['diff', kitchen.url, cellar.url, ...deep]);
      expect([code, out]).toEqual([0, '']);
      expect(err).toBe(
        deep.length === 0 ? 'kitchen and cellar are equal.\n' : 'kitchen and cellar have the same contents.\n',
      );
    }
  });
});

test.each([
  ['does not judge different fingerprints', { fingerprint: '0'.repeat(32) }, 4, 'not compared'],
  ['accepts equal fingerprints', {}, 0, 'are equal'],
])('diff of nodes with equal clocks and causal context %s', async (_, changed, exitCode, text) => {
  const busy = createServer((request, response) => {
    const body =
      request.method === 'POST' ? { body: request as unknown as ReadableStream, duplex: 'half' as const } : {};
    const headers = { 'content-type': 'application/json' };
    void fetch(`${cellar.url}${request.url}`, { method: request.method ?? 'GET', headers, ...body })
      .then((answer) => answer.json() as Promise<object>)
      .then((answer) => {
        response.setHeader('content-type', 'application/json');
        response.end(
          JSON.stringify({ ...answer, ...(request.url === '/v1/status' && { hasResidue: true, ...changed }) }),
        );
      });
  });
  await once(busy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void busy.close());
  const url = `http://127.0.0.1:${(busy.address() as AddressInfo).port}`;
  const { code, out, err } = await hearsay(['diff', kitchen.url, url]);
  expect([code, out]).toEqual([exitCode, '']);
  expect(err).toContain(text);
});

describe('the directory of a running node', () => {
  const dir = (): string[] => ['--dir', join(scratch, 'kitchen')];

  test('explain, pending, clock and find report everything except what only the running node knows', async () => {
    const text = (await lines('explain', 'colour', ...dir())).join('\n');
    expect(text).toMatch(/✓ {2}"red" {2}by kitchen {2}[^,]*:[\d.]+$/m);
    expect(text).toMatch(/before:\n {4}"green"/);
    expect((await lines('pending', ...dir()))[0]).toMatch(
      /^gone\tregister\tdelete\tkitchen\t.*\tunknown: only a running node can tell$/,
    );
    expect((await lines('clock', ...dir())).length).toBe((await lines('clock')).length);
    expect((await hearsay(['clock', ...dir(), '--diff', cellar.url])).err).toMatch(/^The clocks are equal/);
    expect((await lines('find', ...dir()))[0]).toMatch(/^colour\t/);
    expect((await lines('get', 'colour', '--all-versions', ...dir())).length).toBe(2);
  });

  test('members lists the known members, and removing one needs a node', async () => {
    const names = (await lines('members', ...dir())).map((line) => line.split('\t')[0]);
    expect(new Set(names)).toEqual(new Set(['attic', 'cellar', 'kitchen']));
    expect((await hearsay(['members', ...dir(), 'remove', 'attic'])).code).toBe(2);
  });

  test('diff compares it with a node', async () => {
    const { code, err } = await hearsay(['diff', join(scratch, 'kitchen'), cellar.url]);
    expect(code).toBe(0);
    expect(err).toMatch(/^warning: kitchen may lack writes .*\nkitchen and cellar are equal\.\n$/s);
  });
});

test("diff shows a counter's value beside a writer's part, and names a member that is down", async () => {
  const dir = join(scratch, 'office');
  const till = await openStore({ name: 'till', storage: 'memory', listen: { port: 0 } });
  const url = `http://127.0.0.1:${till.port}`;
  const office = await openStore({ name: 'office', dir, join: [url] });
  await office.ready();
  await office.counter('stock').add(20);
  await office.synced();
  const { node } = office.status();
  await office.close();
  await till.counter('stock').add(-3);
  expect((await hearsay(['diff', url, dir])).out).toContain('stock\tcounter\ttill\ttotal 17 (this writer added -3)\t');
  expect((await hearsay(['diff', url, dir, '--json'])).out).toContain('"total":17');
  expect((await hearsay(['diff', url, node])).err).toContain("Cannot reach the member 'office'");
});

test('diff --deep finds lost records that the clocks do not show', async () => {
  const disk = memoryStorage();
  const options = { name: 'one', listen: { port: 0 }, pace: { scrubMs: 3_600_000, sweepMs: 3_600_000 } };
  const first = await openStore({ ...options, storage: disk });
  for (let i = 0; i < 300; i++) first.register(`k${i}`).set(i);
  await first.flush();
  const copy = memoryStorage();
  for (const [key, value] of disk.range('', '\u0100')) copy.put(key, value);
  for (const [key] of [...copy.range('r', 's')]) if (key.includes('k77')) copy.delete(key);
  const second = await openStore({ ...options, name: 'two', storage: copy });
  const urls = [first.address as string, second.address as string];
  const { code, out, err } = await run(['diff', ...urls, '--deep']);
  // The second has said its name under a new actor.
  expect([code, out]).toEqual([1, 'k77\tregister\tonly on one\n(node)\tsystem\tdiffers (1 record)\n']);
  expect(err).toMatch(/^The clocks differ.*\n2 records differ\.\n$/);
  const [, record] = (await run(['diff', ...urls, '--deep', '--json'])).out.split('\n');
  expect(JSON.parse(record as string)).toMatchObject({
    key: 'k77',
    first: expect.stringMatching(/^[0-9a-f]{32}$/) as string,
    second: null,
  });
});

test('diff with a leaf that holds only some prefixes says so, and reports no loss', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-cli-why-'));
  const member = await startNode(['--dir', join(dir, 'member'), '--name', 'member', '--pace', 'fast']);
  const leafArgs = ['--role', 'leaf', '--prefix', 'user:', '--join', member.url, '--pace', 'fast'];
  const leaf = await startNode(['--dir', join(dir, 'leaf'), '--name', 'leaf', ...leafArgs]);
  try {
    await hearsay(['set', 'user:1', 'Ann'], member);
    await until(async () => (await hearsay(['get', 'user:1'], leaf)).code === 0);
    await until(async () => {
      const { links } = (await (await fetch(`${member.url}/v1/status`)).json()) as { links: { state: string }[] };
      return links[0]?.state === 'equal';
    });
    // The leaf is idle, so the member does not tell it of this write.
    await hearsay(['set', 'elsewhere', '1'], member);
    const { code, out, err } = await run(['diff', member.url, leaf.url]);
    expect([code, out]).toEqual([0, '']);
    expect(err).toMatch(/which is expected if a leaf holds only some prefixes/);
    expect(err).not.toContain('lost');
    expect((await run(['diff', member.url, leaf.url, '--deep'])).out).toContain(
      'elsewhere\tregister\tonly on member\n',
    );
  } finally {
    await Promise.all([member.stop('SIGKILL'), leaf.stop('SIGKILL')]);
    rmSync(dir, { recursive: true, force: true });
  }
});

test('the difference of two lists of ranges', () => {
  expect(
    minus(
      [[1, 9]],
      [
        [3, 4],
        [6, 20],
      ],
    ),
  ).toEqual([
    [1, 2],
    [5, 5],
  ]);
  expect(
    minus(
      [
        [1, 3],
        [7, 9],
      ],
      [],
    ),
  ).toEqual([
    [1, 3],
    [7, 9],
  ]);
  expect(minus([[4, 5]], [[1, 9]])).toEqual([]);
});

test('short formats for paths, events and times', () => {
  expect(placeText({ key: 'user:1', fields: ['a', 'b'], type: 'set', element: { $bigint: '12' } })).toBe(
    'user:1 → a → b ∋ {"$bigint":"12"}',
  );
  expect(placeText({ key: null, type: 'system', about: 'node 3f2a' })).toBe('(node 3f2a)');
  expect(dotText('0123456789abcdef:17')).toBe('0123…:17');
  expect(timeText(new Date(2026, 0, 2, 3, 4, 5, 6).getTime())).toBe('2026-01-02 03:04:05.006');
});
