/** What commands say and remember about a node: its name, its removal, truncated imports, and multicast in `doctor`. */
import { describe, expect, test } from 'vitest';
import type { Store } from '../../../../src/index.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const LONG_MS = 60_000;

const listening = (join: string[] = []): Promise<Store> => openStore({ storage: 'memory', listen: { port: 0 }, join });
const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;

describe('the name of a node', () => {
  test(
    'is remembered from --name',
    async () => {
      const dir = temporaryDir();
      for (const options of [['--name', 'pantry'], []]) {
        const node = await startNode(['--dir', dir, ...options]);
        later(() => node.stop());
        expect(node.introduction).toMatchObject({ name: 'pantry' });
        await node.stop();
      }
    },
    LONG_MS,
  );

  test.each(['member', 'leaf'] as const)('is the last one given, also for a %s that never writes', async (role) => {
    const dir = temporaryDir();
    const names: string[] = [];
    for (const name of ['one', undefined, 'two', undefined]) {
      const store = await openStore({ dir, role, name });
      names.push(store.status().name);
      await store.close();
    }
    expect(names).toEqual(['one', 'one', 'two', 'two']);
  });
});

test(
  'a removed node refuses the commands that write, and answers those that read',
  async () => {
    const member = await listening();
    const removed = await listening([urlOf(member)]);
    await until(() => member.status().members.length === 2);
    const env = { HEARSAY_URL: urlOf(removed) };
    expect(await run(['set', 'a', '1'], { env })).toMatchObject({ code: 0, err: '' });
    await member.remove(removed.status().node, { isForced: true });
    await until(() => removed.status().isRemoved);
    const input = '{"key":"b","type":"register","value":1}\n';
    for (const args of [
      ['set', 'a', '2'],
      ['add', 's', 'x', 'y', 'z'],
      ['import', '-'],
    ]) {
      const { code, err } = await run(args, { env, input });
      expect(code).not.toBe(0);
      expect(err).toMatch(/This node was removed from its cluster[^]*--rejoin/);
    }
    expect(await run(['get', 'a'], { env })).toMatchObject({ out: '1\n', err: '' });
  },
  LONG_MS,
);

describe('import', () => {
  const [head, item, end] = [
    '{"export":1,"createdMs":1}',
    '{"key":"a","type":"register","value":{"end":1}}',
    '{"end":1}',
  ];

  test.each([
    ['an export without its end line', [head, item], [], 1],
    ['a truncated export whose header is skipped', [head, item], ['--skip', '1'], 1],
    ['a truncated export followed by a whole one', [head, item, head, item, end], [], 1],
    ['a whole export whose header is skipped', [head, item, end], ['--skip', '1'], 0],
    ['a sorted export', [end, head, item], [], 0],
    ['lines written by hand', [item], [], 0],
  ])(
    'of %s',
    async (_, lines, options, code) => {
      const store = await listening();
      const outcome = await run(['import', '-', '--url', urlOf(store), ...options], { input: `${lines.join('\n')}\n` });
      expect(outcome.code).toBe(code);
      expect(/The export is truncated.*\[InvalidItem\]/.test(outcome.err)).toBe(code === 1);
      expect(store.register('a').get()).toEqual({ end: 1 });
    },
    LONG_MS,
  );
});

test(
  'doctor opens no UDP socket unless the node uses LAN discovery or --lan is given',
  async () => {
    // The process ends before it has a socket, so nothing is sent.
    const trap = `
      import dgram from 'node:dgram';
      import { syncBuiltinESMExports } from 'node:module';
      dgram.createSocket = () => process.exit(99);
      syncBuiltinESMExports();`;
    const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(trap)}` };
    const args = ['doctor', '--json', '--url', urlOf(await listening()), '--dir', temporaryDir()];
    const { out } = await run(args, { env });
    for (const check of ['multicast', 'LAN']) expect(out).toContain(`{"check":"${check}","state":"skipped"`);
    expect((await run([...args, '--lan'], { env })).code).toBe(99);
  },
  LONG_MS,
);
