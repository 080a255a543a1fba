/** Backups: their contents, restoring them, corrupt files, and a restored node that rejoins its cluster. */
import { createHash } from 'node:crypto';
import { createWriteStream, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import type { StoredRecord } from '../../../../crdts/records/record.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { piecesOf } from '../../../../src/runtime/backup/pieces.ts';
import { type BackupPiece, type BackupSince, BackupWriter, readBackup } from '../../../../src/runtime/backup/format.ts';
import { backupSince, openReadOnly, restore, type Restored, type Store } from '../../../../src/index.ts';
import { verify } from '../../../../src/core/inspect/verify.ts';
import { Building } from '../../../../src/runtime/backup/restore.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { afterEachTidy, codeOf, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

afterEachTidy();

const hash = (bytes: Uint8Array): Uint8Array => createHash('sha256').update(bytes).digest();

async function save(store: Pick<Store, 'backup'>, file: string, since?: string): Promise<string> {
  await pipeline(store.backup(since === undefined ? {} : { since: await backupSince(since) }), createWriteStream(file));
  return file;
}

const codeRejected = (work: Promise<unknown>): Promise<unknown> => work.then(() => 'nothing', codeOf);

function findingsOf(store: OrderedStore): string[] {
  const verifying = verify(store, new Engine(store), hash);
  for (;;) {
    const { done, value } = verifying.next();
    if (done) return value.findings.map(({ what }) => what);
  }
}

/** All that a store holds, as text; two that tell the same are the same store. */
function told(store: OrderedStore): string {
  const engine = new Engine(store);
  const lines: string[] = [];
  const dots = ({ entries }: StoredRecord): string =>
    entries
      .map((entry) => JSON.stringify({ ...entry, body: Buffer.from(entry.body).toString('hex') }))
      .sort()
      .join();
  for (const [path, row] of engine.records('', '\xff')) {
    const residue = engine.ownCausalContextOf(row);
    const covered: string[] = [];
    residue?.forEach((actor, from, to) => covered.push(`${actor}:${from}-${to}`));
    // What is kept for residue alone goes once the clock contains it, here a little earlier than there.
    if (row.entries.length > 0 || residue !== null) lines.push(`${path} ${dots(row)} ${covered.sort().join()}`);
  }
  for (const clock of [engine.clock, engine.watermarks]) {
    const ranges: string[] = [];
    clock.forEach((actor, from, to) => ranges.push(`${actor}:${from}-${to}`));
    lines.push(ranges.sort().join());
  }
  lines.push(...engine.indexed(Infinity).map((held) => JSON.stringify(held)));
  for (const space of ['g', 'x']) lines.push(...Array.from(store.range(space, `${space}\xff`), ([key]) => key));
  lines.push(Buffer.from(store.get('k\0\0') ?? []).toString('hex'));
  return lines.join('\n');
}

function backedUp(store: OrderedStore, since: BackupSince | null): { pieces: BackupPiece[]; next: BackupSince } {
  const pieces = [...piecesOf(store, since, hash)].filter((piece) => piece !== null);
  const [first] = pieces;
  if (first?.type !== 'header') throw new Error('a backup begins with its header');
  return { pieces, next: { ...first.header, clock: first.header.clock.clone() } };
}

describe('[BACKUP] a full backup and its incremental backups', () => {
  type Step = {
    readonly do: 'write' | 'delete' | 'backup' | 'cut' | 'run';
    readonly at: number;
    readonly node: number;
  };
  const anyStep: fc.Arbitrary<Step> = fc.record({
    do: fc.constantFrom<Step['do']>('write', 'write', 'write', 'delete', 'delete', 'backup', 'cut', 'run'),
    at: fc.integer({ min: 0, max: 12 }),
    node: fc.integer({ min: 0, max: 1 }),
  });

  function write(node: WireNode, at: number): void {
    const { data } = node;
    if (at < 4) data.register(`k${at}`).set(`value ${at}`, at === 0 ? { ttlMs: 1_000_000 } : {});
    else if (at < 7) data.set('tags').add(`element ${at}`);
    else if (at < 9) data.counter(`c${at}`).add(at);
    else if (at === 9) data.counter('c8').reset();
    else data.map('map').field(`f${at}`).flag().enable();
  }

  test('restore an identical store, for any writes between them', () => {
    let withResidue = 0;
    fc.assert(
      fc.property(fc.array(anyStep, { minLength: 5, maxLength: 60 }), (steps) => {
        const world = new World();
        const nodes = [world.node('a'), world.node('b')] as const;
        const [a, b] = nodes;
        // Rounds never complete for a while, so that residue stays.
        let isHeld = true;
        world.tap = ({ bytes, message }) => (isHeld && message?.type === 'complete' ? null : bytes);
        const copy = new MemoryStore();
        const rebuilt = new Building(copy, hash);
        let since: BackupSince | null = null;
        let link: number | null = null;
        const backup = (): void => {
          world.settle();
          if (new Engine(a.store).clock.isEmpty) return;
          if (!new Engine(a.store).causalContext.isEmpty) withResidue++;
          const { pieces, next } = backedUp(a.store, since);
          for (const piece of pieces) rebuilt.take('file', piece);
          since = next;
        };
        for (const step of steps) {
          const node = nodes[step.node] as WireNode;
          if (step.do === 'write') write(node, step.at);
          else if (step.do === 'delete') node.data.delete(['k1', 'k2', 'tags', 'c7', 'map'][step.at % 5] as string);
          else if (step.do === 'backup') backup();
          else if (step.do === 'run') {
            isHeld = step.at < 6;
            world.run(40 * step.at);
          } else if (link === null) link = world.connect(a, b);
          else {
            world.cut(link);
            link = null;
          }
          world.settle();
        }
        write(a, 1);
        backup();
        rebuilt.finish('0'.repeat(32));
        expect(told(copy)).toBe(told(a.store));
        expect(findingsOf(copy)).toEqual([]);
      }),
      { numRuns: 150 },
    );
    expect(withResidue).toBeGreaterThan(0);
  });

  test('round-trip through bytes, in chunks of any length', async () => {
    const world = new World();
    const a = world.node('a');
    for (let i = 0; i < 2_000; i++) a.data.register(`k${i}`).set(`value ${i}`);
    world.run(10);
    const { pieces } = backedUp(a.store, null);
    const writer = new BackupWriter();
    const bytes = Buffer.concat(pieces.map((piece) => writer.bytesOf(piece)));
    for (const length of [1, 7, 1_000, bytes.length]) {
      async function* chunks(): AsyncGenerator<Uint8Array> {
        for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length);
      }
      const copy = new MemoryStore();
      const building = new Building(copy, hash);
      for await (const piece of readBackup(chunks(), 'file')) building.take('file', piece);
      building.finish(a.replica.node);
      expect(told(copy)).toBe(told(a.store));
    }
  });
});

