/**
 * Asks a member which spaces of the device are lost or deleted. A closed space has no connection that would tell it. The
 * answer is only a hint: the space is then loaded, and learns its fate like an open one.
 *
 * After a `reauthorize`, the member has the device ask again, but only if it has answered about the named space. So the
 * device also asks about each space that it adds.
 *
 * If the user may read only part of a space, the answer does not say whether that part has shrunk. Such a space is loaded
 * after a `reauthorize`, and after each new connection, which may have missed one. The regular question leaves it alone.
 *
 * A space is *lost* if the user may no longer read it. To *suspect* a space is to have it loaded so that it finds out.
 * A *doubt* is the member's signal to ask again. src/core/protocol/lost-spaces.ts has the messages.
 */
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { SharedNetwork } from '../../../runtime/spaces/leaves/shared-network.ts';

/** The pause after an answer, after a failure, and before news is acted on. Each new connection and token also asks. */
const PAUSE_MS = { answered: 5 * 60_000, failed: 30_000, news: 250 } as const;

export interface Suspects {
  heldNames(): string[];
  suspect(names: Iterable<string>): void;
}

export interface LossWatch {
  added(name: string): void;
  stop(): void;
}

export function watchLosses(
  network: Pick<SharedNetwork, 'onLinked' | 'onDoubt' | 'lostSpaces'>,
  spaces: Suspects,
): LossWatch {
  const added = new Set<string>();
  let timer: Timer | undefined;
  let addedTimer: Timer | undefined;
  let stopWaiting: (() => void) | undefined;
  let isStopped = false;
  let isDoubted = false;

  const later = (work: () => unknown, ms: number): Timer | undefined =>
    isStopped ? undefined : idle(setTimeout(work, ms));
  const askAllIn = (pause: keyof typeof PAUSE_MS): void => {
    clearTimeout(timer);
    timer = later(() => askAll(pause === 'answered'), PAUSE_MS[pause]);
  };
  const doubted = (): void => {
    stopWaiting = undefined;
    isDoubted = true;
    askAllIn('news');
  };
  /** The wait begins before the question, so that no `reauthorize` falls between them. Resolves with whether it was answered. */
  const ask = async (names: readonly string[], isRegular = false): Promise<boolean> => {
    if (names.length > 0) stopWaiting ??= network.onDoubt(doubted);
    const losses = await network.lostSpaces(names).catch(() => undefined);
    if (losses === undefined) return false;
    spaces.suspect([...losses.keys()].filter((name) => losses.get(name) !== 'Partial' || !isRegular));
    return true;
  };
  const askAll = async (isRegular = false): Promise<void> => {
    clearTimeout(timer);
    stopWaiting?.();
    stopWaiting = undefined;
    isDoubted = false;
    const isAnswered = await ask(spaces.heldNames(), isRegular);
    if (!isDoubted) askAllIn(isAnswered ? 'answered' : 'failed');
  };
  const askAdded = (): void => {
    void ask([...added]);
    added.clear();
  };

  const stopListening = network.onLinked(() => void askAll());
  return {
    added: (name) => {
      if (added.size === 0) addedTimer = later(askAdded, PAUSE_MS.news);
      added.add(name);
    },
    stop: () => {
      isStopped = true;
      for (const each of [timer, addedTimer]) clearTimeout(each);
      stopListening();
      stopWaiting?.();
    },
  };
}
