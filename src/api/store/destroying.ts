/**
 * Carries out `Store.destroy`. A page gets this code with src/browser/sign-in/seal.ts, which it loads at the start if
 * it has a token, and otherwise on first use.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { check } from '../../platform/system/checks.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { Config } from '../../runtime/options/options.ts';
import { lastCopyCountIn } from '../../core/replica/recovery/kept-data.ts';
import { FINAL, LACKING, WITHHELD, WITHHELD_END } from '../../core/replica/outcomes/withholding.ts';
import type { SpaceContext } from './space/context.ts';
import { REFUSED, UNLISTED } from '../../core/replica/outcomes/stored-refusals.ts';
import type { DeviceStatus } from '../types/device.ts';
import type { LocalStocks } from './space/local-stocks.ts';
import { waitForUpload } from './last-upload.ts';

export interface DestroyOptions {
  /** Also discards the writes and files that no member has, including refused and withheld ones. Default: false. */
  readonly isForced?: boolean | undefined;
}

/** The named spaces of the store. */
export interface DestroyedSpaces {
  /** Makes open documents write their edits. */
  flush(): void;
  status(): DeviceStatus;
  /** Makes `unsavedCount` exact. */
  count(): Promise<void>;
  /** Their unsent, withheld and refused writes. A space that cannot be read counts as one. */
  unsavedCount(): number;
  /** Gives their shares of stocks to members. Resolves with the number of stocks for which that has failed, or would. */
  returnShares(isDryRun?: boolean): Promise<number>;
  /** Fetches the shares again that `returnShares` has given away. Never rejects. */
  fetchSharesBack(): Promise<void>;
  /** Makes them refuse writes and read as empty. */
  abandon(): void;
}

export interface DestroyParts {
  readonly config: Config;
  readonly node: Node;
  readonly context: SpaceContext;
  readonly stocks: LocalStocks;
  readonly spaces?: DestroyedSpaces | undefined;
  /** Closes the store. Never rejects, because a failed last commit does not matter. */
  readonly shut: () => Promise<void>;
  readonly erased: () => void;
}

const erasures = new WeakMap<SpaceContext, Promise<void>>();

/** Runs `erase` until it has succeeded once. A second `destroy` must not remove a new store in the same place. */
export function eraseOnce(context: SpaceContext, erase: () => Promise<void>): Promise<void> {
  const erasure = erasures.get(context) ?? erase();
  erasures.set(context, erasure);
  erasure.catch(() => erasures.delete(context));
  return erasure;
}

/** Throws `WritesUnsent` unless `count` is 0. */
export function checkSent(count = 0): void {
  if (count === 0) return;
  const text = `${count} changes or files are on no member. Sync or dismiss them, or set isForced. status().device says more. After a restore, the operator may have to decide first.`;
  throw new HearsayError('WritesUnsent', text, { count });
}

/** Throws `WritesUnsent` unless the device has a share of no stock. */
export function checkReturned(count: number): void {
  if (count === 0) return;
  const text = `This device has a share of ${count} stocks, and no member to return it to. Connect, or set isForced.`;
  throw new HearsayError('WritesUnsent', text, { count, stocks: count });
}

/** Like `checkSent`, for a node's writes. That includes those that were listed as unsaved and that the app has not dismissed. */
export function checkAllSent(node: Node, others = 0): void {
  const { store } = node.subject().engine;
  checkSent(
    others + (node.delivery.unsentCount() || lastCopyCountIn(store)) + withheldCountIn(store) + refusedCountIn(store),
  );
}

export const refusedCountIn = (store: OrderedStore): number => [...store.range(REFUSED, REFUSED + UNLISTED)].length;

/** Returns the number of withheld writes that a member is known to lack. */
export function withheldCountIn(store: OrderedStore): number {
  return [...store.range(WITHHELD, WITHHELD_END)].filter(([, [state]]) => state === LACKING || state === FINAL).length;
}

export function refuseClosed(): never {
  throw new HearsayError('StorageClosed', 'The store is closed. Open it again to destroy it.');
}

/** For a store that no other tab shares. `erase` removes its files. */
export async function destroyStore(
  { config: { role, storage }, node, context, stocks, spaces, shut, erased }: DestroyParts,
  { isForced }: DestroyOptions,
  erase?: () => Promise<void>,
): Promise<void> {
  check('role', role, role === 'leaf', "'leaf' for destroy()");
  check('storage', '(an object)', storage === null || storage === 'memory', "'memory' or omitted for destroy()");
  // A store that has failed can be destroyed too.
  await node.disk.unlessFull(() => node.flush()).catch(() => {});
  const upload = async (): Promise<void> => {
    spaces?.flush();
    const unsentCount = (): number => spaces?.status().unsent ?? node.delivery.unsentCount() + context.unwritten.count;
    await waitForUpload(() => node.state === 'open' && node.hasMember && unsentCount() > 0);
    await spaces?.count();
  };
  const checkEnd = (heldCount: number): void => {
    if (context.isDestroyed) return;
    if (node.state.startsWith('clos')) refuseClosed();
    if (isForced === true) return;
    checkAllSent(node, (spaces?.unsavedCount() ?? 0) + context.unwritten.count);
    checkReturned(heldCount);
  };
  // A device that stays must keep its reservations, so the shares go only when nothing else is in the way.
  if (isForced !== true) {
    const [stuckCount, stuckInSpaces = 0] = await Promise.all([stocks.countStuck(), spaces?.returnShares(true)]);
    await upload();
    checkEnd(stuckCount + stuckInSpaces);
  }
  const { shares } = stocks;
  const [, heldInSpaces = 0] = await Promise.all([stocks.returnAll(), spaces?.returnShares()]);
  if (isForced !== true) await upload();
  try {
    checkEnd(stocks.unreturnedCount + heldInSpaces);
  } catch (error) {
    await Promise.all([stocks.fetchBack(shares), spaces?.fetchSharesBack()]);
    throw error;
  }
  if (!context.isDestroyed) {
    void shut();
    spaces?.abandon();
    context.showEmpty();
  }
  await eraseOnce(context, async () => {
    await shut();
    await erase?.();
    erased();
  });
}
