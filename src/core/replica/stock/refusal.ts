/**
 * Builds the error for a take or a reservation whose share could not be fetched. The error names the replicas that have
 * the rest of the stock, so that somebody can switch them on:
 *
 *     Cannot take 5 of "teapot": this replica has 1, and the other 17 are held by replicas that cannot be reached:
 *     office has 15, cellar has 2.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { placeOfStock } from '../../../../crdts/stocks/stock-path.ts';
import { deviceNameIn } from '../../cluster/device-names.ts';
import type { DeviceNamed } from '../../protocol/terms.ts';
import { clamped, type Shares } from './shares.ts';

/** The most shareholders that an error message names. The error's `facts.shares` has them all. */
const NAMED_MAX = 5;

/** One item of the error's `facts.shares`. Apps read these fields, so their names must not change. */
export interface HeldShare extends DeviceNamed {
  /** The node id of the shareholder. */
  readonly holder: string;
  /** The name of that node, or null if this replica does not know it. A leaf knows no other leaves. */
  readonly name: string | null;
  readonly share: number;
}

/** Returns `SoldOut` if the whole stock is smaller than `amount`, and otherwise `ShareUnreachable`. */
export function refusalOf(shares: Shares, map: Path, amount: number, isReserving: boolean): HearsayError {
  const isFenced = shares.isFenced(map);
  const ledger = shares.ledgerOf(map);
  const shortage = ledger.shortage(shares.self, amount, isFenced);
  if (shortage.code === 'SoldOut') return shortage;
  const { left, share, holders } = shortage.facts as { left: number; share: number; holders: string[] };
  const { key, fields } = placeOfStock(map);
  const start = `Cannot ${isReserving ? 'reserve' : 'take'} ${amount} of ${JSON.stringify([key, ...fields].join('.'))}: this replica has ${share}, and`;
  if (isFenced) {
    const text = `${start} this replica must catch up with a member before it uses its share.`;
    return new HearsayError('ShareUnreachable', text, shortage.facts);
  }
  const held = holders
    .map((shareholder) => ({
      holder: shareholder,
      name: shares.entryOf(shareholder)?.name ?? null,
      ...deviceNameIn(shares.core.engine, shareholder),
      share: clamped(ledger.shareOf(shareholder)),
    }))
    .sort((a, b) => b.share - a.share);
  const text = `${start} the other ${left - share} are held by replicas that cannot be reached${isReserving ? ' or have reserved them' : ''}: ${listOf(held)}.`;
  return new HearsayError('ShareUnreachable', text, { ...shortage.facts, shares: held });
}

/** Returns a text such as `office has 15, cellar has 2`. */
function listOf(held: readonly HeldShare[]): string {
  const named = held
    .slice(0, NAMED_MAX)
    .map(({ holder, name, deviceName, share }) => `${deviceName ?? name ?? holder.slice(0, 8)} has ${share}`);
  return named.join(', ') + (held.length > NAMED_MAX ? `, and ${held.length - NAMED_MAX} more` : '');
}
