/** Tells the caller of a take that was refused which replicas have the rest, so that somebody can switch them on. */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { placeOfStock } from '../../../../crdts/stocks/stock-path.ts';
import { deviceNameIn } from '../../cluster/device-names.ts';
import type { DeviceNamed } from '../../protocol/terms.ts';
import { clamped, type Shares } from './shares.ts';

/** The most holders that a message names. `facts.shares` has them all. */
const NAMED_MAX = 5;

/** An item of `facts.shares`. */
export interface HeldShare extends DeviceNamed {
  /** The node id. */
  readonly holder: string;
  /** Null if this replica does not know the node. A leaf knows no other leaves. */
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
