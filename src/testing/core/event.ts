/**
 * An event as the oracle records it: who wrote which dot, in which batch, and what it replaced.
 *
 * oracle.ts explains the oracle, and expected.ts a counter's *chains*.
 */
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import { numberOfKey } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';

/** A dot encoded as a string, as by `keyOfDot`. */
export type DotId = string;

/** One run of a node's process, from start to exit. */
export interface ProcessRun {
  readonly node: number;
  readonly name: string;
  /** The store is discarded when the process ends. */
  readonly isEphemeral: boolean;
  /** The number of batches closed, and the number reported to the replica as durable. */
  batchClosed: number;
  durable: number;
  /** The wall time of the current call, used for expiry. */
  wallMs: number;
}

/** The additions of one chain, up to event `n`. */
interface ChainSeen {
  readonly chain: string;
  readonly n: number;
}

export interface SimulatedEvent {
  readonly id: DotId;
  readonly actor: Actor;
  readonly n: number;
  readonly run: ProcessRun;
  readonly batch: number;
  readonly path: Path;
  readonly entry: Entry;
  readonly replaces: readonly DotId[];
  /** Set for a counter addition. */
  readonly chain?: string;
  readonly delta?: bigint;
  /** Set for a counter reset. */
  readonly seen?: readonly ChainSeen[];
  /** The event may be gone: a disk lost it after it was durable, and no other replica had it then. */
  mayBeLost: boolean;
}

export const idOf = (entry: Entry): DotId => dotId(entry.actor, entry.n);

/** Encodes `n` like `keyOfNumber`, inlined because this is a hot path. */
export function dotId(actor: Actor, n: number): DotId {
  if (n < 0x100) return `${actor}\x01${String.fromCharCode(n)}`;
  let text = '';
  for (let rest = n; rest >= 1; rest = Math.floor(rest / 256)) text = String.fromCharCode(rest % 256) + text;
  return actor + String.fromCharCode(text.length) + text;
}

export const dotOf = (id: DotId): Dot => ({ actor: id.slice(0, 8) as Actor, n: numberOfKey(id.slice(8)) });
