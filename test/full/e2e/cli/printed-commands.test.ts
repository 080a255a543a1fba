/** The commands that `restore` and `service` print work as printed, also with spaces and quotes in their paths. */
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { run, type Running, runPrinted, startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { repository } from '../../../support/templates/package.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

describe.runIf(process.platform === 'linux')('a printed command', () => {
  const key = generateKey();
  const dir = "-Jo's data";
  let cwd: string;
  let program: string;

  beforeEach(() => {
    cwd = temporaryDir();
    program = join(cwd, "Jo's tools/hearsay.js");
    mkdirSync(join(program, '..'));
    symlinkSync(join(repository, 'dist/bin/hearsay.js'), program);
  });

  const member = (options: OpenOptions = {}): Promise<Store> =>
    openStore({ storage: 'memory', listen: { port: 0 }, ...options });

  /** Restores a backup of `store`, and returns the advice. */
  async function restored(
    store: Store,
    flags: readonly string[],
    beforeRestore = async (): Promise<void> => {},
  ): Promise<string> {
    await store.register('price').set(5);
    await writeFile(join(cwd, 'night.backup'), store.backup());
    await beforeRestore();
    const env = flags.includes('--lost-cluster') ? { HEARSAY_KEY: key.text() } : {};
    const { code, err } = await run(['restore', 'night.backup', `--dir=${dir}`, ...flags], { cwd, program, env });
    expect(code, err).toBe(0);
    return err;
  }

  const after = (text: string, label: string): string => new RegExp(`${label}: (.*)`).exec(text)?.[1] ?? '';

  /** Resolves when the node is ready, with a client of it. */
  async function ready(node: Running): Promise<Client> {
    later(() => node.stop('SIGKILL'));
    let output = '';
    for (let line; !/^ +ready/m.test(output); output += `${line}\n`) {
      line = await node.line();
      if (line === undefined) throw new Error(output + (await node.end).err);
    }
    return new Client(`http://127.0.0.1:${/listening +\S+:(\d+)/.exec(output)?.[1]}`);
  }

  test('starts a restored member beside its running original', async () => {
    const ann = await member();
    const advice = await restored(ann, []);
    await ann.register('later').set(6);
    const client = await ready(runPrinted(after(advice, 'Start it with'), { cwd }));
    await eventually(async () => expect(await client.register('later').get()).toBe(6));
  });

  test('asks for the key that a restored member needs', async () => {
    const ann = await member({ key });
    const advice = await restored(ann, []);
    const node = runPrinted(after(advice, 'Start it with'), { cwd, isOnTerminal: true });
    node.child.stdout?.once('data', () => node.child.stdin?.write(`${key.text()}\r`));
    expect(await (await ready(node)).register('price').get()).toBe(5);
    node.child.stdin?.write('\u0003');
    await node.end;
  });

  test('starts a restored leaf with its prefixes', async () => {
    const ann = await member();
    const till = await openStore({
      storage: 'memory',
      role: 'leaf',
      interests: ['price', 'a b'],
      join: [ann.address as string],
    });
    await till.synced();
    const advice = await restored(till, [], () => till.close());
    await ann.register('other').set(7);
    await ann.register('a b').set(6);
    // The default port may be taken between the advice and the start.
    const client = await ready(runPrinted(`${after(advice, 'Start it with')} --port 0`, { cwd }));
    await eventually(async () => expect(await client.register('a b').get()).toBe(6));
    expect(await client.register('other').get()).toBeUndefined();
  });

  test('starts the member of a lost cluster at its old port, and opens its recovery window', async () => {
    const ann = await member({ key });
    const { port } = ann;
    const advice = await restored(ann, ['--lost-cluster', '--yes'], () => ann.close());
    const client = await ready(runPrinted(after(advice, 'Start it with'), { cwd }));
    expect(after(advice, 'Start it with')).toContain(`--port ${port}`);
    const opening = runPrinted(after(advice, 'To take it back, run'), { cwd, isOnTerminal: true });
    opening.child.stdout?.once('data', () => opening.child.stdin?.write('open\r'));
    expect(await opening.end).toMatchObject({ code: 0 });
    expect(await client.status()).toHaveProperty('recovery');
  });

  test('has --lan for a member that was on a LAN', async () => {
    const ann = await member({ key, addresses: ['http://192.168.1.7:7717'] });
    expect(after(await restored(ann, []), 'Start it with')).toMatch(/ --lan .*--ask-key$/);
  });

  test('saves the unit of a service', async () => {
    await (await startNode([`--dir=${dir}`], { cwd })).stop();
    const { out } = await run(['service', `--dir=${dir}`, '--name', 'a b'], { cwd, program, isOnTerminal: true });
    const save = /^ +(node .* > hearsay\.service)/m.exec(out)?.[1] ?? '';
    expect(await runPrinted(save, { cwd }).end).toMatchObject({ code: 0 });
    expect(out.replaceAll('\r', '')).toContain(readFileSync(join(cwd, 'hearsay.service'), 'utf8'));
  });
});
