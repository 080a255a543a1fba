/**
 * The monitoring commands on one of four members: `status`, `members`, `top` (in a real terminal if tmux is installed)
 * and `doctor`. Larger or unhealthy clusters are covered by calling their functions directly.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest';
import { checkVersions, type Finding } from '../../../../bin/commands/doctor.ts';
import { statusLines } from '../../../../bin/commands/status.ts';
import { type Sample, ratesOf, sumsOf, View } from '../../../../bin/commands/top.ts';
import { bytesText, countText, equalText, lagText, secondsText } from '../../../../bin/formats/format.ts';
import { Client, type Member, type Status, type Target } from '../../../../src/api/client/index.ts';
import { problemsOf } from '../../../../src/api/diagnosis/diagnosis.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { type Outcome, run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { occupyPort } from '../../../support/api/http-fake.ts';
import { hasTool } from '../../../support/tools.ts';

const key = generateKey().text();
let terminal: Terminal | undefined;
let scratch: string;
let ann: StartedNode;
let nodes: StartedNode[] = [];
let status: Status;

const at = (...args: string[]): Promise<Outcome> => run(args, { env: { HEARSAY_URL: ann.url } });

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-look-'));
  const start = async (name: string, ...args: string[]): Promise<StartedNode> => {
    const options = ['--dir', join(scratch, name), '--name', name, '--pace', 'fast', ...args];
    const node = await startNode(options, { env: { HEARSAY_KEY: key } });
    nodes.push(node);
    return node;
  };
  ann = await start('ann', '--new');
  await start('bob', '--join', ann.url);
  await start('cem', '--join', ann.url);
  await start('dan', '--join', ann.url);
  for (;;) {
    status = await new Client(ann.url).status();
    if (status.links.length === 3 && status.links.every(({ state }) => state === 'equal')) break;
  }
});
afterAll(async () => {
  // Of a test that ran out of time, too: nobody else ends its server.
  terminal?.close();
  await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
  nodes = [];
  rmSync(scratch, { recursive: true, force: true });
});

/** A cluster of so many others, one of them down, one suspect. */
function statusOf(count: number): Status {
  const other = status.members.find(({ isSelf }) => !isSelf) as Member;
  const others = Array.from({ length: count }, (_, i): Member => {
    const state = i === count - 1 ? 'down' : i === count - 2 ? 'suspect' : 'alive';
    const peer = other.peer && { ...other.peer, state, reason: 'silent for 12 s' };
    return { ...other, node: String(i).padStart(8, '0').repeat(4), name: `member-${i}`, peer };
  });
  return { ...status, members: [...status.members.filter(({ isSelf }) => isSelf), ...others], links: [] };
}

