/**
 * A reference model of the types. It computes what a replica must read from the operations that it has seen and their
 * causal order, without dots, clocks or joins.
 *
 * An operation *replaces* another if its replica had seen that one (its `past`). The operations at a path that are not
 * replaced are the *survivors*, and each type defines their meaning. The model is deliberately slow and obvious.
 */
import type { Value } from '../../../crdts/encoding/value.ts';

export type Leaf = 'register' | 'counter' | 'flag' | 'flag-disable-wins' | 'set' | 'set-remove-wins';

export type Act =
  | { readonly type: 'set'; readonly value: Value }
  | { readonly type: 'add'; readonly amount: number }
  | { readonly type: 'on' }
  /** A live "off", which only the kinds where off wins have. */
  | { readonly type: 'off' }
  /** Removes the observed values: the delete of a register, the off of an on-wins type, or the reset of a counter. */
  | { readonly type: 'remove' };

export interface Operation {
  readonly id: number;
  /** The name of the record, whatever the test calls it. */
  readonly at: string;
  readonly leaf: Leaf;
  readonly act: Act;
  readonly past: ReadonlySet<number>;
  readonly time: number;
  /** The replica that made the operation, which breaks ties between equal times. */
  readonly replica: number;
  /** Wall time in ms, 0 = never. */
  readonly expires: number;
}

export class World {
  readonly operations: Operation[] = [];
  readonly #byRecord = new Map<string, Operation[]>();

  happen(operation: Omit<Operation, 'id'>): number {
    const happened = { ...operation, id: this.operations.length };
    this.operations.push(happened);
    this.#byRecord.set(operation.at, [...(this.#byRecord.get(operation.at) ?? []), happened]);
    return happened.id;
  }

  /**
   * The operations at `at` that survive for a replica that has seen `seen`: those that are neither replaced nor
   * removals.
   */
  survivors(at: string, seen: ReadonlySet<number>): Operation[] {
    const here = (this.#byRecord.get(at) ?? []).filter(({ id }) => seen.has(id));
    const isReplaced = (old: Operation): boolean =>
      here.some(({ act, past }) => past.has(old.id) && (old.act.type !== 'add' || act.type === 'remove'));
    return here.filter((operation) => operation.act.type !== 'remove' && !isReplaced(operation));
  }

  /** The survivors, or none of them once the record has expired: at the end of the longest time to live. */
  #unexpired(at: string, seen: ReadonlySet<number>, nowMs: number): Operation[] {
    const survivors = this.survivors(at, seen);
    const hasEnd = survivors.every(({ expires }) => expires !== 0);
    return hasEnd && survivors.every(({ expires }) => expires <= nowMs) ? [] : survivors;
  }

  /** Every concurrent value of a register, the winner first. */
  conflicts(at: string, seen: ReadonlySet<number>, nowMs: number): Operation[] {
    return this.#unexpired(at, seen, nowMs).sort((a, b) => b.time - a.time);
  }

  sum(at: string, seen: ReadonlySet<number>): bigint {
    return this.survivors(at, seen).reduce((sum, { act }) => sum + (act.type === 'add' ? BigInt(act.amount) : 0n), 0n);
  }

  isOn(at: string, seen: ReadonlySet<number>, nowMs: number): boolean {
    const left = this.#unexpired(at, seen, nowMs);
    return left.length > 0 && left.every(({ act }) => act.type === 'on');
  }

  /** Whether it counts as present for `has`, `keys` and the enclosing map. */
  isPresent(at: string, leaf: Leaf, seen: ReadonlySet<number>, nowMs: number): boolean {
    switch (leaf) {
      case 'register':
        return this.conflicts(at, seen, nowMs).length > 0;
      case 'counter':
        return this.survivors(at, seen).length > 0;
      case 'flag':
      case 'flag-disable-wins':
      case 'set':
      case 'set-remove-wins':
        return this.isOn(at, seen, nowMs);
    }
  }
}
