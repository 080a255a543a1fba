/**
 * Checks the guides for operators. Their commands and flags exist, and their procedures for dead machines, leaked keys
 * and lost clusters work on real processes.
 */
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { generateKey } from '../../../src/index.ts';
import { type Outcome, pause, run, type StartedNode, startNode } from '../../support/processes/cli-process.ts';

let scratch: string;
const started: StartedNode[] = [];
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-operations-'));
});
afterAll(async () => {
  await Promise.all(started.map((node) => node.stop('SIGKILL')));
  rmSync(scratch, { recursive: true, force: true });
});

async function start(name: string, args: readonly string[], key: string): Promise<StartedNode> {
  const options = { env: { HEARSAY_KEY: key } };
  const node = await startNode(['--dir', join(scratch, name), '--name', name, '--pace', 'fast', ...args], options);
  started.push(node);
  return node;
}

const at = (node: StartedNode, ...args: string[]): Promise<Outcome> => run(args, { env: { HEARSAY_URL: node.url } });

/** Runs a command again and again until it ends as it should. */
async function until(
  node: StartedNode,
  args: readonly string[],
  holds: (outcome: Outcome) => boolean,
): Promise<Outcome> {
  for (;;) {
    const outcome = await at(node, ...args);
    if (holds(outcome)) return outcome;
    await pause();
  }
}

const inSync = ({ out }: Outcome): boolean => (JSON.parse(out) as { sync: string }).sync === 'in sync';

