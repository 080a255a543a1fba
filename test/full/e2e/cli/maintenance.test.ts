/** The maintenance commands, and commands that read a data directory instead of asking a node. */
import { once } from 'node:events';
import {
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { open, openReadOnly } from '../../../../src/index.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { run, Running, startNode } from '../../../support/processes/cli-process.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { PAGE_BYTES, withKnownPages } from '../../../support/storage/pages.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const LONG_MS = 120_000;

async function node(dir: string) {
  const started = await startNode(['--dir', dir, '--name', 'ann']);
  later(() => started.stop('SIGKILL'));
  return started;
}

/** All but LMDB's table of readers and the lock, byte for byte. */
const filesOf = (dir: string): [string, string][] =>
  readdirSync(dir)
    .filter((name) => name !== 'lock.mdb' && !name.startsWith('writer-'))
    .map((name) => [name, readFileSync(join(dir, name)).toString('latin1')]);

async function fill(dir: string, count: number): Promise<void> {
  const store = await open({ dir, name: 'ann', durability: 'relaxed' });
  for (let i = 0; i < count; i++) void store.register(`key ${i}`).set(`value ${i} ${'x'.repeat(200)}`);
  await store.flush();
  await store.close();
}

test(
  'a directory gives the same answers as its running node, and stays unchanged',
  async () => {
    const dir = join(temporaryDir(), 'data');
    const ann = await node(dir);
    const env = { HEARSAY_URL: ann.url };
    for (const args of [
      ['set', 'greeting', 'hello'],
      ['add', 'tags', 'milk', 'tea'],
      ['incr', 'visits', '3'],
    ])
      expect((await run(args, { env })).code).toBe(0);
    const asked = [
      ['get', 'greeting', '--json'],
      ['get', 'tags', '--type', 'set', '--all'],
      ['get', 'none'],
      ['ls', '--json'],
      ['export', 'v'],
    ];
    const told = async (further: string[]) => {
      const outcomes = await Promise.all(asked.map((args) => run([...args, ...further], { env })));
      return outcomes.map(({ code, out }) => ({ code, out: out.replace(/"createdMs":\d+/, '') }));
    };
    const ofNode = await told([]);
    const files = filesOf(dir);
    expect(await told(['--dir', dir])).toEqual(ofNode);
    expect(filesOf(dir)).toEqual(files);
    const status = await run(['status', '--dir', dir, '--json'], { env });
    expect(JSON.parse(status.out)).toMatchObject({ state: 'read-only', name: 'ann', links: [] });
    const text = (await run(['status', '--dir', dir])).out;
    expect(text).toMatch(/^node +ann .*^contents /ms);
    // What only a running node knows.
    expect(text).not.toMatch(/!|^peers|^network|no key/m);
    expect((await run(['verify', '--dir', dir])).out).toContain('No problems found');
    const locked = await run(['compact', '--dir', dir]);
    expect([locked.code, locked.err.includes('Stop the node')]).toEqual([1, true]);
    const both = await run(['ls', '--dir', dir, '--url', ann.url]);
    expect(both.code).toBe(2);
    const nowhere = await run(['ls', '--dir', join(dir, 'none'), '--json']);
    expect([nowhere.code, JSON.parse(nowhere.err)]).toMatchObject([1, { error: { code: 'StorageMissing' } }]);
    expect(existsSync(join(dir, 'none'))).toBe(false);
    await ann.stop();
    expect(await told(['--dir', dir])).toEqual(ofNode);
  },
  LONG_MS,
);

test(
  'compact leaves a corrupt file unchanged',
  async () => {
    const dir = join(temporaryDir(), 'data');
    const store = await open({ dir: await withKnownPages(dir) });
    await store.batch(() => {
      for (let i = 0; i < 5_000; i++) store.register(`k${i}`).set('v'.repeat(100));
    });
    await store.close();
    const file = join(dir, 'data.mdb');
    const bytes = readFileSync(file);
    // A page of many: which, depends on where LMDB has put them. Zeros are a page that LMDB takes for an empty one, or stumbles over.
    for (const share of [0.3, 0.5, 0.7]) {
      const at = Math.floor((share * bytes.length) / PAGE_BYTES) * PAGE_BYTES;
      const damaged = Buffer.from(bytes);
      damaged.fill(0, at, at + 8 * PAGE_BYTES);
      writeFileSync(file, damaged);
      const { code } = await run(['compact', '--dir', dir]);
      expect(code, `damaged at ${share}`).not.toBe(0);
      expect(readFileSync(file).equals(damaged)).toBe(true);
    }
  },
  LONG_MS,
);

test(
  'corrupt records are listed at the end, and all later records are read',
  async () => {
    const dir = temporaryDir();
    await fill(dir, 60);
    const storage = await openLmdb({ dir });
    for (const name of ['key 20', 'key 59']) {
      const [found] = [...storage.range(`r\0\x000${name}`, `r\0\x000${name}\x01`)];
      storage.put(found?.[0] as string, Uint8Array.of(9));
    }
    await storage.close();
    for (const reversed of [[], ['--reverse']]) {
      const listed = await run(['ls', '--dir', dir, '--all', ...reversed]);
      expect(listed).toMatchObject({ code: 1, err: expect.stringContaining('2 of these are corrupt') });
      expect(listed.out.split('\n').filter((line) => line.startsWith('key '))).toHaveLength(60);
      expect(listed.out).toContain('key 20\tregister\t(damaged)');
    }
    const pages = await run(['ls', '--dir', dir, '--limit', '25', '--json']);
    expect(pages.out.match(/isDamaged/g)).toHaveLength(1);
    const exported = await run(['export', '--dir', dir]);
    expect(exported).toMatchObject({ code: 1, err: expect.stringMatching(/2 left out.*"key 20", "key 59"\n/) });
    expect(exported.out.match(/"value"/g)?.length).toBeGreaterThanOrEqual(58);
    expect((await run(['get', 'key 20', '--dir', dir])).err).toContain('[RecordDamaged]');
    expect((await run(['get', 'key 21', '--dir', dir])).code).toBe(0);
  },
  LONG_MS,
);

test(
  'a corrupt value is named by a node and in its directory, and all other values are readable',
  async () => {
    const home = temporaryDir();
    const dir = join(home, 'data');
    const store = await open({ dir, name: 'ann' });
    for (const name of ['a', 'b', 'c']) await store.register(name).set(`MARKER-${name}`);
    await store.close();
    const file = join(dir, 'data.mdb');
    const text = readFileSync(file).toString('latin1');
    writeFileSync(file, Buffer.from(text.replaceAll('MARKER-b', 'MARK\xffR-b'), 'latin1'));
    const ann = await node(dir);
    for (const at of [
      ['--url', ann.url],
      ['--dir', dir],
    ]) {
      const listed = await run(['ls', ...at]);
      expect(listed).toMatchObject({ code: 1, err: expect.stringContaining('1 of these is corrupt') });
      expect(listed.out).toBe('a\tregister\tMARKER-a\nc\tregister\tMARKER-c\nb\tregister\t(damaged)\n');
      expect((await run(['get', 'b', ...at])).err).toContain('[RecordDamaged]');
      expect((await run(['backup', join(home, 'backup'), ...at])).err).toContain('[RecordDamaged]');
      const exported = await run(['export', ...at]);
      expect(exported).toMatchObject({ code: 1, err: expect.stringContaining('1 left out') });
      expect(exported.out.match(/"value"/g)).toHaveLength(2);
    }
    const watched = await run(['watch', '--since', 'start', '--count', '3', '--url', ann.url]);
    expect(watched.out).toBe('a\tregister\tMARKER-a\nb\tregister\t(damaged)\nc\tregister\tMARKER-c\n');
    await ann.stop();
    expect((await run(['compact', '--salvage', '--dir', dir])).out).toContain('Lost: 1 record, under "b"');
    expect((await run(['export', '--dir', dir])).code).toBe(0);
  },
  LONG_MS,
);

test(
  'corrupt pages crash no command: the rest is read and salvaged, and a member sends what is missing',
  async () => {
    const home = temporaryDir();
    const dir = join(home, 'a');
    const other = await openStore({ dir: join(home, 'b'), listen: { port: 0 } });
    const toOther = { join: [other.address as string] };
    const store = await openStore({ dir: await withKnownPages(dir), ...toOther });
    await store.batch(() => {
      for (let i = 0; i < 5_000; i++) store.register(`key ${i}`).set(`value ${i}`);
    });
    await until(() => other.has('key 4999') && store.status().sync === 'in sync');
    await store.close();
    const file = join(dir, 'data.mdb');
    const whole = readFileSync(file);
    // A leaf with many of them, as LMDB has it: its number, and what it is.
    const pages = Array.from({ length: whole.length / PAGE_BYTES }, (_, page) => whole.subarray(page * PAGE_BYTES));
    const isLeaf = (page: Buffer, i: number): boolean => page.readUInt16LE(18) === 2 && page.readUInt32LE(0) === i;
    const at = pages.findLastIndex((page, i) => isLeaf(page, i) && page.subarray(0, PAGE_BYTES).includes('value 30'));
    writeFileSync(file, Buffer.from(whole).fill(0, at * PAGE_BYTES, (at + 1) * PAGE_BYTES));

    const listed = await run(['ls', '--dir', dir, '--all']);
    expect(listed).toMatchObject({ code: 1, err: expect.stringMatching(/\d+ of these are corrupt/) });
    const damaged = listed.out.match(/\(damaged\)/g)?.length ?? 0;
    expect(damaged).toBeGreaterThan(10);
    expect(listed.out.match(/value \d+\n/g)).toHaveLength(5_000 - damaged);
    expect((await run(['export', '--dir', dir])).err).toContain(`${damaged} left out`);
    expect((await run(['verify', '--dir', dir])).err).toContain('compact --salvage');
    const [key = ''] = /^key \d+(?=\tregister\t\(damaged\))/m.exec(listed.out) ?? [];
    for (const words of [['backup', join(home, 'backup')], ['compact'], ['get', key]])
      expect(await run([...words, '--dir', dir])).toMatchObject({
        code: 1,
        err: expect.stringContaining('[PageDamaged]'),
      });
    expect((await run(['compact', '--salvage', '--dir', dir])).code).toBe(0);

    const again = await openStore({ dir, ...toOther });
    await until(() => [...again.keys()].length === 5_000);
    await until(() => again.status().fingerprint === other.status().fingerprint);
    await again.close();
    expect(await findingsInDir(dir)).toEqual([]);
  },
  LONG_MS,
);

test(
  'verify lists corrupt records as text and as JSON, and exits with 1',
  async () => {
    const dir = temporaryDir();
    await fill(dir, 60);
    const storage = await openLmdb({ dir });
    for (const [key] of [...storage.range('r\0\x000key', 'r\0\x000kez')].slice(0, 55))
      storage.put(key, Uint8Array.of(9));
    await storage.close();
    const { code, out, err } = await run(['verify', '--dir', dir]);
    expect(code).toBe(1);
    expect(out).toContain('"key 0": the record cannot be decoded');
    expect(out).toMatch(/… and \d+ more/);
    expect(err).toContain('[Damaged]');
    const asJson = await run(['verify', '--dir', dir, '--repair', '--json']);
    expect(asJson.code).toBe(1);
    expect(JSON.parse(asJson.out)).toMatchObject({
      isGood: false,
      counts: { 'record-unreadable': 55 },
      notRepaired: expect.stringContaining('is open read-only'),
      repaired: null,
    });
    expect(JSON.parse(asJson.err)).toMatchObject({ error: { code: 'Damaged' } });
  },
  LONG_MS,
);

test(
  'a restore that is killed leaves nothing that opens, and the next one works',
  async () => {
    const home = temporaryDir();
    await fill(join(home, 'data'), 12_000);
    const file = join(home, 'full');
    expect((await run(['backup', file, '--dir', join(home, 'data')])).code).toBe(0);
    const to = join(home, 'restored');
    let killedHalfWay = 0;
    for (let wait = 0; killedHalfWay < 3; wait++) {
      const restoring = new Running(['restore', file, '--dir', to]);
      // Killed as soon as its temporary directory is there, or somewhat later, or when it is done.
      const isBuilding = (): boolean => existsSync(join(to, '.restoring'));
      let isOver = false;
      void restoring.end.then(() => (isOver = true));
      for (let left = wait; !isOver && (!isBuilding() || left-- > 0); )
        await new Promise((resolve) => setTimeout(resolve, 5));
      restoring.child.kill('SIGKILL');
      await restoring.end;
      if (existsSync(join(to, 'data.mdb'))) {
        await using store = await openReadOnly({ dir: to });
        expect([...store.keys()]).toHaveLength(12_000);
        wait = 0;
      } else {
        killedHalfWay++;
        expect(await openReadOnly({ dir: to }).catch(codeOf)).toBe('StorageMissing');
        expect(await open({ dir: to }).catch(codeOf)).toBe('StorageTorn');
      }
      // What the last kill has left stays for the next restore.
      if (killedHalfWay < 3) rmSync(to, { recursive: true });
    }
    expect((await run(['restore', file, '--dir', to])).code).toBe(0);
    await using store = await openReadOnly({ dir: to });
    expect([...store.keys()]).toHaveLength(12_000);
  },
  LONG_MS,
);

test(
  'a backup whose node dies, or whose file cannot be written, leaves no file',
  async () => {
    const home = temporaryDir();
    await fill(join(home, 'data'), 20_000);
    const ann = await node(join(home, 'data'));
    const file = join(home, 'full');
    const saving = new Running(['backup', file, '--url', ann.url]);
    // As soon as something is written.
    for (let bytes = 0; bytes === 0; ) {
      await new Promise((resolve) => setTimeout(resolve, 1));
      bytes = existsSync(`${file}.part`) ? statSync(`${file}.part`).size : 0;
    }
    await ann.stop('SIGKILL');
    const { code } = await saving.end;
    // The whole of it may have been on its way by then.
    if (code === 0) expect((await run(['restore', file, '--dir', join(home, 'whole')])).code).toBe(0);
    else expect(readdirSync(home)).toEqual(['data']);
    const nowhere = await run(['backup', join(home, 'none', 'file'), '--dir', join(home, 'data'), '--json']);
    expect([nowhere.code, JSON.parse(nowhere.err)]).toMatchObject([1, { error: { code: 'OutputFailed' } }]);
  },
  LONG_MS,
);

test(
  "a backup or an export replaces its target only if that is a regular file, and never the backup's own base",
  async () => {
    const home = temporaryDir();
    const data = join(home, 'data');
    await fill(data, 3);
    const [full, link, pipe] = [join(home, 'full'), join(home, 'link'), join(home, 'pipe')];
    writeFileSync(full, 'of last week');
    symlinkSync(full, link);
    const pipeServer = createServer().listen(pipe);
    later(() => pipeServer.close());
    await once(pipeServer, 'listening');
    expect((await run(['backup', link, '--dir', data])).code).toBe(0);
    expect([lstatSync(link).isSymbolicLink(), readFileSync(full, 'latin1').startsWith('hearsay backup')]).toEqual([
      true,
      true,
    ]);
    const before = readFileSync(full);
    for (const file of [full, link]) {
      const { code, err } = await run(['backup', file, '--since', full, '--dir', data]);
      expect([code, err.includes('the base of this incremental backup')]).toEqual([2, true]);
    }
    expect(readFileSync(full).equals(before)).toBe(true);
    for (const file of [home, pipe])
      for (const args of [
        ['backup', file],
        ['export', '--out', file],
      ]) {
        const { code, err } = await run([...args, '--dir', data]);
        expect([code, err.includes('[OutputFailed]'), err.includes('standard output')]).toEqual([1, true, true]);
      }
    expect(lstatSync(pipe).isSocket()).toBe(true);
    expect(readdirSync(home).sort()).toEqual(['data', 'full', 'full.earlier', 'link', 'pipe']);
  },
  LONG_MS,
);

test(
  'an import reports where it stopped, resumes from there, and reads standard input',
  async () => {
    const home = temporaryDir();
    const ann = await node(join(home, 'data'));
    const env = { HEARSAY_URL: ann.url };
    const lines = Array.from({ length: 1_200 }, (_, i) => JSON.stringify({ key: `k${i}`, type: 'register', value: i }));
    const file = join(home, 'all.jsonl');
    writeFileSync(file, [...lines.slice(0, 1_100), 'no line', ...lines.slice(1_100)].join('\n'));
    const stopped = await run(['import', file], { env });
    expect(stopped.code).toBe(1);
    expect(stopped.err).toContain('Line 1101 is not a JSON object');
    expect(stopped.err).toContain('--skip 1100');
    const { out } = await run(['import', file, '--skip', '1101', '--json'], { env });
    expect(JSON.parse(out)).toMatchObject({ written: 100, unchanged: 0, isWhole: false });
    const again = await run(['import', '-', '--json'], { env, input: `${lines.join('\r\n')}\r\n{"end":1200}\r\n` });
    expect(JSON.parse(again.out)).toMatchObject({ written: 0, unchanged: 1_200, isWhole: true });
    const exported = await run(['export'], { env });
    expect(exported.out.trim().split('\n')).toHaveLength(1_202);
    const items = [{ value: 1 }, { value: 2 }, { type: 'counter', value: 'x' }, { value: 4 }];
    const input = items.map((item, i) => JSON.stringify({ key: `n${i}`, type: 'register', ...item })).join('\n');
    const wrong = await run(['import', '-'], { env, input });
    expect(wrong.code).toBe(1);
    expect(wrong.err).toMatch(/--skip 2\nerror: Line 3, key "n2": .*\[InvalidItem\]/);
    expect((await run(['get', 'n1'], { env })).out).toBe('2\n');
    expect((await run(['import', join(home, 'none')], { env })).err).toContain('[FileUnreadable]');
  },
  LONG_MS,
);

test.skipIf(process.platform === 'win32')(
  'an interrupted import says how to resume',
  async () => {
    const ann = await node(join(temporaryDir(), 'data'));
    const env = { HEARSAY_URL: ann.url };
    const importing = new Running(['import', '-'], { env });
    for (let i = 0; i < 1_000; i++) importing.child.stdin?.write(`{"key":"k${i}","type":"register","value":${i}}\n`);
    // In the second request: the first one has been answered.
    while ((await run(['get', 'k999'], { env })).code !== 0);
    const { signal, err } = await importing.stop('SIGINT');
    expect(signal).toBe('SIGINT');
    expect(err).toMatch(/--skip (500|1000)$/m);
  },
  LONG_MS,
);
