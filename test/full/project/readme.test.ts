/**
 * The README's commands work as written, on a cluster of three members that has a key, and its leaf uploads its write.
 *
 * The members join by address on loopback. docs.test.ts covers `--lan`, and runs and type-checks the README's programs.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { type Outcome, run, type StartedNode, startNode } from '../../support/processes/cli-process.ts';
import { eventually } from '../../support/eventually.ts';
import { textAt } from '../../support/reference/known-faults.ts';
import { commandsIn, sectionOf } from '../../support/reference/markdown.ts';
import { afterEachTidy, later, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const readme = textAt('README.md');

async function start(name: string, args: readonly string[] = [], env = {}): Promise<StartedNode> {
  const node = await startNode(['--dir', temporaryDir(), '--name', name, ...args], { env });
  later(() => node.stop());
  return node;
}

const runOn = (node: StartedNode, args: readonly string[], env = {}): Promise<Outcome> =>
  run(args, { env: { HEARSAY_URL: node.url, ...env } });

/** Resolves when every member has a write of every member, and so knows that there are three. */
async function startCluster(): Promise<[StartedNode, StartedNode, StartedNode]> {
  const ann = await start('ann', ['--new']);
  const { key } = JSON.parse((await runOn(ann, ['invite', '--json'])).out) as { key: string };
  const bob = await start('bob', ['--join', ann.url], { HEARSAY_KEY: key });
  const cem = await start('cem', ['--join', ann.url], { HEARSAY_KEY: key });
  for (const node of [ann, bob, cem])
    await eventually(async () =>
      expect(await runOn(node, ['set', 'ready', '1', '--w', '3'])).toMatchObject({ code: 0 }),
    );
  return [ann, bob, cem];
}

const [write = [], read = []] = commandsIn(sectionOf(readme, 'Share data on a LAN'));

test('the quorum read sees the quorum write, and a node that is cut off answers only without a quorum', async () => {
  const [ann, bob, cem] = await startCluster();
  await cem.stop();
  expect(await runOn(ann, write)).toMatchObject({ code: 0 });
  expect(await runOn(bob, read)).toMatchObject({ code: 0, out: 'hello\n' });

  await bob.stop();
  for (const args of [write, read]) {
    const failed = await runOn(ann, [...args, '--timeout', '500ms', '--json']);
    expect(failed.out + failed.err).toContain('QuorumNotReached');
    const withoutQuorum = args.join(' ').replace(/ --[wr] quorum/, '');
    expect(await runOn(ann, withoutQuorum.split(' '))).toMatchObject({ code: 0 });
  }
});

test('the commands that inspect a replica succeed on a healthy cluster', async () => {
  const [ann] = await startCluster();
  await runOn(ann, write);
  const token = (await runOn(ann, ['token', 'create', 'me', '--mode', 'admin'])).out.trim();
  const commands = commandsIn(sectionOf(readme, 'Inspect a replica'));
  expect(commands.map(([name]) => name)).toEqual(['status', 'doctor', 'explain', 'diff']);
  for (const args of commands) {
    const env = args[0] === 'diff' ? { HEARSAY_TOKEN: token } : {};
    await eventually(async () => expect(await runOn(ann, args, env), args.join(' ')).toMatchObject({ code: 0 }));
  }
});

test('the offline app uploads its write once it waits for a node', async () => {
  const app = temporaryDir();
  mkdirSync(join(app, 'node_modules'));
  symlinkSync(fileURLToPath(new URL('../../..', import.meta.url)), join(app, 'node_modules', 'hearsay'), 'junction');
  const node = await start('ann');
  const [, program = ''] = /^```ts\n(.*?)^```/ms.exec(sectionOf(readme, 'Build an offline app')) ?? [];
  writeFileSync(
    join(app, 'app.mjs'),
    program.replace('http://127.0.0.1:7717', node.url).replace('await store.close()', 'await store.synced();\n$&'),
  );
  await promisify(execFile)(process.execPath, ['app.mjs'], { cwd: app });
  expect(await runOn(node, ['get', 'cart'])).toMatchObject({ code: 0, out: 'tea\n' });
});
