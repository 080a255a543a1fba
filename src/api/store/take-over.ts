/**
 * Makes a restored member the whole cluster, after all other members were lost. It needs only an open store, so it runs on
 * any storage and in a simulation.
 *
 * The store must have been opened with `alone: true` and without `listen` and `join`. No device can then connect before the
 * recovery window is open. Afterwards, the store starts without `alone`. Every step is safe to repeat.
 */
import { isCurrent } from '../../core/cluster/membership.ts';
import type { CopyCount } from '../../core/protocol/spaces.ts';
import type { RecoveryOptions } from '../types/recovery.ts';
import type { RestoringOperator } from './features/recovery.ts';
import type { Removal, Store } from './store.ts';

export interface TakeOver {
  /** The lost cluster's number of copies, if it had spaces. */
  readonly copies?: CopyCount | undefined;
  /** Opens the recovery window with these options. Default: no window, so devices keep what the rules would refuse. */
  readonly recovery?: RecoveryOptions | undefined;
  /** The named spaces that may have stocks. Default: all. */
  readonly spacesWithStocks?: readonly string[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

const REPLACED: Removal = { isForced: true, isReplaced: true };

/** Leaves the store open. Resolves to the ids of the replaced members, when all changes are durable. */
export async function takeOver(store: Store, options: TakeOver = {}): Promise<string[]> {
  const { copies, recovery, signal } = options;
  // The backup may have a window. Its progress is not that of this restore, so a new one replaces it, open or closed.
  await store.recovery.close();
  // This comes first, because either call keeps the member from freeing what a device may still need.
  if (recovery !== undefined) await store.recovery.open(recovery);
  else await (store.recovery as RestoringOperator).leaveUndecided();

  const { node, members } = store.status();
  const others = members.filter((member) => member.node !== node);
  const lost = others.filter(isCurrent).map((member) => member.node);
  // The voters must be gone before their members can be removed.
  if (store.agreement.status().state !== 'off') await store.agreement.recover({ absent: lost });
  for (const member of lost) await store.remove(member, REPLACED);

  const replaced = others.flatMap(({ node: id, replacedBy }) => (lost.includes(id) || replacedBy === node ? id : []));
  for (const member of replaced) await store.reclaimStock(member, { signal });
  if (copies !== undefined) {
    await store.spaces.enable({ copies, signal });
    for await (const name of options.spacesWithStocks ?? namesOfSpaces(store)) {
      const space = await store.space(name, { signal });
      try {
        for (const member of replaced) await space.reclaimStock(member, { signal });
      } finally {
        await space.close();
      }
    }
  }
  await store.flush();
  return replaced;
}

async function* namesOfSpaces(store: Store): AsyncGenerator<string> {
  for (let after: string | null = ''; after !== null; ) {
    const { names, next }: Awaited<ReturnType<Store['spaces']['list']>> = await store.spaces.list({ after });
    yield* names;
    after = next;
  }
}