describe('[BACKUP] of a store that is being written to', () => {
  test('is a snapshot, and the store keeps working', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir: join(dir, 'a') });
    for (let i = 0; i < 5_000; i++) void store.register(`fill ${i}`).set('x'.repeat(50));
    await store.flush();
    let isOver = false;
    let count = 0;
    const writing = (async () => {
      while (!isOver) {
        count++;
        // What a batch writes is there as a whole or not at all.
        await store.batch(() => {
          for (const name of ['left', 'right']) store.register(name).set(count);
          store.register(`fill ${count % 5_000}`).set(`written ${count}`);
          store.counter('count').add(1);
        });
      }
    })();
    await until(() => count > 5);
    const files = [await save(store, join(dir, 'full'))];
    for (let i = 0; i < 3; i++) files.push(await save(store, join(dir, `more ${i}`), files[i]));
    isOver = true;
    await writing;
    for (let length = 1; length <= files.length; length++) {
      const to = join(dir, `restored ${length}`);
      await restore({ dir: to, files: files.slice(0, length) });
      await using copy = await openReadOnly({ dir: to });
      const [left, right] = [copy.register('left').get(), copy.register('right').get()];
      expect(left).toBe(right);
      expect(copy.counter('count').get()).toBe(left);
      expect([...copy.keys('fill ')]).toHaveLength(5_000);
      const storage = await openLmdb({ dir: to, readOnly: true });
      const snapshot = storage.snapshot();
      expect(findingsOf(snapshot)).toEqual([]);
      await storage.close();
    }
    // An incremental one is as large as what changed.
    expect(readFileSync(files[1] as string).length).toBeLessThan(readFileSync(files[0] as string).length);
  });

  test('works in memory and from a directory, and ends when it is abandoned or aborted, or its store closes', async () => {
    const dir = temporaryDir();
    const store = await openStore();
    for (let i = 0; i < 3_000; i++) void store.register(`k${i}`).set('x'.repeat(50));
    await store.flush();
    await save(store, join(dir, 'full'));
    for await (const _ of store.backup()) break;
    const abort = new AbortController();
    const aborted = (async () => {
      for await (const _ of store.backup({ signal: abort.signal })) abort.abort(new Error('enough'));
    })();
    await expect(aborted).rejects.toThrow('enough');
    await restore({ dir: join(dir, 'a'), files: [join(dir, 'full')] });
    {
      await using looked = await openReadOnly({ dir: join(dir, 'a') });
      await save(looked, join(dir, 'of the copy'));
      expect([...looked.keys()]).toHaveLength(3_000);
      // No node has run on it and said its name.
      expect(looked.status().name).toBe(join(dir, 'a'));
    }
    await restore({ dir: join(dir, 'b'), files: [join(dir, 'of the copy')] });
    const late = store.backup();
    await late.next();
    await store.close();
    const rest = (async () => {
      for await (const _ of late);
    })();
    expect(await codeRejected(rest)).toBe('StorageClosed');
    expect(await codeRejected(store.backup().next())).toBe('StorageClosed');
  });

  test('fails rather than omit a corrupt record', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    await store.register('good').set(1);
    await store.register('bad').set(2);
    await store.close();
    const storage = await openLmdb({ dir });
    const [key] = [...storage.range('r\0\x000bad', 'r\0\x000bae')][0] as readonly [string, Uint8Array];
    storage.put(key, Uint8Array.of(9));
    await storage.close();
    await using looked = await openReadOnly({ dir });
    expect(await codeRejected(save(looked, join(dir, 'file')))).toBe('RecordDamaged');
  });

  /** Makes the value of a key another one, as a flipped bit does, and nobody is told. */
  async function change(dir: string, key: string): Promise<void> {
    const storage = await openLmdb({ dir });
    const [name, row] = [...storage.range(`r\0\x000${key}`, `r\0\x000${key}\x01`)][0] as readonly [string, Uint8Array];
    const changed = Buffer.from(row);
    // The value alone: a timestamp may have the same byte in it.
    const value = Buffer.from(encodeValue('x'));
    changed[changed.lastIndexOf(value) + value.indexOf('x')]! ^= 1;
    storage.put(name, changed);
    await storage.close();
  }

  test('fails rather than copy a silently changed value', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    await store.register('bad').set('x');
    await store.close();
    await change(dir, 'bad');
    await using looked = await openReadOnly({ dir });
    expect(looked.register('bad').get()).toBe('y');
    expect(await codeRejected(save(looked, join(dir, 'file')))).toBe('RecordDamaged');
  });

  test('an incremental backup does not hide a silently changed value: the restored store is marked corrupt', async () => {
    const home = temporaryDir();
    const dir = join(home, 'a');
    const store = await openStore({ dir });
    await store.register('good').set('x');
    const full = await save(store, join(home, 'full'));
    await store.register('bad').set('x');
    await store.close();
    await change(dir, 'bad');
    const looked = await openReadOnly({ dir });
    const second = await save(looked, join(home, 'second'), full);
    await looked.close();
    await restore({ dir: join(home, 'b'), files: [full, second] });
    const storage = await openLmdb({ dir: join(home, 'b'), readOnly: true });
    expect(findingsOf(storage)).toEqual(['fingerprint-differs']);
    await storage.close();
  });
});

