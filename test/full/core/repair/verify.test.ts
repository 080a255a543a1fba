/** Verify and repair on connected replicas. Each kind of corruption is identified, and repaired from a peer. */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { type Actor } from '../../../../crdts/causality/dot.ts';
import { Engine, keyOfNumber } from '../../../../crdts/engine/engine.ts';
import type { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { elementPath, keyPrefix, type Path, SYSTEM, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, readStoredRecord, writeStoredRecord } from '../../../../crdts/records/record.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { keyOfDot } from '../../../../crdts/records/records.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { bucketOf } from '../../../../src/core/repair/fingerprint.ts';
import { corruptionOf } from '../../../../src/core/inspect/corruption.ts';
import { FINDINGS_MAX, MEANINGS, type Verified, verify } from '../../../../src/core/inspect/verify.ts';
import type { VerifyProgress } from '../../../../src/core/inspect/reports.ts';
import { changeDots } from '../../../support/storage/dots.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';
import { codeThrown } from '../../../support/stores.ts';

const hash = (bytes: Uint8Array): Uint8Array => createHash('sha256').update(bytes).digest();

function verified(store: WireNode['store'], progress: VerifyProgress[] = []): Verified {
  const verifying = verify(store, new Engine(store), hash);
  for (;;) {
    const { done, value } = verifying.next();
    if (done) return value;
    progress.push(value);
  }
}

const found = (store: WireNode['store']): string[] => verified(store).findings.map(({ what }) => what);

/** The users' records, byte for byte, by key. */
const bytesOf = ({ store }: WireNode): Map<string, string> =>
  new Map(
    Array.from(store.range('r', 's'), ([key, value]) => [key, Buffer.from(value).toString('hex')] as const).filter(
      ([key]) => !key.startsWith(SYSTEM, 3),
    ),
  );

/** What they hold, in an order of its own: two replicas may have come by the same dots in another one, and have had residue. */
const rowsOf = (node: WireNode): Map<string, string> =>
  new Map(
    Array.from(bytesOf(node), ([key, bytes]) => {
      const { entries } = readStoredRecord(new Reader(Buffer.from(bytes, 'hex')));
      const dots = entries.map((entry) => JSON.stringify({ ...entry, body: [...entry.body] }));
      return [key, dots.sort().join()] as const;
    }),
  );

const row = (path: Path): string => `r\0\0${path}`;
const register = (key: string): Path => typed(keyPrefix(key), 'register');
const entryAt = (node: WireNode, path: Path): Entry => node.replica.engine.read(path).entries[0] as Entry;
const dotKey = (entry: { actor: Actor; n: number }): string => keyOfDot(entry.actor, entry.n);

function rewritten(node: WireNode, path: Path, change: (entry: Entry) => Entry): Uint8Array {
  const writer = new Writer();
  const { entries, causalContext: residue } = node.replica.engine.read(path);
  writeStoredRecord(writer.reset(), { entries: entries.map(change), causalContext: residue });
  return writer.finish();
}

/** Two members that hold the same, and a third that is away, so that no delete is forgotten. */
function prepared(): { world: World; a: WireNode; b: WireNode } {
  const world = new World();
  const journal = { entries: 10, bytes: 10_000 };
  const [a, b, c] = [world.node('a', { journal }), world.node('b', { journal }), world.node('c')];
  for (let i = 0; i < 20; i++) a.data.register(`k${i}`).set(`value ${i}`);
  const away = world.connect(a, c);
  world.run(500);
  world.cut(away);
  for (let i = 0; i < 5; i++) b.data.set('set').add(`element ${i}`);
  a.data.counter('count').add(7);
  a.data.register('expiring').set('soon', { ttlMs: 3_600_000 });
  a.data.map('map').field('flag').flag().enable();
  const link = world.connect(a, b);
  world.run(500);
  a.data.delete('k3');
  b.data.set('set').remove('element 2');
  world.run(1_000);
  world.cut(link);
  return { world, a, b };
}

type Damage = (b: WireNode) => void;

const element = elementPath(typed(keyPrefix('set'), 'set'), 'element 1');
const expiring = register('expiring');

const DAMAGES: readonly (readonly [name: string, finds: readonly string[], damage: Damage])[] = [
  ['a record garbled', ['record-unreadable'], ({ store }) => store.put(row(register('k7')), Uint8Array.of(9, 9, 9))],
  ['an element garbled', ['record-unreadable'], ({ store }) => store.put(row(element), new Uint8Array(0))],
  ['a record vanished', ['record-missing'], ({ store }) => store.delete(row(register('k7')))],
  ['an expiring record vanished', ['record-missing', 'expiry-stray'], ({ store }) => store.delete(row(expiring))],
  ['a delete vanished', ['record-missing', 'ghost-stray'], ({ store }) => store.delete(row(register('k3')))],
  [
    'a value that makes no sense',
    ['payload-unreadable'],
    (b) =>
      b.store.put(
        row(register('k7')),
        rewritten(b, register('k7'), (entry) => ({ ...entry, body: Uint8Array.of(0xff) })),
      ),
  ],
  [
    'a record under a name that makes no sense',
    ['path-unreadable', 'dot-unindexed'],
    (b) => {
      const bytes = b.store.get(row(register('k7'))) as Uint8Array;
      b.store.delete(row(register('k7')));
      b.store.put(row('0k7\0?'), bytes);
    },
  ],
  [
    'an entry of the dot index vanished',
    ['dot-unindexed'],
    (b) => changeDots(b.store, (index) => index.delete(dotKey(entryAt(b, element)))),
  ],
  [
    'an entry of the dot index names another record',
    ['dot-unindexed', 'record-missing'],
    (b) =>
      changeDots(b.store, (index) => {
        index.delete(dotKey(entryAt(b, element)));
        index.put(dotKey(entryAt(b, element)), register('k7'));
      }),
  ],
  [
    'an entry of the ghost index vanished',
    ['ghost-unindexed'],
    (b) => b.store.delete(`g\0\0${dotKey(entryAt(b, register('k3')))}`),
  ],
  ['a live dot among the ghosts', ['ghost-stray'], (b) => b.store.put(`g\0\0${dotKey(entryAt(b, element))}`, NO_BYTES)],
  [
    'an entry of the expiry index vanished',
    ['expiry-unindexed'],
    (b) => b.store.delete(`x\0\0${keyOfNumber(entryAt(b, expiring).expires)}${expiring}`),
  ],
  [
    'an entry of the expiry index too many',
    ['expiry-stray'],
    ({ store }) => store.put(`x\0\0${keyOfNumber(12_345)}${register('k7')}`, NO_BYTES),
  ],
  [
    'an event that the clock does not contain',
    ['dot-unknown', 'record-missing'],
    (b) =>
      b.store.put(
        row(register('k7')),
        rewritten(b, register('k7'), (entry) => ({ ...entry, n: entry.n + 1_000 })),
      ),
  ],
  [
    'an event twice',
    ['dot-twice'],
    (b) => {
      const [entry] = b.replica.engine.read(register('k7')).entries;
      const writer = new Writer();
      writeStoredRecord(writer.reset(), { entries: [entry as Entry, entry as Entry], causalContext: null });
      b.store.put(row(register('k7')), writer.finish());
    },
  ],
  ['a record of nothing', ['empty-record'], ({ store }) => store.put(row(register('nothing')), Uint8Array.of(0))],
  [
    'what the clock says of an actor vanished',
    ['dot-unseen'],
    (b) => b.store.delete(`c\0\0\x01${entryAt(b, register('k7')).actor}`),
  ],
  ['another fingerprint', [], ({ store }) => store.put('k\0\0', new Uint8Array(16).fill(7))],
];

describe('[VERIFY] on a healthy store', () => {
  it('finds nothing, counts the contents, and changes nothing', () => {
    const { b } = prepared();
    const before = [...b.store.range('', '\u0100')];
    const { findings, counts, records, dots, ghosts, fingerprint, storedFingerprint } = verified(b.store);
    expect([findings, counts]).toEqual([[], {}]);
    expect([dots, ghosts]).toEqual([records, 2]);
    expect(Buffer.from(fingerprint).equals(storedFingerprint as Uint8Array)).toBe(true);
    expect([...b.store.range('', '\u0100')]).toEqual(before);
  });

  it('finds nothing while a push has left causal context', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    for (let i = 0; i < 300; i++) a.data.register(`k${i % 40}`).set(i);
    let count = 0;
    world.tap = ({ bytes, message }) => (message?.type === 'complete' && count++ < 3 ? null : bytes);
    world.connect(a, b);
    for (let i = 0; i < 40; i++) {
      world.run(7);
      a.data.register(`k${i}`).set('again');
      world.settle();
      expect(found(a.store).concat(found(b.store))).toEqual([]);
    }
  });

  it('reports progress, and keeps a bounded number of findings', () => {
    const { world, b } = prepared();
    for (let i = 0; i < FINDINGS_MAX + 500; i++) b.data.register(`more${i}`).set(i);
    world.run(10);
    for (const [key] of [...b.store.range('i', 'j')]) b.store.delete(key);
    const progress: VerifyProgress[] = [];
    const { findings, counts, dots } = verified(b.store, progress);
    expect(findings).toHaveLength(FINDINGS_MAX);
    expect(counts).toEqual({ 'dot-unindexed': dots });
    expect(progress.length).toBeGreaterThan(4);
    expect(progress.at(-1)?.findings).toBeGreaterThan(FINDINGS_MAX);
  });
});

