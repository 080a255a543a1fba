/** The collections and the lists of the forms in e2e/browser/forms.test.ts. */
import { z } from 'zod';
import { counter, defineCollection, ref, set } from '../../../src/app/collections/index.ts';

// Its compiled validators need `eval`, which the pages' policy forbids.
z.config({ jitless: true });

export const people = defineCollection('people', { name: '' });

export const cards = defineCollection(
  'cards',
  {
    title: z.string().trim().min(1, 'Enter a title.'),
    note: '',
    isUrgent: z.boolean().optional(),
    size: 1,
    tags: set(z.string()),
    days: z.array(z.number()).default([]),
    due: z.coerce.date().optional(),
    start: z.date().optional(),
    votes: counter(),
    hours: z.number().optional(),
    owner: ref(people, { onDelete: 'clear' }),
    address: z.object({ city: z.string().trim(), zip: z.string() }).default({ city: '', zip: '' }),
  },
  { search: ['title'] },
);

export const FIELDS = Object.keys(cards.fields) as (keyof typeof cards.fields)[];

/** The tags that have a checkbox. */
export const TAGS = ['home', 'shop', 'soon'];

export const LISTS = {
  found: { search: 'tea' },
  sorted: { orderBy: 'title' },
  paged: { orderBy: 'title', limit: 2 },
} as const;
