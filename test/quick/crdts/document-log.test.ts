/**
 * The log of a document (crdts/documents/document-log.ts): adding, replacing and corrupting chunks. The simulator covers their
 * replication.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { actorFrom, Replica } from '../../../crdts/index.ts';
import { DocumentLog } from '../../../crdts/documents/document-log.ts';
import { runs } from '../../support/effort.ts';

let actors = 0;
const replica = (): Replica =>
  new Replica({ actor: actorFrom(Uint8Array.of(0, 0, 0, 0, 0, 0, 1, ++actors)), nowMs: () => 1 });

const logOf = (store: Replica): DocumentLog<void> => new DocumentLog(store.key('note'), 'test');
const text = (word: string): Uint8Array => new TextEncoder().encode(word);
const words = (log: DocumentLog<void>): string[] =>
  [...log.chunks()].map(({ bytes }) => new TextDecoder().decode(bytes)).sort();
const exchange = (a: Replica, b: Replica): void => {
  b.merge(a.changesSince(b.clock));
  a.merge(b.changesSince(a.clock));
};

describe('the log of a document', () => {
  test('has every added chunk on every replica, including concurrent ones', () => {
    const [a, b] = [replica(), replica()];
    logOf(a).append(text('tea'));
    logOf(b).append(text('milk'));
    exchange(a, b);
    expect(words(logOf(a))).toEqual(['milk', 'tea']);
    expect(words(logOf(b))).toEqual(['milk', 'tea']);
  });

  test('replaces exactly the chunks that were read with one chunk', () => {
    const [a, b] = [replica(), replica()];
    const log = logOf(a);
    log.append(text('a'));
    log.append(text('b'));
    const read = [...log.chunks()];
    log.append(text('c'));
    logOf(b).append(text('d'));
    exchange(a, b);
    log.replace(read, text('ab'));
    exchange(a, b);
    expect(words(logOf(b))).toEqual(['ab', 'c', 'd']);
  });

  test('shares its key with other values, and with documents of another kind', () => {
    const store = replica();
    store.map('note').set('title', 'Tea');
    logOf(store).append(text('a'));
    new DocumentLog(store.key('note'), 'other').append(text('b'));
    expect(words(logOf(store))).toEqual(['a']);
    expect(store.map('note').get('title')).toBe('Tea');
  });

  test('reuses its slots, so a long history leaves no more records than a short one', () => {
    const store = replica();
    const log = logOf(store);
    for (let i = 0; i < 1_000; i++) {
      log.append(text(`${i}`));
      const chunks = [...log.chunks()];
      if (chunks.length > 10) log.replace(chunks, text('all'));
    }
    // Ghosts as well, of which none was forgotten.
    expect(store.changesSince().length).toBeLessThan(1_000);
  });

  test('keeps a change of several megabytes whole', () => {
    const [a, b] = [replica(), replica()];
    const bytes = new Uint8Array(2_600_001).map((_, i) => (i * 7919) >> 5);
    const log = logOf(a);
    log.append(bytes);
    // The same at the same time, as two do who compact.
    logOf(b).append(bytes);
    exchange(a, b);
    const [chunk, ...others] = [...log.chunks()];
    expect(others).toEqual([]);
    expect(Buffer.compare((chunk as { bytes: Uint8Array }).bytes, bytes)).toBe(0);
    log.replace([chunk as NonNullable<typeof chunk>], text('short'));
    expect(words(log)).toEqual(['short']);
  });

  test('skips and reports corrupt chunks', () => {
    const store = replica();
    const log = logOf(store);
    log.append(text('good'));
    log.append(text('bad'));
    const [name = ''] = [...store.map('note').keys()].slice(-1);
    const chunk = store.map('note').get(name) as Uint8Array;
    for (let i = 0; i < 8 * chunk.length; i++) {
      const garbled = chunk.slice();
      garbled[i >> 3] = (garbled[i >> 3] as number) ^ (1 << (i & 7));
      store.map('note').set(name, garbled);
      let damaged = 0;
      expect([...log.chunks({ damaged: () => damaged++ })].map(({ bytes }) => new TextDecoder().decode(bytes))).toEqual(
        ['good'],
      );
      expect(damaged).toBe(1);
    }
    store.map('note').set(name, 'text');
    expect(words(log)).toEqual(['good']);
  });

  test('requires a short name for its kind', () => {
    for (const kind of ['', 'Yjs', 'a:b', 'x'.repeat(33)])
      expect(() => new DocumentLog(replica().key('note'), kind)).toThrow('kind');
  });

  test('loses nothing under any order of adds, reads, compactions and merges', () => {
    const who = fc.nat(2);
    const step = fc.oneof(
      { weight: 4, arbitrary: fc.record({ do: fc.constant('add' as const), who }) },
      { weight: 2, arbitrary: fc.record({ do: fc.constant('read' as const), who }) },
      { weight: 3, arbitrary: fc.record({ do: fc.constant('replace' as const), who }) },
      { weight: 4, arbitrary: fc.record({ do: fc.constant('meet' as const), who, whom: who }) },
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const stores = [replica(), replica(), replica()];
        const logs = stores.map(logOf);
        const read = logs.map((log) => [...log.chunks()]);
        const seen = logs.map(() => new Set<string>());
        let count = 0;
        const changesOf = (i: number): Set<string> =>
          new Set(words(logs[i] as DocumentLog<void>).flatMap((word) => word.split(' ')));
        for (const each of steps) {
          const log = logs[each.who] as DocumentLog<void>;
          if (each.do === 'add') log.append(text(`${++count}`));
          else if (each.do === 'read') read[each.who] = [...log.chunks()];
          else if (each.do === 'meet') exchange(stores[each.who] as Replica, stores[each.whom] as Replica);
          else if ((read[each.who] as unknown[]).length > 1) {
            const chunks = (read[each.who] as (typeof read)[0]).splice(0);
            const all = new Set(chunks.flatMap(({ bytes }) => new TextDecoder().decode(bytes).split(' ')));
            log.replace(chunks, text([...all].join(' ')));
          }
          for (const i of [0, 1, 2]) {
            const now = changesOf(i);
            for (const change of seen[i] as Set<string>) expect(now).toContain(change);
            seen[i] = now;
          }
        }
        for (let i = 0; i < 2; i++)
          for (const [a, b] of [
            [0, 1],
            [1, 2],
          ] as const)
            exchange(stores[a] as Replica, stores[b] as Replica);
        for (const i of [0, 1, 2]) expect(changesOf(i).size).toBe(count);
      }),
      { numRuns: runs(100) },
    );
  });
});
