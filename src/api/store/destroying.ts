/** Carries out `Store.destroy`. A page loads it with its token, or on first use. */
import { HearsayError } from '../../../crdts/error.ts';
import type { OrderedStore } from '../../../crdts/store.ts';
import { check } from '../../platform/system/checks.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { Config } from '../../runtime/options/options.ts';
import { FINAL, LACKING, WITHHELD, WITHHELD_END } from '../../core/replica/withholding.ts';
import type { SpaceContext } from './space/context.ts';

export interface DestroyOptions {
  /** Also discards the writes and files that no member has. Default: false. */
  readonly isForced?: boolean | undefined;
}

/** The named spaces of the store. */
export interface DestroyedSpaces {
  /** Makes `unsavedCount` exact. */
  count(): Promise<void>;
  /** Their unsent and withheld writes. A space that cannot be read counts as one. */
  unsavedCount(): number;
  /** Makes them refuse writes and read as empty. */
  abandon(): void;
}

export interface DestroyParts {
  readonly config: Config;
  readonly node: Node;
  readonly context: SpaceContext;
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
  const text = `${count} writes or files are on no member. Sync or dismiss them, or set isForced.`;
  throw new HearsayError('WritesUnsent', text, { count });
}

/** Like `checkSent`, for a node's writes. That includes those that were withheld and that the app has not dismissed. */
export function checkAllSent(node: Node, others = 0): void {
  checkSent(others + node.unsentCount() + withheldCountIn(node.subject().engine.store));
}

/** Returns the number of withheld writes that a member is known to lack. */
export function withheldCountIn(store: OrderedStore): number {
  return [...store.range(WITHHELD, WITHHELD_END)].filter(([, [state]]) => state === LACKING || state === FINAL).length;
}

export function refuseClosed(): never {
  throw new HearsayError('StorageClosed', 'The store is closed. Open it again to destroy it.');
}

/** For a store that no other tab shares. `erase` removes its files. */
export async function destroyStore(
  { config: { role, storage }, node, context, spaces, shut, erased }: DestroyParts,
  { isForced }: DestroyOptions,
  erase?: () => Promise<void>,
): Promise<void> {
  check('role', role, role === 'leaf', "'leaf' for destroy()");
  check('storage', '(an object)', storage === null || storage === 'memory', "'memory' or omitted for destroy()");
  // A store that has failed can be destroyed too.
  await node.flush().catch(() => {});
  if (spaces !== undefined && isForced !== true) await spaces.count();
  if (!context.isDestroyed) {
    if (node.state.startsWith('clos')) refuseClosed();
    if (isForced !== true) checkAllSent(node, spaces?.unsavedCount());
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
