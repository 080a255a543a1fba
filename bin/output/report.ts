/** Prints the error of a command, for the command line and for the shell. */
import { CommanderError } from 'commander';
import { harmlessLine } from './controls.ts';
import { EXIT, failureOf, fittedHint, jsonError } from './failure.ts';
import { errorDetails, note, paint } from './output.ts';

/**
 * Prints the error to stderr and returns the exit code. failure.ts chooses the message, the hint and the exit code.
 * `flags` are the long options that the command accepts, not those that the user typed. If they are given, a standard
 * hint omits advice about options that the command lacks.
 */
export function report(error: unknown, isJson: boolean, isDebug = false, flags?: readonly string[]): number {
  // Commander has already printed its own errors. It also throws after --help and --version, with exit code 0.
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
