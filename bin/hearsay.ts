#!/usr/bin/env node
/**
 * Entry point of the `hearsay` command. It runs the subcommand, reports errors, and sets the exit code (see `EXIT` in
 * failure.ts).
 */
import { createRequire } from 'node:module';
import type { Command } from 'commander';
import { EXIT, Failure } from './output/failure.ts';
import { createProgram } from './program.ts';
import { report } from './output/report.ts';

const { version } = createRequire(import.meta.url)('hearsay/package.json') as { version: string };

/** With `--json`, errors are also printed as JSON, on standard error. */
const isJson = process.argv
  .slice(0, process.argv.includes('--') ? process.argv.indexOf('--') : undefined)
  .includes('--json');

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
  process.exit(printError(new Failure(EXIT.failed, 'OutputFailed', `Cannot write the output (${error.message}).`)));
});
// There is nowhere to report a failure of stderr.
process.stderr.on('error', () => {});

try {
  await program.parseAsync();
} catch (error) {
  process.exitCode = printError(error);
}

/** Prints the error to stderr and returns the exit code. */
function printError(error: unknown): number {
  const flags = running?.options.flatMap(({ long }) => long ?? []);
  return report(error, isJson, running?.opts()['logLevel'] === 'debug', flags);
}
