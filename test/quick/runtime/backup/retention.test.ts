/** Which backups stay, over more years than a test with files could take. */
import { expect, test } from 'vitest';
import { retained } from '../../../../src/runtime/backup/history/retention.ts';
import { BACKUPS_MAX, splitBackups } from '../../../../src/runtime/options/backups.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

const chainOf = (day: number) =>
  Array.from({ length: 24 }, (_, hour) => ({
    number: 24 * day + hour,
    backup: { createdMs: day * DAY_MS + hour * HOUR_MS },
  }));

test('hourly backups reach back a year within the limit of files, and then expire', () => {
  const [config] = splitBackups({ backups: { dir: 'backups', keepMs: 365 * DAY_MS } });
  let chains = Array.from({ length: 360 }, (_, day) => chainOf(day));
  for (let day = 360; day <= 400; day++) {
    chains.push(chainOf(day));
    const kept = new Set(retained(chains, config!));
    expect(kept.size).toBeLessThanOrEqual(BACKUPS_MAX);
    chains = chains.map((chain) => chain.filter((file) => kept.has(file))).filter(({ length }) => length > 0);
  }
  expect(chains.map(([full]) => full)).toEqual(Array.from({ length: 366 }, (_, i) => chainOf(35 + i)[0]));
  expect(chains.slice(-200).flat()).toHaveLength(200 * 24);
});

test('a retention below the interval expires nothing, but the number of files stays limited', () => {
  const chains = Array.from({ length: BACKUPS_MAX + 1 }, (_, day) => chainOf(day).slice(0, 1));
  expect(retained(chains, { everyMs: HOUR_MS, keepMs: 360_000 })).toEqual(chains.slice(1).flat());
});

test('the default retention is never below the interval', () => {
  expect(splitBackups({ backups: { dir: 'backups', everyMs: 30 * DAY_MS } })[0]?.keepMs).toBe(30 * DAY_MS);
});
