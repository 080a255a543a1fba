/**
 * Decides when a member's copy of a space may be read. Reads are synchronous, so a copy that has yet to arrive would
 * look like an empty space, and "create it unless it exists" would overwrite data.
 *
 *     a serving holder         waits only for the connected holders with which it has not compared the space
 *     a guest or a newcomer    also needs the data of at least one serving holder
 *
 * A holder that is connected but does not answer is given `PATIENCE_MS`, once. One that is off is not waited for.
 *
 * Absent holders never keep a space from opening, because a write that reads nothing is safe without them. Reads throw
 * instead, until a holder has supplied the copy. From then on it is at worst behind, and stays readable.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { HolderContact } from '../../core/spaces/contract.ts';
import type { Node } from '../node/node.ts';

/** Long enough for a peer to load the space and answer over a WAN. */
const PATIENCE_MS = 2_000;

export interface ArrivalParts {
  readonly name: string;
  /** The node of the copy. */
  readonly node: Node;
  readonly holders: () => readonly HolderContact[];
  readonly isServing: () => boolean;
  /** Whether this member has just started, and has yet to find out if that one is on. */
  readonly isDialling: (node: string) => boolean;
}

export class Arrival {
  readonly #parts: ArrivalParts;
  /** The copy was empty when it was loaded, and has not been found complete since. */
  #isMissing: boolean;
  #isReadable = false;
  #waitingSinceMs: number | undefined;
  readonly #loadedMs = performance.now();

  constructor(parts: ArrivalParts) {
    this.#parts = parts;
    this.#isMissing = parts.node.subject().engine.clock.isEmpty;
  }

  /** It grows while data arrives. */
  get progress(): number {
    return this.#parts.node.measures().eventsReceived;
  }

  /** Whether an opening has nothing more to wait for: the data is here, or no holder has connected to send it. */
  get isOver(): boolean {
    if (this.#check(false)) return true;
    if (performance.now() - this.#loadedMs < PATIENCE_MS) return false;
    const holders = this.#parts.holders();
    return holders.length > 0 && holders.every(({ state }) => state === 'absent');
  }

  /** Whether reads may go ahead, even if a connected holder has yet to answer. */
  get isReadable(): boolean {
    return this.#isReadable || this.#check(true);
  }

  /** Throws `SpaceUnavailable` unless `isReadable`. */
  readonly checkReadable = (): void => {
    if (this.isReadable) return;
    const space = this.#parts.name;
    const text = `This member cannot read the space ${JSON.stringify(space)}, because no holder has sent it yet. Retry when a holder is back, or open it with sloppy: true to read what is here.`;
    throw new HearsayError('SpaceUnavailable', text, { space });
  };

  #check(isLate: boolean): boolean {
    const hasArrived = this.#hasArrived(isLate);
    this.#isReadable ||= hasArrived;
    return hasArrived;
  }

  #hasArrived(isLate: boolean): boolean {
    const { node, isDialling } = this.#parts;
    const [holders, isServing] = [this.#parts.holders(), this.#parts.isServing()];
    if (!this.#isReadable && !isServing && !holders.some(hasSupplied)) return false;
    const isAwaited = ({ node: id, state }: HolderContact): boolean =>
      state === 'connected' || (state === 'absent' && this.#isMissing && isDialling(id));
    if (holders.some(isAwaited)) {
      this.#waitingSinceMs ??= performance.now();
      if (!isLate && performance.now() - this.#waitingSinceMs < PATIENCE_MS) return false;
      if (!this.#isMissing) return true;
      const isSending = ({ node: id, state }: HolderContact): boolean =>
        state === 'connected' && node.status().links.some((link) => link.node === id && link.eventsToReceive > 0);
      return !holders.some(isSending);
    }
    this.#waitingSinceMs = undefined;
    this.#isMissing = false;
    return true;
  }
}

/** A newcomer keeps what it has fetched from a holder that has gone since. */
const hasSupplied = ({ state, heardMs }: HolderContact): boolean => state === 'compared' || heardMs !== null;
