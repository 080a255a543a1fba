/**
 * Combines LMDB with *layers* (pending.ts) for reading. A layer holds, in memory, newer entries that have not reached
 * LMDB yet. In a list of layers, the newest is last.
 */
import type { Key, OrderedStore, RangeOptions } from '../../../../crdts/ordered/store.ts';
import type { Snapshot } from '../contract.ts';
import { type Entry, overlaid, TOMBSTONE, visible } from '../../../../crdts/ordered/overlay.ts';
import { Pending } from './pending.ts';
import type { TreeSnapshot } from './tree.ts';

/**
 * Returns the key's value in the newest layer that has it: `TOMBSTONE` if it was deleted, undefined if no layer has it.
 */
export function newestOf(layers: readonly Pending[], key: Key): Uint8Array | undefined {
  for (let i = layers.length - 1; i >= 0; i--) {
    const value = (layers[i] as Pending).get(key);
    if (value !== undefined) return value;
  }
  return undefined;
}

export function rangeOver(
  below: Pick<OrderedStore, 'range'>,
  layers: readonly Pending[],
  start: Key,
  end: Key,
  options: RangeOptions = {},
): Iterable<Entry> {
  const { reverse = false, limit = Infinity } = options;
  const filled = layers.filter(({ size }) => size > 0);
  if (filled.length === 0) return below.range(start, end, options);
  let entries: Iterable<Entry> = below.range(start, end, { reverse });
  for (const layer of filled) entries = overlaid(layer.range(start, end, { reverse }), entries, reverse);
  return visible(entries, limit);
}

/** Merges two layers into a new one. */
export function joined(older: Pending, newer: Pending): Pending {
  const both = new Pending();
  for (const layer of [older, newer]) both.putAll(layer);
  return both;
}

/** A snapshot of LMDB and the WAL at one instant. The layers must not change. */
export class SnapshotWithLog implements Snapshot {
  readonly #tree: TreeSnapshot;
  readonly #layers: readonly Pending[];

  constructor(tree: TreeSnapshot, layers: readonly Pending[]) {
    this.#tree = tree;
    this.#layers = layers;
    for (const layer of layers) layer.keep();
  }

  get(key: Key): Uint8Array | undefined {
    this.#tree.refuseClosed();
    const value = newestOf(this.#layers, key);
    return value === undefined ? this.#tree.get(key) : value === TOMBSTONE ? undefined : value;
  }

  *range(start: Key, end: Key, options?: RangeOptions): Generator<Entry, void> {
    this.#tree.refuseClosed();
    for (const entry of rangeOver(this.#tree, this.#layers, start, end, options)) {
      this.#tree.refuseClosed();
      yield entry;
    }
  }

  put(key: Key, value: Uint8Array): void {
    this.#tree.put(key, value);
  }

  delete(key: Key): void {
    this.#tree.delete(key);
  }

  close(): void {
    this.#tree.close();
  }
}