const plain = (text: string): string => text.replaceAll(/\u001b\[[\d;?]*[a-zA-Z]/g, '');

describe('status', () => {
  test('lists the members and their sync progress', async () => {
    const { out, code } = await at('status');
    expect(code).toBe(0);
    expect(out).toMatch(/^No problems found\.\n\nnode {6}ann \([0-9a-f]{32}\), member, hearsay [\d.]+\n/);
    expect(out).toMatch(/^MEMBER +STATUS +HEALTH +RELEASE +LAG +EQUAL +LAST SEEN$/m);
    expect(out).toMatch(/^bob +joined +alive +[\d.]+ +0 +now$/m);
    expect((await at('status', '--verbose')).out).toMatch(
      /^bob .* now +equal +↑\d+(\.\d)? k?B ↓\d+(\.\d)? k?B +heard .*φ/m,
    );
  });

  test.each([10, 24, 50])('fits %i rows, and shows members with problems first', (rows) => {
    const lines = statusLines(statusOf(100), { rows }).map(plain);
    const wrapped = lines.flatMap((line) => Array.from({ length: Math.max(1, Math.ceil(line.length / 80)) }));
    // However small it is, a few members are shown.
    expect(wrapped.length).toBeLessThan(Math.max(rows, 22));
    const members = lines.filter((line) => line.startsWith('member-'));
    expect(members[0]).toMatch(/^member-99 +joined +down/);
    expect(members[1]).toMatch(/^member-98 +joined +suspect/);
    expect(lines.at(-1)).toBe(`and ${100 - members.length} more; run "hearsay members" to list all`);
  });

  test('omits nothing without a terminal', () => {
    expect(statusLines(statusOf(100)).filter((line) => line.startsWith('member-'))).toHaveLength(100);
  });

  test('distinguishes members with the same name by their ids', () => {
    const { members } = statusOf(3);
    const same = members.map((member) => ({ ...member, name: 'vm' }));
    const blockedBy = same.slice(1).map(({ node }) => node);
    const text = statusLines({ ...statusOf(3), members: same, blockedBy }).join('\n');
    expect(text).toContain(blockedBy.map((node) => `vm ${node.slice(0, 8)}`).join(', '));
  });

  test('reports problems, with the remedy', () => {
    const linesOf = (each: Status): string[] => problemsOf(each).map(({ text, todo }) => `${text} ${todo}`);
    expect(linesOf(statusOf(5))).toEqual([
      expect.stringMatching(/^member-4 and member-3 do not answer.* Check that their machines/),
    ]);
    const [link] = status.links;
    const wrong = {
      ...status,
      links: link ? [{ ...link, node: null, name: 'bob', clockSkewMs: -3_500 }] : [],
      isRemoved: true,
    };
    expect(linesOf(wrong).join('\n')).toMatch(/--rejoin\.\nThe wall clock of bob is 3\.5 s behind this node's/);
    // A removed node hears nobody, which says nothing about the others.
    expect(linesOf({ ...statusOf(3), isRemoved: true })).toEqual([expect.stringContaining('--rejoin')]);
    expect(linesOf(status)).toEqual([]);
    const [target] = status.peers.targets;
    const refusal = 'ClusterMismatch: two clusters never mix';
    const refused: Target = { ...(target as Target), node: null, state: 'waiting', addresses: ['ws://x'], refusal };
    expect(linesOf({ ...status, peers: { ...status.peers, targets: [refused] } })).toEqual([
      expect.stringMatching(`^The link with x was refused: ${refusal}\\. .*hearsay invite.*--join`),
    ]);
  });
});

describe('members', () => {
  test('prints one line per member, with incarnation, φ, silence and lag', async () => {
    const { out, code } = await at('members');
    expect(code).toBe(0);
    // An empty field may be the last one.
    const rows = out
      .replace(/\n$/, '')
      .split('\n')
      .map((line) => line.split('\t'));
    expect(rows.map(([name = '']) => name).toSorted()).toEqual(['ann', 'bob', 'cem', 'dan']);
    for (const row of rows) {
      expect(row).toHaveLength(10);
      expect(row[1]).toMatch(/^[0-9a-f]{32}$/);
      expect(row[6]).toMatch(/^\d+$/);
      if (row[0] === 'ann') continue;
      expect(row[4]).toBe('alive');
      expect(row[7]).toMatch(/^\d+\.\d$/);
      expect(row[8]).toMatch(/ s$/);
      expect(row[9]).toBe('0');
    }
  });
});

describe('top', () => {
  const lookOf = (of: Status, timeMs: number, totals: Record<string, number> = {}): Sample => ({
    timeMs,
    status: of,
    totals: new Map(Object.entries(totals)),
  });

  test('needs a terminal, or --json', async () => {
    expect(await at('top')).toMatchObject({ code: 1, out: '', err: expect.stringContaining('[NoTerminal]') });
    expect((await at('top', '--interval', '1ms')).code).toBe(2);
  });

  test('prints rates as JSON, one line per sample', async () => {
    const { code, out } = await at('top', '--json', '--count', '2', '--interval', '200ms');
    expect(code).toBe(0);
    const [first, second] = out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, never>);
    expect(Object.values(first?.['rates'] ?? { no: 'rates' })).toEqual(Array(7).fill(null));
    expect(second).toMatchObject({
      name: 'ann',
      rates: { writes: expect.any(Number), requests: expect.any(Number), bytesSent: expect.any(Number) },
      members: [
        { name: 'bob', state: 'alive', eventsToSend: 0, eventsToReceive: 0 },
        { name: 'cem', state: 'alive' },
        { name: 'dan', state: 'alive' },
      ],
    });
  });

  test('rates are the difference of two samples, and unknown across a restart', () => {
    const before = lookOf(status, 1_000, { hearsay_writes_total: 10, hearsay_reads_total: 50 });
    const now = lookOf(status, 3_000, {
      hearsay_writes_total: 30,
      hearsay_reads_total: 7,
      hearsay_sent_bytes_total: 5,
    });
    expect(ratesOf(before, now)).toMatchObject({ writes: 10, reads: null, bytesSent: null });
    expect(ratesOf(null, now).writes).toBeNull();
    expect(ratesOf(now, now).writes).toBeNull();
  });

  test('metrics are summed over their labels', () => {
    const text = '# HELP a b\na{x="1"} 2\na{x="} 9"} 3.5\nb 1e3\nc NaN\nnonsense\n\n';
    expect([...sumsOf(text)]).toEqual([
      ['a', 5.5],
      ['b', 1_000],
    ]);
  });

  test.each([
    [80, 24],
    [40, 12],
    [200, 60],
    [20, 4],
  ])('fits %i columns and %i rows, and scrolls', (columns, rows) => {
    const view = new View(lookOf(statusOf(100), 0), 1_000);
    const lines = view.lines(columns, rows).map(plain);
    expect(lines.length).toBeLessThanOrEqual(rows);
    if (columns >= 40) expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(columns);
    if (rows < 9) return;
    expect(lines.join('\n')).toMatch(/^member-99 /m);
    view.scroll('down', rows);
    expect(view.lines(columns, rows).map(plain).join('\n')).not.toMatch(/^member-99 /m);
    for (let i = 0; i < 200; i++) view.scroll('page down', rows);
    expect(view.lines(columns, rows).map(plain).join('\n')).toMatch(/Members 100 to 100 of 100/);
    for (let i = 0; i < 200; i++) view.scroll('page up', rows);
    expect(view.lines(columns, rows).map(plain)).toEqual(lines);
  });

  test('does not scroll where all members fit', () => {
    const view = new View(lookOf(statusOf(3), 0), 1_000);
    const lines = view.lines(80, 24);
    view.scroll('down', 24);
    expect(view.lines(80, 24)).toEqual(lines);
  });

  test('keeps the last data when the node is unreachable, and says so', () => {
    const view = new View(lookOf(status, 0), 1_000);
    view.lost('no node answers');
    expect(view.lines(80, 24).map(plain).join('\n')).toMatch(/! no node answers\. Retrying\.[^]*bob/);
    view.sample(lookOf(status, 1_000));
    expect(view.lines(80, 24).map(plain).join('\n')).not.toContain('no node answers');
  });

  test('a small screen always shows one member and the member count, whatever the problems', () => {
    const down = statusOf(5);
    const view = new View(lookOf(down, 0), 1_000);
    const lines = view.lines(50, 9).map(plain);
    expect(lines).toHaveLength(9);
    expect(lines[1]).toMatch(/^! member-4 and member-3 do not answer/);
    expect(lines.slice(-3).join('\n')).toMatch(/^MEMBER [^]*\nmember-4 [^]*\nMembers 1 to 1 of 5/);
  });

  const hasTmux = hasTool('tmux');

  /** Runs `top` against this node between two words that the shell says. */
  async function topIn(columns: number, rows: number, url: string, use: (screen: Terminal) => Promise<void>) {
    const screen = new Terminal(scratch);
    terminal = screen;
    onTestFailed(() => console.log(`the terminal shows:\n${screen.last}`));
    const program = fileURLToPath(new URL('../../../../dist/bin/hearsay.js', import.meta.url));
    const command = `HEARSAY_URL=${url} ${process.execPath} ${program} top --interval 200ms`;
    try {
      screen.open(columns, rows, `echo before; ${command}; echo over; cat`);
      await use(screen);
      await screen.shows(/^before\nover$/m);
    } finally {
      screen.close();
    }
  }

  test.skipIf(!hasTmux)('draws in a terminal, handles resizing and keys, and restores the terminal', async () => {
    await topIn(100, 24, ann.url, async (screen) => {
      await screen.shows(/^hearsay top {2}ann .* q: quit$/m);
      await screen.shows(/^bob +joined +alive .*\n?.*^cem +joined +alive/ms);
      expect(screen.text()).not.toContain('before');
      await at('incr', 'visits');
      await screen.shows(/^writes \d/m);
      screen.resize(50, 9);
      await screen.shows(/^Members 1 to 1 of 3\. Use ↑ ↓ to scroll\.$/m);
      screen.press('Down', 'Down', 'Up');
      await screen.shows(/^cem [^]*^Members 2 to 2 of 3/m);
      expect(screen.text()).not.toMatch(/^bob /m);
      screen.resize(100, 24);
      await screen.shows(/^cem /m);
      screen.press('q');
    });
  });

  test.skipIf(!hasTmux)('ends at once while it waits for an answer', async () => {
    const node = await answerOnce(status);
    try {
      await topIn(100, 24, node.url, async (screen) => {
        await node.asked;
        screen.press('q');
      });
    } finally {
      node.close();
    }
  });
});

/** Answers the first look with this, and none of the others. */
async function answerOnce(
  answer: Status,
): Promise<{ readonly url: string; readonly asked: Promise<void>; close(): void }> {
  let ask = (): void => {};
  const asked = new Promise<void>((resolve) => void (ask = resolve));
  let looks = 0;
  const server = createServer((request, response) => {
    if (request.url !== '/v1/status') return void response.setHeader('content-type', 'text/plain').end('');
    if (++looks > 1) return ask();
    response.setHeader('content-type', 'application/json').end(JSON.stringify(answer));
  });
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    asked,
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}

/** A terminal of a tmux server of its own. */
class Terminal {
  /** What it showed when it was last looked at. */
  last = '';
  readonly #socket: string;
  #isOpen = false;

  constructor(dir: string) {
    this.#socket = join(mkdtempSync(join(dir, 'tmux-')), 'socket');
  }

  open(columns: number, rows: number, command: string): void {
    this.#isOpen = true;
    this.#tmux('-f', '/dev/null', 'new-session', '-d', '-x', String(columns), '-y', String(rows), command);
  }

  resize(columns: number, rows: number): void {
    this.#tmux('resize-window', '-x', String(columns), '-y', String(rows));
  }

  /** All at once. */
  press(...names: string[]): void {
    this.#tmux('send-keys', ...names);
  }

  text(): string {
    this.last = this.#tmux('capture-pane', '-p');
    return this.last;
  }

  /** Resolves when it does; the test's own time runs out where it never does. */
  async shows(pattern: RegExp): Promise<void> {
    while (!pattern.test(this.text())) await sleep(50);
  }

  /** Idempotent. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#tmux('kill-server');
  }

  #tmux(...args: string[]): string {
    return execFileSync('tmux', ['-u', '-S', this.#socket, ...args], {
      encoding: 'utf8',
      env: { ...process.env, TMUX: '' },
    });
  }
}

describe('a token', () => {
  test('is sent with every request, from a file or the environment, and missing rights are reported', async () => {
    const file = join(scratch, 'token');
    const { out: token } = await at('token', 'create', 'reader', '--prefix', 'user:');
    writeFileSync(file, token);
    await at('set', 'user:1', 'Ann');
    expect((await at('get', 'user:1', '--token-file', file)).out).toBe('Ann\n');
    const other = await at('get', 'other', '--token-file', file);
    expect(other).toMatchObject({ code: 1, err: expect.stringContaining('[NotPermitted]') });
    const write = await run(['set', 'user:1', 'Bob', '--json'], {
      env: { HEARSAY_URL: ann.url, HEARSAY_TOKEN: token },
    });
    expect(JSON.parse(write.err)).toMatchObject({ error: { code: 'NotPermitted', hint: expect.any(String) } });
    const watched = await at('watch', 'user:', '--since', 'start', '--count', '1', '--token-file', file);
    expect(watched.out).toMatch(/^user:1\tregister\tAnn$/m);
    expect(await at('get', 'x', '--token-file', join(scratch, 'none'))).toMatchObject({
      code: 1,
      err: expect.stringContaining('[FileUnreadable]'),
    });
  });
});

describe('doctor', () => {
  const findings = ({ out }: Outcome): Finding[] =>
    out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Finding);
  const of = (all: readonly Finding[], check: string): Finding[] => all.filter((each) => each.check === check);

  test('finds nothing on a healthy node', async () => {
    const outcome = await at('doctor', '--json');
    const all = findings(outcome);
    expect(all.filter(({ state }) => state === 'bad')).toEqual([]);
    expect(outcome.code).toBe(0);
    expect([...new Set(all.map(({ check }) => check))]).toEqual(
      'versions,packages,open files,directory,keys,node,clocks,members,multicast,LAN'.split(','),
    );
    expect(of(all, 'directory')[0]).toMatchObject({ state: 'good', text: `${join(scratch, 'ann')} is writable.` });
    expect(of(all, 'keys')[0]).toMatchObject({ state: 'good' });
    expect(of(all, 'clocks')[0]?.text).toMatch(/^The wall clocks of 3 connected nodes are within \d+ ms/);
    expect(of(all, 'members').map(({ text }) => text.split(' ')[0])).toEqual(expect.arrayContaining(['bob', 'cem']));
    expect((await at('doctor')).out).toMatch(/^ok {2}node +ann \(/m);
  });

  test('says what to do about a key that others may read, and exits with 1', async () => {
    const file = join(scratch, 'ann', 'cluster.key');
    chmodSync(file, 0o644);
    const { code, out } = await at('doctor');
    chmodSync(file, 0o600);
    expect(code).toBe(1);
    expect(out).toMatch(new RegExp(`^!! {2}keys .*\\n +chmod 600 ${file}$`, 'm'));
  });

  test('checks the directory and the port if no node is running', async () => {
    const taken = await occupyPort();
    const url = `http://127.0.0.1:${taken.port}`;
    const token = issueToken(generateKey(), { user: 'ann' });
    // Each listens to the LAN for a while.
    const [busy, far] = await Promise.all([
      run(['doctor', '--json', '--url', url, '--dir', scratch]),
      run(['doctor', '--json', '--url', 'http://0.0.0.0:1', '--dir', scratch], { env: { HEARSAY_TOKEN: token } }),
    ]);
    taken.close();
    expect(of(findings(busy), 'node')[0]).toMatchObject({
      state: 'bad',
      todo: expect.stringContaining('another program has its port'),
    });
    expect(busy.code).toBe(1);
    const free = await run(['doctor', '--json', '--url', url, '--dir', join(scratch, 'nowhere')]);
    const all = findings(free);
    expect(of(all, 'node')[0]).toMatchObject({
      state: 'skipped',
      text: expect.stringContaining('is free for "hearsay start"'),
    });
    expect(of(all, 'directory')[0]).toMatchObject({ state: 'skipped', text: expect.stringContaining('nowhere') });
    expect(existsSync(join(scratch, 'nowhere'))).toBe(false);
    expect(of(findings(far), 'node')[0]).toMatchObject({ state: 'bad' });
    expect(of(findings(far), 'keys')[0]).toMatchObject({
      state: 'warning',
      text: expect.stringMatching('HEARSAY_TOKEN'),
    });
    expect(far.code).toBe(1);
  });

  test('reports a node that refuses the request as a finding', async () => {
    const refused = await at('doctor', '--json', '--token-file', join(scratch, 'ann', 'cluster.key'));
    expect(of(findings(refused), 'node')[0]).toMatchObject({
      state: 'bad',
      text: expect.stringMatching('TokenRefused'),
    });
    expect(refused.code).toBe(1);
  });

  test('a directory that cannot be written', async () => {
    const dir = closedDirectory();
    const all = findings(await run(['doctor', '--json', '--url', 'http://127.0.0.1:1', '--dir', dir]));
    expect(of(all, 'directory')[0]).toMatchObject({ state: 'bad', todo: expect.stringContaining('--dir') });
  });

  /** Rights do not hold root back, but nobody makes a file in /proc; Windows knows no such rights: there a file is in the way. */
  function closedDirectory(): string {
    if (process.getuid?.() === 0 && process.platform === 'linux') return '/proc/self/task';
    const dir = mkdtempSync(join(scratch, 'closed-'));
    if (process.platform !== 'win32') {
      chmodSync(dir, 0o500);
      return dir;
    }
    writeFileSync(join(dir, 'file'), '');
    return join(dir, 'file');
  }

  test('reports an unsupported Node version', () => {
    expect(checkVersions('1.2.3', '20.18.9')).toMatchObject([{ state: 'bad', todo: expect.stringContaining('20.19') }]);
    expect(checkVersions('1.2.3', '20.19.0')).toMatchObject([{ state: 'good' }]);
    expect(checkVersions('1.2.3', '24.0.0')).toMatchObject([{ state: 'good' }]);
  });
});

describe('human-readable numbers', () => {
  test('are short', () => {
    expect([0, 999, 1_000, 12_345_678, 2e18].map(bytesText)).toEqual(['0 B', '999 B', '1.0 kB', '12 MB', '2000 PB']);
    expect([0, 9_999, 12_345, 4_500_000].map(countText)).toEqual(['0', '9999', '12.3k', '4.5M']);
    expect([0.25, 5, 65, 600, 7_200, 200_000].map(secondsText)).toEqual([
      '0.3 s',
      '5 s',
      '65 s',
      '10 min',
      '2 h',
      '2 d',
    ]);
    const equal = (secondsSinceEqual: number | null): string =>
      equalText({ peer: { link: 'syncing', secondsSinceEqual } } as Member);
    expect([null, 1, 60].map(equal)).toEqual(['not yet', 'now', '60 s ago']);
    expect([lagText(0, 0), lagText(3, 12_345), lagText(null, 0)]).toEqual(['0', '↑3 ↓12.3k', '?']);
  });
});
