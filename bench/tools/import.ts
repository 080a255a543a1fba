/**
 * Measures `hearsay import` of a CSV file into a member with a disk, and the same import again, which changes nothing.
 * Each time covers the whole command. If `HEARSAY_BASELINE` names a built checkout, its command and member are the reference.
 */
import { deepStrictEqual } from 'node:assert';
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type * as Hearsay from '../../src/index.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Row,
  rowOf,
  withDirectory,
} from '../harness/harness.ts';
import { BASELINE_DIR } from '../harness/references.ts';

const OWN_DIR = fileURLToPath(new URL('../../..', import.meta.url));

export const importing: Group = { name: 'import', run };

const taskOf = (i: number): Record<string, string | number | boolean> => ({
  id: `task-${i}`,
  title: `Task ${i}: something to do before Friday`,
  done: i % 3 === 0,
  assignee: `user-${i % 97}`,
  priority: i % 5,
  hours: (i % 40) / 4,
});

const COLUMNS: readonly string[] = Object.keys(taskOf(0));

async function* run({ isQuick, rounds, sizes }: Effort): AsyncGenerator<Row> {
  const count = sizes.records ?? (isQuick ? 2_000 : 100_000);
  const measure = (checkout: string): Promise<Figures> =>
    withDirectory((dir) => inChild(import.meta.url, importTwice, checkout, dir, count));
  const { ours, theirs } = await inTurns(rounds, {
    ours: () => measure(OWN_DIR),
    theirs: async () => (BASELINE_DIR === undefined ? {} : measure(BASELINE_DIR)),
  });
  const baseline = BASELINE_DIR === undefined ? undefined : (['baseline', theirs] as const);
  const name = `hearsay import of ${count} CSV rows`;
  yield rowOf({ name, unit: 'rows/s' }, 'perS', ours, baseline);
  yield rowOf({ name: `${name}: the member's CPU per row`, unit: 'µs' }, 'cpuUs', ours, baseline);
  yield rowOf({ name: `${name}: again, unchanged`, unit: 'rows/s' }, 'againPerS', ours, baseline);
}

/** Runs in a child, which is the member. Throws unless the counts and all stored rows are right. */
export async function importTwice(checkout: string, dir: string, count: number): Promise<Figures> {
  const file = join(dir, 'tasks.csv');
  const lines = Array.from({ length: count }, (_, i) => `${Object.values(taskOf(i)).join()}\n`);
  await writeFile(file, `${COLUMNS.join()}\n${lines.join('')}`);
  const library = createRequire(join(checkout, 'package.json')).resolve('hearsay');
  const { open } = (await import(pathToFileURL(library).href)) as typeof Hearsay;
  await using store = await open({ dir: join(dir, 'data'), listen: { port: 0 } });
  const args = [join(checkout, 'dist/bin/hearsay.js'), 'import', file, '--prefix', 'tasks/', '--json'];
  const env = { ...process.env, HEARSAY_URL: `http://127.0.0.1:${store.port}`, NODE_EXTRA_CA_CERTS: '' };
  const timed = async (outcome: 'written' | 'unchanged'): Promise<{ perS: number; cpuUs: number }> => {
    const [beginMs, beginCpu] = [performance.now(), process.cpuUsage()];
    const { stdout } = await promisify(execFile)(process.execPath, args, { env });
    const { user, system } = process.cpuUsage(beginCpu);
    deepStrictEqual((JSON.parse(stdout) as Hearsay.ImportResult)[outcome], count * COLUMNS.length);
    return { perS: (1_000 * count) / (performance.now() - beginMs), cpuUs: (user + system) / count };
  };
  const [first, again] = [await timed('written'), await timed('unchanged')];
  for (let i = 0; i < count; i++) deepStrictEqual(store.map(`tasks/task-${i}`).toObject(), taskOf(i));
  return { ...first, againPerS: again.perS };
}
