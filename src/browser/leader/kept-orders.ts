/**
 * Turns the writes that a leader could not make durable (own-writes.ts) into orders for the next leader. They get new
 * dots there, so an order that names one of their former dots must also name the provisional dot of that edit.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import { removalOf } from '../../../crdts/handles/handles.ts';
import { provisionalDot } from '../../api/store/space/provisional.ts';
import { intentOf, withDependencies, withReplaced } from '../orders/intent.ts';
import type { Kept } from './own-writes.ts';
import { LISTED_REMOVALS_MAX } from '../orders/shown.ts';
import type { Order } from '../tabs/tabs.ts';

/** Returns the orders of `kept`, followed by `later`: the tab's orders since it has stopped leading. */
export function withKept(tab: string, kept: readonly Kept[], later: readonly Order[]): readonly Order[] {
  const since = kept[0]?.number;
  if (since === undefined) return later;
  const orders = kept.map(({ number, what, shown, writeOptions: { w, timeoutMs, operationId, reliesOn } }): Order => {
    const edits = shown?.paths && shown.paths.length <= LISTED_REMOVALS_MAX ? shown.paths.map(removalOf) : what;
    const intents = 'removeUnder' in edits ? edits : edits.map(intentOf);
    return { number, what: intents, w, timeoutMs, operationId, reliesOn, shown };
  });
  return [...orders, ...later].map(renaming(tab, kept)).map((order) => ({ ...order, since, oldest: since }));
}

/** Returns a function that adds the provisional dots to an order. */
export function renaming(tab: string, kept: readonly Kept[]): (order: Order) => Order {
  const batches = new Map<string, Dot>();
  const edits = new Map<string, Dot>();
  for (const { number, what, write, writeOptions } of kept) {
    const dots = write?.dots ?? [];
    // Otherwise an edit has changed nothing, and the dots cannot be matched with the edits.
    const isOneEach = !('removeUnder' in what) && dots.length === what.length + (writeOptions.operationId ? 1 : 0);
    for (const [index, { actor, n }] of dots.entries()) {
      batches.set(actor + n, provisionalDot(tab, number, index));
      if (isOneEach) edits.set(actor + n, provisionalDot(tab, number, index));
    }
  }
  const editFor = ({ actor, n }: Dot): Dot | undefined => edits.get(actor + n);
  const both = (dot: Dot): Dot[] => [dot, batches.get(dot.actor + dot.n) ?? []].flat();
  return (order) =>
    'removeUnder' in order.what
      ? order
      : { ...order, what: order.what.map((intent) => withDependencies(withReplaced(intent, editFor), both)) };
}
