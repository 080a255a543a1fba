/** What the parts of a replica share: the engine, who we are, and ways to report. Made by replica.ts, handed to its parts. */
import type { Effect, Now, Pace, Role } from '../protocol/terms.ts';
import type { Clock } from '../../crdts/clock.ts';
import type { Engine } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { DetectorOptions } from '../cluster/detector.ts';
import type { Identity } from '../cluster/identity.ts';
import type { Link } from './link.ts';
import type { PathOrder } from './path-order.ts';
import type { PeerClock } from './peer-clock.ts';

export interface Core {
  readonly engine: Engine;
  readonly identity: Identity;
  readonly role: Role;
  readonly pace: Pace;
  readonly detector: DetectorOptions;
  readonly random: () => number;
  /** All links that are open, in whatever state. */
  readonly links: ReadonlyMap<number, Link>;
  /** The batch that all of the store's contents, as they are now, will be durable with. */
  batch(): number;
  /** The last known clock of another member; undefined: it was not met in this run. */
  clockOf(node: string): PeerClock | undefined;
  /** This node was away, and must catch up before it sends anything. */
  isSilent(): boolean;
  /** Of what was acknowledged this replica may have nothing: it is new, or had left, or may have been put back to an older copy. */
  isBehind(): boolean;
  /** Whatever is said to be on all members is here. */
  isOneOfAll(): boolean;
  /** False for a leaf and a path outside its prefixes. */
  isHeldHere(path: string): boolean;
  /** The records under these prefixes, for a member to find what a leaf holds; null: this is a leaf. */
  inPathOrder(prefixes: readonly Path[]): PathOrder | null;
  /** What of the first clock is not in the second, in few bits (gone.ts); null: too much for one message, or this is a leaf. */
  packGone(seen: Clock, held: Clock): Uint8Array | null;
  /** Something happened once more; the names are listed in docs/internals/PROTOCOL.md. */
  count(name: string): void;
  log(level: (Effect & { type: 'log' })['level'], message: string, fields?: Readonly<Record<string, unknown>>): void;
}

/** `ms`, more or less by a random share of up to `spread`. */
export const jittered = (ms: number, spread: number, random: () => number): number =>
  ms * (1 - spread + 2 * spread * random());

export type { Now };
