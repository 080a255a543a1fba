/**
 * Shares the room for open spaces among users (cluster/fair-share.ts), through leaves and HTTP requests together.
 *
 * A space takes its room once, however many users have it open. It counts against the user who has had it open longest.
 * When that user closes it, or loses it to a user below the fair share, it counts against the next one.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Claim, FairShare, PROGRAM_USER } from '../../core/cluster/fair-share.ts';
import { SPACES_LIMITS } from '../../core/spaces/contract.ts';

/** The user for whom a space is opened. */
export interface SpaceUser {
  /** From `userOf` (cluster/fair-share.ts). */
  readonly user: string;
  /** Called if a user below the fair share needs the room. It must cause the space to be released. */
  readonly revoke: (reason: Error) => void;
}

interface Use {
  readonly revoke: SpaceUser['revoke'] | undefined;
}

interface OpenSpace {
  /** By user, oldest first. */
  readonly uses: Map<string, Set<Use>>;
  /** The claim of the first user. */
  claim: Claim;
}

export class OpenSpaces {
  readonly #room: FairShare;
  readonly #spaces = new Map<string, OpenSpace>();

  constructor(loadedMax = SPACES_LIMITS.loadedMax) {
    this.#room = new FairShare(loadedMax);
  }

  names(): Iterable<string> {
    return this.#spaces.keys();
  }

  /** Returns the function that ends this use of the space. It is idempotent. Throws `Overloaded`. */
  enter(name: string, { user, revoke }: { user: string } & Partial<SpaceUser> = { user: PROGRAM_USER }): () => void {
    const isNew = !this.#spaces.has(name);
    const space = isNew ? this.#open(name, user) : (this.#spaces.get(name) as OpenSpace);
    const use: Use = { revoke };
    const uses = space.uses.get(user) ?? new Set<Use>();
    space.uses.set(user, uses.add(use));
    if (isNew) this.#room.trim();
    return () => {
      if (uses.delete(use) && uses.size === 0) this.#leave(name, user);
    };
  }

  #open(name: string, user: string): OpenSpace {
    if (!this.#room.admits(user, 1)) throw this.#overloaded();
    const space: OpenSpace = { uses: new Map(), claim: this.#count(name, user) };
    this.#spaces.set(name, space);
    return space;
  }

  #count(name: string, user: string): Claim {
    const claim = this.#room.claim(user, user === PROGRAM_USER ? undefined : () => this.#revoke(name, user));
    claim.add();
    return claim;
  }

  #revoke(name: string, user: string): void {
    const uses = this.#spaces.get(name)?.uses.get(user) as Set<Use>;
    const ended = [...uses];
    uses.clear();
    this.#leave(name, user);
    for (const { revoke } of ended) revoke?.(this.#overloaded());
  }

  #leave(name: string, user: string): void {
    const space = this.#spaces.get(name) as OpenSpace;
    const [first] = space.uses.keys();
    space.uses.delete(user);
    if (first !== user) return;
    space.claim.release();
    const [next] = space.uses.keys();
    if (next === undefined) return void this.#spaces.delete(name);
    space.claim = this.#count(name, next);
  }

  #overloaded(): HearsayError {
    const { limit } = this.#room;
    const text = `${limit} spaces are in use on this member. Close some, or raise the limit.`;
    return new HearsayError('Overloaded', text, { limit });
  }
}
