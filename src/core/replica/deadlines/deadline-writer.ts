/** Writes a user's batch together with the edits that the deadlines of its keys need (deadline-writes.ts). */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import type { Core } from '../../sync/core.ts';
import { deadlinePathsOf, deadlineWritesOf, mayConcernDeadlines } from './deadline-writes.ts';

/** A part of `Components`. */
interface WritingReplica {
  readonly core: Core;
  readonly reach: { check(paths: readonly Path[]): void };
  readonly removals: { readonly isIdle: boolean; settle(paths: readonly Path[]): void };
  applyEdits(edits: readonly Edit[]): Dot[];
  writeWithDependencies(edits: readonly Edit[]): Dot[];
}

/** Returns only the dots of `edits`. */
export function writeWithDeadlineEdits(replica: WritingReplica, edits: readonly Edit[], nowMs: number): Dot[] {
  const { engine, role } = replica.core;
  if (!mayConcernDeadlines(engine, edits)) return replica.writeWithDependencies(edits);
  const { reach, removals } = replica;
  // ⚑ whole-batch: a batch that is refused must change nothing.
  const paths = edits.map(({ path }) => path);
  reach.check(paths);
  const isLeaf = role === 'leaf';
  // A large delete of the key must give up its deadline first. A member that gets the batch late would take it for expired.
  if (isLeaf && !removals.isIdle) removals.settle([...paths, ...deadlinePathsOf(paths)]);
  const keys = deadlineWritesOf(edits, { engine, isLeaf, nowMs });
  const before = keys.flatMap((key) => key.before());
  // A leaf may have missed an extension. If its batch is refused, the amounts that it took for expired must return too.
  const isInBatch = ({ path }: Edit): boolean => isLeaf && typeOf(path) === 'counter';
  const resets = before.filter(isInBatch);
  replica.applyEdits(before.filter((edit) => !isInBatch(edit)));
  const dots = replica.writeWithDependencies([...resets, ...edits]);
  for (const key of keys) replica.applyEdits(key.after());
  // Each reset finds an amount, and so has one dot.
  return dots.slice(resets.length);
}
