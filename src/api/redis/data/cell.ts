/**
 * A *cell* is what Redis calls a string: the value of a key, or of a field of a hash. It is the register and the counter at one place.
 * `SET` writes the register and resets the counter, `INCR` adds to the counter, and the value is their sum:
 *
 *     A: SET n 5     B: SET n 5        the register is 5                          5
 *     A: INCR n      B: INCR n         the counter is 2                           7
 *     A: SET n 0     B: INCR n         the reset has not seen B's increment       1
 *     A: SET n tea   B: INCR n         the register is no integer, and wins       tea
 */
import { Place } from '../../../../crdts/handles/handles.ts';
import { type Host, readRecord, removalsUnder } from '../../../../crdts/handles/host.ts';
import { type Path, typed } from '../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { addToCounter, counterValue, isCounterPresent } from '../../../../crdts/types/counter.ts';
import { additionsOf } from '../../../../crdts/types/counter-additions.ts';
import { registerValue, setRegister } from '../../../../crdts/types/register.ts';
import { type Bytes, RedisError } from '../replies.ts';
import { bytesOf, integerIn, isInt64, valueOf } from './values.ts';

export class Cell {
  readonly #host: Host<void>;
  readonly #prefix: Path;

  /** `prefix` is that of a key or field. */
  constructor(host: Host<void>, prefix: Path) {
    this.#host = host;
    this.#prefix = prefix;
  }

  /** Returns null if the place has neither a register nor a counter. */
  get(): Bytes | null {
    const value = readRecord(this.#host, typed(this.#prefix, 'register'), registerValue);
    const bytes = value === undefined ? null : bytesOf(value);
    const base = bytes === null ? 0n : integerIn(bytes);
    if (base === undefined) return bytes;
    return readRecord(this.#host, typed(this.#prefix, 'counter'), (entries) =>
      isCounterPresent(entries) ? String(base + counterValue(entries)) : bytes,
    );
  }

  /** Like `get`, but any other type at the place reads as its JSON. */
  getAny(): Bytes | null {
    const bytes = this.get();
    if (bytes !== null) return bytes;
    const [thing] = new Place(this.#host, this.#prefix).things();
    return thing === undefined ? null : bytesOf(thing.value());
  }

  get exists(): boolean {
    return new Place(this.#host, this.#prefix).has();
  }

  /** Returns the edits that remove every type at the place. */
  removals(): Edit[] {
    return removalsUnder(this.#host, this.#prefix);
  }

  /** Returns the edits that replace every type at the place. The caller may know that there is nothing to remove. */
  replacement(bytes: Bytes, removals = this.removals()): Edit[] {
    const register = typed(this.#prefix, 'register');
    return [...removals.filter(({ path }) => path !== register), setRegister(register, valueOf(bytes), 0)];
  }

  /** `current` is the cell's value. Returns the new one. */
  add(current: bigint, amount: bigint): bigint {
    if (!isInt64(current + amount)) throw new RedisError('ERR increment or decrement would overflow');
    const counter = typed(this.#prefix, 'counter');
    this.#host.write(additionsOf(amount).map((part) => addToCounter(counter, part)));
    return current + amount;
  }
}
