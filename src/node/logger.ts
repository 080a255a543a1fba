/**
 * The logger interface: four methods, compatible with pino. `error` needs a developer's attention; `info` is a change
 * of state.
 */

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
