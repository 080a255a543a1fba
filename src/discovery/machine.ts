/**
 * This machine has woken up, or has other addresses than before: connections may be dead without a word, and peers may be within
 * reach that were not. Nobody tells, so it is looked at.
 *
 * A look that comes far too late by the wall clock comes after a sleep: monotonic clocks, and timers with them, may stand still in
 * it. A wall clock that is set forward looks the same, and costs a look around for nothing.
 */
import { networkInterfaces } from 'node:os';
import { idleTimers, type Timers } from '../system/timers.ts';
import { fingerprintOf, type Interfaces } from './addresses.ts';

/** Between two looks. Longer: a cable that is plugged in, or a lid that is opened, is noticed later. A look takes some 50 µs. */
export const LOOK_MS = 5_000;

export interface MachineOptions {
  readonly changed: () => void;
  /** Default: those of this machine. May throw, as where programs may not look: then they never change. */
  readonly interfaces?: (() => Interfaces) | undefined;
  /** Default `Date.now`. */
  readonly wallMs?: (() => number) | undefined;
  readonly timers?: Timers | undefined;
}

export interface Machine {
  /** Looks now: somebody else has noticed a change. */
  look(): void;
  stop(): void;
}

/** Looks from now on, until it is told to stop. */
export function watchMachine(options: MachineOptions): Machine {
  const { changed, interfaces = networkInterfaces, wallMs = Date.now, timers = idleTimers } = options;
  const fingerprint = (): string => {
    try {
      return fingerprintOf(interfaces());
    } catch {
      return '';
    }
  };
  let known = fingerprint();
  let lookedMs = wallMs();
  let timer: unknown;
  const wait = (): void => {
    timer = timers.setTimeout(look, LOOK_MS);
  };
  const look = (): void => {
    timers.clearTimeout(timer);
    wait();
    const before = { known, lookedMs };
    known = fingerprint();
    lookedMs = wallMs();
    if (lookedMs - before.lookedMs > 3 * LOOK_MS || known !== before.known) changed();
  };
  wait();
  return { look, stop: () => timers.clearTimeout(timer) };
}
