/**
 * Deletes any number of keys, for `FLUSHDB` and for a `DEL` that exceeds one batch. Outside `MULTI`, each *slice* is a batch of its
 * own, which rules and quotas validate, and other work runs in between (job.ts).
 *
 * A slice has whole keys, so that no reader or rule sees half of one. A large key has a slice to itself, in which the store hides it at
 * once and removes it in the background. The rules cannot validate that. Under them, a key that exceeds a batch goes in parts, and its
 * deadline goes last.
 */
import { deadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { isPresent, removalOf } from '../../../../crdts/handles/host.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { Key } from '../data/key.ts';
import type { Transaction } from '../data/transaction.ts';
import { VALIDATED_KEY_RECORDS, PAGE_ITEMS, PAGE_WORK } from '../limits.ts';
import type { Reply } from '../replies.ts';
import type { Call, Paged } from './command.ts';

/** Yields each position after `after`, with the prefix of its key. That is undefined for a key that must stay. */
export type Targets<Position> = (
  call: Call,
  after: Position | undefined,
) => Iterable<readonly [Position, Path | undefined]>;

interface Progress<Position> {
  /** The last position that is done. */
  after?: Position;
  /** The keys that existed. */
  count: number;
  /** Set if a part of the next key is deleted: where its rest begins. */
  rest?: Path | undefined;
}

/** `replyOf` gets the number of keys that existed. */
export function removalInSlices<Position>(targets: Targets<Position>, replyOf: (count: number) => Reply): Paged {
  let progress: Progress<Position> = { count: 0 };
  return {
    type: 'paged',
    heldBytes: () => 0,
    step(call) {
      const next = { ...progress };
      const edits: Edit[] = [];
      const isDone = fillSlice(call, targets, next, edits);
      call.transaction.write(edits);
      progress = next;
      return isDone ? replyOf(next.count) : undefined;
    },
  };
}

/** Adds to `edits` and advances `progress`. Returns whether this is the last slice. */
function fillSlice<Position>(
  call: Call,
  targets: Targets<Position>,
  progress: Progress<Position>,
  edits: Edit[],
): boolean {
  const { transaction } = call;
  const mayHide = call.isAlone && !call.keyspace.space.isValidated;
  const workMax = transaction.work + PAGE_WORK;
  let visitedCount = 0;
  for (const [position, prefix] of targets(call, progress.after)) {
    if (visitedCount >= PAGE_ITEMS || edits.length >= PAGE_ITEMS || transaction.work > workMax) return false;
    if (prefix !== undefined) {
      const isFirst = visitedCount === 0;
      // Another client may have deleted the begun key, or written one before it.
      const from = progress.rest?.startsWith(prefix) ? progress.rest : prefix;
      const { removals, rest } = removalsOf(
        transaction,
        prefix,
        from,
        isFirst && !mayHide ? VALIDATED_KEY_RECORDS : PAGE_ITEMS,
      );
      if (rest !== undefined && !isFirst) return false;
      if (from === prefix && new Key(transaction, prefix).has()) progress.count++;
      if (rest !== undefined && mayHide) {
        transaction.largeRemoval = prefix;
        progress.after = position;
        return false;
      }
      edits.push(...removals);
      progress.rest = rest;
      if (rest !== undefined) return false;
    }
    progress.after = position;
    visitedCount++;
  }
  return true;
}

/** Removes the key's records, also hidden ones. It stops at `countMax`, or earlier if they are large, and then `rest` is the next one. */
function removalsOf(
  transaction: Transaction,
  prefix: Path,
  from: Path,
  countMax: number,
): { removals: Edit[]; rest?: Path } {
  const workMax = transaction.work + 2 * PAGE_WORK;
  const deadline = deadlinePath(prefix);
  const removals: Edit[] = [];
  for (const [path, entries] of transaction.scan(from, endOfPrefix(prefix))) {
    if (path === deadline) continue;
    if (removals.length >= countMax || transaction.work > workMax) return { removals, rest: path };
    if (isPresent(path, entries, 0)) removals.push(removalOf(path));
  }
  if (isPresent(deadline, transaction.entries(deadline), 0)) removals.push(removalOf(deadline));
  return { removals };
}
