/**
 * Installs the package with today's release of every optional peer, as a user does. The other tests get the versions of our
 * lockfile, and so cannot see that a newer one fails on this version of Node.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freeUdpPort } from '../../support/network/swarm.ts';
import { startDeadEnd } from '../../support/network/valve.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';
import { copyTree, install, npmInstall, pack, repository, run } from '../../support/templates/package.ts';
import { needs } from '../../support/tools.ts';

afterEachTidy();

const manifest = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8')) as {
  readonly exports: object;
  readonly peerDependencies: Readonly<Record<string, string>>;
};

const entries = Object.keys(manifest.exports).flatMap((path) =>
  path.endsWith('.json') ? [] : `hearsay${path.slice(1)}`,
);

/** y-protocols has no main module, and only hearsay may load hyperswarm. */
const peers = Object.keys(manifest.peerDependencies).filter((name) => name !== 'y-protocols' && name !== 'hyperswarm');

/** Prints the error of a swarm that cannot start. Nothing listens at `port`. */
const loading = (port: number): string => `
for (const name of ${JSON.stringify([...entries, ...peers])}) await import(name);
const { generateKey, open } = await import('hearsay');
await open({ storage: 'memory', key: generateKey(), swarm: { bootstrap: [{ host: '127.0.0.1', port: ${port} }] } }).then(
  (store) => store.close(),
  (error) => console.log(error.code, error.message),
);
`;

const syncing = `
import testnet from 'hyperdht/testnet.js';
import { generateKey, open } from 'hearsay';
const dht = await testnet(4);
const options = { storage: 'memory', key: generateKey(), swarm: { bootstrap: dht.bootstrap } };
const [stays, goes] = [await open({ ...options, alone: true }), await open(options)];
await goes.ready();
goes.register('word').set('arrived');
await goes.close();
console.log(stays.register('word').get());
await stays.close();
await dht.destroy();
`;

test('every entry point loads, and hyperswarm syncs after at most the command that it asks for', {
  timeout: 1_800_000,
}, async (context) => {
  const scratch = temporaryDir();
  const [copy, app] = [join(scratch, 'copy'), join(scratch, 'app')];
  copyTree(copy);
  const ranges = Object.entries(manifest.peerDependencies).map(([name, range]) => `${name}@${range}`);
  const unreachable = await install(app, (await pack(copy)).file, ['--ignore-scripts', ...ranges]);
  context.skip(!needs(`access to a registry: ${unreachable}`, unreachable === undefined), unreachable);

  const outputOf = async (source: string): Promise<string> => {
    writeFileSync(join(app, 'app.js'), source);
    const { succeeded, output, all } = await run(app, process.execPath, ['app.js']);
    expect(succeeded, all).toBe(true);
    return output.trim();
  };
  const url = (await startDeadEnd()).replace('ws:', 'http:');
  const doctor = async (): Promise<{ state: string; text: string; todo: string | null }> => {
    const { output } = await run(app, process.execPath, [
      'node_modules/hearsay/dist/bin/hearsay.js',
      'doctor',
      '--json',
      '--url',
      url,
    ]);
    return JSON.parse(output.split('\n').find((line) => line.includes('"hyperswarm is')) ?? output);
  };

  const [refusal, finding] = [await outputOf(loading(await freeUdpPort())), await doctor()];
  expect(refusal).toBe(finding.state === 'good' ? '' : `DependencyMissing ${finding.text} ${finding.todo}`);
  const remedy = /"npm install ([^"]+)"/.exec(refusal)?.[1];
  if (remedy !== undefined) await npmInstall(app, ['--ignore-scripts', ...remedy.split(' ')]);
  expect(await doctor()).toMatchObject({ state: 'good' });
  expect(await outputOf(syncing)).toBe('arrived');
});
