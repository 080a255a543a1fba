/**
 * Tests the built package on an emulated platform, and moves data between that and this 64-bit machine. This process
 * starts each step (steps.mjs), because a program under qemu-user cannot start another.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { generateKey, open } from '../../dist/node/index.js';

const HERE = { node: [process.execPath], app: fileURLToPath(new URL('../..', import.meta.url)), bits: 64 };
const STEP_MS = 600_000;

/** `there.node` is the command that starts its Node, and `there.app` its copy of the package. Throws at a failure. */
export async function smoke(there) {
  const cwd = mkdtempSync(join(tmpdir(), 'hearsay-smoke-'));
  const run = async ({ node: [program, ...words], app }, script, args) => {
    const child = spawn(program, [...words, join(app, script), ...args], { cwd, timeout: STEP_MS });
    const [out, err, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
    return { code, output: out + err };
  };
  const step = async (place, ...args) => {
    const { code, output } = await run(place, 'test/platforms/steps.mjs', args);
    assert.match(output, /^passed$/m, `${args[0]} exited with ${code}: ${output}`);
    if (args[0] !== 'writeAndDie') assert.equal(code, 0, output);
  };
  const cli = async (place, exitCode, ...args) => {
    const { code, output } = await run(place, 'dist/bin/hearsay.js', args);
    assert.equal(code, exitCode, output);
    return output;
  };
  const passed = (what) => console.log(`${there.name}: ${what}`);

  try {
    await step(there, 'writeAndDie', 'theirs');
    await step(there, 'read', 'theirs');
    passed('reopens after a kill');

    await step(there, 'corrupt', 'theirs');
    passed('finds corrupt pages, and salvages');

    await cli(there, 0, 'compact', '--dir', 'theirs');
    await cli(there, 0, 'verify', '--dir', 'theirs');
    passed('compacts and verifies');

    const key = generateKey().text();
    const peer = await open({ storage: 'memory', key, listen: { host: '127.0.0.1', port: 0 } });
    try {
      await peer.counter('visits').add(1);
      await step(there, 'sync', 'member', key, peer.address);
      assert.equal(peer.counter('visits').get(), 3);
    } finally {
      await peer.close();
    }
    passed('syncs with this machine, encrypted');

    await step(HERE, 'writeAndDie', 'ours');
    for (const [dir, from, to] of [
      ['ours', HERE, there],
      ['theirs', there, HERE],
    ]) {
      if (from.bits === to.bits) await step(to, 'read', dir);
      else {
        const before = readFileSync(join(cwd, dir, 'data.mdb'));
        const refusal = await cli(to, 1, 'compact', '--salvage', '--dir', dir);
        assert.match(refusal, new RegExp(`written by a ${from.bits}-bit program`));
        assert.ok(readFileSync(join(cwd, dir, 'data.mdb')).equals(before));
      }
      await cli(from, 0, 'backup', `${dir}.backup`, '--dir', dir);
      await cli(to, 0, 'restore', `${dir}.backup`, '--dir', `${dir}-restored`);
      await step(to, 'read', `${dir}-restored`);
    }
    passed(
      `exchanges backups, and ${there.bits === HERE.bits ? 'directories' : 'refuses directories of another word size'}`,
    );
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
