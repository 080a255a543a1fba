/**
 * Warns in development about `where: { owner: undefined }`, which matches every row. That suits an optional filter,
 * but is more often a variable that is not loaded yet, and then shows other people's rows.
 */
import type { Definition } from '../schema/definition.ts';
import { isDevelopment } from '../development.ts';

/** After this many warnings there are no more. */
const PLACES_MAX = 100;

const warned = new Set<string>();

/**
 * Warns once for each field and calling line. It finds the app's line only if a collection's method, such as `query`,
 * calls it directly. For the call in include.ts, it names a frame inside the library.
 */
export function warnOfUndefined({ name }: Definition, where: unknown): void {
  if (typeof where !== 'object' || where === null) return;
  for (const [field, value] of Object.entries(where)) {
    if (value !== undefined || warned.size >= PLACES_MAX || !isDevelopment()) continue;
    // The first two frames are this function and `query`. Only V8 starts with the error's name.
    const frames = (new Error().stack ?? '')
      .replace(/^Error.*\n/, '')
      .split('\n')
      .slice(2);
    const place = frames.find((frame) => !/\buse(Query|QueryIds|PagedQuery|Count|Sum)\d*\b/.test(frame))?.trim() ?? '';
    if (warned.has(`${field} ${place}`)) continue;
    warned.add(`${field} ${place}`);
    const advice = 'To match every row, leave the field out. To find rows without a value, use isEmpty().';
    console.warn(
      `hearsay: where.${field} is undefined in a query of ${name}, so it matches every row. ${advice}\n  ${place}`,
    );
  }
}
