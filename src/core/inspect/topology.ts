/**
 * Reports the links between other members, as far as this node knows them. Each connected member tells it which members
 * it cannot reach. Nothing is known about the links of a member that is disconnected or silent, so it is not listed.
 */
import type { Subject } from './subject.ts';

export interface Topology {
  readonly items: readonly { readonly node: string; readonly unreachable: readonly string[] }[];
}

/** The list is empty on a leaf and on a read-only store. */
export function topology({ members, advertised }: Subject): Topology {
  return {
    items: members.flatMap((node) => {
      const unreachable = advertised?.unreachableFrom?.(node);
      const isCurrent = unreachable !== undefined && advertised?.reportOf(node)?.state === 'alive';
      return isCurrent ? [{ node, unreachable: unreachable.toSorted() }] : [];
    }),
  };
}
