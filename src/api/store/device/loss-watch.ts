/**
 * Asks a member which spaces of the device are lost or deleted. A closed space has no connection that would tell it. The
 * answer is only a hint: the space is then loaded, and learns its fate like an open one.
 *
 * After a `reauthorize`, the member has the device ask again, but only if it has answered about the named space. So the
 * device also asks about each space that it adds.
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
  const askAllIn = (ms: number): void => {
    clearTimeout(timer);
    timer = later(askAll, ms);
  };
  const doubted = (): void => {
    stopWaiting = undefined;
    isDoubted = true;
    askAllIn(PAUSE_MS.news);
  };
  /** The wait begins before the question, so that no `reauthorize` falls between them. Resolves with whether it was answered. */
  const ask = (names: readonly string[]): Promise<boolean> => {
    if (names.length > 0) stopWaiting ??= network.onDoubt(doubted);
    return network.lostSpaces(names).then(
      (losses) => (spaces.suspect(losses.keys()), true),
      () => false,
    );
  };
  const askAll = async (): Promise<void> => {
    clearTimeout(timer);
    stopWaiting?.();
    stopWaiting = undefined;
    isDoubted = false;
    const isAnswered = await ask(spaces.heldNames());
    if (!isDoubted) askAllIn(isAnswered ? PAUSE_MS.answered : PAUSE_MS.failed);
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
