/** How the contract declares a feature: what it must do, and the places where it does not work. */
import type { Local, Opened, Place } from './places.ts';

export type Scene = Opened & {
  /** A prefix that no other test uses. */
  readonly p: string;
  /** Where the feature's calls go. Calls that a client lacks fail there, as they would for an app. */
  readonly here: Local;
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
