/** `testApp` compares `unsentRows` with what the members have. Each mutant breaks the marks in one way. */
import { beforeEach, expect, test, vi } from 'vitest';
import { defineCollection } from '../../../src/app/collections/index.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { testApp } from '../../../src/testing/index.ts';
import { loadMutants } from '../../support/mutants/app-mutants.ts';
import type { BoardOptions } from '../../support/test-app/board-app.ts';
import type { Patch } from '../../support/mutants/bundled-mutants.ts';

const MUTANTS: readonly { name: string; options: BoardOptions; message: RegExp; patches: readonly Patch[] }[] = [
  {
    name: 'a follower tab ignores the stored unsent writes',
    options: { tabs: 2 },
    message: /does not mark .* of batch/,
    patches: [['app/live/unsent/unsent-keys', 'here ?? replica.unsentEvents()', 'here ?? { forEach() {} }']],
  },
  {
    name: 'a mark outlasts the upload',
    options: {},
    message: /has nothing of it to send/,
    patches: [['app/live/unsent/recorded-keys', '!unsent.contains(this.#known)', 'false']],
  },
];

/** A replayed story is not shrunk, which would take long. */
const STEPS = Array.from({ length: 40 }, (_, at) => at + 1);

const boardWith = await loadMutants(MUTANTS);

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

test.each(MUTANTS)('law 5: $name', { timeout: 1_200_000 }, async (mutant) => {
  const run = boardWith(mutant).testBoard(mutant.options, { seed: 1_000, replay: STEPS });
  await expect(run).rejects.toThrow(mutant.message);
});

test('the marks of rows with files are right in two tabs whose storage fails', { timeout: 1_200_000 }, async () => {
  const notes = defineCollection('notes', { title: '' }, { files: ['files'], trash: false });
  const { counts } = await testApp({
    collections: { notes },
    users: { ann: {}, bob: {} },
    tabs: 2,
    faults: ['storage'],
    seed: 1,
    runs: 2,
    actions: {
      add: ({ collections }) => collections.notes.insert({}),
      attach({ collections, store, random }) {
        const ids = collections.notes.query().ids.get();
        return ids.length > 0 && filesOf(store).put(`notes/${random.pick(ids)}/files/a`, new Blob(['Tea']));
      },
    },
  });
  expect(counts['times rows were marked as unsent']).toBeGreaterThan(0);
});
