/**
 * Decides when a member's copy of a space may be opened. Reads are synchronous, so a copy that has yet to arrive would
 * look like an empty space, and "create it unless it exists" would overwrite data.
 *
 *     a serving holder         waits only for the connected holders with which it has not compared the space
 *     a guest or a newcomer    also needs the data of at least one serving holder
 *
 * A holder that is connected but does not answer is given `PATIENCE_MS`, once. One that is off is not waited for. An
 * opening fails only if no holder has supplied the space, or if the first transfer stalls.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { HolderContact } from '../../core/spaces/contract.ts';
import type { Node } from '../node/node.ts';

/** Long enough for a peer to load the space and answer over a WAN. */
const PATIENCE_MS = 2_000;

export interface ArrivalParts {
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
  #waitingSinceMs: number | undefined;

  constructor(parts: ArrivalParts) {
    this.#parts = parts;
    this.#isMissing = parts.node.subject().engine.clock.isEmpty;
  }

  /** It grows while data arrives. */
  get progress(): number {
    return this.#parts.node.measures().eventsReceived;
  }

  /** Whether the copy may be read now. With `isLate`, the caller cannot wait any longer. */
  check(isLate = false): boolean {
    const { node, isDialling } = this.#parts;
    const [holders, isServing] = [this.#parts.holders(), this.#parts.isServing()];
    if (!isServing && !holders.some(hasSupplied)) return false;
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

export const notArrived = (space: string): HearsayError =>
  new HearsayError(
    'SpaceUnavailable',
    `This member has no complete copy of the space ${JSON.stringify(space)}, and no holder has sent it in time. Retry when a holder is back, or open it with sloppy: true to write without reading.`,
    { space },
  );
