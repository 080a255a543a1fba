/** Names the records of stocks that a leaf uploads together with a batch (src/core/sync/upload/batch-reader.ts). */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { isHappened, isLedgerPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { UploadFeatures } from '../../sync/upload/batch-reader.ts';
import type { Shares } from './shares.ts';

export const stockUploadsOf = (shares: Shares): UploadFeatures => ({
  isAlwaysValidated: isLedgerPath,
  reliedOnBy: (written) => coversOf(shares, written),
});

/**
 * Yields the lines that gave this leaf its share, or that allow a take among `written` without one. A take must not wait
 * for a member that is off.
 */
function* coversOf(shares: Shares, written: Iterable<Path>): Generator<Path> {
  const records = [...written].flatMap((path) => stockRecordAt(path) ?? []);
  for (const map of new Set(records.map((record) => record.map))) {
    const ledger = shares.ledgerOf(map);
    const hasHappened = records.some((record) => record.map === map && record.line !== null && isHappened(record.line));
    yield* [...ledger.giftsTo(shares.core.identity.node), ...(hasHappened ? ledger.allowancePaths : [])];
  }
}
