/**
 * The logger interface: four methods, compatible with pino. `error` needs a developer's attention; `info` is a change
 * of state.
 */
import { callListener } from '../../platform/system/listeners.ts';

/** `message` is constant text. Variable data goes in `fields`. */
export type Log = (fields: Readonly<Record<string, unknown>>, message: string) => void;

export interface Logger {
  readonly debug: Log;
  readonly info: Log;
  readonly warn: Log;
  readonly error: Log;
}

/** Discards all messages. The default for an embedded store. */
export const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Wraps an app's logger, so that its errors do not interrupt the work that is being logged. */
export function guarded(logger: Logger): Logger {
  const at =
    (level: keyof Logger): Log =>
    (fields, message) =>
      callListener('the log', () => logger[level](fields, message));
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}
