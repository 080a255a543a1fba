/**
 * Tells a leaf's upload (src/core/sync/upload/batch-reader.ts) how to treat stocks. A batch that writes to a ledger is
 * always validated, and it is uploaded together with the records that make it valid.
 *
 * For example, member A gives 5 to a leaf, and goes off before member B has that gift. The leaf takes 2 and uploads the
 * take to B. Without A's gift, B would see a take beyond the leaf's share. So the leaf sends the gift along, and the
 * take does not have to wait for A.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { isHappened, isLedgerPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { UploadFeatures } from '../../sync/upload/batch-reader.ts';
import type { Shares } from './shares.ts';

export const stockUploadsOf = (shares: Shares): UploadFeatures => ({
  isAlwaysValidated: isLedgerPath,
  reliedOnBy: (written) => coversOf(shares, written),
});

/**
 * Yields the paths of the lines that gave this leaf its shares of the stocks in `written`. For a take that had already
 * happened, it also yields the lines that allow a shortfall.
 */
function* coversOf(shares: Shares, written: Iterable<Path>): Generator<Path> {
  const records = [...written].flatMap((path) => stockRecordAt(path) ?? []);
  for (const map of new Set(records.map((record) => record.map))) {
    const ledger = shares.ledgerOf(map);
    const hasHappened = records.some((record) => record.map === map && record.line !== null && isHappened(record.line));
    yield* [...ledger.giftsTo(shares.core.identity.node), ...(hasHappened ? ledger.allowancePaths : [])];
  }
}
