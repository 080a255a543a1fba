/**
 * Makes a feed exclusive. The sessions on one member take turns here. Across members, a session also holds a lease from the
 * voters. The only member of a cluster needs none, so a single server works without agreement.
 *
 * The lease's name, `hearsay:feed:NAME`, must not change, or members of different releases could both run one feed.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { abortWith, unlessAborted } from '../../platform/system/abort.ts';
import type { LeaseHandle, ReservableLease } from '../coordination/lease.ts';
import type { TakeLease } from './feeds.ts';

export interface LeaseParts {
  /** Whether this is the only member, and agreement is off. */
  readonly isAlone: () => boolean;
  readonly lease: (name: string) => LeaseHandle;
  /** Aborts when the store closes or fails. */
  readonly closed: AbortSignal;
}

export function feedLeases({ isAlone, lease, closed }: LeaseParts): TakeLease {
  /** Each resolves when its feed is released. */
  const turns = new Map<string, Promise<void>>();

  async function fromVoters(
    name: string,
    ifAvailable: boolean | undefined,
    signal: AbortSignal,
  ): Promise<ReservableLease | null> {
    try {
      const taken = await lease(`hearsay:feed:${name}`)[ifAvailable === true ? 'tryAcquire' : 'acquire']({ signal });
      return taken as ReservableLease | null;
    } catch (error) {
      if (!hasCode(error, ['AgreementOff'])) throw error;
      const text = 'In a cluster of several members, a feed needs agreement. Run "hearsay agreement init" once.';
      throw new HearsayError('AgreementOff', text);
    }
  }

  return async (name, { ifAvailable, signal }) => {
    const [waiting, holding] = [new AbortController(), new AbortController()];
    const stopWaiting = abortWith(waiting, closed, signal);
    let pass = (): void => {};
    try {
      for (let turn = turns.get(name); turn !== undefined; turn = turns.get(name)) {
        if (ifAvailable === true) return null;
        await unlessAborted(turn, waiting.signal);
      }
      waiting.signal.throwIfAborted();
      turns.set(name, new Promise((resolve) => (pass = () => (turns.delete(name), resolve()))));
      const agreed = isAlone() ? undefined : await fromVoters(name, ifAvailable, waiting.signal);
      if (agreed === null) return (pass(), null);
      const stopHolding = abortWith(holding, closed, agreed?.signal);
      let released: Promise<void> | undefined;
      const release = async (): Promise<void> => {
        stopHolding();
        await agreed?.release();
        pass();
      };
      return {
        signal: holding.signal,
        isHeld: () => released === undefined && !holding.signal.aborted && (agreed?.isHeld() ?? isAlone()),
        reserve: () => agreed?.reserve() ?? Number.POSITIVE_INFINITY,
        release: () => (released ??= release()),
      };
    } catch (error) {
      pass();
      throw error;
    } finally {
      stopWaiting();
    }
  };
}
