/** Wires stocks, deadlines and the trash to a member's write rules. rules/validation/features.ts explains each question. */
import { isAllowancePath, isLedgerPath, isTransferPath } from '../../../crdts/stocks/stock-path.ts';
import { BatchDeadlines, checkNewDeadlines, HAS_EXPIRED } from './deadlines/batch-deadlines.ts';
import { mayConcernDeadlines } from './deadlines/deadline-writes.ts';
import type { RoleParts } from './role.ts';
import type { Features } from './rules/validation/features.ts';
import type { RecordSource } from './rules/validation/reader.ts';
import type { HappenedTakes } from './stock/happened-takes.ts';
import { checkLedgers, writesIn } from './stock/stock-validation.ts';
import { withoutTrashMarks } from './trash/trash-quota.ts';

export function ruleFeaturesOf({ core, shares, shown, shownAt }: RoleParts, happenedTakes: HappenedTakes): Features {
  const { engine } = core;
  // With the records of expired keys, which take up room until they are deleted.
  const stored: Pick<RecordSource, 'entries'> = { entries: (path) => shown(path, engine.read(path)) };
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
    checkBypasses: checkNewDeadlines,
    viewOf: (whole, nowMs) =>
      mayConcernDeadlines(engine, whole) ? new BatchDeadlines(whole, shownAt(nowMs), nowMs) : undefined,
    revivalReason: HAS_EXPIRED,

    // The trash
    countedInQuota: (changes) => withoutTrashMarks(changes, stored),
  };
}
