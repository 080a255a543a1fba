/** The options `validate` and `withoutRules`. Only members have them, so they are not checked in the code that pages load. */
import { check } from '../../../platform/system/checks.ts';
import type { OpenOptions } from '../../../runtime/options/options.ts';
import { type AnyRule, isRule } from '../../../core/replica/rules/validation/rule.ts';
import type { Platform } from '../platform.ts';
import type { IndexesFeature } from '../../access/features.ts';
import type { IndexedSpace } from '../../access/contract.ts';

/** Returns the write rules, and the other options. Throws `InvalidOption`, `VersionMismatch`. */
export function splitRules(options: OpenOptions): [rules: readonly AnyRule[], others: OpenOptions] {
  if (typeof options !== 'object' || options === null || !('validate' in options || 'withoutRules' in options))
    return [[], options];
  const { validate, withoutRules = false, ...others } = options;
  const isPossible =
    withoutRules === false || (withoutRules === true && validate === undefined && options.role !== 'leaf');
  check('withoutRules', withoutRules, isPossible, 'true or false, and true only for a member without validate');
  if (validate === undefined) return [[], others];
  const rules = [validate].flat();
  const areRules = rules.length > 0 && rules.every(isRule);
  check('validate', validate, areRules, 'a function or the result of rowRules(), or an array of one or more of those');
  check('validate', '(a rule)', options.role !== 'leaf', 'omitted for a leaf: members apply the rules');
  return [rules, others];
}

/** Returns undefined if no rule names a collection. */
export function indexesOf(rules: readonly AnyRule[]): Platform['indexes'] {
  const batchRules = rules.filter((rule) => typeof rule !== 'function');
  const definitions = batchRules.flatMap((rule) => rule.definitions ?? []);
  const keep = batchRules.find((rule) => rule.keepIndexes)?.keepIndexes as KeepIndexes | undefined;
  return keep && ((space) => keep(space, definitions));
}

type KeepIndexes = (space: IndexedSpace, definitions: readonly object[]) => IndexesFeature;
