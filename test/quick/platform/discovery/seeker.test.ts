/** A node keeps searching for missing members, and searches at once after a sleep or a network change. */
import type { NetworkInterfaceInfo } from 'node:os';
import { describe, expect, test } from 'vitest';
import { POLL_MS, watchMachine } from '../../../../src/platform/discovery/machine.ts';
import { PAUSE_MAX_MS, RESTART_INTERVAL_MS, Seeker } from '../../../../src/platform/discovery/seeker.ts';
import { FakeTimers } from '../../../support/fake-timers.ts';

/** A seeker, and when it has looked. */
class Search {
  readonly timers = new FakeTimers();
  readonly looks: number[] = [];
  missingCount = 1;
  readonly seeker: Seeker;

  constructor(luck: number) {
    this.seeker = new Seeker({
      search: () => this.looks.push(this.timers.now()),
      missingCount: () => this.missingCount,
      random: () => luck,
      timers: this.timers,
    });
  }

  /** The looks of the next `ms`, from now. */
  after(ms: number): number[] {
    const [from, count] = [this.timers.now(), this.looks.length];
    this.timers.advance(ms);
    return this.looks.slice(count).map((atMs) => Math.round(atMs - from));
  }
}

describe('the search for missing members', () => {
  test('continues forever, with capped backoff', () => {
    const search = new Search(0.9999999);
    expect(search.after(64_000)).toEqual([1_000, 3_000, 7_000, 15_000, 31_000, 63_000]);
    const looks = search.after(20 * PAUSE_MAX_MS).slice(2);
    expect(new Set(looks.slice(1).map((atMs, i) => atMs - (looks[i] as number)))).toEqual(new Set([PAUSE_MAX_MS]));
  });

  test('is jittered, so that nodes do not search at the same moment', () => {
    expect(new Search(0).after(4_000)).toEqual([500, 1_500, 3_500]);
    expect(new Search(0.5).after(4_000)).toEqual([750, 2_250]);
  });

  test('stops when all members are connected, and resumes soon after one is lost', () => {
    const search = new Search(0.9999999);
    search.after(60_000);
    search.missingCount = 0;
    expect(search.after(10 * PAUSE_MAX_MS)).toEqual([]);
    search.missingCount = 1;
    const [first, second] = search.after(10_000);
    expect(first).toBeLessThanOrEqual(5_000);
    expect((second as number) - (first as number)).toBeLessThanOrEqual(1_000);
  });

  test('resets its backoff when another member goes missing', () => {
    const search = new Search(0.5);
    search.after(60 * 60_000);
    search.missingCount = 2;
    const [first, second, third] = search.after(PAUSE_MAX_MS + 10_000) as [number, number, number];
    expect([second - first, third - second]).toEqual([750, 1_500]);
  });

  test('runs at once after a network change, but is rate-limited during many changes', () => {
    const search = new Search(0.5);
    search.after(60 * 60_000);
    const count = search.looks.length;
    for (let i = 0; i < 100; i++) search.seeker.again();
    expect(search.looks).toHaveLength(count + 1);
    expect(search.after(2_500)).toEqual([750, 2_250]);
    search.after(RESTART_INTERVAL_MS);
    search.seeker.again();
    expect(search.looks.at(-1)).toBe(search.timers.now());
  });

  test('does not run after stopping', () => {
    const search = new Search(0.5);
    search.seeker.stop();
    search.seeker.again();
    expect([search.after(60_000), search.timers.size]).toEqual([[], 0]);
  });
});

describe('monitoring the local machine', () => {
  const at = (address: string): Record<string, NetworkInterfaceInfo[]> => ({
    eth0: [{ address, family: 'IPv4', internal: false, netmask: '', mac: '', cidr: null }],
  });

  test('reports each address change and each sleep once', () => {
    const timers = new FakeTimers();
    let changes = 0;
    let interfaces = at('10.0.0.1');
    let sleptMs = 0;
    const machine = watchMachine({
      changed: () => changes++,
      interfaces: () => interfaces,
      wallMs: () => timers.now() + sleptMs,
      timers,
    });
    timers.advance(10 * POLL_MS);
    expect(changes).toBe(0);
    interfaces = at('10.0.0.2');
    timers.advance(2 * POLL_MS);
    expect(changes).toBe(1);
    // Monotonic time has stood still meanwhile.
    sleptMs = 3_600_000;
    timers.advance(2 * POLL_MS);
    expect(changes).toBe(2);
    interfaces = {};
    machine.poll();
    timers.advance(2 * POLL_MS);
    expect(changes).toBe(3);
    machine.stop();
    expect(timers.size).toBe(0);
  });

  test('reports no change if the addresses cannot be read', () => {
    const timers = new FakeTimers();
    let changes = 0;
    const refuse = (): never => {
      throw new Error('not permitted');
    };
    watchMachine({ changed: () => changes++, interfaces: refuse, wallMs: () => timers.now(), timers });
    timers.advance(10 * POLL_MS);
    expect(changes).toBe(0);
  });
});