describe('the commands in the operations guide', () => {
  const text = ['OPERATIONS', 'RECOVERY', 'PLACEMENT', 'VOTERS', 'BACKUP', 'CLUSTER', 'SECURITY']
    .map((name) => `lan/${name}`)
    .concat('reference/OPERATIONS-DETAILS', 'reference/BACKUP-DETAILS')
    .map((page) => readFileSync(new URL(`../../../docs/${page}.md`, import.meta.url), 'utf8'))
    .join('\n');
  const inline = Array.from(text.matchAll(/`(hearsay [^`]+)`/g), ([, command]) => command as string);
  const blocks = Array.from(text.matchAll(/^```\w+\n(.*?)^```/gms), ([, block]) => block as string);
  const lines = blocks.flatMap((block) =>
    Array.from(block.matchAll(/(?:^|exec \w+ )(?:npx )?(hearsay [^#\n]+)/gm), ([, command]) => command as string),
  );
  const named = [...new Set([...inline, ...lines].map((command) => command.replaceAll('\n', ' ').trim()))];

  test('are found in the text', () => {
    expect(named.length).toBeGreaterThan(15);
  });

  test.each(named)('%s', async (command) => {
    const words = command.split(/\s+/).slice(1);
    const path = words.slice(0, words.findIndex((word) => !/^[a-z]+$/.test(word)) >>> 0);
    const { out } = await run(['help', ...path.slice(0, 1)]);
    expect(out, `hearsay ${path[0]}`).toContain(`Usage: hearsay ${path[0]}`);
    const isNested = path.length > 1 && out.includes(`\n  ${path[1]} `);
    const help = isNested ? (await run([...path.slice(0, 2), '--help'])).out : out;
    for (const word of words) if (word.startsWith('--')) expect(help, command).toContain(word);
  });
});

describe('a cluster of three', () => {
  const key = generateKey().text();

  test('a dead machine is replaced, and nothing that a quorum had is lost', async () => {
    const ann = await start('ann', ['--new'], key);
    const bob = await start('bob', ['--join', ann.url], key);
    const cem = await start('cem', ['--join', ann.url], key);
    await until(ann, ['set', 'x', '1', '--w', '3'], ({ code }) => code === 0);
    await cem.stop('SIGKILL');
    rmSync(join(scratch, 'cem'), { recursive: true });
    // One of three is away: a quorum is there.
    expect((await at(ann, 'set', 'x', '2', '--w', 'quorum')).code).toBe(0);
    const dan = await start('dan', ['--join', bob.url], key);
    await until(dan, ['status', '--json'], inSync);
    expect((await at(dan, 'get', 'x')).out).toBe('2\n');
    // Of four members, one of them dead, a quorum is three: it has to go.
    expect((await at(ann, 'set', 'x', '3', '--w', 'all', '--timeout', '1s')).code).toBe(9);
    const { out } = await at(bob, 'members', '--json');
    expect(out).toContain(cem.node);
    expect((await at(bob, 'members', 'remove', cem.node)).code).toBe(0);
    await until(ann, ['set', 'x', '4', '--w', 'all'], ({ code }) => code === 0);
    expect((await at(dan, 'get', 'x')).out).toBe('4\n');
    await Promise.all([ann, bob, dan].map((node) => node.stop()));
  });

  test('a leaked key is replaced node by node, and all nodes converge again', async () => {
    const restarted = (name: string, ...args: string[]): Promise<StartedNode> => start(name, args, '');
    const ann = await start('keyed', ['--new'], key);
    const bob = await start('keyed-too', ['--join', ann.url], key);
    await until(ann, ['set', 'x', '1', '--w', '2'], ({ code }) => code === 0);
    const file = join(scratch, 'new.key');
    expect((await run(['key', 'create', file])).code).toBe(0);
    expect((await run(['key', 'create', file])).err).toContain('[KeyFileExists]');
    const replaceKey = (name: string): void => copyFileSync(file, join(scratch, name, 'cluster.key'));
    await ann.stop();
    replaceKey('keyed');
    const annAgain = await restarted('keyed', '--join', bob.url);
    // Each goes on, and does not hear the other.
    expect((await at(annAgain, 'set', 'x', '2')).code).toBe(0);
    expect((await at(bob, 'set', 'y', '2')).code).toBe(0);
    await until(annAgain, ['status'], ({ out }) => out.includes('its cluster key differs'));
    await bob.stop();
    replaceKey('keyed-too');
    const bobAgain = await restarted('keyed-too', '--join', annAgain.url);
    await until(bobAgain, ['get', 'x'], ({ out }) => out === '2\n');
    await until(annAgain, ['get', 'y'], ({ out }) => out === '2\n');
    await Promise.all([annAgain, bobAgain].map((node) => node.stop()));
  });

  test('a lost cluster is restored from a backup, starting with one machine', async () => {
    const ann = await start('first', ['--new'], key);
    const bob = await start('second', ['--join', ann.url], key);
    await until(ann, ['set', 'x', '1', '--w', '2'], ({ code }) => code === 0);
    await until(ann, ['add', 'tags', 'a', 'b', '--w', '2'], ({ code }) => code === 0);
    const [monday, tuesday] = [join(scratch, 'monday.backup'), join(scratch, 'tuesday.backup')];
    expect((await at(ann, 'backup', monday)).code).toBe(0);
    expect((await at(ann, 'remove', 'tags', 'a')).code).toBe(0);
    expect((await at(ann, 'set', 'x', '2')).code).toBe(0);
    expect((await at(ann, 'backup', tuesday, '--since', monday)).code).toBe(0);
    await Promise.all([ann, bob].map((node) => node.stop('SIGKILL')));
    for (const name of ['first', 'second']) rmSync(join(scratch, name), { recursive: true });
    const dir = join(scratch, 'restored');
    expect((await run(['restore', monday, tuesday, '--dir', dir])).code).toBe(0);
    expect((await run(['get', 'x', '--dir', dir])).out).toBe('2\n');
    const restored = await start('restored', ['--alone'], key);
    const fresh = await start('fresh', ['--join', restored.url], key);
    await until(fresh, ['status', '--json'], inSync);
    expect((await at(fresh, 'get', 'x')).out).toBe('2\n');
    expect((await at(fresh, 'get', 'tags')).out).not.toContain('"a"');
    expect((await at(fresh, 'get', 'tags')).out).toContain('b');
    // The lost ones still count, until they are removed.
    for (const { node } of [ann, bob]) {
      const { code, err } = await at(restored, 'members', 'remove', node);
      expect(code, err).toBe(0);
    }
    await until(restored, ['set', 'x', '3', '--w', 'all'], ({ code }) => code === 0);
    expect((await at(fresh, 'get', 'x')).out).toBe('3\n');
    await Promise.all([restored, fresh].map((node) => node.stop()));
  });
});
