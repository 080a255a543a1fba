/** What an undo history tells a leaf about one write, so that the store can correct it (undo-log.ts). */
import { clockOf } from '../../../../crdts/clock.ts';
import type { Actor, Dot } from '../../../../crdts/dot.ts';
import type { Path } from '../../../../crdts/path.ts';

/** The dots of one write. */
export type Runs = readonly (readonly [actor: Actor, from: number, to: number])[];

/** A value with its payload as a byte string, or null for an absent one. */
export type NotedValue = readonly [body: string, expires: number] | null;

/** A value that an undo or redo has written back. */
export interface Restored<Name = Runs> {
  readonly path: Path;
  /** The write that had made the value, then the write before that, and so on. Each has the value that it replaced. */
  readonly origins: readonly (readonly [write: Name, before: NotedValue])[];
}

/** `Name` identifies a write. A stored note has its dots. */
export interface UndoNote<Name = Runs> {
  readonly runs: Name;
  /** The write that this one has reverted, then the write that that one has reverted, and so on. */
  readonly reverted: readonly Name[];
  /** What an undo or redo has added to counters. */
  readonly additions: readonly (readonly [Path, number])[];
  /** The counters of earlier notes that the write has reset. */
  readonly resets: readonly Path[];
  /** Earlier releases omit it. */
  readonly restored?: readonly Restored<Name>[] | undefined;
}

export const renamed = <From, To>(note: UndoNote<From>, rename: (write: From) => To): UndoNote<To> => ({
  ...note,
  runs: rename(note.runs),
  reverted: note.reverted.map(rename),
  restored: note.restored?.map((each) => ({
    ...each,
    origins: each.origins.map(([write, before]) => [rename(write), before] as const),
  })),
});

export function runsOf({ dots }: { readonly dots: readonly Dot[] }): Runs {
  const runs: Runs[number][] = [];
  clockOf(dots).forEach((...run) => runs.push(run));
  return runs;
}
