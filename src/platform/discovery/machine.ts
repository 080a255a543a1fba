/**
 * Detects that this machine has woken from sleep or changed its addresses. Connections may then be dead, and other
 * peers may have become reachable. There is no notification for either event, so this file polls.
 *
 * Timers and monotonic clocks may stop during sleep, but the wall clock does not. So if far more wall-clock time has
 * passed between two polls than was scheduled, the machine has slept. Setting the wall clock forward looks the same,
 * which is acceptable because it only causes an unnecessary search for peers.
 */
import { networkInterfaces } from 'node:os';
import { idleTimers, type Timers } from '../system/timers.ts';
import { fingerprintOf, type Interfaces } from './addresses.ts';

/** The polling interval. A longer one delays noticing a new network or a wake-up. A poll takes about 50 µs. */
export const POLL_MS = 5_000;

export interface MachineOptions {
  readonly changed: () => void;
  /** Default: this machine's interfaces. If it throws, as in some sandboxes, that counts as having no addresses. */
  readonly interfaces?: (() => Interfaces) | undefined;
  /** Default `Date.now`. */
  readonly wallMs?: (() => number) | undefined;
  readonly timers?: Timers | undefined;
}

export interface Machine {
  /** Polls now, because other code has noticed a change. */
  poll(): void;
  /** The interfaces at the last poll. Undefined if they could not be read. */
  interfaces(): Interfaces | undefined;
  stop(): void;
}

/** Polls until `stop` is called. */
export function watchMachine(options: MachineOptions): Machine {
  const { changed, interfaces = networkInterfaces, wallMs = Date.now, timers = idleTimers } = options;
  let current: Interfaces | undefined;
  const fingerprint = (): string => {
    try {
      current = interfaces();
    } catch {
      current = undefined;
    }
    return fingerprintOf(current ?? {});
  };
  let known = fingerprint();
  let polledMs = wallMs();
  let timer: unknown;
  const wait = (): void => {
    timer = timers.setTimeout(poll, POLL_MS);
  };
  const poll = (): void => {
    timers.clearTimeout(timer);
    wait();
    const before = { known, lookedMs: polledMs };
    known = fingerprint();
    polledMs = wallMs();
    if (polledMs - before.lookedMs > 3 * POLL_MS || known !== before.known) changed();
  };
  wait();
  return { poll, interfaces: () => current, stop: () => timers.clearTimeout(timer) };
}
