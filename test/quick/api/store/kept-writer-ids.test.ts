/** The writer ids of unloaded spaces. test/full/runtime/node/writer-ids.test.ts has real leaves. */
import { expect, test } from 'vitest';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { KeptWriterIds } from '../../../../src/api/store/features/kept-writer-ids.ts';

const IDS = [{ node: 'ab', actor: 'a' as Actor, kind: null }];
const state = (byte: number) => (): Uint8Array => Uint8Array.of(byte);

test('the ids of a space are handed out once', () => {
  const kept = new KeptWriterIds();
  kept.keep('s', IDS, state(1));
  expect([kept.take('other', state(1)), kept.take('s', state(1)), kept.take('s', state(1))]).toEqual([[], IDS, []]);
});

test('a copy that starts in another state, as after an erasure, gets no ids', () => {
  const kept = new KeptWriterIds();
  kept.keep('s', IDS, state(1));
  expect([kept.take('s', () => null), kept.take('s', state(1))]).toEqual([[], []]);
});

test('beyond 20,000 ids, those of the space that was unloaded first are dropped', () => {
  const kept = new KeptWriterIds();
  for (let i = 0; i <= 20_000; i++) kept.keep(`s${i}`, IDS, state(1));
  expect([kept.take('s0', state(1)), kept.take('s1', state(1))]).toEqual([[], IDS]);
});