describe('[BACKUP] files', () => {
  test('the source is closed if the reader stops at the header, or finds no backup', async () => {
    const store = await openStore({ storage: 'memory' });
    let closedCount = 0;
    async function* closing(bytes: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      try {
        yield* bytes;
      } finally {
        closedCount++;
      }
    }
    for await (const { type } of readBackup(closing(store.backup()), 'whole')) if (type === 'header') break;
    const foreign = readBackup(closing([new Uint8Array(100), new Uint8Array(100)]), 'foreign');
    await expect(foreign.next()).rejects.toMatchObject({ code: 'BackupForeign' });
    expect(closedCount).toBe(2);
  });

  async function prepared() {
    const dir = temporaryDir();
    const store = await openStore({ dir: join(dir, 'a') });
    for (let i = 0; i < 100; i++) void store.register(`k${i}`).set(i);
    await store.flush();
    const full = await save(store, join(dir, 'full'));
    await store.register('k1').delete();
    const second = await save(store, join(dir, 'second'), full);
    await store.register('k2').delete();
    const third = await save(store, join(dir, 'third'), second);
    const to = join(dir, 'restored');
    return { dir, store, full, second, third, to };
  }
  const remains = (to: string): string[] => readdirSync(dirname(to)).filter((name) => name.includes(basename(to)));

  test('restore the store in the right order; any other order is BackupOrder, and leaves nothing behind', async () => {
    const { full, second, third, to } = await prepared();
    for (const files of [[second], [full, third], [second, full], [full, second, second], [full, full]]) {
      expect([files, await codeRejected(restore({ dir: to, files }))]).toEqual([files, 'BackupOrder']);
      expect(remains(to)).toEqual([]);
    }
    await restore({ dir: to, files: [full, second, third] });
    await using copy = await openReadOnly({ dir: to });
    expect(copy.has('k1') || copy.has('k2')).toBe(false);
    expect([...copy.keys()]).toHaveLength(98);
  });

  test('that are corrupt, truncated or foreign are BackupBroken or BackupForeign, and leave nothing behind', async () => {
    const { dir, full, to } = await prepared();
    const bytes = readFileSync(full);
    const file = join(dir, 'damaged');
    const codes = new Set<unknown>();
    const attempt = async (damaged: Uint8Array): Promise<void> => {
      writeFileSync(file, damaged);
      codes.add(await codeRejected(restore({ dir: to, files: [file] })));
      expect(remains(to)).toEqual([]);
    };
    for (let i = 0; i < 40; i++) {
      const at = Math.floor((i * (bytes.length - 1)) / 39);
      await attempt(bytes.subarray(0, at));
      const flipped = Buffer.from(bytes);
      flipped[at] = (flipped[at] as number) ^ 0x10;
      await attempt(flipped);
    }
    await attempt(Buffer.concat([bytes, Buffer.from('x')]));
    expect(codes).toEqual(new Set(['BackupBroken', 'BackupForeign']));
    writeFileSync(file, 'hearsay backup 4\n');
    expect(await codeRejected(restore({ dir: to, files: [file] }))).toBe('FormatTooNew');
    expect(await codeRejected(restore({ dir: to, files: [join(dir, 'none')] }))).toBe('FileUnreadable');
    expect(await codeRejected(backupSince(join(dir, 'none')))).toBe('FileUnreadable');
    writeFileSync(file, bytes.subarray(0, bytes.length - 1));
    expect(await codeRejected(backupSince(file))).toBe('BackupBroken');
  });

  test('of two nodes cannot be combined, and a store that was rolled back makes no incremental backup', async () => {
    const { dir, full, second, to } = await prepared();
    const other = await openStore();
    await other.register('x').set(1);
    const others = await save(other, join(dir, 'others'));
    expect(await codeRejected(save(other, join(dir, 'wrong'), full))).toBe('BackupAhead');
    await other.register('x').set(2);
    const next = await save(other, join(dir, 'next'), others);
    expect(await codeRejected(restore({ dir: to, files: [full, next] }))).toBe('BackupForeign');
    await restore({ dir: to, files: [full], keepId: true });
    await using old = await openReadOnly({ dir: to });
    expect(await codeRejected(save(old, join(dir, 'wrong'), second))).toBe('BackupAhead');
    expect(await codeRejected(other.backup({ since: 'nonsense' }).next())).toBe('InvalidClock');
  });

  test('are restored only into an empty directory', async () => {
    const { dir, full, to } = await prepared();
    expect(await codeRejected(restore({ dir: join(dir, 'a'), files: [full] }))).toBe('DirectoryInUse');
    expect(await codeRejected(restore({ dir: full, files: [full] }))).toBe('DirectoryInUse');
    mkdirSync(to);
    await restore({ dir: to, files: [full] });
    expect(await codeRejected(restore({ dir: to, files: [full] }))).toBe('DirectoryInUse');
    expect(remains(to)).toEqual([basename(to)]);
  });

  test('leave no store that opens if the restore is killed halfway', async () => {
    const { dir } = await prepared();
    const half = join(dir, 'half');
    const storage = await openLmdb({ dir: half, isUnfinished: true });
    storage.put('r\0\0x', Uint8Array.of(0));
    await storage.close();
    expect(await codeRejected(openReadOnly({ dir: half }))).toBe('StorageTorn');
    expect(await codeRejected(openStore({ dir: half }))).toBe('StorageTorn');
    expect(existsSync(join(half, 'data.mdb'))).toBe(true);
  });

  test('are restored with progress reports, and the restore can be aborted', async () => {
    const { full, second, to } = await prepared();
    const seen: number[] = [];
    const { of, node, cluster } = await restore({
      dir: to,
      files: [full, second],
      onProgress: ({ bytes, bytesTotal }) => seen.push(bytes / bytesTotal),
    });
    expect(seen.at(-1)).toBe(1);
    expect(seen.toSorted((a, b) => a - b)).toEqual(seen);
    expect(node).not.toBe(of.node);
    expect(cluster).toBe((await openReadOnly({ dir: to })).status().cluster);
    const abort = AbortSignal.abort(new Error('no'));
    await expect(restore({ dir: `${to} 2`, files: [full], signal: abort })).rejects.toThrow('no');
    expect(remains(`${to} 2`)).toEqual([]);
  });
});

