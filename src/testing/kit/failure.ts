/**
 * The error with which a simulation reports a violation. `hearsay/testing` exports `SimulationFailure`, so its name and
 * fields are public. ../core/simulate.ts, ../core/convergence.ts and ../app/test-app.ts compare the codes of failures
 * while they shorten a failing run, so a code must not contain details that vary between runs.
 */
import type { FaultId } from './excuses.ts';

/**
 * A violation that a simulation found. When shrink.ts shortens a failing schedule, a shorter one is accepted only if it
 * fails with the same `code`.
 */
export class SimulationFailure extends Error {
  override readonly name = 'SimulationFailure';
  readonly code: string;
  /** A known fault of hearsay that can explain it. */
  knownFault: FaultId | undefined;

  /** `code` names the violation, in UpperCamelCase. `message` says which node failed, how, and what was expected. */
  constructor(code: string, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}

export function failure(code: string, message: string): never {
  throw new SimulationFailure(code, message);
}

/** Returns a violation as it is. Any other error becomes the failure `Crashed`, so that it is reported with its seed. */
export function failureOf(error: unknown): SimulationFailure {
  if (error instanceof SimulationFailure) return error;
  const stack = error instanceof Error ? error.stack : undefined;
  return new SimulationFailure('Crashed', stack ?? String(error), error);
}
