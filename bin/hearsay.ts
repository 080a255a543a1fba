#!/usr/bin/env node
/**
 * Entry point of the `hearsay` command. It runs the subcommand, reports errors, and sets the exit code (see `EXIT` in
 * failure.ts).
 */
import { createRequire } from 'node:module';
import { type Command, CommanderError } from 'commander';
import { harmless } from './controls.ts';
import { EXIT, Failure, failureOf, jsonError } from './failure.ts';
import { insides, note, paint } from './output.ts';
import { createProgram } from './program.ts';

const { version } = createRequire(import.meta.url)('hearsay/package.json') as { version: string };

/** With `--json`, errors are also printed as JSON, on standard error. */
const isJson = process.argv.includes('--json');

let running: Command | undefined;
const program = createProgram(version, isJson).hook('preAction', (_, command) => {
  running = command;
});

/**
 * If the reader closes the pipe (`hearsay ls | head`), the command exits. A node keeps running, because it has peers
 * and clients to serve (`hearsay start | head -1`).
 */
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (running?.name() === 'start') return;
  if (error.code === 'EPIPE') process.exit(EXIT.ok);
  process.exit(tell(new Failure(EXIT.failed, 'OutputFailed', `Cannot write the output (${error.message}).`)));
});
// There is nowhere to report a failure of stderr.
process.stderr.on('error', () => {});

try {
  await program.parseAsync();
} catch (error) {
  process.exitCode = tell(error);
}

/** Prints the error to stderr and returns the exit code. */
function tell(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  const { code, message, hint, exitCode, cause } = failureOf(error);
  if (isJson) {
    process.stderr.write(jsonError(code, message, hint));
  } else {
    process.stderr.write(
      `${paint('error:', 'red', process.stderr)} ${harmless(message)} ${paint(`[${code}]`, 'dim', process.stderr)}\n`,
    );
    if (hint !== undefined) note(hint);
  }
  if (running?.opts()['logLevel'] === 'debug') process.stderr.write(`${insides(cause ?? error)}\n`);
  return exitCode;
}
