/**
 * The state machine that replaces the cluster key while the cluster runs. It sees only the ids of keys.
 *
 * Each member has a *ring*: the keys that it accepts, of which one is *current*. A dialer must hold the listener's current
 * key. Any member can coordinate, by reading all rings and sending the next step to all:
 *
 *     [A]  ──add B──▶  [A] B  ──use B──▶  A [B]  ──retire B──▶  [B]
 *                      once all hold B ┘         once all use B ┘
 *
 * Invariant: every member holds every member's current key. Keys are totally ordered, a ring's current key only rises,
 * and `retire` drops only keys below one that all have used. A step that was right once is therefore harmless at any
 * later time. Steps may be lost, repeated or reordered, and a coordinator keeps no state. If two start at once, both keys
 * spread and the later one wins. Only if more start than a ring holds does it drop an earlier one, which another member
 * may use until the next step.
 *
 * The steps are those of Consul's keyring (install, use, remove). The order of the keys is ours.
 *
 * Members send `Ring` and `Step` to each other as JSON (src/runtime/keys/key-messages.ts), so their field names and the
 * types of steps are part of the protocol.
 */

/** Each key costs a few hashes in every failed handshake. A rotation needs two, and one more per concurrent start. */
export const RING_KEYS_MAX = 8;

export interface RankedKey {
  readonly id: string;
  /** Orders the keys: the wall-clock time of its creation. It is 0 on a member that got the key from an operator. */
  readonly rank: number;
}

export interface Ring {
  /** Lowest first. */
  readonly keys: readonly RankedKey[];
  readonly current: string;
}

export interface Step {
  readonly type: 'add' | 'use' | 'retire';
  readonly key: RankedKey;
}

/** `single`: all have one and the same key. `spreading`: some do not use the newest. `switched`: old keys remain. */
export type Phase = 'single' | 'spreading' | 'switched';

const compare = (a: RankedKey, b: RankedKey): number => a.rank - b.rank || Number(a.id > b.id) - Number(a.id < b.id);

export const ringOf = (id: string): Ring => ({ keys: [{ id, rank: 0 }], current: id });

/** Whether the ring holds this key below its current one. */
export function isOld({ keys, current }: Ring, id: string): boolean {
  const at = keys.findIndex((key) => key.id === id);
  return at >= 0 && at < keys.findIndex((key) => key.id === current);
}

/** Returns the same object if the step changes nothing. */
export function applyStep(ring: Ring, { type, key }: Step): Ring {
  const held = ring.keys.find(({ id }) => id === key.id);
  const current = ring.keys.find(({ id }) => id === ring.current) as RankedKey;
  if (type === 'add') {
    if ((held !== undefined && held.rank >= key.rank) || compare(key, current) <= 0) return ring;
    const keys = [...ring.keys.filter((each) => each !== held), key].toSorted(compare);
    if (keys.length <= RING_KEYS_MAX) return { ...ring, keys };
    // The newest key must fit, or the rotation could never finish. The lowest key stays too, because the devices'
    // tokens were made with it.
    const spare = keys.find((each, at) => at > 0 && each !== current);
    return spare === key ? ring : { ...ring, keys: keys.filter((each) => each !== spare) };
  }
  if (held === undefined) return ring;
  if (type === 'use') return compare(held, current) > 0 ? { ...ring, current: held.id } : ring;
  if (compare(held, current) > 0 || ring.keys[0] === held) return ring;
  return { ...ring, keys: ring.keys.filter((each) => compare(each, held) >= 0) };
}

/** `rings` must not be empty. */
export const newestOf = (rings: readonly Ring[]): RankedKey =>
  rings.flatMap(({ keys }) => keys).reduce((a, b) => (compare(a, b) < 0 ? b : a));

export function phaseOf(rings: readonly Ring[]): Phase {
  const { id } = newestOf(rings);
  if (rings.some(({ current }) => current !== id)) return 'spreading';
  return rings.some(({ keys }) => keys.length > 1) ? 'switched' : 'single';
}

/** The step that starts a rotation. The key ranks above all that are known, whatever the clock says. */
export const firstStep = (rings: readonly Ring[], id: string, wallMs: number): Step => ({
  type: 'add',
  key: { id, rank: Math.max(Math.floor(wallMs), newestOf(rings).rank + 1) },
});

/**
 * Returns the step that brings the rings closer to one key, or undefined if there is none. `isComplete` says that every
 * member's ring is among them.
 */
export function nextStep(rings: readonly Ring[], isComplete: boolean): Step | undefined {
  const phase = phaseOf(rings);
  if (phase === 'single') return undefined;
  const key = newestOf(rings);
  if (!rings.every(({ keys }) => keys.some((each) => compare(each, key) === 0))) return { type: 'add', key };
  return isComplete ? { type: phase === 'spreading' ? 'use' : 'retire', key } : undefined;
}
