import { expect, test } from 'vitest';
import { type AppStore, testApp, testConvergence } from '../../../src/testing/index.ts';

function edit(store: AppStore, step: number): void {
  const songs = store.list('songs');
  if (step === 0) songs.push('a');
  if (step === 1) songs.add().map().set('title', 'b');
  if (step === 2) songs.move(0, 1);
  if (step === 3) songs.set(1, 'c');
  if (step === 4) songs.delete(1);
}
const editAll = (store: AppStore): void => [0, 1, 2, 3, 4].forEach((step) => edit(store, step));
const PHRASES = [
  'item "a" of songs (new)',
  'item "b" of songs (title = "b")',
  'item "a" of songs (moved)',
  'item "a" of songs (now "c")',
  'item "c" of songs (deleted)',
];

test('a trace of testConvergence names list items by their values', () => {
  const options = { actions: { editAll }, read: (store: AppStore) => store.has('songs'), replicas: 1, seed: 1 };
  expect(() => testConvergence({ ...options, invariant: (has) => !has })).toThrow(
    `which writes ${PHRASES.join(', ')}\n`,
  );
});

test('so does a story of testApp', async () => {
  const error: unknown = await testApp({
    scenario: 'members',
    users: { ann: {} },
    collections: {},
    setup: ({ store }) => editAll(store),
    actions: { none() {} },
    invariant: () => false,
    seed: 1,
    replay: [],
  }).catch((error: unknown) => error);
  const written = String(error).match(/(?<=: writes ).*/g);
  expect(written).toEqual(PHRASES.map((phrase) => phrase.replaceAll('"', "'")));
});
