/**
 * Lets the connected members take turns at an import or a stocktake. Each writes the difference between an amount and its
 * ledger, so two at once would both write it. A turn is a claim (src/core/replica/stock/reclaims.ts), and begins once this
 * member has what the others had.
 */
import { hasCode, type HearsayError } from '../../../../crdts/errors/error.ts';
import type { ShareManager } from '../../../core/replica/stock/share-manager.ts';
import { type Reclaims, TURN } from '../../../core/replica/stock/reclaims.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import type { Node } from '../../../runtime/node/node.ts';

/** See local-stocks.ts. */
interface Stocks {
  readonly manager: ShareManager;
  until(check: () => boolean | HearsayError, signal: AbortSignal): Promise<void>;
}

/** Two claims that meet both fail, so each waits for a random time up to this before the next. */
const PAUSE_MS_MAX = 200;

/** Rejects like `work`, with the signal's reason, or with `QuorumNotReached` if this member does not catch up in time. */
export async function inTurn<Result>(
  node: Node,
  stocks: Stocks,
  work: () => Promise<Result>,
  signal: AbortSignal,
): Promise<Result> {
  const { reclaims, isResident } = stocks.manager;
  if (reclaims === undefined || !isResident) return work();
  while (!(await claim(node, stocks, reclaims, signal))) {
    await new Promise((resolve) => setTimeout(resolve, Math.random() * PAUSE_MS_MAX));
    signal.throwIfAborted();
  }
  try {
    return await work();
  } finally {
    reclaims.end(TURN);
  }
}

/** Resolves with false if it is somebody else's turn. */
async function claim(node: Node, stocks: Stocks, reclaims: Reclaims, signal: AbortSignal): Promise<boolean> {
  if (reclaims.has(TURN)) return false;
  node.change((replica, at) => replica.withStocks(at, () => reclaims.begin(TURN, at.monoMs + QUORUM_TIMEOUT_MS)));
  try {
    await stocks.until(() => reclaims.outcomeOf(TURN), signal);
    return true;
  } catch (error) {
    reclaims.end(TURN);
    const isContested = hasCode(error, ['QuorumNotReached']) && !('missing' in (error as HearsayError).facts);
    if (isContested) return false;
    throw error;
  }
}
