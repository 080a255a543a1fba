/** A list with "load more" keeps the rows that it has shown. */
import { expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { open } from '../../../../src/index.ts';

test.each([true, false])('new rows lengthen the list up to its maximum (index: %s)', async (hasIndex) => {
  const store = await open({ storage: 'memory' });
  onTestFinished(() => store.close());
  const messages = collection(
    store,
    defineCollection('messages', { at: z.number() }, { indexes: hasIndex ? ['at'] : [] }),
  );
  const post = (from: number, to: number) =>
    store.batch(() => {
      for (let at = from; at <= to; at++) void messages.insert({ id: `m${at}`, at });
    });
  await post(1, 20);
  const list = messages.loadedRows({ orderBy: ['at', 'desc'], limit: 4 }, 400);
  const shown = () => {
    const { rows, hasMore } = list.get();
    return [rows[0]?.at, rows.at(-1)?.at, rows.length, hasMore];
  };
  expect(shown()).toEqual([20, 17, 4, true]);
  expect(list.get()).toBe(list.get());
  await post(21, 330);
  expect(shown()).toEqual([330, 17, 314, true]);
  // The list does not follow its last row to the far end.
  await messages.update('m17', { at: 0 });
  expect(shown()).toEqual([330, 16, 314, true]);
  await post(331, 500);
  expect(shown()).toEqual([500, 101, 400, true]);
});
