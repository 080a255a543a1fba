/**
 * Prints the development node's warnings and errors in Vite's terminal. An embedded store logs nothing by default, but
 * only its log says why a server function, `authorize` or `identify` has failed, or why a page is refused.
 */
import { inspect } from 'node:util';
import type { Logger as ViteLogger } from 'vite';
import { type Log, type Logger, silent } from '../../runtime/node/logger.ts';

export function nodeLogger(terminal: ViteLogger): Logger {
  const at =
    (level: 'warn' | 'error'): Log =>
    (fields, message) => {
      // `inspect` prints an error with its stack and its causes.
      const details = Object.keys(fields).length === 0 ? '' : ` ${inspect(fields, { depth: 4 })}`;
      terminal[level](`hearsay: ${message}${details}`);
    };
  return { ...silent, warn: at('warn'), error: at('error') };
}
