/** The files that `backup` and `export` write: who can read them, what they may replace, and when they are incomplete. */
import { execFileSync } from 'node:child_process';
import { chmodSync, closeSync, openSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { compact, generateKey, planClusterRestore, restore, type Store } from '../../../../src/index.ts';
import { openLeaf } from '../../../support/features/files.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const PROGRAM = join(import.meta.dirname, '../../../../dist/bin/hearsay.js');

const script = (store: Store, cwd: string, ...lines: string[]) =>
  run(['shell', '--keep-going', '--url', `http://127.0.0.1:${store.port}`], { input: lines.join('\n'), cwd });

const exposedIn = (dir: string): string[] =>
  readdirSync(dir).filter((name) => !/^closed$|\.lock$/.test(name) && (statSync(join(dir, name)).mode & 0o077) !== 0);

test.skipIf(process.platform === 'win32')('other accounts can read no store, backup or export', async () => {
  const [dir, restored, cwd] = [temporaryDir(), temporaryDir(), temporaryDir()];
  const store = await openMember({ dir });
  for (const name of ['b', 'b.part']) writeFileSync(join(cwd, name), 'old', { mode: 0o644 });
  const lines = ['set k 1 --session s', 'backup b', 'export --out j', 'export --format csv --out c'];
  expect((await script(store, cwd, ...lines)).code).toBe(0);
  expect(exposedIn(dir)).toEqual([]);
  await store.close();

  chmodSync(join(dir, 'data.mdb'), 0o644);
  await (await openStore({ dir })).close();
  expect(exposedIn(dir)).toEqual([]);
  await compact({ dir });
  await restore({ dir: restored, files: [join(cwd, 'b')] });
  const redirected = openSync(join(cwd, 'redirected'), 'w', 0o644);
  later(() => closeSync(redirected));
  execFileSync(process.execPath, [PROGRAM, 'export', '--dir', dir], { stdio: ['ignore', redirected, 'ignore'] });
  expect([dir, restored, cwd].flatMap(exposedIn)).toEqual([]);
});

test('a node that has lost its history keeps the files that it replaces, and a restored one keeps none', async () => {
  const cwd = temporaryDir();
  const nightly = ['backup b', 'export --out j', 'export --format csv --out c'];
  const contents = (end = '') => ['b', 'j', 'c'].map((name) => readFileSync(join(cwd, name + end), 'latin1'));
  const first = await openMember();
  await script(first, cwd, 'set a 1', 'set b 2', 'set c 3', ...nightly, 'del c', ...nightly);
  await restore({ dir: join(cwd, 'restored'), files: [join(cwd, 'b')] });
  await script(await openMember({ dir: join(cwd, 'restored') }), cwd, ...nightly);
  expect(readdirSync(cwd).sort()).toEqual(['b', 'c', 'j', 'restored']);

  const good = contents();
  // It loses its disk twice, and has two nights after each.
  for (const key of ['x', 'y']) {
    const waived = nightly.map((line) => `${line} --allow-empty`);
    const { code, err } = await script(await openMember(), cwd, `set ${key} 1`, ...waived, ...nightly);
    expect([code, err.match(/is kept as/g)?.length], err).toEqual([0, 3]);
    expect(contents('.earlier')).toEqual(good);
  }
});

test('a member that is not current keeps an export of which it lacks one key', async () => {
  const [cwd, dir] = [temporaryDir(), temporaryDir()];
  const nightly = ['export --out j', 'export --format csv --out c'];
  const ann = await openMember();
  const bob = await openMember({ dir }, [ann]);
  await bob.ready();
  await script(ann, cwd, 'set a 1 --w 2', 'set b 1 --w 2', 'set d 1 --w 2');
  await bob.close();
  await script(ann, cwd, 'set c 1', ...nightly);
  await ann.close();
  const stale = await openMember({ dir });
  const { code, err } = await script(stale, cwd, ...nightly, 'set aa 1', ...nightly);
  expect([code, err.match(/lacks some keys/g)?.length], err).toEqual([0, 2]);
  expect(readdirSync(cwd).sort()).toEqual(['c', 'c.earlier', 'j', 'j.earlier']);
  expect(readFileSync(join(cwd, 'j.earlier'), 'utf8')).toContain('"key":"c"');
});

test('a backup keeps a file with a space that it lacks, or with the base of its increments', async () => {
  const cwd = temporaryDir();
  const [store] = (await openCluster(1, { copies: 1 })) as [Store];
  const keptBy = async (...lines: string[]) => {
    const { code, err } = await script(store, cwd, ...lines);
    expect(code, err).toBe(0);
    return err.match(/is kept as/g)?.length ?? 0;
  };
  await keptBy('set k 1 --space a', 'set k 1 --space b', 'set k 1 --space c', 'backup f');
  await store.spaces.delete('c');
  expect(await keptBy('del k --space b', 'set l 1 --space b', 'backup f --cluster', 'backup f', 'backup g')).toBe(0);
  expect(await keptBy('backup f --space a')).toBe(1);
  expect(await keptBy('backup h --since g', 'backup h --since g')).toBe(0);
  expect(await keptBy('backup g --since h')).toBe(1);
});

test('a restore does not prefer the backups of a server that has started empty', async () => {
  const [options, dir] = [{ key: generateKey(), backups: { dir: temporaryDir() } }, join(temporaryDir(), 'new')];
  for (const key of ['good', 'stray']) {
    const store = await openMember({ ...options, dir: temporaryDir(), alone: true });
    // Once a node has met a peer, its key gives it the id of the cluster.
    const peer = await openMember({ key: options.key }, [store]);
    await peer.ready();
    await peer.close();
    await store.register(key).set(1);
    await store.close();
  }
  await expect(restore({ dir, files: [options.backups.dir] })).rejects.toThrow('never had the data of');
  // The restore of a lost cluster merges both, and its data is as old as the good one.
  const { chains, asOfMs, unheard } = await planClusterRestore({ dir, from: [options.backups.dir], key: options.key });
  expect(unheard).toContainEqual(expect.objectContaining({ node: chains[1]?.node, heardMs: chains[1]?.createdMs }));
  expect(asOfMs).toBeLessThanOrEqual(chains[1]?.createdMs as number);
});

test('a member that knows of writes that it lacks writes its files, and exits with an error', async () => {
  const cwd = temporaryDir();
  // They must not find a faster way to each other than the proxy.
  const closed = await openMember();
  await closed.close();
  const options = { addresses: [`${closed.address}/closed`] };
  const [ann, bob] = [await openMember(options), await openMember(options)];
  await ann.batch(() => {
    for (let at = 0; at < 2_000; at++) ann.register(`k${at}`).set(crypto.randomUUID().repeat(20));
  });
  const proxy = await startProxy(ann.port as number, { bytesPerS: 20_000, delayMs: 0 });
  later(() => proxy.close());
  bob.join(proxy.url);
  await until(() => bob.status().progress !== undefined);
  for (const line of ['export --out j', 'backup b']) {
    const { code, err } = await script(bob, cwd, line);
    expect([code, err]).toEqual([1, expect.stringContaining('knows of writes that it has not received')]);
  }
  expect(readdirSync(cwd).sort()).toEqual(['b', 'j']);
});

test('an export does not pass for CSV, or for one with the contents of files', async () => {
  const cwd = temporaryDir();
  const store = await openMember();
  await new Client(store.address as string).files.put('photo', new Uint8Array(10));
  const leaf = await openLeaf(`ws://127.0.0.1:${store.port}`, { storage: undefined, dir: join(cwd, 'leaf') });
  await leaf.close();
  const codeOf = async (...flags: string[]) => (await run(['export', '--dir', 'leaf', ...flags], { cwd })).code;
  expect([await codeOf('--out', 'a.csv'), await codeOf('--out', 'a'), await codeOf('--no-files')]).toEqual([2, 1, 0]);
  expect(readdirSync(cwd).sort()).toEqual(['a', 'leaf']);
});
