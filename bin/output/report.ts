/** Prints the error of a command, for the command line and for the shell. */
import { CommanderError } from 'commander';
import { harmlessLine } from './controls.ts';
import { EXIT, failureOf, fittedHint, jsonError } from './failure.ts';
import { errorDetails, note, paint } from './output.ts';

/** Prints the error to stderr and returns the exit code. Commander has already printed its own errors. `flags` are the options of the command. */
export function report(error: unknown, isJson: boolean, isDebug = false, flags?: readonly string[]): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  const failure = failureOf(error);
  const { code, message, details, exitCode, cause } = failure;
  const hint = flags === undefined ? failure.hint : fittedHint(failure, flags);
  if (isJson) {
    process.stderr.write(jsonError(code, [message, ...details].join('\n'), hint));
  } else {
    process.stderr.write(
      `${paint('error:', 'red', process.stderr)} ${harmlessLine(message)} ${paint(`[${code}]`, 'dim', process.stderr)}\n`,
    );
    if (details.length > 0) note(...details);
    if (hint !== undefined) note(hint);
  }
  if (isDebug) process.stderr.write(`${errorDetails(cause ?? error)}\n`);
  return exitCode;
}
