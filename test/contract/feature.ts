/** How the contract declares a feature: what it must do, and the places where it does not work. */
import { expect } from 'vitest';
import { refusedWrites } from '../../src/app/accounts/index.ts';
import type { Store } from '../../src/index.ts';
import { eventually } from '../support/eventually.ts';
import type { Local, Opened, Place, Rights } from './places.ts';

export type Scene = Opened & {
  readonly place: Place;
  /** A prefix that no other test uses. */
  readonly p: string;
  /** The same space on another member, which holds it. */
  readonly witness: Local;
  /** The same space on the second member that holds it. */
  readonly holder: Local;
  /** The store of that member. */
  readonly holderStore: Store;
  /** Opens the place once more, for a user with these rights. */
  readonly openWith: (rights: Rights) => Promise<Opened>;
};

/** An empty cell of the table. */
export interface Gap {
  readonly where: (place: Place) => boolean;
  /** The manual's note. */
  readonly reason: string;
  /** The code of the error with which the feature's check fails there, or a check of what happens instead. */
  readonly instead: string | ((scene: Scene) => Promise<void>);
}

export interface Feature {
  /** The row's title, in Markdown. */
  readonly name: string;
  readonly gaps?: readonly Gap[];
  check(this: void, scene: Scene): Promise<void>;
}

export const gapOf = ({ gaps }: Feature, place: Place): Gap | undefined => gaps?.find(({ where }) => where(place));

export const NEEDS_REPLICA: Gap = {
  where: ({ kind }) => kind === 'client',
  reason: 'It needs a local copy of the data, and a client has none. Open a leaf.',
  instead: 'InvalidOption',
};

export const TRUSTED: Gap = {
  where: ({ kind }) => kind === 'member',
  reason: "A member's own program has no token, and rules do not check it. Its writes succeed.",
  async instead({ here, witness, p }) {
    await here.register(`${p}locked`).set('bad');
    await eventually(() => expect(witness.register(`${p}locked`).get()).toBe('bad'));
    expect(refusedWrites(here).get()).toEqual([]);
  },
};

/** A client's reads are asynchronous, and a store's are not. */
export const awaited = (...reads: readonly unknown[]): Promise<unknown[]> => Promise.all(reads);

/** Waits until this place and the witness both read `expected`. */
export async function bothRead(
  scene: Pick<Scene, 'here' | 'witness'>,
  read: (space: Local) => unknown,
  expected: unknown,
): Promise<void> {
  for (const space of [scene.here, scene.witness])
    await eventually(async () => expect(await read(space)).toEqual(expected));
}

/** Waits for the refusal of `key`, and dismisses it. */
export async function refusalOf(here: Local, key: string): Promise<unknown> {
  const refused = refusedWrites(here);
  const stop = refused.subscribe(() => {});
  const find = () => refused.get().filter((each) => each.key === key);
  await eventually(() => expect(find()).not.toEqual([]));
  const found = find();
  for (const { id } of found) await refused.dismiss(id);
  await eventually(() => expect(find()).toEqual([]));
  stop();
  return found[0];
}

export async function all<Item>(items: Iterable<Item> | AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

/** Resolves with the error's code, whether `action` throws or rejects. */
export async function failureOf(action: () => unknown): Promise<unknown> {
  try {
    await action();
  } catch (error) {
    return (error as { code?: unknown }).code ?? error;
  }
  return 'no error';
}
