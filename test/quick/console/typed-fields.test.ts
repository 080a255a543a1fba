/** How the console reads, filters and empties the fields of a described collection. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { clearable, defineCollection } from '../../../src/app/collections/index.ts';
import { describeCollection } from '../../../src/app/collections/schema-description/describe.ts';
import { filterOf, keyOfFilter, matcherOf } from '../../../src/console/data/table/filter.ts';
import { type Row, valueAt } from '../../../src/console/data/table/rows.ts';
import { fieldDraftOf, valueOfField } from '../../../src/console/data/table/typed/field-drafts.ts';
import { DescribedCollection } from '../../../src/core/schema/catalog.ts';

let lastSerial = 0;
const { description } = describeCollection(
  defineCollection('jobs', {
    title: 'Untitled',
    note: z.string().optional(),
    state: clearable(z.enum(['open', 'done']).optional()),
    hours: 8,
    bytes: z.bigint().default(0n),
    serial: z.number().default(() => ++lastSerial),
  }),
);
const jobs = new DescribedCollection({ description }, '');

function emptied(name: string): unknown {
  const field = jobs.named(name)!;
  return valueOfField(field, fieldDraftOf(field, undefined));
}

test('an emptied field keeps a stored value if a backfill could fill it again', () => {
  expect(['title', 'note', 'state', 'hours'].map(emptied)).toEqual(['', undefined, null, 8]);
});

test('a field with a varying default cannot be left without a value', () => {
  expect(() => emptied('serial')).toThrow('Enter a value');
});

test('a cleared field has no value in a form and for a filter', () => {
  const row: Row = { key: 'jobs/a', fields: [{ field: 'state', type: 'register', value: null }] };
  const state = jobs.named('state')!;
  expect(fieldDraftOf(state, valueAt(row, state))).toEqual({ control: 'choice', text: '' });
  expect(matcherOf(filterOf({ column: 'register:state', value: 'null' }, jobs)!, 'jobs/')(row)).toBe(false);
});

test('a column with a bigint default can be filtered', () => {
  const keyOf = (value: string) => keyOfFilter(filterOf({ column: 'register:bytes', value }, jobs));
  expect(keyOf('1')).not.toBe(keyOf('2'));
});
