/** The interfaces of the group `calls` that run in Node. The replicas and the client share one child process, so all their work counts. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type * as Http from '../../src/api/client/index.ts';
import type { OpenOptions } from '../../src/index.ts';
import { open, shipped } from '../harness/shipped.ts';
import { used } from '../harness/usage.ts';
import { type Definitions, ENTRY_POINTS, type Kit, type Opened } from './scene.ts';
import type { Common } from './table.ts';
import { bindToStore, type Driver, type Plan, timeCalls, type Timing } from './timing.ts';

export const IN_NODE = import.meta.url;

export type NodeInterface = 'member' | 'space' | 'leaf' | 'http' | 'command';

const COMMAND = fileURLToPath(new URL('../../bin/hearsay.js', import.meta.url));
/** Makes the command end its standard error with its processor time. */
const REPORTER = `data:text/javascript,process.on('exit',()=>process.stderr.write(' '+(process.cpuUsage().user+process.cpuUsage().system)))`;

export async function timeInNode(through: NodeInterface, plan: Plan, dir: string): Promise<Timing[]> {
  const kit: Kit = Object.assign({}, ...(await Promise.all([...ENTRY_POINTS, 'yjs'].map(shipped))));
  const { Client } = await shipped<typeof Http>('hearsay/client');
  let storeCount = 0;
  let commandsMs = 0;
  const onDisk = (): OpenOptions => ({ dir: join(dir, String(storeCount++)), durability: 'relaxed' });

  async function openScene(definitions: Definitions): Promise<Opened> {
    // The rules tell the member the collections and their indexes.
    const allowed = { insert: () => true, update: () => true, delete: () => true };
    const { projects, tasks, cards } = definitions;
    const validate = [kit.rowRules(projects, allowed), kit.rowRules(tasks, allowed), kit.rowRules(cards, allowed)];
    const member = await open({ ...onDisk(), listen: { port: 0 }, alone: true, validate });
    const address = String(member.address);
    await member.spaces.enable();
    const space = through === 'space' ? await member.space('main') : undefined;
    if (plan.varied === 'tombstones') {
      await using absent = await open({ storage: 'memory', listen: { port: 0 }, join: [address] });
      await Promise.all([absent.synced(), member.synced()]);
    } else await member.agreement.init();
    if (through !== 'leaf') return { store: member, ...(space && { space }), client: new Client(address) };
    const leaf = await open({ ...onDisk(), role: 'leaf', join: [address] });
    await leaf.synced();
    return { store: leaf, settle: async () => plan.varied === 'unsent' || leaf.synced({ timeoutMs: 60_000 }) };
  }

  const bindToClient: Driver['bind'] = ({ both, http }, { client, definitions }) => {
    if (http) return (i) => http(client!, i);
    const collections = Object.entries(definitions).map(([name, each]) => [
      name,
      kit.collection(client!, each as never),
    ]);
    const common: Common = { kit, definitions, data: client, files: client!.files, ...Object.fromEntries(collections) };
    return both && ((i) => both(common, i));
  };

  const bindToCommand: Driver['bind'] = ({ command }, { store }) =>
    command === undefined
      ? undefined
      : async (i) => {
          for (const line of command.replaceAll('#', String(i)).split('; ')) {
            const args = ['--import', REPORTER, COMMAND, ...line.split(' '), '--url', String(store.address)];
            const { stderr } = await promisify(execFile)(process.execPath, args, { maxBuffer: Infinity });
            commandsMs += Number(stderr.split(' ').at(-1)) / 1_000;
          }
        };

  const bind = through === 'http' ? bindToClient : through === 'command' ? bindToCommand : bindToStore;
  return timeCalls({ kit, open: openScene, bind, cpuMs: () => used().cpuMs + commandsMs }, plan);
}
