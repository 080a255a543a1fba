/**
 * For release 0.2.0, which described an undo by a *lineage* instead of `Edit.dependsOn`. Its stores may hold lineages, its
 * follower tabs send them, and its leader tabs expect them. A lineage is turned into the dependencies of its write.
 *
 *     h n <number>    one lineage, as JSON
 *
 * The field names of `UndoLineage` and `Restored` are those of that JSON and of the messages between tabs, so they must
 * not change.
 */
import { decodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { clockOf } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { Node } from '../../../runtime/node/node.ts';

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

export function rangesOf({ dots }: { readonly dots: readonly Dot[] }): WriteRanges {
  const ranges: WriteRanges[number][] = [];
  clockOf(dots).forEach((...range) => ranges.push(range));
  return ranges;
}

/** The lineage of an undo or redo that has changed counters. */
export const lineageOf = <Name>(
  write: Name,
  reverted: Name,
  added: readonly { path: Path; amount: bigint }[],
): UndoLineage<Name> => ({
  runs: write,
  reverted: [reverted],
  additions: added.map(({ path, amount }) => [path, Number(amount)]),
  resets: [],
});

/** Makes the write of each lineage depend on the write that it has reverted, and on those whose values it has restored. */
export function adoptLineages(node: Node, lineages: readonly UndoLineage[]): void {
  const dotsIn = (ranges: WriteRanges): Dot[] => ranges.map(([actor, n]) => ({ actor, n }));
  node.change(({ history }) => {
    for (const { runs: ranges, reverted, restored = [] } of lineages) {
      const [first] = dotsIn(ranges);
      if (first === undefined || history?.dependencies.of(first) !== undefined) continue;
      const earlier = [reverted[0], ...restored.map(({ origins }) => origins[0]?.[0])];
      history?.dependencies.add(
        first,
        ranges.at(-1)?.[2] ?? first.n,
        earlier.flatMap((each) => dotsIn(each ?? [])),
      );
    }
  });
}

/** Call before the store connects. */
export function adoptStoredLineages(node: Node, store: OrderedStore): void {
  const stored = Array.from(store.range(LINEAGES, endOfKeys(LINEAGES)), ([key, bytes]) => ({
    key,
    lineages: lineagesIn(bytes),
  }));
  for (const { key, lineages } of stored) {
    adoptLineages(node, lineages);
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
