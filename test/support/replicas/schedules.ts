/**
 * The saved schedules. test/schedules has those that once failed. Its folder `mutants` has those that fail if the rule
 * in their name is removed from the source.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseSchedule, type Schedule } from '../../../src/testing/core/schedule.ts';

const folder = new URL('../../schedules/', import.meta.url);

/** All of them, by their paths below test/schedules. */
export const KEPT: readonly (readonly [file: string, schedule: Schedule])[] = readdirSync(fileURLToPath(folder), {
  recursive: true,
  encoding: 'utf8',
})
  .map((file) => file.replaceAll('\\', '/'))
  .filter((file) => file.endsWith('.json'))
  .sort()
  .map((file) => [file, parseSchedule(readFileSync(new URL(file, folder), 'utf8'))]);
