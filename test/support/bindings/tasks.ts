/** The collection of the pages in this folder. */
import { z } from 'zod';
import { defineCollection, type RowOf } from '../../../src/app/collections/index.ts';

// Its compiled validators need `eval`, which the pages' policy forbids.
z.config({ jitless: true });

export const tasks = defineCollection('tasks', {
  title: z.string().trim().min(1, 'Enter a title.'),
  amount: z.number().default(5),
  done: false,
  size: 'small',
});

export type Task = RowOf<typeof tasks>;

export const titlesOf = (rows: readonly Task[]): string => rows.map(({ title }) => title).join();
