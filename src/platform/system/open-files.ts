/**
 * The process's limit of open files. Each connection takes one, and at the limit the system resets new connections
 * without a reason and the store cannot open its own files.
 */
import { readFileSync } from 'node:fs';

/** Returns Infinity if there is no limit, or if it is unknown, as on systems other than Linux. */
export function openFilesMax(): number {
  try {
    const soft = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
