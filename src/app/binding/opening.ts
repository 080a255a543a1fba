/** The opening of a store or space as a live value, for the providers of Vue and Svelte. opener.ts has the order of closing. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { type Closable, Opener, type Outcome } from './opener.ts';

/**
 * A function is called once the provider has mounted, and never on a server. The provider closes that store when it unmounts.
 * A store, or a promise of one, belongs to the caller, who closes it.
 */
export type StoreSource = Store | PromiseLike<Store> | (() => PromiseLike<Store>);

/** Undefined until it has opened or failed. It opens with its first subscriber, and closes after its last. */
export type Opening<Opened> = Live<Outcome<Opened> | undefined>;

/** Throws `InvalidOption`. */
export function storeOpening(source: StoreSource): Opening<Store> {
  if (typeof source === 'function') return owned(new Opener('store'), source, nextTask);
  if (typeof source !== 'object' || source === null)
    throw new HearsayError(
      'InvalidOption',
      'A provider needs a store, a promise of one, or a function that opens one.',
    );
  return 'then' in source ? awaiting(() => [source, () => {}]) : settled(source);
}

export const spaceOpening = (store: Store, name: string): Opening<Space> =>
  owned(
    new Opener('space'),
    () => store.space(name),
    () => Promise.resolve(),
  );

/** Returns undefined while it is opening. Throws the error with which it has failed. */
export function openedIn<Opened>(outcome: Outcome<Opened> | undefined): Opened | undefined {
  if (outcome !== undefined && 'error' in outcome) throw outcome.error;
  return outcome?.opened;
}

function settled<Opened>(opened: Opened): Opening<Opened> {
  const outcome = { opened };
  return new LiveValue(
    () => outcome,
    () => () => {},
  );
}

/** A store must wait for the one that it replaces, and Svelte releases that one a few microtasks after it has mounted the new. */
const nextTask = (): Promise<void> => new Promise((resolve) => setTimeout(resolve));

function owned<Opened extends Closable>(
  opener: Opener<Opened>,
  open: () => PromiseLike<Opened>,
  wait: () => Promise<void>,
): Opening<Opened> {
  return awaiting(() => {
    const release = opener.hold();
    let isHeld = true;
    const opening = wait().then(() => (isHeld ? opener.open(open) : undefined));
    // It resolves with undefined only after the release.
    return [opening as Promise<Opened>, () => ((isHeld = false), release())];
  });
}

function awaiting<Opened>(start: () => [opening: PromiseLike<Opened>, release: () => void]): Opening<Opened> {
  let outcome: Outcome<Opened> | undefined;
  return new LiveValue(
    () => outcome,
    (wake) => {
      const [opening, release] = start();
      let isOver = false;
      const settle = (next: Outcome<Opened>): void => {
        if (isOver) return;
        outcome = next;
        wake();
      };
      opening.then(
        (opened) => settle({ opened }),
        (error: unknown) => settle({ error }),
      );
      return () => {
        isOver = true;
        outcome = undefined;
        release();
      };
    },
  );
}
