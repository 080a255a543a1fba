/**
 * The command line with a cluster of three: invitations, quorums, sessions, unreachable members, tokens, removal and
 * leaving.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { type Outcome, pause, run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';

let scratch: string;
const started: StartedNode[] = [];
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-cluster-'));
});
afterAll(async () => {
  await Promise.all(started.map((node) => node.stop('SIGKILL')));
  rmSync(scratch, { recursive: true, force: true });
});

async function start(name: string, args: readonly string[], env: Record<string, string> = {}): Promise<StartedNode> {
  const node = await startNode(['--dir', join(scratch, name), '--name', name, '--pace', 'fast', ...args], { env });
  started.push(node);
  return node;
}

/** The signals of POSIX that stop a process for a while. */
const onPosix = test.skipIf(process.platform === 'win32');

describe('a cluster of three', () => {
  const key = generateKey().text();
  let ann: StartedNode;
  let bob: StartedNode;
  let cem: StartedNode;

  const at = (node: StartedNode, ...args: string[]): Promise<Outcome> => run(args, { env: { HEARSAY_URL: node.url } });

  /** Runs a command again and again until it prints what is waited for. */
  async function until(node: StartedNode, args: string[], pattern: RegExp): Promise<string> {
    for (;;) {
      const { out } = await at(node, ...args);
      if (pattern.test(out)) return out;
      await pause();
    }
  }

  beforeAll(async () => {
    ann = await start('ann', ['--new'], { HEARSAY_KEY: key });
    const keyFile = join(scratch, 'key');
    writeFileSync(keyFile, key, { mode: 0o600 });
    bob = await start('bob', ['--key-file', keyFile, '--join', ann.url]);
    cem = await start('cem', ['--join', ann.url], { HEARSAY_KEY: key });
    await until(ann, ['status'], /2 of them equal/);
  });

  test('members are listed with their identities', async () => {
    const { out } = await at(ann, 'members');
    expect(out).toMatch(new RegExp(`^ann\t${ann.node}\tmember\tup\tthis node\thttp:`, 'm'));
    expect(out).toMatch(new RegExp(`^bob\t${bob.node}\tmember\tup\talive\thttp:`, 'm'));
    const lines = (await at(ann, 'members', '--json')).out.trim().split('\n');
    expect(lines.map((line) => (JSON.parse(line) as { name: string }).name).toSorted()).toEqual(['ann', 'bob', 'cem']);
  });

  test('invite prints the key, and reads it only from the directory', async () => {
    const { code, out } = await at(ann, 'invite', '--dir', join(scratch, 'ann'));
    expect({ code, out }).toEqual({
      code: 0,
      out: expect.stringMatching(new RegExp(`^\\S*HEARSAY_KEY=\\S*${key}.* start --lan\n$`)),
    });
    // It listens to its own machine: nobody else can be invited to it.
    expect(await at(ann, 'invite')).toMatchObject({ code: 1, out: '', err: expect.stringContaining('--lan') });
    expect(JSON.parse((await at(ann, 'invite', '--json')).out)).toMatchObject({ key, addresses: [], lines: [] });
    const elsewhere = await at(ann, 'invite', '--dir', join(scratch, 'nowhere'));
    expect(elsewhere).toMatchObject({ code: 1, out: '', err: expect.stringContaining('[KeyMissing]') });
    for (const path of ['status', 'members', 'tokens']) {
      expect(await (await fetch(`${ann.url}/v1/${path}`)).text()).not.toContain(key.slice(4));
    }
  });

  test('writes and reads with a quorum, and a session that continues at another member', async () => {
    const written = await at(ann, 'set', 'x', '1', '--w', 'all', '--json');
    expect((JSON.parse(written.out) as { acknowledged: string[] }).acknowledged.toSorted()).toEqual(
      [ann, bob, cem].map(({ node }) => node).toSorted(),
    );
    expect((await at(cem, 'get', 'x', '--r', 'quorum', '--timeout', '10s')).out).toBe('1\n');
    const session = join(scratch, 'session');
    expect((await at(ann, 'incr', 'n', '5', '--session', session)).out).toBe('5\n');
    const first = readFileSync(session, 'utf8');
    expect((await at(bob, 'get', 'n', '--session', session, '--timeout', '10s')).out).toBe('5\n');
    expect(first.length).toBeGreaterThan(10);
    writeFileSync(session, 'ünsinn');
    const { code, err } = await at(bob, 'get', 'n', '--session', session);
    expect({ code, err }).toEqual({
      code: 1,
      err: expect.stringMatching(/\[InvalidSession\]\n.*Remove the session file/),
    });
    expect(await at(ann, 'set', 'x', '1', '--w', '4')).toMatchObject({
      code: 1,
      err: expect.stringContaining('[QuorumImpossible]'),
    });
    expect(await at(ann, 'set', 'x', '1', '--w', 'most')).toMatchObject({
      code: 2,
      err: expect.stringContaining('quorum'),
    });
  });

  test('tokens: a leaf holds the prefixes of its token, and is refused once it is revoked', async () => {
    const { out: token } = await at(ann, 'token', 'create', 'phone', '--write', '--prefix', 'user:', '--ttl', '1h');
    expect(token).toMatch(/^ht1_\S+\n$/);
    expect((await at(ann, 'token', 'list')).out).toMatch(/^[0-9a-f]{16}\tphone\twrite\tuser:\t20\S+Z\tvalid\n$/);
    const leaf = await start('leaf', ['--role', 'leaf', '--join', bob.url], { HEARSAY_TOKEN: token.trim() });
    const peers = expect.arrayContaining(['bob']);
    expect(JSON.parse((await leaf.line()) ?? '')).toMatchObject({ event: 'ready', peers });
    expect((await at(leaf, 'set', 'user:1', 'Ann')).code).toBe(0);
    expect(await at(leaf, 'set', 'other', '1')).toMatchObject({
      code: 1,
      err: expect.stringContaining('[OutsideInterests]'),
    });
    await until(ann, ['ls', 'user:'], /Ann/);
    expect((await at(ann, 'token', 'revoke', 'nobody')).err).toContain('hearsay token list');
    expect((await at(ann, 'token', 'revoke', 'phone')).code).toBe(0);
    expect((await at(ann, 'token', 'list')).out).toContain('\trevoked\n');
    expect(await until(leaf, ['status', '--verbose'], /none connected[^]*DIALLING/)).toContain('leaf');
    await leaf.stop();
  });

  onPosix(
    'a node that is told to stop does not wait for a write that cannot be',
    async () => {
      cem.child.kill('SIGSTOP');
      const hanging = at(bob, 'set', 'hangs', '1', '--w', 'all', '--timeout', '10m');
      await until(bob, ['get', 'hangs', '--type', 'register'], /1/);
      let isOver = false;
      const writers = Array.from({ length: 4 }, async (_, writer) => {
        const headers = { 'content-type': 'application/json' };
        const kept: string[] = [];
        for (let i = 0; !isOver; i++) {
          const init = { method: 'PUT', headers, body: '{"value":1}' };
          const isKept = await fetch(`${bob.url}/v1/keys/busy:${writer}:${i}`, init).then(
            ({ ok }) => ok,
            () => false,
          );
          if (!isKept) break;
          kept.push(`busy:${writer}:${i}`);
        }
        return kept;
      });
      await until(bob, ['ls', 'busy:', '--keys'], /busy/);
      const begunMs = performance.now();
      const { code, err } = await bob.stop('SIGTERM');
      expect({ code, isStopped: err.includes('"stopped"') }).toEqual({ code: 0, isStopped: true });
      expect(performance.now() - begunMs).toBeLessThan(10_000);
      isOver = true;
      expect(await hanging).toMatchObject({ code: 1, err: expect.stringContaining('[Closing]') });
      cem.child.kill('SIGCONT');
      const kept = (await Promise.all(writers)).flat();
      bob = await start('bob', []);
      const there = new Set((await at(bob, 'ls', '--keys', '--all')).out.split('\n'));
      expect(kept.filter((name) => !there.has(name))).toEqual([]);
      expect(there).toContain('hangs');
      await until(ann, ['status'], /2 of them equal/);
    },
    60_000,
  );

  onPosix(
    'one that is silent is suspected, then down, with the reason; it is removed, is told so, and rejoins',
    async () => {
      cem.child.kill('SIGSTOP');
      const status = await until(
        ann,
        ['status', '--verbose'],
        /^! cem does not answer, although[^]*^cem +joined +down/m,
      );
      expect(status).toMatch(/^cem +joined +down .* none .*no sign of life/m);
      const missed = await at(ann, 'set', 'x', '2', '--w', 'all', '--timeout', '100ms');
      // On a busy machine bob may miss the deadline too.
      expect(missed).toMatchObject({
        code: 9,
        err: expect.stringMatching(/\(missing: [^\n]*\bcem\b.*\[QuorumNotReached\]\n.*hearsay status/s),
      });
      expect(await at(ann, 'members', 'remove', 'ann')).toMatchObject({
        code: 1,
        err: expect.stringContaining('[RemoveSelf]'),
      });
      // Whichever way round: another node's cluster must not lose a member.
      for (const args of [
        ['members', 'remove', 'nobody', '--url', ann.url],
        ['members', '--url', ann.url, 'remove', 'nobody'],
      ])
        expect(await run(args)).toMatchObject({ code: 1, err: expect.stringContaining('[MemberUnknown]') });
      expect(await at(ann, 'members', 'remove', 'bob')).toMatchObject({
        code: 1,
        err: expect.stringMatching(/\[MemberAlive\]\n.*hearsay leave/),
      });
      expect(await at(ann, 'members', 'remove', cem.node.slice(0, 6), '--json')).toMatchObject({
        code: 0,
        out: `{"node":"${cem.node}","status":"removed"}\n`,
      });
      cem.child.kill('SIGCONT');
      expect(await until(cem, ['status'], /^! The node was removed/m)).toContain('restart it with --rejoin');
      await cem.stop();
      cem = await start('cem', ['--rejoin']);
      await until(ann, ['status'], /^cem +joined +alive +\S+ +0 +now/m);
      expect((await at(ann, 'members', 'remove', 'cem', '--force')).code).toBe(0);
    },
    120_000,
  );

  test('leaving: the others have all writes, the process exits, and a restart rejoins', async () => {
    await at(bob, 'set', 'last', 'word');
    const left = await at(bob, 'leave');
    expect(left).toMatchObject({ code: 0, out: '' });
    expect((await bob.end).code).toBe(0);
    expect((await at(ann, 'get', 'last')).out).toBe('word\n');
    expect((await at(ann, 'members')).out).toMatch(/^bob\t.*\tleft\t/m);
    expect(await at(ann, 'leave')).toMatchObject({ code: 1, err: expect.stringContaining('only member') });
    bob = await start('bob', []);
    await until(ann, ['members'], /^bob\t.*\tup\talive/m);
  });
});
