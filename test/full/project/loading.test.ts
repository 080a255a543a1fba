/** What a program loads from the bundle. Start-up time grows with the number of files and with their size. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runAndList, sourcesIn } from '../../support/processes/loaded.ts';
import { repository } from '../../support/templates/package.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

/** Runs a program in which `dir` is an empty directory, and returns what it has loaded. */
function loadedBy(program: string): readonly string[] {
  const source = `import { open } from 'hearsay'; const dir = ${JSON.stringify(temporaryDir())}; ${program}`;
  const { status, stderr, loaded } = runAndList(['--input-type=module', '-e', source]);
  expect(status, stderr).toBe(0);
  return loaded;
}

const packagesIn = (loaded: readonly string[]): Set<string> =>
  new Set(loaded.flatMap((url) => /.*node_modules\/((@[^/]+\/)?[^/]+)/.exec(url)?.[1] ?? []));

const ON_FIRST_USE = [
  'src/api/http/',
  'src/api/store/device/',
  'src/api/store/features/space-copy.ts',
  'src/api/store/read-only.ts',
  'src/app/',
  'src/core/agreement/agreement.ts',
  'src/core/spaces/space-replica.ts',
  'src/platform/discovery/mdns.ts',
  'src/platform/telemetry/prometheus.ts',
  'src/platform/transport/hyperswarm.ts',
  'src/platform/transport/ws.ts',
  'src/runtime/agreement/driver.ts',
  'src/runtime/backup/restore.ts',
  'src/runtime/spaces/driver.ts',
  'src/testing/',
];

test('a store that has no peers loads a few files, lmdb, and nothing that it does not use', () => {
  const loaded = loadedBy(`
    for (let run = 0; run < 2; run++) {
      const store = await open({ dir });
      await store.counter('runs').add(1);
      store.status();
      store.agreement.status();
      await store.close();
    }`);
  expect(loaded).toContain('crdts/engine/engine.ts');
  expect(loaded.filter((path) => ON_FIRST_USE.some((start) => path.startsWith(start)))).toEqual([]);
  expect(loaded.filter((url) => url.includes('/dist/node/')).length).toBeLessThanOrEqual(6);

  const ofLmdb = packagesIn(runAndList(['--input-type=module', '-e', "import 'lmdb'"]).loaded);
  expect(packagesIn(loaded)).toEqual(ofLmdb);
});

test('a store that was opened without peers can join one', () => {
  const loaded = loadedBy(`
    const other = await open({ storage: 'memory', listen: { port: 0 } });
    await other.register('x').set(1);
    const store = await open({ dir });
    store.join(other.address);
    for await (const _ of store.watch('x', { since: 'start' })) if (store.register('x').get() === 1) break;
    await Promise.all([store.close(), other.close()]);`);
  expect(packagesIn(loaded)).toContain('ws');
  expect(loaded.filter((path) => path.startsWith('src/api/redis/'))).toEqual([]);
});

test('the entry points and the command share one copy of each module', () => {
  const sources = ['bin', 'node', 'node/chunks']
    .map((dir) => join(repository, 'dist', dir))
    .flatMap((dir) => readdirSync(dir).map((name) => join(dir, name)))
    .filter((file) => file.endsWith('.js'))
    .flatMap(sourcesIn);
  expect(sources).toContain('crdts/engine/engine.ts');
  expect(sources.filter((path, index) => sources.indexOf(path) !== index)).toEqual([]);
});

test('a stack trace names the function and a readable line', () => {
  const source = "import { parseKey } from 'hearsay'; try { parseKey('!') } catch ({ stack }) { console.log(stack) }";
  const args = ['--input-type=module', '-e', source];
  const { stdout } = spawnSync(process.execPath, args, { cwd: repository, encoding: 'utf8' });
  expect(stdout).toContain('at parseKey (');
  const [, url = '', line] = /at \S+ \((file:.*?):(\d+):\d+\)/.exec(stdout) ?? [];
  const lines = readFileSync(new URL(url), 'utf8').split('\n').slice(0, Number(line));
  expect(lines.at(-1)).toContain('new HearsayError');
});
