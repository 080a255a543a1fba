/**
 * Migrates the undos of release 0.2.0, which described an undo by a *lineage* instead of `Edit.dependsOn`. Its stores may hold lineages, and
 * so may the writes that its closed tabs have left. A lineage is turned into the dependencies of its write.
 * That must happen before the first upload, or an undo would be applied although the write that it reverts is refused.
 *
 *     h n <number>    one lineage, as JSON
 *
 * The field names of `UndoLineage` and `Restored` are those of that JSON, so they must not change.
 */
import { decodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { ReplicaCore } from '../../../core/replica/contract.ts';

/** The calls of a running node (src/runtime/node/node.ts) that this step needs. Both write to its open batch. */
interface Node {
  change(act: (replica: ReplicaCore) => void): void;
  keepAll(act: () => void): void;
}

const LINEAGES: Key = 'h\0\0n';

/** The dots of one write. */
export type WriteRanges = readonly (readonly [actor: Actor, from: number, to: number])[];

/** A value with its payload as a byte string, or null for an absent one. */
export type EarlierValue = readonly [body: string, expires: number] | null;

/** A value that an undo or redo has written back. */
export interface Restored<Name = WriteRanges> {
  readonly path: Path;
  /** The write that had made the value, then the write before that, and so on. Each has the value that it replaced. */
  readonly origins: readonly (readonly [write: Name, before: EarlierValue])[];
}

/** `Name` identifies a write. A stored lineage has its dots. */
export interface UndoLineage<Name = WriteRanges> {
  /** The undo's own write. Release 0.2.0 has stored it under this name, which stands for ranges of dots. */
  readonly runs: Name;
  /** The write that this one has reverted, then the write that that one has reverted, and so on. */
  readonly reverted: readonly Name[];
  /** What an undo or redo has added to counters. */
  readonly additions: readonly (readonly [Path, number])[];
  /** The counters of earlier lineages that the write has reset. */
  readonly resets: readonly Path[];
  /** Earlier releases omit it. */
  readonly restored?: readonly Restored<Name>[] | undefined;
}

export const renamed = <From, To>(lineage: UndoLineage<From>, rename: (write: From) => To): UndoLineage<To> => ({
  ...lineage,
  runs: rename(lineage.runs),
  reverted: lineage.reverted.map(rename),
  restored: lineage.restored?.map((each) => ({
    ...each,
    origins: each.origins.map(([write, before]) => [rename(write), before] as const),
  })),
});

/** Makes the lineage's write depend on the write that it has reverted, and on those whose values it has restored. */
export function adoptLineage(node: Node, { runs: ranges, reverted, restored = [] }: UndoLineage): void {
  const dotsIn = (each: WriteRanges = []): Dot[] => each.map(([actor, n]) => ({ actor, n }));
  node.change(({ history }) => {
    const [first] = dotsIn(ranges);
    if (first === undefined || history?.dependencies.of(first) !== undefined) return;
    const earlier = [reverted[0], ...restored.map(({ origins }) => origins[0]?.[0])];
    history?.dependencies.add(first, ranges.at(-1)?.[2] ?? first.n, earlier.flatMap(dotsIn));
  });
}

/** Call before the store connects. */
export function adoptStoredLineages(node: Node, store: OrderedStore): void {
  const stored = Array.from(store.range(LINEAGES, endOfKeys(LINEAGES)), ([key, bytes]) => ({
    key,
    lineages: lineagesIn(bytes),
  }));
  for (const { key, lineages } of stored) {
    for (const lineage of lineages) adoptLineage(node, lineage);
    node.keepAll(() => store.delete(key));
  }
}

/** A corrupt lineage is dropped. */
function lineagesIn(bytes: Uint8Array): UndoLineage[] {
  try {
    return [
      renamed(JSON.parse(decodeUtf8(bytes)) as UndoLineage, (ranges): WriteRanges => ranges.map((range) => [...range])),
    ];
  } catch {
    return [];
  }
}
