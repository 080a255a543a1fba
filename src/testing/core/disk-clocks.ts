/**
 * Reads a replica's clock from its simulated disk, as of the last batch or the last durable batch. The checks need
 * these clocks constantly, so they are cached per batch.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { StoredClock } from '../../../crdts/engine/stored-clock.ts';
import { SimulatedDisk } from './disk.ts';

const CLOCK = 'c\0\0';

interface Clocks {
  /** The disk's `batchChanges` when they were read. */
  readonly at: number;
  readonly last: Clock;
  durable: Clock | null;
}

const clocks = new WeakMap<SimulatedDisk, Clocks>();

function clocksOn(disk: SimulatedDisk): Clocks {
  const known = clocks.get(disk);
  if (known?.at === disk.batchChanges) return known;
  const found = { at: disk.batchChanges, last: new StoredClock(disk, CLOCK, new Clock()).clock, durable: null };
  clocks.set(disk, found);
  return found;
}

/** Returns the clock on a disk as of its last batch. The caller must not modify it. */
export const clockOn = (disk: SimulatedDisk): Clock => clocksOn(disk).last;

/** Whether the disk's durable clock contains the dot. */
export function hasDurable(disk: SimulatedDisk, actor: Actor, n: number): boolean {
  const found = clocksOn(disk);
  found.durable ??= disk.pendingCount === 0 ? found.last : clockOn(new SimulatedDisk(disk.backup()));
  return found.durable.has(actor, n);
}
