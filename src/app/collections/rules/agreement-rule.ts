/** The rule that opens agreed keys, locks and queues to users. src/runtime/agreement/ruled-gateway.ts applies it. */
import { type AgreementCall, type BatchRule, numberedRule } from '../../../core/replica/rules/validation/rule.ts';
import { invalidOption } from '../queries/sorting.ts';

export type { AgreementCall };

/**
 * Returns a rule for the option `validate`. If a member has any rules, a user token may change an agreed key, take a
 * lock or use a queue only if such a rule returns true. It may also return the reason for a refusal. Other tokens and
 * the member's own program need no such rule. Throws `InvalidOption` for anything but a function.
 *
 *     allowAgreement(({ action, name }) => action === 'add' && name === 'exports');
 */
export function allowAgreement(allows: (call: AgreementCall) => boolean | string): BatchRule {
  if (typeof allows !== 'function') throw invalidOption('allowAgreement() takes a function.');
  return numberedRule({ questionsAbout: () => [], allowsCall: allows });
}
