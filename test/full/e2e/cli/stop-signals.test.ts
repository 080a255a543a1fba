/** One Ctrl-C that arrives twice is one clean stop, and a node that has stopped exits. */
import { execFileSync } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { Running, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** Makes a process get SIGINT again while it handles the first, as under `npm start`. `meanwhile` runs after that. */
function withEcho(meanwhile = ''): Record<string, string> {
  const source = `
    process.on('newListener', function echoing(name) {
      if (name !== 'SIGINT') return;
      process.off('newListener', echoing);
      setImmediate(() => process.once('SIGINT', () => { process.kill(process.pid, 'SIGINT'); ${meanwhile} }));
    });`;
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(source)}` };
}

async function started(args: readonly string[], env: Record<string, string> = {}): Promise<StartedNode> {
  const node = await startNode(['--dir', temporaryDir(), ...args], { env });
  later(() => node.stop('SIGKILL'));
  return node;
}

describe.skipIf(process.platform === 'win32')('a Ctrl-C that arrives twice', () => {
  test.each([
    ['at once', ''],
    ['while the node is busy for long', 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_200);'],
  ])('%s does not skip the last backup', async (_, meanwhile) => {
    const backups = temporaryDir();
    const node = await started(['--backups', backups], withEcho(meanwhile));
    const client = new Client(node.url);
    await client.request('POST', '/v1/backups', { body: {} });
    await client.register('order').set('tea');
    const countBefore = readdirSync(backups).length;
    expect(await node.stop('SIGINT')).toMatchObject({ code: 0, err: expect.stringContaining('"stopped"') });
    expect(readdirSync(backups)).toHaveLength(countBefore + 1);
  });

  test('ends a watch with exit code 0', async () => {
    const { url } = await started([]);
    await new Client(url).register('order').set('tea');
    const watch = new Running(['watch', 'order', '--since', 'start', '--url', url], { env: withEcho() });
    later(() => watch.stop('SIGKILL'));
    await watch.line();
    expect(await watch.stop('SIGINT')).toMatchObject({ code: 0 });
  });
});

describe.runIf(process.platform === 'linux')('a file operation that never ends', () => {
  /** Opening a pipe blocks as a hung disk does. */
  async function hungNode(): Promise<StartedNode> {
    const [pipe, backend] = [join(temporaryDir(), 'pipe'), join(temporaryDir(), 'backend.mjs')];
    execFileSync('mkfifo', [pipe]);
    const read = `void readFile(${JSON.stringify(pipe)})`;
    writeFileSync(backend, `import { readFile } from 'node:fs/promises'; export default { onOpen: () => ${read} };`);
    return started(['--backend', backend], { HEARSAY_KEY: generateKey().text() });
  }

  test('does not keep a node that has logged "stopped"', async () => {
    const node = await hungNode();
    expect(await node.stop()).toMatchObject({ signal: 'SIGTERM', err: expect.stringContaining('"stopped"') });
  });
});