describe('[VERIFY] on a corrupt store', () => {
  for (const [name, finds, damage] of DAMAGES) {
    it(`${name}: it is found and repaired from a peer, and nothing else changes`, () => {
      const { world, a, b } = prepared();
      const [atA, atB, rawA, rawB] = [rowsOf(a), rowsOf(b), bytesOf(a), bytesOf(b)];
      expect(atB).toEqual(atA);
      damage(b);
      const damagedBytes = bytesOf(b);
      const damaged = found(b.store);
      for (const what of finds) expect(damaged).toContain(what);
      expect(damaged.length).toBeGreaterThan(0);
      for (const what of damaged) expect(MEANINGS).toHaveProperty([what]);
      // Without a peer nothing is given up.
      expect(codeThrown(() => b.replica.repair(world.now()))).toBe('RepairNeedsPeer');
      expect(found(b.store)).toEqual(damaged);
      world.connect(a, b);
      world.settle();
      if (b.links.size > 0) b.replica.repair(world.now());
      world.run(100);
      expect(b.closed).toContain('Recovering');
      world.connect(a, b);
      world.run(2_000);
      expect(found(b.store)).toEqual([]);
      expect(rowsOf(b)).toEqual(atB);
      for (const [key, bytes] of bytesOf(b))
        if (damagedBytes.get(key) === rawB.get(key)) expect(bytes).toBe(rawB.get(key));
      expect(bytesOf(a)).toEqual(rawA);
      expect(found(a.store)).toEqual([]);
      const [left, right] = [a, b].map(({ replica }) => replica.status(world.now()));
      expect([right?.clock, right?.fingerprint]).toEqual([left?.clock, left?.fingerprint]);
    });
  }

  it('only the lost records that no peer has stay lost', () => {
    const { world, a, b } = prepared();
    b.data.register('only here').set('precious');
    world.run(10);
    const before = rowsOf(b);
    b.store.delete(row(register('k7')));
    world.connect(a, b);
    world.settle();
    b.replica.repair(world.now());
    world.run(100);
    world.connect(a, b);
    world.run(2_000);
    expect(rowsOf(b)).toEqual(before);
    expect(a.data.register('only here').get()).toBe('precious');
  });

  it('a value that was corrupted into another valid value shows only in the fingerprint', () => {
    const { b } = prepared();
    b.store.put(
      row(register('k7')),
      rewritten(b, register('k7'), (entry) => ({ ...entry, body: encodeValue('forged') })),
    );
    expect(found(b.store)).toEqual(['fingerprint-differs']);
  });

  const forge = (node: WireNode, key: string): void =>
    node.store.put(
      row(register(key)),
      rewritten(node, register(key), (entry) => ({ ...entry, body: encodeValue(`forged ${key}`) })),
    );

  /** Heals both, for as long as checks, audits and copies take. */
  function heal({ world, a, b }: ReturnType<typeof prepared>, repaired: readonly WireNode[]): void {
    let link = world.connect(a, b);
    world.settle();
    for (const node of repaired) {
      node.replica.repair(world.now());
      world.run(10);
      world.cut(link);
      link = world.connect(a, b);
      world.settle();
    }
    world.run(60_000);
  }

  it('silently changed values are identified by the stored checksum, and fetched from a peer', () => {
    for (const keys of [['k7'], ['k7', 'k8', 'k9']]) {
      const parts = prepared();
      const { world, a, b } = parts;
      const [atA, atB] = [bytesOf(a), rowsOf(b)];
      for (const key of keys) forge(b, key);
      b.store.delete(row(element));
      expect(found(b.store)).toContain('fingerprint-differs');
      heal(parts, [b]);
      expect(b.count('guard: values mended')).toBe(keys.length);
      expect(b.replica.isDoubtful).toBe(false);
      expect(rowsOf(b)).toEqual(atB);
      expect(bytesOf(a)).toEqual(atA);
      expect([...found(a.store), ...found(b.store)]).toEqual([]);
      expect(b.replica.status(world.now()).fingerprint).toBe(a.replica.status(world.now()).fingerprint);
    }
  });

  it('a large value that has changed since this process wrote it is repaired too', () => {
    const parts = prepared();
    const { world, a, b } = parts;
    const link = world.connect(a, b);
    b.data.register('large').set('x'.repeat(5_000));
    world.run(1_000);
    world.cut(link);
    const changed = (entry: Entry): Entry => ({ ...entry, body: encodeValue('y'.repeat(5_000)) });
    b.store.put(row(register('large')), rewritten(b, register('large'), changed));
    heal(parts, [b]);
    expect(b.data.register('large').get()).toBe('x'.repeat(5_000));
    // A second recovery would mean that the repair had left a wrong sum.
    expect(b.count('guard: events lost here')).toBe(1);
    expect(found(b.store)).toEqual([]);
    expect(b.replica.status(world.now()).fingerprint).toBe(a.replica.status(world.now()).fingerprint);
  });

  it('silently changed values are repaired even after a restart', () => {
    const { world, a, b } = prepared();
    forge(b, 'k7');
    const link = world.connect(a, b);
    world.settle();
    b.replica.repair(world.now());
    world.settle();
    world.cut(link);
    world.nodes.splice(world.nodes.indexOf(b), 1);
    const again = world.node('b', { store: b.store });
    expect(again.replica.isDoubtful).toBe(true);
    world.connect(a, again);
    world.run(60_000);
    expect(again.data.register('k7').get()).toBe('value 7');
    expect(again.count('guard: values mended')).toBe(1);
    expect(again.replica.isDoubtful).toBe(false);
    expect(found(again.store)).toEqual([]);
  });

  it('with silently changed values on both nodes, each repairs its own and copies no corruption', () => {
    const parts = prepared();
    const { world, a, b } = parts;
    forge(a, 'k5');
    forge(b, 'k7');
    heal(parts, [a, b]);
    // What had been replaced when both lost their clocks, the third member still knows.
    const c = world.nodes[2] as WireNode;
    for (const node of [a, b]) world.connect(c, node);
    world.run(60_000);
    for (const { data, store } of [a, b]) {
      // The delete of k3 both had forgotten that they knew: it may come undone, and is seen.
      for (let i = 4; i < 20; i++) expect(data.register(`k${i}`).get()).toBe(`value ${i}`);
      expect(found(store)).toEqual([]);
    }
    expect([a, b].map((node) => node.count('guard: values mended'))).toEqual([1, 1]);
  });

  it('repairing silently changed values leaves alone records without a checksum, such as expiring ones', () => {
    const parts = prepared();
    const { world, a, b } = parts;
    const bucket = bucketOf(register('k7'), hash);
    // Peers are shown the records of buckets that differ.
    const expiring = Array.from({ length: 10_000 }, (_, i) => `e${i}`).find(
      (key) => bucketOf(register(key), hash) === bucket,
    ) as string;
    a.data.register(expiring).set('as it was written', { ttlMs: 1e9 });
    const link = world.connect(a, b);
    world.settle();
    world.cut(link);
    for (const key of ['k7', 'k8']) forge(b, key);
    forge(a, expiring);
    heal(parts, [b]);
    expect(b.count('guard: values mended')).toBe(2);
    for (const key of ['k7', 'k8']) expect(b.data.register(key).get()).toBe(`value ${key.slice(1)}`);
    expect(b.data.register(expiring).get()).toBe('as it was written');
  });

  it('a corrupt fingerprint is repaired after a comparison with a member', () => {
    const parts = prepared();
    const { a, b, world } = parts;
    const [atA, atB] = [rowsOf(a), rowsOf(b)];
    b.store.put('k\0\0', new Uint8Array(16).fill(7));
    world.nodes.splice(world.nodes.indexOf(b), 1);
    const reopened = world.node('reopened', { store: b.store });
    expect(found(b.store)).toEqual(['fingerprint-differs']);
    heal({ world, a, b: reopened }, [reopened]);
    expect(reopened.replica.isDoubtful).toBe(false);
    expect([rowsOf(a), rowsOf(reopened)]).toEqual([atA, atB]);
    expect(found(b.store)).toEqual([]);
  });

  it('an unknown storage key is reported', () => {
    const { b } = prepared();
    (b.store as MemoryStore).put('zebra', NO_BYTES);
    b.store.put('0', NO_BYTES);
    expect(verified(b.store).findings).toEqual([
      { what: 'key-unknown', path: '0' },
      { what: 'key-unknown', path: 'zebra' },
    ]);
  });

  it('an unreadable file is reported with the earlier findings, and other errors are thrown', () => {
    const { b } = prepared();
    const run = (code: string, from: number): Verified => {
      // To open it reads little, and is none of this.
      let reads = Number.NEGATIVE_INFINITY;
      const range = function* (
        ...args: Parameters<WireNode['store']['range']>
      ): Generator<readonly [string, Uint8Array], void> {
        for (const entry of b.store.range(...args)) {
          if (++reads > from) throw new HearsayError(code, 'MDB_CORRUPTED', {});
          yield entry;
        }
      };
      const get = (key: string): Uint8Array | undefined => b.store.get(key);
      const store = { get, range } as unknown as WireNode['store'];
      const verifying = verify(store, new Engine(store), hash);
      reads = 0;
      for (;;) {
        const { done, value } = verifying.next();
        if (done) return value;
      }
    };
    const { records } = verified(b.store);
    for (const from of [0, 3, records, records + 3]) {
      const { findings, counts } = run('PageDamaged', from);
      expect([findings, counts]).toEqual([[{ what: 'file-unreadable', path: null }], { 'file-unreadable': 1 }]);
    }
    expect(codeThrown(() => run('StorageClosed', 3))).toBe('StorageClosed');
  });

  it('a healthy record has no finding', () => {
    const { b } = prepared();
    for (const [path, each] of b.replica.engine.storedRows('', '\xff'))
      expect(corruptionOf(b.replica.engine, path, each)).toBe(null);
  });
});