describe('[BACKUP] a restored node in its cluster', () => {
  const listen = { port: 0 };
  const inSync = (...stores: Store[]): boolean => {
    const all = stores.map((store) => store.status());
    return all.every(
      ({ clock, fingerprint, isReturning, hasResidue }) =>
        clock === all[0]?.clock && fingerprint === all[0]?.fingerprint && !isReturning && !hasResidue,
    );
  };

  async function pair(dir: string) {
    const a = await openStore({ dir: join(dir, 'a'), listen, name: 'a', alone: true });
    for (let i = 0; i < 50; i++) void a.register(`k${i}`).set(`old ${i}`);
    await a.flush();
    const b = await openStore({ dir: join(dir, 'b'), listen, name: 'b', join: [a.address as string] });
    await until(() => inSync(a, b));
    return { a, b };
  }

  for (const keepId of [false, true]) {
    test(`${keepId ? 'in place of the lost node' : 'beside the original node'}: it catches up before it sends, digests are equal, and no dot is used twice`, async () => {
      const dir = temporaryDir();
      const { a, b } = await pair(dir);
      const full = await save(b, join(dir, 'full'));
      await b.register('k1').delete();
      const more = await save(b, join(dir, 'more'), full);
      // Deletes that everybody has heard of, and that are forgotten by now.
      for (let i = 10; i < 20; i++) await a.register(`k${i}`).delete();
      await b.register('later').set('after the backup');
      await until(() => inSync(a, b));
      const runs = b.status().actors;
      await until(() => [a, b].every((store) => store.copies('k10').events + store.copies('k19').events === 0));
      if (keepId) await b.close();
      const to = join(dir, 'c');
      const restored: Restored = await restore({ dir: to, files: [full, more], keepId });
      expect(restored.node === b.status().node).toBe(keepId);
      const c = await openStore({ dir: to, listen, name: 'c', join: [a.address as string] });
      const others = keepId ? [a] : [a, b];
      await c.register('from c').set('new');
      await until(() => inSync(...others, c) && others.every((store) => store.has('from c')));
      for (const store of [...others, c]) {
        expect(store.register('later').get()).toBe('after the backup');
        expect(store.has('k1')).toBe(false);
        for (let i = 10; i < 20; i++) expect(store.has(`k${i}`)).toBe(false);
        expect([...store.keys('k')]).toHaveLength(39);
        expect(store.status().counts['guard: alarm'] ?? 0).toBe(0);
      }
      // Its events are those of a new actor.
      expect(c.status().actors).toBeGreaterThan(runs);
      expect(c.status().node).toBe(restored.node);
    });
  }

  test('with no other member left, it serves its data once it is told to stand alone', async () => {
    const dir = temporaryDir();
    const { a, b } = await pair(dir);
    const full = await save(a, join(dir, 'full'));
    await Promise.all([a.close(), b.close()]);
    await restore({ dir: join(dir, 'c'), files: [full] });
    const waiting = await openStore({ dir: join(dir, 'c'), name: 'c' });
    expect(waiting.status().isReturning).toBe(true);
    await waiting.close();
    const c = await openStore({ dir: join(dir, 'c'), name: 'c', alone: true, listen });
    await c.register('new').set(1);
    expect(c.status().isReturning).toBe(false);
    expect(c.register('k7').get()).toBe('old 7');
    const d = await openStore({ storage: 'memory', name: 'd', join: [c.address as string] });
    await until(() => d.register('new').get() === 1 && d.register('k7').get() === 'old 7');
  });
});
