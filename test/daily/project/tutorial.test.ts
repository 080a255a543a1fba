/**
 * "Run nodes on a LAN" works as written: its commands are run in order, and print what it shows.
 *
 * Each machine is a node on loopback, which joins by address. docs.test.ts covers `--lan`. While a machine is
 * disconnected, only the nodes on one side run at a time. To a node, that looks like a cut cable.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { run, type StartedNode, startNode } from '../../support/processes/cli-process.ts';
import { eventually } from '../../support/eventually.ts';
import { afterEachTidy, later, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const tutorial = readFileSync(new URL('../../../docs/lan/README.md', import.meta.url), 'utf8');
const STEP =
  /(Stop|Disconnect|Reconnect) `(\w+)`|^(\w+)\$ (HEARSAY_KEY=\S+ )?npx hearsay (.*)\n((?:(?!\w+\$ |`).*\n)*)/gm;

test('the tutorial prints what it shows', async () => {
  const root = temporaryDir();
  /** The latest node of each machine. A node that restarts needs the same port. */
  const nodes = new Map<string, StartedNode>();
  const running = new Set<string>();
  let disconnected: string | undefined;

  async function start(machine: string, args: readonly string[] = [], env: Record<string, string> = {}): Promise<void> {
    const port = String(nodes.get(machine)?.port ?? 0);
    const node = await startNode(['--dir', join(root, machine), '--port', port, ...args], { env });
    later(() => node.stop());
    nodes.set(machine, node);
    running.add(machine);
  }

  async function stop(machine: string): Promise<void> {
    if (running.delete(machine)) await nodes.get(machine)?.stop();
  }

  async function runOnly(isWanted: (machine: string) => boolean): Promise<void> {
    for (const machine of nodes.keys()) if (!isWanted(machine)) await stop(machine);
    for (const machine of nodes.keys()) if (isWanted(machine) && !running.has(machine)) await start(machine);
  }

  const steps = [...tutorial.matchAll(STEP)];
  expect(steps.length).toBeGreaterThan(20);
  for (const [, action, subject = '', machine = '', key, command = '', output] of steps) {
    const [name = '', ...args] = command.split(' ').filter((word) => word !== '--lan');
    if (action === 'Stop') await stop(subject);
    else if (action === 'Disconnect') disconnected = subject;
    else if (action === 'Reconnect') {
      disconnected = undefined;
      await runOnly(() => true);
    } else if (key !== undefined) {
      const HEARSAY_KEY = readFileSync(join(root, 'ann', 'cluster.key'), 'utf8').trim();
      await start(machine, [...args, '--join', nodes.get('ann')?.url ?? ''], { HEARSAY_KEY });
    } else if (name === 'start') await start(machine, args);
    else {
      if (disconnected !== undefined) await runOnly((other) => (other === disconnected) === (machine === disconnected));
      const env = { HEARSAY_URL: nodes.get(machine)?.url ?? '' };
      const check = async (): Promise<void> =>
        expect(await run([name, ...args], { env }), command).toMatchObject({ code: 0, out: output });
      await (name === 'get' ? eventually(check) : check());
    }
  }
}, 120_000);
