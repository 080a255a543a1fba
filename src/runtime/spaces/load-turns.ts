/**
 * A queue that spreads the loads of spaces over turns of the event loop, and takes users in rotation.
 *
 * A load costs some milliseconds, with the channels that it opens. Node accepts only one connection per turn, so even
 * one load in every turn lets the port's backlog fill, and new clients cannot connect. Loads therefore pause while
 * connections arrive. The crowd then waits here, where another user can pass it.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { Waiters, type WaitOptions } from '../../platform/system/waiters.ts';

export const LOADS_PER_TURN = 4;
/** Connections that keep arriving delay the next loads by at most this many turns. */
export const PAUSED_TURNS_MAX = 64;
/** Node reports here each connection that a server of this process accepts. */
const ACCEPTED = 'net.server.socket';

interface Wait {
  readonly user: string;
  readonly space: string;
}

export class LoadTurns {
  readonly #waiters = new Waiters<Wait>((wait) => this.#remove(wait));
  /** The user who is served next comes first. Each user's waits are in the order of arrival. */
  readonly #byUser = new Map<string, Set<Wait>>();
  readonly #bySpace = new Map<string, Set<Wait>>();
  #isRunning = false;
  #hasAccepted = false;
  #pausedTurns = 0;
  readonly #accepted = (): void => void (this.#hasAccepted = true);

  /** Resolves when the caller may load the space. Rejects with the signal's reason, or with `Overloaded` on timeout. */
  async wait(user: string, space: string, options: WaitOptions = {}): Promise<void> {
    const wait: Wait = { user, space };
    const turn = this.#waiters.wait(wait, options, () => {
      this.#remove(wait);
      return new HearsayError('Overloaded', 'Too many spaces are waiting to be loaded on this member. Retry later.');
    });
    this.#byUser.set(user, (this.#byUser.get(user) ?? new Set<Wait>()).add(wait));
    this.#bySpace.set(space, (this.#bySpace.get(space) ?? new Set<Wait>()).add(wait));
    if (!this.#isRunning) this.#start();
    await turn;
  }

  #start(): void {
    this.#isRunning = true;
    // It takes a whole turn to see whether connections are arriving.
    this.#hasAccepted = true;
    subscribe(ACCEPTED, this.#accepted);
    setImmediate(() => this.#turn());
  }

  #turn(): void {
    if (this.#hasAccepted && this.#pausedTurns < PAUSED_TURNS_MAX) this.#pausedTurns++;
    else {
      this.#pausedTurns = 0;
      for (let count = 0; count < LOADS_PER_TURN; count++) this.#serveNextUser();
    }
    this.#hasAccepted = false;
    this.#isRunning = this.#byUser.size > 0;
    if (this.#isRunning) setImmediate(() => this.#turn());
    else unsubscribe(ACCEPTED, this.#accepted);
  }

  #serveNextUser(): void {
    const [waits] = this.#byUser.values();
    if (waits === undefined) return;
    const { user, space } = waits.values().next().value as Wait;
    this.#byUser.delete(user);
    this.#byUser.set(user, waits);
    // One load serves everyone who waits for the space.
    for (const wait of this.#bySpace.get(space) as Set<Wait>) {
      this.#remove(wait);
      this.#waiters.resolve(wait);
    }
  }

  #remove(wait: Wait): void {
    removeFrom(this.#byUser, wait.user, wait);
    removeFrom(this.#bySpace, wait.space, wait);
  }
}

function removeFrom(groups: Map<string, Set<Wait>>, key: string, wait: Wait): void {
  const waits = groups.get(key);
  if (waits?.delete(wait) === true && waits.size === 0) groups.delete(key);
}
