/**
 * Asks a member which spaces of the device are lost or deleted. A closed space has no connection that would tell it. The
 * answer is only a hint: the space is then loaded, and learns its fate like an open one.
 */
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { SharedNetwork } from '../../../runtime/spaces/leaves/shared-network.ts';

/** The pause after an answer, and after a failure. Each new connection and each new token also asks. */
const PAUSE_MS = { answered: 5 * 60_000, failed: 30_000 } as const;

export interface Suspects {
  heldNames(): string[];
  suspect(names: Iterable<string>): void;
}

/** Returns a function that stops it. */
export function watchLosses(network: Pick<SharedNetwork, 'onLinked' | 'lostSpaces'>, spaces: Suspects): () => void {
  let timer: Timer | undefined;
  let isStopped = false;
  const ask = async (): Promise<void> => {
    let pauseMs: number = PAUSE_MS.answered;
    try {
      spaces.suspect((await network.lostSpaces(spaces.heldNames())).keys());
    } catch {
      pauseMs = PAUSE_MS.failed;
    }
    clearTimeout(timer);
    if (!isStopped) timer = idle(setTimeout(() => void ask(), pauseMs));
  };
  const stopListening = network.onLinked(() => void ask());
  return () => {
    isStopped = true;
    clearTimeout(timer);
    stopListening();
  };
}
