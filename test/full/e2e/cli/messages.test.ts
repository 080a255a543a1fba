/** Messages that could send a user the wrong way: what the text says must match the state of the node. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { memberTable } from '../../../../bin/commands/cluster.ts';
import { statusLines } from '../../../../bin/commands/status.ts';
import { View } from '../../../../bin/commands/top.ts';
import { Client, type Link, type Status } from '../../../../src/api/client/index.ts';
import { diagnose, problemsOf, syncText } from '../../../../src/api/diagnosis/diagnosis.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';

const env = { HEARSAY_KEY: generateKey().text() };
const nodes: StartedNode[] = [];
let scratch: string;
let url: string;
/** The status of ann while bob and cem are in sync with it. */
let healthy: Status;
/** The status of ann after cem was killed, and before cem is marked down. */
let afterKill: Status;

const statusWhen = (isReached: (status: Status) => boolean): Promise<Status> =>
  vi.waitUntil(
    async () => {
      const status = await new Client(url).status();
      return isReached(status) && status;
    },
    { timeout: 30_000 },
  );

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-messages-'));
  const start = async (name: string, ...args: string[]): Promise<StartedNode> => {
    const node = await startNode(['--dir', join(scratch, name), '--name', name, ...args], { env });
    nodes.push(node);
    return node;
  };
  ({ url } = await start('ann', '--new'));
  await start('bob', '--join', url);
  const cem = await start('cem', '--join', url);
  const areEqual = ({ links }: Status, count: number): boolean =>
    links.length === count && links.every(({ state }) => state === 'equal');
  healthy = await statusWhen((status) => areEqual(status, 2) && status.members.length === 3);
  await cem.stop('SIGKILL');
  afterKill = await statusWhen((status) => areEqual(status, 1) && status.sync === 'catching up');
}, 90_000);

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
  rmSync(scratch, { recursive: true, force: true });
});

const withBob = (change: Partial<Link>): Status => ({
  ...healthy,
  links: healthy.links.map((link) => (link.name === 'bob' ? { ...link, ...change } : link)),
});

const topOf = (status: Status, columns = 120): string =>
  new View({ timeMs: 0, status, totals: new Map() }, 1_000).lines(columns, 24).join('\n');

describe('import', () => {
  const at = (args: string[], input: Uint8Array | string = '') =>
    run(args, { env: { HEARSAY_URL: url }, cwd: scratch, input });

  test('recognises a backup file, and suggests restore', async () => {
    expect((await at(['backup', 'x.backup'])).code).toBe(0);
    const file = await at(['import', 'x.backup']);
    expect(file.code).toBe(1);
    expect(file.err).toContain('x.backup is a backup, not an export.');
    expect(file.err).toContain('hearsay restore x.backup --dir');
    const pipe = await at(['import', '-'], readFileSync(join(scratch, 'x.backup')));
    expect(pipe.code).toBe(1);
    expect(pipe.err).toMatch(/Standard input is a backup.*hearsay restore FILE/s);
    expect(file.err + pipe.err).not.toContain('iconv');
  });

  test('suggests --encoding for text in another encoding', async () => {
    writeFileSync(join(scratch, 'latin.jsonl'), '{"key":"k","type":"register","value":"café"}\n', 'latin1');
    expect((await at(['import', 'latin.jsonl'])).err).toMatch(/Line 1 is not valid UTF-8\..*--encoding/s);
  });
});

describe('the sync state', () => {
  test('is "up to date" while a dead member is not yet marked down', () => {
    for (const text of [statusLines(afterKill).join('\n'), topOf(afterKill)]) {
      expect(text).toContain('up to date with connected members; cem is not connected');
      expect(text).not.toContain('catching up');
    }
  });

  test('has the progress if the node reports it', () => {
    const progress = { events: 2_000, eventsTotal: 5_000, percent: 40 };
    const status = { ...withBob({ state: 'syncing', eventsToReceive: 3_000 }), sync: 'catching up', progress };
    expect(syncText(status)).toBe('catching up: 40 % (2,000 of 5,000 events)');
  });

  test('is "catching up" if the node lacks events, and not if only its peer does', () => {
    const textOf = (eventsToSend: number, eventsToReceive: number): string =>
      syncText({ ...withBob({ state: 'syncing', eventsToSend, eventsToReceive }), sync: 'catching up' });
    expect(textOf(0, 5)).toBe('catching up');
    expect(textOf(5, 5)).toBe('catching up');
    expect(textOf(5, 0)).toBe('up to date with connected members; bob is behind');
  });
});

test.each(['hello', 'comparing'] as const)('a link in the state %s does not count as connected', (state) => {
  const links = afterKill.links.map((link) => ({ ...link, state }));
  expect(links).not.toEqual([]);
  expect(statusLines({ ...afterKill, links }, { isVerbose: true }).join('\n')).toContain('none connected');
});

test('membership and reachability have columns that say which is which', () => {
  const members = afterKill.members.map((member) =>
    member.name === 'cem' && member.peer !== null
      ? { ...member, peer: { ...member.peer, state: 'down' as const } }
      : member,
  );
  const status = { ...afterKill, members };
  for (const text of [statusLines(status).join('\n'), topOf(status), memberTable(status, 80).join('\n')]) {
    expect(text).toMatch(/ STATUS +HEALTH /);
    expect(text).toMatch(/^cem .* joined +down /m);
  }
  expect(memberTable(status, 80).join('\n')).toContain(new URL(url).host);
});

test.each([
  [3_500, '3.5 s'],
  [600_000, '10.0 minutes'],
  [3 * 86_400_000, '3.0 days'],
  [1_798_223_113_000, '57.0 years'],
])('a wall-clock skew of %i ms reads as %s', (clockSkewMs, text) => {
  const status = withBob({ clockSkewMs });
  const problem = {
    state: 'bad',
    text: expect.stringContaining(`The wall clock of bob is ${text} ahead of this node's`),
  };
  expect(problemsOf(status)).toMatchObject([problem]);
  const findings = diagnose({ status, disk: null, openFilesMax: null });
  expect(findings.filter(({ state }) => state === 'bad')).toMatchObject([{ ...problem, check: 'clocks' }]);
});

test('doctor prints the findings of GET /v1/doctor', async () => {
  await using node = await open({ storage: 'memory', key: generateKey(), listen: { port: 0 }, alone: true });
  await using stranger = await open({ storage: 'memory', key: generateKey(), listen: { port: 0 }, alone: true });
  node.join(stranger.address ?? '');
  await vi.waitFor(() => expect(node.status().peers.targets[0]?.refusal).toBeTypeOf('string'), 10_000);
  const { items } = await new Client(node.address ?? '').doctor();
  const { code, out } = await run(['doctor', '--json', '--url', node.address ?? '']);
  const printed = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);
  expect(items.filter(({ state }) => state === 'bad')).toHaveLength(1);
  expect(printed).toEqual(expect.arrayContaining(items.filter(({ check }) => check !== 'open files')));
  expect(code).toBe(1);
});
