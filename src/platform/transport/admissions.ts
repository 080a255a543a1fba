/**
 * A queue that spreads the work for new connections over turns of the event loop.
 *
 * Node reads every socket that has input before it runs a timer. After a restart, thousands of leaves send their upgrade
 * requests at once, and then their first messages. Handling either in one turn would block the node for seconds, so that
 * it answers no request and its peers suspect it.
 *
 * Later messages do not wait here, so an established link, such as one to a member, never queues behind the crowd. The
 * input of a waiting socket stays in its own bounded buffer. The caller limits the number of sockets.
 */
import type { Duplex } from 'node:stream';

/** An upgrade or an unencrypted first message takes about 0.3 ms. Fewer per turn make the crowd wait longer. */
const ADMISSIONS_A_TURN = 32;

export class Admissions {
  /** In the order of arrival. Each socket has the function that ends its wait. */
  readonly #waiting = new Map<Duplex, () => void>();
  #left = ADMISSIONS_A_TURN;

  /** The number of sockets that wait. */
  get size(): number {
    return this.#waiting.size;
  }

  /** Calls `admit` now or in a later turn, unless the socket closes first. */
  add(socket: Duplex, admit: () => void): void {
    const drop = (): void => void this.#waiting.delete(socket);
    // A socket that fails without a listener would end the process.
    socket.on('error', drop).on('close', drop);
    this.#waiting.set(socket, () => {
      drop();
      socket.off('error', drop).off('close', drop);
      admit();
    });
    this.#admit();
  }

  /** Holds back the `data` events of a socket until it has input and its turn has come. */
  holdInput(socket: Duplex): void {
    // A stream does not flow while it has a `readable` listener.
    const arrived = (): void => {
      if (!this.#waiting.has(socket)) this.add(socket, () => socket.off('readable', arrived));
    };
    socket.on('readable', arrived);
  }

  /** Destroys the sockets that wait. */
  close(): void {
    for (const socket of this.#waiting.keys()) socket.destroy();
    this.#waiting.clear();
  }

  #admit(): void {
    for (const admit of this.#waiting.values()) {
      if (this.#left === 0) return;
      if (this.#left-- === ADMISSIONS_A_TURN) setImmediate(() => this.#nextTurn());
      admit();
    }
  }

  #nextTurn(): void {
    this.#left = ADMISSIONS_A_TURN;
    this.#admit();
  }
}
