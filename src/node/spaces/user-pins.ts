/**
 * Limits the spaces that one user keeps loaded on this member, through leaves and HTTP requests together. A token with a
 * name prefix could otherwise take all the room, and other users could open no space.
 */
import { HearsayError } from '../../../crdts/error.ts';
import { SPACES_LIMITS } from '../../spaces/contract.ts';

/** One user may use a quarter of `loadedMax`. */
const SHARE = 4;

export class UserPins {
  readonly #limit: number;
  /** The number of pins by user and space. */
  readonly #users = new Map<string, Map<string, number>>();

  constructor(loadedMax = SPACES_LIMITS.loadedMax) {
    this.#limit = Math.ceil(loadedMax / SHARE);
  }

  /** Throws `Overloaded` if the user may not pin the space now. */
  check(user: string, space: string): void {
    const [spaces, limit] = [this.#users.get(user), this.#limit];
    if (spaces === undefined || spaces.has(space) || spaces.size < limit) return;
    const text = `The token's user has ${limit} spaces open on this member, which is the limit. Close some.`;
    throw new HearsayError('Overloaded', text, { limit });
  }

  add(user: string, space: string, change: 1 | -1): void {
    const spaces = this.#users.get(user) ?? new Map<string, number>();
    const count = (spaces.get(space) ?? 0) + change;
    if (count > 0) spaces.set(space, count);
    else spaces.delete(space);
    if (spaces.size > 0) this.#users.set(user, spaces);
    else this.#users.delete(user);
  }
}
