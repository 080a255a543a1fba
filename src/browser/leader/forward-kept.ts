/**
 * Turns the writes that a leader could not make durable (own-writes.ts) into forwarded writes for the next leader. They
 * get new dots there, so a write that names one of their former dots must also name the provisional dot of that edit.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import { removalOf } from '../../../crdts/handles/handles.ts';
import { intentOf, withDependencies, withReplaced } from '../forwarded-writes/intent.ts';
import type { Kept } from './own-writes.ts';
import { LISTED_REMOVALS_MAX } from '../forwarded-writes/shown.ts';
import type { ForwardedWrite } from '../tabs/tabs.ts';
import { provisionalDot } from '../../../crdts/causality/provisional.ts';

/** Returns `kept` as forwarded writes, followed by `later`: the tab's writes since it has stopped leading. */
export function withKept(
  tab: string,
  kept: readonly Kept[],
  later: readonly ForwardedWrite[],
): readonly ForwardedWrite[] {
  const since = kept[0]?.number;
  if (since === undefined) return later;
  const forwardedWrites = kept.map(
    ({ number, what, shown, writeOptions: { w, timeoutMs, operationId, reliesOn, scope } }): ForwardedWrite => {
      const edits = shown?.paths && shown.paths.length <= LISTED_REMOVALS_MAX ? shown.paths.map(removalOf) : what;
      const intents = 'removeUnder' in edits ? edits : edits.map(intentOf);
      return { number, what: intents, w, timeoutMs, operationId, request: scope?.request, reliesOn, shown };
    },
  );
  return [...forwardedWrites, ...later]
    .map(renaming(tab, kept))
    .map((forwarded) => ({ ...forwarded, since, oldest: since }));
}

/** Returns a function that adds the provisional dots to a forwarded write. */
export function renaming(tab: string, kept: readonly Kept[]): (forwarded: ForwardedWrite) => ForwardedWrite {
  const batches = new Map<string, Dot>();
  const edits = new Map<string, Dot>();
  for (const { number, what, write, writeOptions } of kept) {
    const dots = write?.dots ?? [];
    // Otherwise an edit has changed nothing, and the dots cannot be matched with the edits.
    // An operation id adds its note and its own record.
    const isOneEach = !('removeUnder' in what) && dots.length === what.length + (writeOptions.operationId ? 2 : 0);
    for (const [index, { actor, n }] of dots.entries()) {
      batches.set(actor + n, provisionalDot(tab, number, index));
      if (isOneEach) edits.set(actor + n, provisionalDot(tab, number, index));
    }
  }
  const editFor = ({ actor, n }: Dot): Dot | undefined => edits.get(actor + n);
  const both = (dot: Dot): Dot[] => [dot, batches.get(dot.actor + dot.n) ?? []].flat();
  return (forwarded) =>
    'removeUnder' in forwarded.what
      ? forwarded
      : { ...forwarded, what: forwarded.what.map((intent) => withDependencies(withReplaced(intent, editFor), both)) };
}
