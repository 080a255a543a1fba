/**
 * Finds the spaces that were written without the device's list, whose tally is therefore missing or too low:
 *
 * - A tab has closed, and left writes in `localStorage` (rescue.ts).
 * - `open({ space })` has made the database, in any release, or has written to it (written-mark.ts).
 *
 * The *list* is the device's durable list of its spaces. A space's *tally* in it counts the user's work that is on no
 * member (device-spaces.ts).
 */
import { storedKeys } from '../storage/rescue.ts';
import { nameInSpace, spacesAmong } from './space-names.ts';
import { setOwner } from './space-owner.ts';
import type { SpacesHome } from './spaces-of-tab.ts';
import { readStored, storedSpaces } from '../storage/stored.ts';
import { writtenKeyOf } from './written-mark.ts';

export class OutsideWrites {
  readonly #name: string;
  readonly #home: SpacesHome;
  /** The databases that were found to belong to another user. Each is read once. */
  readonly #owners = new Map<string, string>();

  /** `name` is that of the store. */
  constructor(name: string, home: SpacesHome) {
    this.#name = name;
    this.#home = home;
  }

  /** The spaces that have left writes or a mark. It opens no database. */
  marked(): string[] {
    return spacesAmong(this.#name, storedKeys());
  }

  /** Call when the space has been loaded. */
  unmark(space: string): void {
    const key = writtenKeyOf(nameInSpace(this.#name, space));
    if (storedKeys().includes(key)) localStorage.removeItem(key);
  }

  /** Returns the `listed` spaces that are marked, and the user's spaces that are not listed. */
  async find(listed: () => readonly string[]): Promise<string[]> {
    const own: string[] = [];
    const stored = await storedSpaces(this.#name);
    const known = new Set(listed());
    for (const space of stored) if (!known.has(space) && (await this.#isOwn(space))) own.push(space);
    return [...own, ...this.marked().filter((space) => known.has(space))];
  }

  async #isOwn(space: string): Promise<boolean> {
    const owner = this.#owners.get(space) ?? (await readStored(nameInSpace(this.#name, space))).user;
    if (owner === undefined || owner === (await this.user())) return true;
    this.#owners.set(space, owner);
    // An earlier release may have made the space.
    setOwner(nameInSpace(this.#name, space), owner);
    return false;
  }

  /** Returns the store's user. In a new store, that waits for the first call of the token function to end. */
  async user(): Promise<string | undefined> {
    const { signIn, space } = this.#home;
    if (signIn === undefined) return undefined;
    const isKnown = (): boolean => {
      const { user, tokenId, reason } = signIn.status;
      return (user ?? tokenId ?? reason) !== null || space.config.fetchToken === undefined || space.isOver;
    };
    while (!isKnown()) {
      let wake = (): void => {};
      const woken = new Promise<void>((resolve) => (wake = resolve));
      const stop = signIn.follow({ renewed: wake, changed: wake });
      space.emitter.on('stopped', wake);
      await woken;
      space.emitter.off('stopped', wake);
      stop();
    }
    return signIn.status.user ?? undefined;
  }
}
