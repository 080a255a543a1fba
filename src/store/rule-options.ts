/** The option `validate`. Only members have it, so it is checked here and not in the code that web pages load. */
import { check } from '../node/checks.ts';
import type { OpenOptions } from '../node/options.ts';
import type { Rule } from '../replica/rules/rule.ts';

/** Returns the write rules, and the other options. Throws `InvalidOption`. */
export function splitRules(options: OpenOptions): [rules: readonly Rule[], others: OpenOptions] {
  if (typeof options !== 'object' || options === null || !('validate' in options)) return [[], options];
  const { validate, ...others } = options;
  if (validate === undefined) return [[], others];
  const rules = [validate].flat();
  const areFunctions = rules.length > 0 && rules.every((rule) => typeof rule === 'function');
  check('validate', validate, areFunctions, 'a function, or an array of one or more functions');
  check('validate', '(a rule)', options.role !== 'leaf', 'omitted for a leaf: members apply the rules');
  return [rules, others];
}
