/** Loads the module that `hearsay start --rules` names. */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Rule } from '../src/index.ts';
import { usageFailure } from './failure.ts';
import { oneLine } from './output.ts';

const HINT = 'The file must be a JavaScript module whose default export is a rule, or an array of rules.';

export async function rulesIn(file: string): Promise<readonly Rule[]> {
  let exported: unknown;
  try {
    ({ default: exported } = await import(pathToFileURL(resolve(file)).href));
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw usageFailure(`Cannot load the rules in ${oneLine(file)}: ${oneLine(why)}`, HINT);
  }
  const rules = [exported].flat();
  if (rules.length === 0 || !rules.every((rule) => typeof rule === 'function'))
    throw usageFailure(`${oneLine(file)} exports no rule.`, HINT);
  return rules as Rule[];
}
