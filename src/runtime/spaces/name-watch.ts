/** The watches of `store.spaces.watch`. Each reports the names of the spaces that have changed since its reader last asked. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { SpaceChange } from './operator.ts';

/** The names that wait for one reader. Beyond it, the watch fails. Each takes up to 500 bytes. */
const NAMES_MAX = 100_000;

type Result = IteratorResult<SpaceChange, undefined>;

export class NameWatch implements AsyncIterableIterator<SpaceChange> {
  readonly #isWanted: (name: string) => boolean;
  readonly #ended: () => void;
  /** Whether each space is deleted, oldest change first. */
  readonly #changes = new Map<string, boolean>();
  #readers: (() => void)[] = [];
  #state: 'open' | 'ended' | HearsayError = 'open';

  constructor(isWanted: (name: string) => boolean, ended: () => void) {
    this.#isWanted = isWanted;
    this.#ended = ended;
  }

  changed(name: string, isDeleted: boolean): void {
    if (!this.#isWanted(name)) return;
    if (this.#changes.set(name, isDeleted).size <= NAMES_MAX) return this.#wake();
    const text = `More than ${NAMES_MAX} spaces changed while the watch was not read. List the spaces and watch again.`;
    this.end(new HearsayError('Overloaded', text, { limit: NAMES_MAX }));
  }

  /** The next read throws `error`, if there is one. */
  end(error?: HearsayError): void {
    if (this.#state !== 'open') return;
    this.#state = error ?? 'ended';
    this.#changes.clear();
    this.#ended();
    this.#wake();
  }

  #wake(): void {
    for (const wake of this.#readers.splice(0)) wake();
  }

  async next(): Promise<Result> {
    while (this.#state === 'open') {
      for (const [name, isDeleted] of this.#changes) {
        this.#changes.delete(name);
        return { done: false, value: { name, isDeleted } };
      }
      await new Promise<void>((resolve) => this.#readers.push(resolve));
    }
    const state = this.#state;
    this.#state = 'ended';
    if (state !== 'ended') throw state;
    return { done: true, value: undefined };
  }

  async return(): Promise<Result> {
    this.end();
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}
