/** The lines for a node's warnings in `hearsay status`, `top` and `agreement status`. */
import type { Status } from '../../src/api/client/index.ts';
import { checkOf } from '../../src/api/diagnosis/diagnosis.ts';
import { warningsOf } from '../../src/api/diagnosis/warnings.ts';
import { oneLine } from '../output/output.ts';

/**
 * Returns one line per warning: the problem, and what to do about it. `oneLine` is needed because a warning contains
 * the names of other nodes unescaped. With `check`, returns only the warnings that `doctor` lists under that name.
 */
export const warningLines = (status: Status, check?: string): string[] =>
  warningsOf(status)
    .filter(({ kind }) => check === undefined || checkOf(kind) === check)
    .map(({ text, todo }) => oneLine(`${text} ${todo}`));
