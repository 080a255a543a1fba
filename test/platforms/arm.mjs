/**
 * Runs the smoke test on arm64 and armhf, with Debian's Node under qemu-user:
 *
 *     npm run test:arm [-- armhf]
 *
 * It needs a 64-bit Debian with the package `qemu-user`, and no root. It downloads Node and the native modules of each
 * architecture into node_modules/.cache.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { smoke } from './smoke.mjs';

const TARGETS = {
  arm64: { qemu: 'qemu-aarch64', cpu: 'arm64', bits: 64 },
  armhf: { qemu: 'qemu-arm', cpu: 'arm', bits: 32 },
};
/** The first Debian release whose Node is new enough. */
const SOURCE =
  'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main';

const repository = fileURLToPath(new URL('../..', import.meta.url));
const run = (program, args, cwd) => execFileSync(program, args, { cwd, stdio: ['ignore', 'ignore', 'inherit'] });

for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(TARGETS)) {
  if (!Object.hasOwn(TARGETS, name)) throw new Error(`Unknown architecture ${name}. Use arm64 or armhf.`);
  const { qemu, cpu, bits } = TARGETS[name];
  try {
    run(qemu, ['--version']);
  } catch (cause) {
    throw new Error(`Cannot run ${qemu}. Install the package qemu-user.`, { cause });
  }
  const home = join(repository, 'node_modules', '.cache', `hearsay-${name}`);
  const root = installNode(home, name);
  await smoke({ name, bits, node: [qemu, '-L', root, join(root, 'usr/bin/node')], app: installPackage(home, cpu) });
}

/** Returns a root file system with Node and its libraries. apt gets a private state, so the machine's stays unchanged. */
function installNode(home, architecture) {
  const [root, apt] = [join(home, 'root'), join(home, 'apt')];
  if (existsSync(join(root, 'lib'))) return root;
  for (const dir of ['lists/partial', 'archives/partial', 'none']) mkdirSync(join(apt, dir), { recursive: true });
  writeFileSync(join(apt, 'status'), '');
  writeFileSync(join(apt, 'sources.list'), `${SOURCE}\n`);
  const settings = Object.entries({
    'APT::Architecture': architecture,
    'APT::Architectures': architecture,
    'Dir::Cache': apt,
    'Dir::State': apt,
    'Dir::State::status': join(apt, 'status'),
    'Dir::Etc::SourceList': join(apt, 'sources.list'),
    'Dir::Etc::SourceParts': join(apt, 'none'),
  }).flatMap(([name, value]) => ['-o', `${name}=${value}`]);
  run('apt-get', [...settings, 'update']);
  run('apt-get', [...settings, 'install', '--yes', '--download-only', '--no-install-recommends', 'nodejs']);
  for (const name of readdirSync(join(apt, 'archives')))
    if (name.endsWith('.deb')) run('dpkg', ['-x', join(apt, 'archives', name), root]);
  rmSync(apt, { recursive: true });
  symlinkSync('usr/lib', join(root, 'lib'));
  return root;
}

/** Returns a copy of the built package, with the dependencies for `cpu`. */
function installPackage(home, cpu) {
  const app = join(home, 'app');
  rmSync(app, { recursive: true, force: true });
  for (const path of ['package.json', 'package-lock.json', 'dist/node', 'dist/bin', 'dist/console', 'test/platforms'])
    cpSync(join(repository, path), join(app, path), { recursive: true });
  run('npm', ['ci', '--omit=dev', '--ignore-scripts', '--no-audit', '--os=linux', `--cpu=${cpu}`], app);
  return app;
}
