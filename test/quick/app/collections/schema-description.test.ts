/** The description of a schema: how close it is to the validators, how it is published, and what `checkSchema` finds. */
import { type } from 'arktype';
import fc from 'fast-check';
import * as v from 'valibot';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { SYSTEM } from '../../../../crdts/encoding/path.ts';
import { decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { publishedCollections } from '../../../../src/api/client/schema.ts';
import {
  checkSchema,
  clearable,
  collection,
  converted,
  counter,
  defineCollection,
  defineRules,
  defineSchema,
  field,
  type Fields,
  pushSchema,
  readSchema,
  ref,
  rowRules,
  schemaRule,
  set,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { describeCollection } from '../../../../src/app/collections/schema-description/describe.ts';
import { isSubtype } from '../../../../src/app/collections/schema-description/subtypes.ts';
import { DescribedField } from '../../../../src/core/schema/described-field.ts';
import { SCHEMA_PATHS } from '../../../../src/core/schema/published.ts';
import { misfitOf } from '../../../../src/core/schema/value-types.ts';
import { isCollectionDescription } from '../../../../src/core/schema/well-formed.ts';
import { generateKey, issueToken, type OpenOptions, openReadOnly, type Value } from '../../../../src/index.ts';
import { values } from '../../../support/arbitraries.ts';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, QUICK, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

async function member(options: OpenOptions = {}) {
  const store = await openStore({
    ...(!options.dir && { storage: 'memory' }),
    listen: { port: 0 },
    pace: QUICK,
    ...options,
  });
  const url = `http://127.0.0.1:${store.port}`;
  return { store, url, client: new Client(url) };
}

const projects = defineCollection('projects', { name: '' });

describe('a description', () => {
  const tree: z.ZodType = z.object({
    a: z.number(),
    get next() {
      return tree.optional();
    },
  });
  const exact = {
    text: '',
    count: 0,
    anything: field(),
    votes: counter(),
    tags: set(z.enum(['a', 'b'])),
    project: ref(projects, { onDelete: 'cascade' }),
    maybeProject: ref(projects, { onDelete: 'clear' }),
    cleared: clearable(z.string().optional()),
    clearedProject: clearable(ref(projects, { onDelete: 'cascade', isOptional: true })),
    short: z.string().min(1).max(3),
    two: z.string().length(2),
    email: z.email(),
    cased: z.string().regex(/^a/i),
    day: z.iso.date(),
    rank: z.int().positive().max(5),
    share: z.number().min(0).lt(1),
    number: z.number(),
    whole: z.int(),
    due: z.date().nullish(),
    big: z.bigint(),
    either: z.union([z.literal(1), z.boolean(), z.array(z.string()).max(1)]),
    address: z.object({ a: z.number(), b: z.string().optional() }),
    vShort: v.pipe(v.string(), v.nonEmpty(), v.maxLength(3)),
    vEmail: v.pipe(v.string(), v.email()),
    vNumber: v.number(),
    vRank: v.nullable(v.pipe(v.number(), v.integer(), v.minValue(1))),
    vChoice: v.optional(v.picklist(['a', 2]), 'a'),
    vAddress: v.object({ a: v.number(), b: v.optional(v.array(v.date())) }),
  };
  const partial = {
    trimmed: z.string().trim().max(1),
    refined: z.number().refine((n) => n !== 2),
    coerced: z.coerce.number(),
    caught: z.number().catch(1),
    parsed: z.string().transform(Number),
    url: z.url(),
    late: z.date().min(new Date(5)),
    tree,
    vTrimmed: v.pipe(v.string(), v.trim(), v.maxLength(1)),
    vFallback: v.fallback(v.number(), 0),
    vLate: v.pipe(v.string(), v.minValue('b')),
    arkRank: type('0 < number.integer <= 5'),
    arkDue: type('Date | null'),
    arkBig: type('bigint'),
    arkParsed: type('string.numeric.parse'),
    arkAddress: type({ a: 'number', 'b?': 'string[]' }),
    arkBytes: type.instanceOf(Uint8Array),
    arkPair: type(['string', 'number']),
  };
  const { description, code } = describeCollection(defineCollection('all', { ...exact, ...partial }));
  const EDGES: Value[] = [
    '',
    'a',
    'A',
    ' a ',
    'abcd',
    '😀',
    '😀😀',
    'a/b',
    '2',
    'a@example.com',
    '2027-02-01',
    0,
    0.5,
    1,
    2,
    5,
    6,
    -1,
    2 ** 60,
    NaN,
    Infinity,
    1n,
    true,
    null,
    new Date(0),
    new Uint8Array(1),
    [],
    ['a'],
    ['a', 1],
    ['a', 'b'],
    {},
    { a: 1 },
    { a: 1, b: 1 },
  ];

  test('accepts what the validator accepts, and nothing else unless it is partial', () => {
    expect(description.fields.filter(({ isPartial }) => isPartial).map(({ name }) => name)).toEqual(
      Object.keys(partial),
    );
    const wrongFields = (value: Value | undefined) =>
      description.fields
        .filter((each) => {
          if (value === undefined && each.type !== 'register') return false;
          const isValid = code!.get(each.name)!.toShown(value).issue === undefined;
          const fits = new DescribedField(each, undefined).toShown(value).issue === undefined;
          return isValid ? !fits : fits && !each.isPartial;
        })
        .map(({ name }) => [name, value]);
    expect([undefined, ...EDGES].flatMap(wrongFields)).toEqual([]);
    fc.assert(
      fc.property(values, (value) => {
        expect(wrongFields(value)).toEqual([]);
      }),
      { numRuns: runs(100) },
    );
  });

  test('is a subtype of another only if that accepts its values', () => {
    // subtypes.ts says why it ignores these values, and a property that only one of the types has.
    const ignored: Value[] = [NaN, Infinity, '😀', '😀😀'];
    const ordinary = EDGES.filter((value) => !ignored.includes(value) && !('b' in Object(value)));
    for (const inner of description.fields) {
      const fitting = ordinary.filter((value) => misfitOf(inner.accepts, value) === undefined);
      const outers = description.fields.filter((outer) => isSubtype(inner.accepts, outer.accepts));
      expect(outers).toContain(inner);
      expect(outers.filter((outer) => fitting.some((value) => misfitOf(outer.accepts, value)))).toEqual([]);
    }
  });

  test('can be stored, also that of a recursive validator', () => {
    const stored = decodeValue(encodeValue([description])) as Value[];
    expect(stored.filter(isCollectionDescription)).toEqual([description]);
  });

  test('converts a shown value as the app does', () => {
    const forms = { stored: z.string().max(2).optional(), shown: z.number().nullish() };
    const hours = clearable(converted({ ...forms, toShown: Number, toStored: String }));
    const { toStored } = describeCollection(defineCollection('a', { hours })).code!.get('hours')!;
    expect([3, null, 100].map(toStored!)).toEqual([
      { value: '3' },
      { value: null },
      { issue: expect.stringContaining('cannot hold this value') },
    ]);
  });

  test('keeps its stored format', () => {
    const stored = {
      name: 'tasks',
      spaces: 'team:',
      uniques: [['title']],
      documents: ['body'],
      files: [],
      fields: [
        { name: 'title', storedName: 't', type: 'register', accepts: [{ kind: 'string' }], defaultValue: '' },
        {
          name: 'project',
          storedName: 'project',
          type: 'register',
          isRequired: true,
          accepts: [{ kind: 'string', min: 1, patterns: [{ source: '^[^/]*$', flags: '' }] }],
          reference: { collection: 'projects', onDelete: 'cascade' },
        },
      ],
    };
    const fields = { title: storedAs('t', unique('')), project: ref(projects, { onDelete: 'cascade' }) };
    const tasks = defineCollection('tasks', fields, { documents: ['body'] });
    expect(describeCollection(tasks, { spaces: 'team:' }).description).toEqual(stored);
    expect(isCollectionDescription({ ...stored, ofLaterRelease: 1 })).toBe(true);
    expect(SCHEMA_PATHS).toEqual({ rules: `${SYSTEM}Wdr`, push: `${SYSTEM}Wdp` });
  });

  test('has constant defaults, and only a mark for those that vary', () => {
    const fields = {
      done: false,
      epoch: field(new Date(0)),
      at: z.number().default(Date.now),
      day: z.string().default(() => new Date().toISOString().slice(0, 10)),
      code: z.string().default(() => crypto.randomUUID()),
    };
    const described = describeCollection(defineCollection('a', fields)).description.fields;
    expect(described.map((each) => (each.hasVaryingDefault ? 'varies' : each.defaultValue))).toEqual([
      false,
      new Date(0),
      'varies',
      'varies',
      'varies',
    ]);
  });
});

describe('publishing', () => {
  const summaryOf = async (client: Client) =>
    (await readSchema(client)).map(
      ({ name, fields, source, hasCode }) =>
        `${name}(${fields.map((each) => each.name).join()}) ${source}${hasCode ? ' code' : ''}`,
    );

  test("a member's rules reach the members without rules, and each member prefers its own", async () => {
    const first = await member({ validate: [schemaRule(projects), rowRules(projects, {})] });
    const plain = await member({ join: [first.url] });
    await eventually(async () => expect(await summaryOf(plain.client)).toEqual(['projects(name) rules']));
    const next = await member({
      join: [first.url],
      validate: schemaRule(defineCollection('projects', { name: '', n: 0 })),
    });
    await eventually(async () => expect(await summaryOf(plain.client)).toEqual(['projects(name,n) rules']));
    expect([await summaryOf(first.client), await summaryOf(next.client)]).toEqual([
      ['projects(name) rules code'],
      ['projects(name,n) rules code'],
    ]);
    expect([...plain.store.keys()]).toEqual([]);
  });

  test('a directory keeps it, until a later push overrides it or it is withdrawn', async () => {
    const dir = temporaryDir();
    await (await openStore({ dir, validate: schemaRule(projects) })).close();
    const view = await openReadOnly({ dir });
    expect(await summaryOf(new Client('http://directory', { fetch: view.fetch }))).toEqual(['projects(name) rules']);
    await view.close();
    const { client } = await member({ dir });
    await pushSchema(client, defineCollection('notes', { text: '' }));
    expect(await summaryOf(client)).toEqual(['notes(text) push', 'projects(name) rules']);
    await pushSchema(client, defineCollection('projects', { title: '' }));
    expect(await summaryOf(client)).toEqual(['projects(title) push']);
    await client.request('DELETE', '/v1/schema');
    expect(await summaryOf(client)).toEqual([]);
  });

  test('a user cannot publish, and reads only the collections that the token covers', async () => {
    const key = generateKey();
    const others = ['notes', 'salaries'].map((name) =>
      schemaRule(defineCollection(name, { n: 0 }), { isUnderAnyPrefix: false }),
    );
    const team = defineRules(defineSchema({ projects }, { spaces: 'team:' }), { projects: {} });
    const { store, url } = await member({ key, validate: [...others, ...team], spaces: spacesOption() });
    await store.spaces.enable({ copies: 1 });
    const token = issueToken(key, {
      user: 'ann',
      write: ['notes/'],
      spaces: [{ name: 'team:1', mode: 'write', keys: ['projects/'] }],
    });
    const client = new Client(url, { token });
    await expect(pushSchema(client, projects)).rejects.toMatchObject({ code: 'NotPermitted' });
    expect(await summaryOf(client)).toEqual(['notes(n) rules code']);
    expect((await publishedCollections(client.space('team:1'))).map(({ name }) => name)).toEqual(['projects']);
    await expect(publishedCollections(client.space('team:2'))).rejects.toMatchObject({ code: 'NotPermitted' });
  });

  test('a malformed description is refused, and the published one stays', async () => {
    const { client } = await member();
    const [good] = await pushSchema(client, projects);
    const badPattern = { ...good!.fields[0], accepts: [{ kind: 'string', patterns: [{ source: '(', flags: '' }] }] };
    for (const bad of [{}, { ...good, uniques: [['none']] }, { ...good, fields: [badPattern] }])
      await expect(client.request('PUT', '/v1/schema', { body: { collections: [bad] } })).rejects.toMatchObject({
        code: 'InvalidRequest',
      });
    expect(await readSchema(client)).toEqual([good]);
  });
});

describe('checkSchema', () => {
  const FIELDS = {
    title: z.string(),
    size: z.enum(['s', 'm']).default('s'),
    note: z.string().optional(),
    votes: 0,
    owner: '',
  };
  const { title, note, ...rest } = FIELDS;
  const foundBy = async (...given: Parameters<typeof checkSchema>) =>
    (await checkSchema(...given)).changes.map(
      (each) => `${each.isBreaking ? 'breaking' : 'warning'} ${each.field ?? each.collection} ${each.rowCount}`,
    );

  test.each<[string, Fields, string[]]>([
    ['no change', FIELDS, []],
    ['a field with a default', { ...FIELDS, done: false }, []],
    ['a rename with storedAs', { ...rest, note, name: storedAs('title', title) }, []],
    ['an optional reference', { ...FIELDS, project: ref(projects, { onDelete: 'clear' }) }, []],
    ['an optional unique field', { ...FIELDS, code: unique('') }, []],
    ['a clearable field', { ...FIELDS, code: clearable(note) }, []],
    [
      'a clearable reference',
      { ...FIELDS, project: clearable(ref(projects, { onDelete: 'cascade', isOptional: true })) },
      [],
    ],
    [
      'a converted type',
      { ...FIELDS, votes: converted({ stored: 0, shown: z.string(), toShown: String, toStored: Number }) },
      [],
    ],
    [
      'a conversion that rejects stored values',
      { ...FIELDS, title: converted({ stored: title, shown: z.number(), toShown: Number, toStored: String }) },
      ['breaking title 3'],
    ],
    [
      'a conversion that shows them as empty',
      {
        ...FIELDS,
        title: converted({
          stored: title,
          shown: z.number().optional(),
          toShown: (text) => Number(text) || undefined,
          toStored: (number) => String(number ?? ''),
        }),
      },
      [],
    ],
    [
      'a conversion that may store nothing',
      { ...FIELDS, title: converted({ stored: note, shown: note, toShown: String, toStored: String }) },
      ['breaking title 0'],
    ],
    [
      'a choice that is converted to another',
      {
        ...FIELDS,
        size: converted({
          stored: FIELDS.size,
          shown: z.enum(['s']),
          toShown: () => 's' as const,
          toStored: (same) => same,
        }),
      },
      [],
    ],
    ['the removal of a field with a default', { title, note, votes: 0, owner: '' }, ['warning size 3']],
    [
      'a conversion that rejects only values which are not stored yet',
      { ...FIELDS, votes: converted({ stored: 0, shown: z.int(), toShown: Number, toStored: Number }) },
      ['breaking votes 0'],
    ],
    ['a new choice', { ...FIELDS, size: z.enum(['s', 'm', 'l']).default('s') }, ['warning size 0']],
    ['the removal of an optional field', { ...rest, title }, ['warning note 1']],
    ['a rename without storedAs', { ...rest, note, name: title }, ['breaking name 3', 'breaking title 3']],
    ['a field that becomes required', { ...FIELDS, note: z.string() }, ['breaking note 2']],
    ['a field that becomes optional', { ...FIELDS, title: title.optional() }, ['breaking title 0']],
    ['a removed choice', { ...FIELDS, size: z.enum(['s']).default('s') }, ['breaking size 1']],
    ['a limit that no stored row exceeds', { ...FIELDS, title: title.max(80) }, ['breaking title 0']],
    ['a refinement', { ...FIELDS, title: title.refine((text) => text !== 'Tea') }, ['breaking title 2']],
    [
      'a one-way change of type',
      { ...FIELDS, title: z.union([z.number(), title.transform(Number)]) },
      ['breaking title 0'],
    ],
    ['a register that becomes a counter', { ...FIELDS, votes: counter() }, ['breaking votes 3']],
    ['a required reference', { ...FIELDS, project: ref(projects, { onDelete: 'cascade' }) }, ['breaking project 3']],
    [
      'text that becomes a reference',
      { ...FIELDS, owner: ref(projects, { onDelete: 'clear' }) },
      ['breaking owner 0', 'warning owner 0', 'breaking owner 1'],
    ],
    ['a field that becomes unique', { ...FIELDS, title: unique(title) }, ['breaking title 1']],
  ])('%s', async (_, fields, found) => {
    const tasks = defineCollection('tasks', FIELDS);
    const { store, client } = await member({ validate: [schemaRule(tasks), schemaRule(projects)] });
    await collection(store, projects).insert({ id: 'p' });
    await collection(store, tasks).insert({ title: 'Tea', size: 'm', note: 'Green', owner: 'p' });
    await collection(store, tasks).insert({ title: 'Tea', owner: 'gone' });
    await collection(store, tasks.under('user:7/')).insert({ title: 'Milk' });
    expect(await foundBy(client, [projects, defineCollection('tasks', fields)])).toEqual(found);
  });

  test('names a field that is no longer clearable, and counts the rows in which it was cleared', async () => {
    const tasks = defineCollection('tasks', { note: clearable(note) });
    const { store, client } = await member({ validate: schemaRule(tasks) });
    await collection(store, tasks).insert({ id: 'a', note: 'Green' });
    expect(await foundBy(client, defineCollection('tasks', { note }))).toEqual(['breaking note 0']);
    await collection(client, tasks).update('a', { note: undefined });
    expect(await foundBy(client, tasks)).toEqual([]);
    expect(await foundBy(client, defineCollection('tasks', { note: title }))).toContain('breaking note 1');
  });

  test('counts the rows of all spaces, and names what closed rules would refuse', async () => {
    const tasks = defineCollection('tasks', { title: '' }, { documents: ['body'] });
    const validate = defineRules(defineSchema({ tasks, projects }, { spaces: 'team:' }), { tasks: {}, projects: {} });
    const { store, client } = await member({ validate, spaces: spacesOption() });
    await store.spaces.enable({ copies: 1 });
    for (const name of ['team:1', 'team:2', 'other'])
      await collection(await store.space(name), tasks).insert({ id: 'a' });
    const next = defineCollection('tasks', { title: '', due: z.date() });
    const exported = [next, defineSchema({ next }, { spaces: 'team:' })];
    expect(await foundBy(client, exported)).toEqual(['breaking due 2', 'breaking /body 0', 'breaking projects 0']);
    expect((await checkSchema(client, exported)).changes[0]?.example).toEqual({ space: 'team:1', key: 'tasks/a' });
  });

  test('without a published schema, it still checks the stored rows', async () => {
    const { store, client } = await member();
    await collection(store, projects).insert({ name: 'Roof' });
    expect(await checkSchema(client, projects)).toMatchObject({ isPublished: false, rowCount: 1, changes: [] });
    expect(await foundBy(client, defineCollection('projects', { name: 0 }))).toEqual(['breaking name 1']);
  });
});
