/** Wires stocks, deadlines and deletes to a member's write rules. rules/validation/features.ts explains each question. */
import { isAllowancePath, isLedgerPath, isTransferPath } from '../../../crdts/stocks/stock-path.ts';
import { BatchDeadlines, checkNewDeadlines, HAS_EXPIRED } from './deadlines/batch-deadlines.ts';
import { mayConcernDeadlines } from './deadlines/deadline-writes.ts';
import type { RoleParts } from './role.ts';
import type { Features } from './rules/validation/features.ts';
import type { HappenedTakes } from './stock/happened-takes.ts';
import { checkLedgers, writesIn } from './stock/stock-validation.ts';
import { BatchMarks, checkErasures, checkMarks, mayConcernMarks, withTrash } from './trash/batch-marks.ts';
import { withCopiesCovered } from './trash/covered-copies.ts';
import type { Purger } from './trash/purger.ts';
import type { DeletedBytes } from './trash/trash-quota.ts';

export function ruleFeaturesOf(
  { core, shares, shownAt }: RoleParts,
  happenedTakes: HappenedTakes,
  deleted: DeletedBytes,
  purger: Purger,
): Features {
  const { engine } = core;
  return {
    // Stocks
    isAlwaysValidated: isLedgerPath,
    // Moving a share changes no amount, and a refusal would strand the share on the device.
    isExempt: isTransferPath,
    checkLeafBatch: (leaf, changes) => checkLedgers(shares, leaf, changes),
    writesIn,
    accepting: (changes) => happenedTakes.accepting(changes),
    // The user has not asked for a share to be moved, and has lost nothing with it.
    isListedInNotice: (path) => !isTransferPath(path) || isAllowancePath(path),

    // Deadlines
    checkBypasses: (changes, token) => checkNewDeadlines(changes, token) ?? checkMarks(engine, changes),
    viewOf: (whole, nowMs) =>
      mayConcernDeadlines(engine, whole) ? new BatchDeadlines(whole, shownAt(nowMs), nowMs) : undefined,
    revivalReason: HAS_EXPIRED,

    // Deletes
    deletesIn: (records, earlier, changes) =>
      mayConcernMarks(engine, earlier) || mayConcernMarks(engine, changes)
        ? new BatchMarks(records(), withCopiesCovered(engine, earlier), withCopiesCovered(engine, changes))
        : undefined,
    withTrash,
    checkErasures: (changes, nowMs) =>
      checkErasures({ entries: (path) => shownAt(nowMs).entries(path), nowMs: () => nowMs }, changes, (key) =>
        purger.lacksRowRules(key),
      ),
    // The next batch must not be validated on a value or a child that only awaits the repair of its marks.
    carriedOut: () => purger.visitChanged(),
    deletedBytes: (prefixes) => deleted.under(prefixes),
    makeRoom: (prefixes, quota) => deleted.makeRoom(prefixes, quota),
  };
}
