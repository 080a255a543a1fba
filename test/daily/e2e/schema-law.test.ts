/**
 * The law of a published schema: if any way in confirms a row, every way out shows that row with those values. Otherwise
 * the writer gets an error that names the row and the field, and no way out shows the row.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { createProgram } from '../../../bin/program.ts';
import { Client } from '../../../src/api/client/index.ts';
import {
  collection,
  counter,
  defineCollection,
  pushSchema,
  ref,
  rowRules,
  set,
  stock,
  storedAs,
} from '../../../src/app/collections/index.ts';
import { mirror } from '../../../src/app/mirror/index.ts';
import { runs } from '../../support/effort.ts';
import { eventually } from '../../support/eventually.ts';
import { QUIET, withPostgres } from '../../support/servers/mirror.ts';
import { hasPostgres } from '../../support/servers/postgres.ts';
import { afterEachTidy, openStore, QUICK, temporaryDir } from '../../support/stores.ts';

afterEachTidy();
const newDatabase = hasPostgres ? withPostgres() : undefined;

const projects = defineCollection('projects', { name: '' }, { trash: { retentionMs: 86_400_000 } });
const tasks = defineCollection('tasks', {
  title: z.string().min(1),
  finished: storedAs('done', false),
  size: z.enum(['s', 'm']).default('s'),
  hours: z.number().min(0).default(1),
  due: z.date().optional(),
  votes: counter(),
  left: stock(),
  tags: set(z.string()),
  project: ref(projects, { onDelete: 'cascade' }),
});
const DEFAULTS = { finished: false, size: 's', hours: 1, due: undefined, votes: 0, left: 0, tags: [] };

type Given = { readonly id: string; readonly [field: string]: unknown };

const validRows = fc.record(
  {
    title: fc.constantFrom('Tea', '007', '12', 'true', '=1+1', 'a, "b"', 'two\nlines', '2027-02-01', '茶 🍵'),
    finished: fc.boolean(),
    size: fc.constantFrom('s', 'm'),
    hours: fc.nat(400).map((quarters) => quarters / 4),
    due: fc.date({ min: new Date(0), max: new Date(4e12), noInvalidDate: true }),
    votes: fc.integer({ min: -9, max: 9 }),
    left: fc.nat(9),
    tags: fc.subarray(['1', 'a, b', 'red']),
    project: fc.constantFrom('7', 'roof'),
  },
  { requiredKeys: ['title', 'project'], noNullPrototype: true },
);

const MISTAKES = Object.entries({
  title: undefined,
  finished: 'perhaps',
  size: 'xl',
  hours: -1,
  due: 'soon',
  votes: 1.5,
  left: -1,
  project: 'gone',
}).concat([['project', 'trashed']]);

/** Runs a command in this process, which is much faster than starting one. */
async function command(...words: string[]): Promise<void> {
  const spies = [process.stdout, process.stderr].map((stream) => vi.spyOn(stream, 'write').mockReturnValue(true));
  try {
    await createProgram('0').parseAsync(words, { from: 'user' });
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

function csvOf(row: Given): string {
  const textOf = (value: unknown) =>
    value instanceof Date ? value.toISOString() : typeof value === 'string' ? value : (JSON.stringify(value) ?? '');
  return `${Object.keys(row).join()}\n${Object.values(row)
    .map((value) => `"${textOf(value).replaceAll('"', '""')}"`)
    .join()}\n`;
}

async function memberWith(source: 'rules' | 'a push') {
  const validate =
    source === 'rules'
      ? [rowRules(projects, { delete: () => true }), rowRules(tasks, { insert: () => true, update: () => true })]
      : undefined;
  const store = await openStore({ dir: temporaryDir(), listen: { port: 0 }, pace: QUICK, validate });
  const url = `http://127.0.0.1:${store.port}`;
  const client = new Client(url);
  if (source === 'a push') await pushSchema(client, [projects, tasks]);
  for (const id of ['7', 'roof', 'trashed']) await collection(store, projects).insert({ id });
  await collection(store, projects).delete('trashed');
  return { store, url, client };
}

test.each(['rules', 'a push'] as const)(
  'with a schema from %s, every way out shows what a way in has confirmed',
  { timeout: 180_000 },
  async (source) => {
    const { store, url, client } = await memberWith(source);
    const device = await openStore({ storage: 'memory', role: 'leaf', join: [url], pace: QUICK });
    await device.synced();
    const dir = temporaryDir();
    const importText = (name: string, text: string) => {
      writeFileSync(join(dir, name), text);
      return command('import', join(dir, name), '--collection', 'tasks', '--url', url);
    };
    const plain = (row: Given): unknown => JSON.parse(JSON.stringify(row));
    const operation = (row: Given) => ({ key: `tasks/${row.id}`, type: 'map', op: 'set', value: plain(row) });
    // The app's own calls write one row each, so their errors name only the field.
    const appWays: Record<string, (row: Given) => unknown> = {
      device: (row) => collection(device, tasks).insert(row as never),
      client: (row) => collection(client, tasks).insert(row as never),
    };
    const scriptWays: typeof appWays = {
      put: (row) =>
        client.request('PUT', `/v1/keys/tasks/${row.id}`, { query: { type: 'map' }, body: { value: plain(row) } }),
      batch: (row) => client.request('POST', '/v1/batch', { body: { operations: [operation(row)] } }),
      set: (row) => command('set', `tasks/${row.id}`, JSON.stringify(row), '--type', 'map', '--url', url),
      csv: (row) => importText('row.csv', csvOf(row)),
      json: (row) => importText('row.json', JSON.stringify([row])),
    };

    const confirmed: Given[] = [];
    let count = 1_000;
    const property = fc.asyncProperty(
      validRows,
      fc.option(fc.constantFrom(...MISTAKES), { freq: 2 }),
      async (valid, mistake) => {
        for (const [way, write] of Object.entries({ ...appWays, ...scriptWays })) {
          const row = { id: `t${++count}-${way}`, ...valid, ...(mistake && Object.fromEntries([mistake])) };
          const error = await Promise.resolve(row)
            .then(write)
            .then(
              () => undefined,
              (cause: Error) => cause.message,
            );
          if (mistake === null) {
            expect(error, way).toBeUndefined();
            confirmed.push({ ...DEFAULTS, ...row });
            continue;
          }
          expect(String(error), way).toContain(mistake[0]);
          if (way in scriptWays) expect(error, way).toContain(row.id);
        }
      },
    );
    const least = { title: 'Tea', project: '7' } as const;
    await fc.assert(property, {
      numRuns: MISTAKES.length + 1 + runs(12),
      examples: [null, ...MISTAKES].map((mistake) => [least, mistake]),
    });

    await device.synced();

    // Field by field, on a row in which nobody has voted or tagged yet.
    const edits = { finished: true, due: new Date('2027-02-01'), votes: 5, tags: ['red'], project: 'roof' };
    for (const [name, value] of Object.entries(edits))
      await command('set', `tasks/${confirmed[0]!.id}`, JSON.stringify(value), '--field', name, '--url', url);
    confirmed[0] = { ...confirmed[0]!, ...edits };

    expect(collection(store, tasks).query().get()).toEqual(confirmed);
    await eventually(() => expect(collection(device, tasks).query().get()).toEqual(confirmed));
    expect(await collection(client, tasks).query()).toEqual(confirmed);
    for (const format of ['csv', 'json', 'jsonl']) {
      const file = join(dir, `tasks.${format}`);
      const other = await memberWith(source);
      await command('export', '--collection', 'tasks', '--out', file, '--url', url);
      await command('import', file, '--collection', 'tasks', '--url', other.url);
      expect(readFileSync(file, 'utf8')).not.toMatch(/~edited|done/);
      expect(collection(other.store, tasks).query().get(), format).toEqual(confirmed);
    }
    if (newDatabase === undefined) return;
    const { to, sql } = await newDatabase();
    await mirror(client, { to, collections: [projects, tasks], once: true, logger: QUIET });
    const columns = 'id, title, finished, size, hours::float8, due, votes::int, "left"::int, tags, project';
    expect(await sql(`SELECT ${columns} FROM hearsay.tasks ORDER BY id`)).toEqual(
      confirmed.map((row) => ({ ...row, due: row['due'] ?? null })),
    );
  },
);
