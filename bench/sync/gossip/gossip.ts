/**
 * Measures what a member costs as the cluster grows, how soon all members know of a hung one, and how a cluster recovers from
 * overload. `--members` adds a size to the usual 10 and 50. The reference is Serf with its default `lan` profile, where it is
 * installed. `HEARSAY_BASELINE` may name a built checkout of another commit, which is then a second reference.
 *
 * Serf gossips over UDP, so traffic is counted at the loopback interface, with all headers. Each cluster therefore runs in a network
 * namespace of its own (cluster.ts), which needs Linux. A cluster takes minutes, so each is measured once.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { findProgram } from '../../../test/support/tools.ts';
import { attempt, type Effort, type Figures, type Group, type Row, rowOf } from '../../harness/harness.ts';
import { BASELINE_DIR } from '../../harness/references.ts';
import { onBaseline } from '../../harness/shipped.ts';
import type { Plan } from './cluster.ts';

export const gossip: Group = { name: 'gossip', run };

const SMALL = 10;

/** The figures of cluster.ts. `timesSmall` limits one by that of the small cluster. */
const FIGURES: readonly { figure: string; name: string; unit: string; timesSmall?: number; atMost?: number }[] = [
  { figure: 'idleBytes', name: 'idle traffic per member', unit: 'bytes/s', timesSmall: 2 },
  { figure: 'idlePercent', name: 'idle processor time per member', unit: '% of a core', timesSmall: 2 },
  { figure: 'writeBytes', name: 'traffic per member for a write of 100 bytes', unit: 'bytes', timesSmall: 2.5 },
  { figure: 'spreadMs', name: 'a write is on all members', unit: 'ms' },
  { figure: 'quorumMs', name: 'a quorum write and a quorum read', unit: 'ms' },
  { figure: 'suspectS', name: 'all suspect a hung member', unit: 's', atMost: 7 },
  { figure: 'downS', name: 'all have a hung member down', unit: 's', atMost: 17 },
  { figure: 'recoveryS', name: 'all are in sync after a minute of overload', unit: 's' },
];

async function* run({ isQuick, sizes: { members } }: Effort): AsyncGenerator<Row> {
  if (process.platform !== 'linux') return void process.stderr.write('gossip: not measured, it needs Linux.\n');
  const serf = findProgram(process.env['SERF'], 'serf');
  if (serf === undefined) process.stderr.write('gossip: no reference, serf is not installed. SERF may name it.\n');
  let small: Figures | Error | undefined;
  for (const count of new Set([SMALL, isQuick ? 12 : 50, members ?? SMALL])) {
    const measure = (plan: Partial<Plan> = {}): Promise<Figures> => inNamespace({ count, isQuick, ...plan });
    const ours = await attempt(measure);
    const references: [string, Figures | Error][] = [];
    if (serf !== undefined) references.push(['Serf', await attempt(() => measure({ serf }))]);
    if (BASELINE_DIR !== undefined) references.push(['baseline', await attempt(() => onBaseline(measure))]);
    for (const { figure, name, unit, timesSmall, atMost } of FIGURES) {
      const head = { name: `${count} members, ${name}`, unit };
      if (small === undefined || timesSmall === undefined)
        yield rowOf({ ...head, limit: atMost === undefined ? undefined : { atMost } }, figure, ours);
      else yield rowOf({ ...head, limit: { atMost: timesSmall } }, figure, ours, [`${SMALL} members`, small]);
      for (const reference of references)
        if (reference[1] instanceof Error || figure in reference[1])
          yield rowOf({ ...head, name: `${head.name}, beside ${reference[0]}` }, figure, ours, reference);
    }
    small ??= ours;
  }
}

async function inNamespace(plan: Plan): Promise<Figures> {
  const program = fileURLToPath(new URL('./cluster.js', import.meta.url));
  const script = 'PATH=$PATH:/usr/sbin:/sbin; ip link set lo up && exec "$@"';
  const args = ['--map-root-user', '--net', 'sh', '-c', script, 'sh', process.execPath, program, JSON.stringify(plan)];
  const { stdout } = await promisify(execFile)('unshare', args).catch(({ stderr }: { stderr: string }) => {
    throw new Error(/^\w*Error: (.*)/m.exec(stderr)?.[1] ?? stderr);
  });
  return JSON.parse(stdout) as Figures;
}
