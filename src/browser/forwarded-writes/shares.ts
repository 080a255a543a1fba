/**
 * Checks a tab's takes and gifts against the leader's share. The tab has decided them from its mirror, so two tabs may have
 * counted on the same items.
 *
 * The *mirror* is the tab's copy of the store, which may be behind (src/browser/follower/mirror.ts).
 * crdts/stocks/stock-path.ts lists the *lines* of a stock's ledger with their signs, and share-manager.ts defines
 * *fenced*.
 */
import type { Path } from '../../../crdts/encoding/path.ts';
import { isHappened, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { Refusal } from '../../core/quorum/operations.ts';
import type { ShareManager } from '../../core/replica/stock/share-manager.ts';
import type { Intent } from './intent.ts';

/** Returns undefined if the share covers the forwarded write. */
export function shortageOf(intents: readonly Intent[], manager: ShareManager): Refusal | undefined {
  const { shareholder } = manager;
  const spent = new Map<string, { readonly map: Path; readonly generation: number; amount: number }>();
  for (const intent of intents) {
    const record = 'amount' in intent ? stockRecordAt(intent.path) : null;
    if (!record?.line || !('amount' in intent)) continue;
    const { map, generation, line } = record;
    // Only a line's own shareholder may write it, and the device's id has changed since the tab decided.
    if (line.writer !== shareholder)
      return new Refusal(intent.path, manager.ledgerOf(map).shortage(shareholder, intent.amount, true));
    const sum = spent.get(map + generation) ?? { map, generation, amount: 0 };
    spent.set(map + generation, sum);
    // A take that has already happened needs no share, so its two lines cancel out.
    if (isHappened(line) || (line.sign === '+' && line.other === '')) sum.amount -= intent.amount;
    else if (line.sign === '-' || line.sign === '>') sum.amount += intent.amount;
  }
  for (const { map, generation, amount } of spent.values()) {
    const [ledger, isFenced] = [manager.ledgerOf(map), manager.isFenced(map)];
    if (amount > 0 && (isFenced || amount > ledger.balanceOf(shareholder, generation)))
      return new Refusal(map, ledger.shortage(shareholder, amount, isFenced));
  }
  return undefined;
}
