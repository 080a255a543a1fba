/** Checks that document reads are monotonic: a change that was readable on a replica stays readable there. */
import type { Host } from '../../../crdts/handles/handles.ts';
import { changesIn, logOf } from './documents.ts';
import { failure } from '../kit/failure.ts';
import type { SimulatedNode } from './simulated-node.ts';

interface Reading {
  /** The process run. Only readings of the same run are compared, because a crash loses non-durable changes. */
  readonly run: unknown;
  readonly changes: ReadonlySet<number>;
}

/** Reads all documents on a replica whenever one of them is written there. */
export class DocumentReaders {
  readonly #readings = new Map<string, Reading>();
  /** The keys of all documents. */
  readonly keys = new Set<string>();

  read(node: SimulatedNode, host: Host<void>): void {
    for (const key of this.keys) {
      const name = `${node.index} ${key}`;
      const chunks = [
        ...logOf(host, key).chunks({
          damaged: () => failure('DocumentTorn', `${node.name} has an incomplete change of document ${key}.`),
        }),
      ];
      const changes = new Set(chunks.flatMap(({ bytes }) => [...changesIn(bytes)]));
      const before = this.#readings.get(name);
      this.#readings.set(name, { run: node.run, changes });
      if (before?.run !== node.run) continue;
      for (const change of before.changes)
        if (!changes.has(change))
          failure('ReadsLess', `${node.name} had change ${change} of document ${key} and has lost it.`);
    }
  }
}
