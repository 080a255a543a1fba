/**
 * Law 8. Asks the receipt of a batch for a quorum, and compares the answer with what members have.
 *
 * A *receipt* is what a write resolves with (src/runtime/node/write.ts). laws.ts lists the laws, and ledger.ts explains
 * the ledger with its `Batch` and `Write`.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Receipt } from '../../runtime/node/write.ts';
import { violation } from './laws.ts';
import type { ValidationResults } from './validation-results.ts';
import type { Batch } from './batch.ts';

/** Checks a confirmation by `count` members. */
export function checkConfirmed(batch: Batch, count: number, results: ValidationResults): void {
  if (count === 0) return;
  if (batch.isRefused && !batch.isStored) throw violation(8, `A quorum confirms ${batch.name}, which was refused.`);
  const actual = results.holderCountOf(batch);
  if (actual < count) throw violation(8, `A receipt says that ${count} members have ${batch.name}, but ${actual} do.`);
}

/** Resolves with the kind of the answer. */
export async function checkReceipt(batch: Batch, receipt: Receipt, results: ValidationResults): Promise<string> {
  checkConfirmed(batch, receipt.acknowledged.length, results);
  return receipt.replicated({ copies: batch.number % 2 === 0 ? 1 : 'quorum' }).then(
    ({ acknowledged }) => {
      checkConfirmed(batch, Math.max(1, acknowledged.length), results);
      return 'confirmed';
    },
    (error: unknown) => {
      if (!(error instanceof HearsayError)) throw error;
      if (!hasCode(error, ['WriteRefused'])) return 'not reached';
      if (!batch.isRefused)
        throw violation(8, `A receipt says that ${batch.name} was refused, but no member did that.`);
      return 'refused';
    },
  );
}
