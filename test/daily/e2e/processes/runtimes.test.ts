/** The built package on other runtimes. Each runs members, leaves and a client, in one cluster with a member on this version of Node. */
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { repository, run } from '../../../support/templates/package.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';
import { findTool } from '../../../support/tools.ts';

afterEachTidy();

const CHILD = fileURLToPath(new URL('../../../support/processes/runtime-child.mjs', import.meta.url));

test.for([
  // Without the flag, Node 20 has no global WebSocket for the client.
  { name: 'Node 20.19', program: findTool('node20'), args: ['--experimental-websocket'] },
  { name: 'Node 22', program: findTool('node22'), args: [] },
  { name: 'Node 24', program: findTool('node24'), args: [] },
  { name: 'Node 26', program: findTool('node26'), args: [] },
  { name: 'Deno', program: findTool('deno'), args: ['run', '--allow-all', '--no-lock'] },
  { name: 'Bun', program: findTool('bun'), args: [] },
])(
  'on $name, stores sync, use files, locks and spaces, and let the process end',
  async ({ program, args }, { skip }) => {
    if (program === undefined) return skip('not installed');
    const key = generateKey();
    const peer = await openStore({ storage: 'memory', key, listen: { port: 0 } });
    await peer.register('greeting').set('hello');
    const { succeeded, output, all } = await run(repository, program, [
      ...args,
      CHILD,
      temporaryDir(),
      key.text(),
      String(peer.address),
    ]);
    expect(succeeded, all).toBe(true);
    const lines = output.trim().split('\n');
    expect(Object.fromEntries(lines.map((line) => JSON.parse(line) as [string, unknown]))).toEqual({
      joined: 'hello',
      leaf: 900_000,
      file: 3_000_000,
      lock: 'held',
      space: 2,
      events: 'hello',
      websocket: 'hello',
      refused: 'RouteUnknown',
      reopened: 'hello, Node',
    });
    expect(peer.register('answer').get()).toBe('hello, Node');
  },
);
