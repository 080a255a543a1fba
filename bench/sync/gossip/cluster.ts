/**
 * The program that gossip.ts runs in a network namespace. It forms one cluster, takes it through the phases below, and prints the
 * figures as JSON.
 *
 *     form ─▶ settle ─▶ idle ─▶ writes, one a second ─▶ one member hangs
 *
 * A quiet link postpones its traffic for up to 25 s, so each phase includes that time. The cost of a write is what its phase costs
 * more than idling would.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Figures, median } from '../../harness/harness.ts';
import { hearsayCluster } from './hearsay.ts';
import type { Measured } from './measured.ts';
import { serfCluster } from './serf.ts';

export interface Plan {
  readonly count: number;
  readonly isQuick: boolean;
  /** The path of Serf, to measure that instead. */
  readonly serf?: string;
}

const { count, isQuick, serf } = JSON.parse(process.argv[2] as string) as Plan;
const REST_MS = isQuick ? 2_000 : 25_000;
const WRITES = isQuick ? 3 : 20;

/** Bytes on the loopback interface, and processor time, per member so far. */
function used({ pids }: Measured): { readonly bytes: number; readonly cpuMs: number; readonly ms: number } {
  const bytes = Number(/lo:\s*(\d+)/.exec(readFileSync('/proc/net/dev', 'utf8'))?.[1]);
  let ns = 0;
  for (const pid of pids)
    for (const thread of readdirSync(`/proc/${pid}/task`))
      ns += Number.parseFloat(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'));
  return { bytes: bytes / count, cpuMs: ns / 1e6 / count, ms: performance.now() };
}

async function measure(cluster: Measured): Promise<Figures> {
  await sleep(REST_MS);
  const settled = used(cluster);
  await sleep(REST_MS);
  const idle = used(cluster);
  const spreadMs: number[] = [];
  for (let i = 0; i < WRITES; i++) {
    spreadMs.push(await cluster.write(i, 'x'.repeat(100)));
    await sleep(1_000);
  }
  await sleep(REST_MS);
  const written = used(cluster);
  const bytesAMs = (idle.bytes - settled.bytes) / (idle.ms - settled.ms);
  return {
    idleBytes: 1_000 * bytesAMs,
    idlePercent: (100 * (idle.cpuMs - settled.cpuMs)) / (idle.ms - settled.ms),
    writeBytes: (written.bytes - idle.bytes - bytesAMs * (written.ms - idle.ms)) / WRITES,
    spreadMs: median(spreadMs),
    ...(await cluster.faults(isQuick)),
  };
}

const figures = await measure(await (serf === undefined ? hearsayCluster(count) : serfCluster(serf, count)));
// Exiting ends the members' processes.
process.stdout.write(JSON.stringify(figures), () => process.exit());
