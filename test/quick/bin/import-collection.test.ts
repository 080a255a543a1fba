/** How `hearsay import --collection` reads cells, and that it reads back what `export --collection` writes. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { collectionTable } from '../../../bin/import/collection/file.ts';
import type { ValueOptions } from '../../../bin/import/collection/values.ts';
import type { Failure } from '../../../bin/output/failure.ts';
import { toJson } from '../../../src/api/client/index.ts';
import { allColumns } from '../../../src/api/http/data/collection-files/columns.ts';
import { FILE_FORMATS, fileWriter, type JsonRow } from '../../../src/api/text/collection-file.ts';
import { defineCollection, field, set, storedAs } from '../../../src/app/collections/index.ts';
import { describeCollection } from '../../../src/app/collections/schema-description/describe.ts';
import { DescribedCollection } from '../../../src/core/schema/catalog.ts';
import type { Value } from '../../../src/index.ts';

const THINGS = defineCollection('things', {
  text: z.string().nullish(),
  dueDate: z.date().optional(),
  price: 0,
  finished: storedAs('done', false),
  tags: set(z.string()),
  any: field(),
  paid: field(false),
  cost: field(0),
  $label: field<Value>('none'),
  since: field(new Date(0)),
  big: field(0n),
  parts: field<string[]>([]),
  sizes: set(z.number()),
  points: set(z.object({ a: z.number() })),
});
const COLUMNS = allColumns(new DescribedCollection(describeCollection(THINGS), ''));

const read = (text: string, options: ValueOptions = {}, format = 'csv'): Record<string, unknown>[] =>
  Array.from(collectionTable(text, format, COLUMNS, options).rows(), ({ key, cells }) => ({
    id: key,
    ...Object.fromEntries(cells.map(({ fields, value }) => [fields?.[0], value])),
  }));

const cellAs = (header: string, cell: string, options?: ValueOptions): unknown =>
  Object.values(read(`id;${header}\na;${cell}\n`, options)[0]!)[1];

test.each<[string, string, unknown, ValueOptions?]>([
  ['Text', '007', '007'],
  ['text', "'s-Hertogenbosch", "'s-Hertogenbosch"],
  ['text', 'Null', 'Null'],
  ['PRICE', '1.234,50 €', 1_234.5],
  ['price', '1.2345E+03', 1_234.5],
  ['done', 'WAHR', true],
  ['done', 'checked', true],
  ['tags', 'red, 12', ['red', '12']],
  ['any', '24.90', 24.9, { number: ['any'] }],
  ['$label', '12', '12'],
  ['paid', 'no', false],
  ['paid', '1', true],
  ['cost', 'CHF 9.50', 9.5],
  ['Due date', '1.2.2027', new Date('2027-02-01')],
  ['since', '46095', new Date('2026-03-14'), { date: ['since'] }],
  ['dueDate', '46095,3958333333', new Date('2026-03-14T08:30Z'), { date: ['dueDate'], timeZone: 'Europe/Berlin' }],
  ['dueDate', '20270201', new Date('2027-02-01')],
  ['dueDate', '01.02.27', new Date('2027-02-01'), { dateOrder: 'dmy', yearsFrom: 2_000 }],
  ['dueDate', '14.03.55', new Date('1955-03-14'), { dateOrder: 'dmy', yearsFrom: 1_930 }],
  ['dueDate', '27/02/01', new Date('2027-02-01'), { dateOrder: 'ymd', yearsFrom: 1_930 }],
  ['dueDate', '2/1/99', new Date('1999-02-01'), { dateOrder: 'mdy', yearsFrom: 1_999 }],
  ['dueDate', '01 Feb 2027', new Date('2027-02-01')],
  [
    'dueDate',
    '01/Feb/27 9:30 PM',
    new Date('2027-02-01T21:30Z'),
    { dateOrder: 'dmy', yearsFrom: 2_000, timeZone: 'UTC' },
  ],
  ['dueDate', 'February 1, 2027 9:30 AM (GMT+5:30)', new Date('2027-02-01T04:00Z')],
  ['dueDate', 'Sept. 1, 2027 9:30 (GMT-8)', new Date('2027-09-01T17:30Z')],
  ['due_date', '2/13/2027', new Date('2027-02-13')],
  ['dueDate', '01/02/2027', new Date('2027-02-01'), { dateOrder: 'dmy' }],
  ['dueDate', '2027-02-01 09:30:00.123456+01', new Date('2027-02-01T08:30:00.123Z')],
  ['dueDate', '7/13/2027 12:30 AM', new Date('2027-07-13T04:30Z'), { timeZone: 'America/New_York' }],
])('the column %s reads %s', (header, cell, value, options) => expect(cellAs(header, cell, options)).toEqual(value));

test.each<[string, string, string, ValueOptions?]>([
  ['price', '1.234', 'has either a decimal or a thousands'],
  ['text', '4,00638E+12', 'looks like a long number'],
  ['any', '007', 'could be text, a number or a date'],
  ['sizes', '1,5', 'could be one number or two'],
  ['paid', 'open', 'is neither true nor false'],
  ['cost', '5 kg', 'is not a plain number'],
  ['parts', '[red', 'is not valid JSON'],
  ['dueDate', '01/02/2027', 'may have the day or the month first'],
  ['dueDate', '2027-02-30', 'is not a date'],
  ['dueDate', '46095', "is not a date, but may be a spreadsheet's serial number"],
  ['dueDate', '20271301', 'is not a date', { date: ['dueDate'] }],
  ['dueDate', '1 Mai 2027', 'is not a date'],
  ['dueDate', 'May 1, 2027 → May 3, 2027', 'is not a date'],
  ['dueDate', '01/Feb/27', 'has a year of only two digits'],
  ['dueDate', '46095.5', 'has no time zone', { date: ['dueDate'] }],
  ['dueDate', '1.2.27', 'has a year of only two digits', { yearsFrom: 2_000 }],
  ['dueDate', '14.03.55', 'has a year of only two digits', { dateOrder: 'dmy' }],
  ['dueDate', '2027-02-01 09:30', 'has no time zone'],
  ['dueDate', '2027-10-31 02:30', 'is skipped or repeated', { timeZone: 'Europe/Berlin' }],
])('the column %s refuses %s', (header, cell, problem, options) => {
  expect(() => cellAs(header, cell, options)).toThrow(`Line 2, row "a": "${cell}" in column "${header}" ${problem}`);
});

function warningsOf(text: string, options: ValueOptions = {}, format = 'csv'): readonly string[] | undefined {
  const table = collectionTable(text, format, COLUMNS, options);
  Array.from(table.rows());
  return table.warnings;
}

function refusalOf(text: string): string {
  try {
    return `accepted ${read(text).length}`;
  } catch (error) {
    return `${(error as Failure).message} ${(error as Failure).hint}`;
  }
}

test.each([
  ['since', '46095', 'use --date since'],
  ['since', 'TRUE', "is true or false, but the field's default is a date"],
  ['paid', '-1', 'is a number'],
  ['cost', 'true', 'is true or false'],
  ['big', '12', 'default is a bigint'],
  ['parts', 'red, blue', 'default is an array'],
  ['text', '#N/A', 'looks like an error'],
  ['tags', '\\N', 'a missing value'],
])('the column %s refuses the doubtful %s, except in an export', (header, cell, problem) => {
  const file = `id;${header}\na;${cell}\n`;
  expect(refusalOf(file)).toContain(problem);
  expect(warningsOf(file, { isExport: true })).toEqual([expect.stringContaining(problem)]);
});

describe('a list in a cell', () => {
  const fileOf = (header: string, ...cells: string[]): string =>
    `id,${header}\n${cells.map((cell, at) => `r${at},"${cell.replaceAll('"', '""')}"\n`).join('')}`;

  test.each<[string, unknown[], string?]>([
    ['{red,blue}', ['red', 'blue']],
    ['{}', []],
    ['set()', []],
    ['{"green, dark","null","a\\"b\\\\",a;b,[x],"{y}",""}', ['green, dark', 'null', 'a"b\\', 'a;b', '[x]', '{y}', '']],
    ["{'s-Hertogenbosch,rock'n'roll}", ["'s-Hertogenbosch", "rock'n'roll"]],
    ['[0:1]={red,blue}', ['red', 'blue']],
    ['{1,2.5}', [1, 2.5], 'sizes'],
    ['"1","2"', [1, 2], 'sizes'],
    ['red,"green, dark"', ['red', 'green, dark']],
    ['"a;b", "say ""hi"""', ['a;b', 'say "hi"']],
    ['red, “green, dark”', ['red', 'green, dark']],
    ["'red', 'green, dark'", ['red', 'green, dark']],
    [`['red', "it's", 'a, b']`, ['red', "it's", 'a, b']],
    ["{'red', 'blue'}", ['red', 'blue']],
    ["('red',)", ['red']],
    ['c("red", "blue")', ['red', 'blue']],
    ['[red, dark blue]', ['red', 'dark blue']],
    [' ["red"] ', ['red']],
    ['red\nblue\n', ['red', 'blue']],
    ['5" disk, "Big" deal, (old), \'90s', ['5" disk', '"Big" deal', '(old)', "'90s"]],
    ["'{draft}", ['{draft}']],
    ['{name}, {city}', ['{name}', '{city}']],
    ['{draft} notes; red', ['{draft} notes', 'red']],
    ['c(1) or c(2)', ['c(1) or c(2)']],
    ["('1) tea', '2) jam')", ['1) tea', '2) jam']],
    ["'90s, rock 'n'", ["'90s", "rock 'n'"]],
    ['{"a":1};{"a":2}', [{ a: 1 }, { a: 2 }], 'points'],
  ])('%j is read, in CSV and in JSON', (cell, elements, header = 'tags') => {
    const json = JSON.stringify([{ id: 'r0', [header]: cell }]);
    expect(read(fileOf(header, cell))).toEqual([{ id: 'r0', [header]: elements }]);
    expect(read(json, {}, 'json')).toEqual([{ id: 'r0', [header]: elements }]);
    expect(warningsOf(fileOf(header, cell))).toEqual([]);
  });

  test.each([
    ['{red,blue', 'does not end like one'],
    ['[red', 'does not end like one'],
    ['{{a,b},{c,d}}', 'not a flat list'],
    ['{red,NULL}', 'missing value NULL'],
    ["['red', None]", 'missing value None'],
    ['{"a":1}', 'between a closing quote'],
    ["['red' 'blue']", 'between a closing quote'],
    ['"red" "blue"', 'between a closing quote'],
    ['red,"green, dark', 'not closed'],
    ["['a\\xa0b']", 'unknown escape'],
  ])('%j is refused', (cell, problem) => expect(() => read(fileOf('tags', cell))).toThrow(problem));

  test.each([
    [['Lee, Ann; Roe, Bo'], "';'", ';', ['Lee, Ann', 'Roe, Bo']],
    [['Lee, Ann', 'a;b'], "';'", ';', ['Lee, Ann']],
    [['a|b, c'], ',', ',', ['a|b', 'c']],
    [['a, b', 'c\nd'], 'newline', 'newline', ['a, b']],
    [['#red #blue'], "' '", ' ', ['#red', '#blue']],
  ])('%j is refused, and the flag decides', (cells, printed, setSeparator, tags) => {
    const file = fileOf('tags', ...cells);
    expect(refusalOf(file)).toContain(`--set-separator ${printed}`);
    expect(warningsOf(file, { setSeparator })).toEqual([]);
    expect(read(file, { setSeparator })[0]).toEqual({ id: 'r0', tags });
  });

  test('brackets among plain cells may belong to the text', () => {
    expect(refusalOf(fileOf('tags', '[WIP]', 'red'))).toContain('text in brackets');
    expect(warningsOf(fileOf('tags', '{red}', '', '{}'))).toEqual([]);
  });

  test('any elements are read as Postgres writes them', () => {
    const element = fc.string({ unit: fc.constantFrom(...Array.from('ab ,;|"\'\\{}[]()='), 'NULL'), maxLength: 4 });
    const written = (text: string): string =>
      /^(?:NULL)?$|[\s,"\\{}]/.test(text) ? `"${text.replace(/["\\]/g, '\\$&')}"` : text;
    fc.assert(
      fc.property(fc.array(element, { maxLength: 4 }), (tags) => {
        const cell = `{${tags.map(written).join()}}`;
        // Python writes a set so.
        fc.pre(!/^\{'.*['"]\}$/.test(cell));
        expect(read(fileOf('tags', cell))).toEqual([{ id: 'r0', tags }]);
      }),
      { seed: 1, numRuns: 2_000 },
    );
  });
});

test('a column has no warning if its cells fit or a flag has named their kind', () => {
  expect(warningsOf('id,since,paid,cost,any,text\na,2026-03-14,1,9.5,46095,#1\n')).toEqual([]);
  expect(warningsOf('id,since,text\na,46095,NULL\n', { number: ['since'], text: ['text'] })).toEqual([]);
  const json = '{"id":1,"since":"2026-03-14"}\n{"id":2,"since":46095.5}';
  expect(warningsOf(json, {}, 'jsonl')).toEqual([expect.stringContaining('use --date since')]);
  expect(read(json, { date: ['since'], timeZone: 'UTC' }, 'jsonl')[1]).toEqual({
    id: '2',
    since: new Date('2026-03-14T12:00Z'),
  });
});

test('each column is one field, a part of the key, or ignored', () => {
  expect(() => read('id,colour\na,red\n')).toThrow('lacks: "colour"');
  expect(() => read('id,done,finished\na,1,1\n')).toThrow('both "done" and "finished"');
  expect(() => read('id\nS/M\n')).toThrow('Line 2: the id "S/M" has a slash');
  expect(read('sku,Colour,price\na,red,1\n', { key: 'sku', ignore: ['colour'] })).toEqual([{ id: 'a', price: 1 }]);
});

test('--ignore names one of two columns that differ in case', () => {
  expect(read('id,Text,text\na,1,2\n', { ignore: ['Text'] })).toEqual([{ id: 'a', text: '2' }]);
  expect(read('[{"id":"a","Text":"1","text":"2"}]', { ignore: ['Text'] }, 'json')).toEqual([{ id: 'a', text: '2' }]);
});

test('a name that is both inside and outside `fields` is not silently read from one of them', () => {
  const file = '[{"id":"a","text":"outer","fields":{"text":"inner","price":1}},{"id":"b","fields":{"text":"x"}}]';
  expect(() => read(file, {}, 'json')).toThrow('one "text" inside "fields", and another outside');
  expect(read(file, { ignore: ['text'] }, 'json')).toEqual([{ id: 'a', price: 1 }, { id: 'b' }]);
  expect(read(file, { only: ['price'] }, 'json')).toEqual([{ id: 'a', price: 1 }, { id: 'b' }]);
  expect(read(file, { only: ['text'] }, 'json')).toEqual([{ id: 'a', text: 'outer' }, { id: 'b' }]);
});

test('only a set may have several columns with the same name', () => {
  expect(read('id,tags,tags,tags\na,,x,y\nb,,,\n')).toEqual([{ id: 'a', tags: ['x', 'y'] }, { id: 'b' }]);
  expect(() => read('id,text,text\na,x,y\n')).toThrow('two columns are called "text"');
  expect(() => read('id,id\na,b\n')).toThrow('two columns are called "id"');
});

test('a flag for a type must name a column', () => {
  expect(() => read('id,any\na,12\n', { text: ['anny'] })).toThrow('no column is called "anny"');
});

test('in JSON, the text 1.200 beside a decimal comma is no fraction', () => {
  const file = '[{"id":1,"price":"1.200"},{"id":2,"price":"9,50"}]';
  expect(() => read(file, {}, 'json')).toThrow('either a decimal or a thousands');
  expect(read(file, { decimal: 'comma' }, 'json')).toMatchObject([{ price: 1_200 }, { price: 9.5 }]);
});

test('JSON may have numbers as text, and text as numbers', () => {
  expect(read('{"id":1,"text":7,"price":"9.50","dueDate":"2027-02-01","finished":0}', {}, 'json')).toEqual([
    { id: '1', text: '7', price: 9.5, dueDate: new Date('2027-02-01'), finished: false },
  ]);
});

test.each(FILE_FORMATS)('an export as %s is read as the same rows', (format) => {
  const pieces = [...Array.from('=-$\t\r\n \u00a0\'",;|[{\\.07é'), 'TRUE', 'null', '2027-02-01', '4E+12', 'NA', '+'];
  const text = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 3 });
  const number = fc.oneof(fc.double(), fc.constantFrom(1.234, 1e20)).map((each) => each + 0);
  const date = fc.date({ noInvalidDate: true });
  const any = fc.oneof(text, number, date, fc.boolean(), fc.bigInt(), fc.record({ $a: fc.array(fc.option(number)) }));
  const untyped = { any, $label: any, paid: fc.oneof(any, fc.constantFrom('no', 1)), cost: any, since: any };
  const fields = { text: fc.option(text), dueDate: date, price: number, tags: fc.array(text), ...untyped };
  const row = fc.record({ id: text.filter((id) => id.trim() !== ''), ...fields }, { requiredKeys: ['id'] });
  const writer = fileWriter(format, COLUMNS);
  fc.assert(
    fc.property(fc.array(row, { maxLength: 6 }), (rows) => {
      const lines = rows.map((each, at) => writer.row(toJson(each as Value) as JsonRow, at === 0));
      const decoded = (writer.start + lines.join('') + writer.end).replace(/^\ufeff|\r/g, '');
      expect(read(decoded, { isExport: format === 'csv' }, format)).toEqual(rows);
    }),
    { seed: 1, numRuns: 60 },
  );
});

test('an export has plain values and no formula, and one of 0.6.0 gives the same rows', () => {
  const columns = COLUMNS.filter(({ name }) => ['text', 'dueDate', 'since'].includes(name));
  const day = new Date('2027-02-01');
  const rows = ['007', '-4.50', '2027-02-01', '=1+1', '-1+A1', '@a'].map((text, at) => ({
    id: `${at}`,
    text,
    dueDate: day,
    since: day,
  }));
  const lines = (format: 'csv' | 'jsonl'): string[] =>
    rows.map((row) => fileWriter(format, columns).row(toJson(row) as JsonRow, false));
  expect(lines('csv').map((line) => line.split(',', 2).join())).toEqual([
    '0,007',
    '1,-4.50',
    '2,2027-02-01',
    "3,'=1+1",
    "4,'-1+A1",
    "5,'@a",
  ]);
  expect(JSON.parse(lines('jsonl')[0]!)).toEqual({ ...rows[0], dueDate: day.toJSON(), since: day.toJSON() });
  const earlier = rows.map(({ id, text }) => `'${id},'${text},2027-02-01,2027-02-01\n`);
  expect(read(`id,text,dueDate,since\n${earlier.join('')}`)).toEqual(rows);
  expect(read(JSON.stringify(toJson(rows)), {}, 'json')).toEqual(rows);
});

test('--only chooses a few columns, whatever the others are called', () => {
  const file = 'id,Text,a,a,,b,c,price\n7,Tea,1,2,3,4,5,free\n';
  expect(read(file, { only: ['text'] })).toEqual([{ id: '7', text: 'Tea' }]);
  expect(read('[{"id":7,"text":"Tea","a":1}]', { only: ['text'] }, 'json')).toEqual([{ id: '7', text: 'Tea' }]);
  expect(() => read(file, { only: ['txt'] })).toThrow('no column is called "txt"');
});

test('the key may be a nested field', () => {
  const mongo = '{"_id":{"$oid":"65a1"},"text":"Tea"}';
  expect(read(mongo, { key: ['_id.$oid'] }, 'json')).toEqual([{ id: '65a1', text: 'Tea' }]);
  expect(read('[{"id":{"S":"7"},"text":"Tea"}]', { key: ['id.S'] }, 'json')).toEqual([{ id: '7', text: 'Tea' }]);
  expect(() => read(`[${mongo},{"text":"Jam"}]`, { key: ['_id.$oid'] }, 'json')).toThrow('no value in the key column');
  expect(() => read(mongo, { key: ['_id'] }, 'jsonl')).toThrow(
    expect.objectContaining({ hint: expect.stringContaining("--key '_id.$oid'") }),
  );
});
