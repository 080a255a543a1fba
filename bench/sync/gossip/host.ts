/** The tasks of a process that runs many members (hearsay.ts). The members are in memory, and their links are encrypted. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Store } from '../../../src/index.ts';
import { open } from '../../harness/shipped.ts';
import { until } from './measured.ts';

const members: Store[] = [];
/** When each member last changed its opinion of each other, by state and the other's name. */
const verdicts = new Map<string, Map<number, number>>();

/** How long a host runs between two blocks of an overload. */
const BREATH_MS = 300;

const nameOf = (number: number): string => `m${number}`;
const keyOf = (number: number): string => `k${number}`;

/** Resolves to the new member's address. */
export async function start(key: string, number: number, join: readonly string[]): Promise<string> {
  // The log has the exact times. Polling the status of 50 members would delay them.
  const log = (fields: object, message: string): void => {
    const verdict = `${message}: ${(fields as { name?: string }).name}`;
    if (message.startsWith('member is'))
      verdicts.set(verdict, (verdicts.get(verdict) ?? new Map()).set(number, Date.now()));
  };
  const logger = { debug: () => {}, info: log, warn: log, error: log };
  process.setMaxListeners(0);
  const store = await open({ storage: 'memory', key, name: nameOf(number), listen: { port: 0 }, join, logger });
  members.push(store);
  return store.address as string;
}

/** Whether each member here knows `count` members, suspects none, and is in sync with those that it has links to. */
export function isInSync(count: number): boolean {
  return members.every((member) => {
    const { members: all, sync } = member.status();
    return all.length === count && sync === 'in sync' && all.every(({ peer }) => (peer?.state ?? 'alive') === 'alive');
  });
}

/** Resolves to the wall-clock time at which the write began. */
export async function write(number: number, value: string): Promise<number> {
  const startMs = Date.now();
  await members[number % members.length]?.register(keyOf(number)).set(value);
  return startMs;
}

/** Resolves to the wall-clock time at which all members here had that write. */
export async function arrival(number: number): Promise<number> {
  await until('A write', () => members.every((member) => member.register(keyOf(number)).get() !== undefined), 1);
  return Date.now();
}

/** Resolves to the milliseconds that both took. */
export async function quorums(): Promise<number> {
  const [member, startMs] = [members[0] as Store, performance.now()];
  await member.with({ w: 'quorum' }).register('quorum').set(1);
  await member.refresh('quorum', { r: 'quorum' });
  return performance.now() - startMs;
}

/** Stops this process just after it has answered. Returns the wall-clock time. */
export function hang(): number {
  setTimeout(() => process.kill(process.pid, 'SIGSTOP'), 1);
  return Date.now();
}

/** Resolves to the wall-clock times at which the last member here had the member with this number suspect, and down. */
export async function noticed(number: number): Promise<Record<'suspect' | 'down', number>> {
  const timesOf = (state: string): number[] => [
    ...(verdicts.get(`member is ${state}: ${nameOf(number)}`)?.values() ?? []),
  ];
  await until('Noticing the hung member', () => timesOf('down').length === members.length, 100);
  return { suspect: Math.max(...timesOf('suspect')), down: Math.max(...timesOf('down')) };
}

/** Keeps the event loop busy for these times. In between, some members write. */
export async function overload(blocksMs: readonly number[]): Promise<void> {
  for (const [i, blockMs] of blocksMs.entries()) {
    for (const endMs = performance.now() + blockMs; performance.now() < endMs; );
    for (const member of members.slice(i, i + 3)) void member.counter('overload').add(1);
    await sleep(BREATH_MS);
  }
}
