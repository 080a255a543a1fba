/**
 * A cluster of hearsay for cluster.ts. Two cores cannot run a hundred Node processes, so the members share two *hosts*
 * (host.ts). The member that hangs has its own.
 */
import { generateKey } from '../../../src/platform/auth/key.ts';
import { Child, childIds, type Figures } from '../../harness/harness.ts';
import * as host from './host.ts';
import { type Measured, until } from './measured.ts';

const HOST = new URL('./host.js', import.meta.url).href;
const HOST_COUNT = 2;

/**
 * In an overload, a host is blocked for these times in turn, and runs briefly in between. Some are long enough for suspicion, and
 * some for *down*, which closes the links. They add up to a minute.
 */
const BLOCKS_MS = [6_000, 2_000, 17_000, 8_000, 3_000, 16_000, 6_000];

export async function hearsayCluster(count: number): Promise<Measured> {
  const key = generateKey().text();
  const hosts = Array.from({ length: HOST_COUNT }, () => new Child(HOST));
  const hanging = new Child(HOST);
  const hostOf = (i: number): Child => hosts[i % HOST_COUNT] as Child;
  const areInSync = async (size: number): Promise<boolean> =>
    (await Promise.all([...hosts, hanging].map((each) => each.call(host.isInSync, size)))).every(Boolean);
  const join: string[] = [];
  for (let i = 0; i < count; i++) {
    const address = await (i === count - 1 ? hanging : hostOf(i)).call(host.start, key, i, join);
    join[0] ??= address;
    await until(`Adding member ${i + 1}`, () => areInSync(i + 1), 100);
  }

  async function overload(isQuick: boolean): Promise<number> {
    const blocks = isQuick ? BLOCKS_MS.slice(0, 1) : BLOCKS_MS;
    await Promise.all(hosts.map((each, i) => each.call(host.overload, i === 0 ? blocks : blocks.toReversed())));
    return until('The recovery', () => areInSync(count), 500);
  }

  async function hang(): Promise<Figures> {
    const hungMs = await hanging.call(host.hang);
    const noticed = await Promise.all(hosts.map((each) => each.call(host.noticed, count - 1)));
    const lastS = (state: 'suspect' | 'down'): number => (Math.max(...noticed.map((at) => at[state])) - hungMs) / 1_000;
    return { suspectS: lastS('suspect'), downS: lastS('down') };
  }

  return {
    pids: childIds(),
    async write(number, value) {
      const writtenMs = await hostOf(number).call(host.write, number, value);
      const arrivedMs = await Promise.all([...hosts, hanging].map((each) => each.call(host.arrival, number)));
      return Math.max(...arrivedMs) - writtenMs;
    },
    async faults(isQuick) {
      const quorumMs = await hostOf(0).call(host.quorums);
      const hung = await hang();
      process.kill(childIds().at(-1) as number, 'SIGCONT');
      await until('The return of the hung member', () => areInSync(count), 500);
      return { quorumMs, ...hung, recoveryS: (await overload(isQuick)) / 1_000 };
    },
  };
}
