/**
 * Inspects LMDB's reader table in `lock.mdb`, which tells a writer which pages are still being read. LMDB identifies a
 * reading process only by its pid. Each such process locks one byte of the file, at the offset equal to its pid, and
 * LMDB tests that lock to see whether the process is alive.
 *
 * ⚑ reader-seen: two processes in different containers may have the same pid, and so need the same lock. In lmdb-js,
 * the second process waits 10 s for it and then crashes. This module detects the conflict before LMDB is opened, by
 * looking for a table entry with this process's pid.
 *
 * Such an entry may also be left over from a killed process, and only a process with a different pid can tell the two
 * cases apart. So if there is one, a child process is started, in which LMDB removes stale entries. An entry that
 * remains is a real conflict.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HearsayError } from '../../../../crdts/error.ts';

export const LOCK_FILE = 'lock.mdb';

/**
 * The maximum number of readers across all processes. Each takes 64 bytes of the file. Every snapshot uses one slot,
 * and every process one more. LMDB's default is 126, and a full table rejects all new readers, including the node
 * itself.
 */
export const READERS_MAX = 2_048;

/**
 * The offset of the table. It follows LMDB's mutexes, whose size depends on the platform. Other platforms are not
 * checked.
 */
const TABLE_AT: Readonly<Record<string, number>> = { 'linux x64': 208, 'linux arm64': 288 };
const ENTRY_BYTES = 64;
const COUNT_AT = 16;
const ID_AT = 8;

const WAIT_MS = 5_000;

/** A script that opens the environment, removes stale readers and closes it. */
const SWEEP = `
  import { createRequire } from 'node:module';
  const [from, path] = process.argv.slice(-2);
  const { open } = createRequire(from)('lmdb');
  const root = open({ path, readOnly: true, noSubdir: false, maxDbs: 2 });
  root.readerCheck();
  await root.close();`;

/**
 * Throws `ProcessIdTaken` if a live process with the same pid uses the store. Call it only while this process does not
 * have the store open.
 */
export function refuseSamePid(dir: string): void {
  if (!hasEntry(dir, process.pid)) return;
  // The child process resolves lmdb, because bundlers do not provide `resolve` on `import.meta`.
  const { status } = spawnSync(process.execPath, ['--input-type=module', '-e', SWEEP, import.meta.url, dir], {
    timeout: WAIT_MS,
    killSignal: 'SIGKILL',
    stdio: 'ignore',
    env: { ...process.env, NODE_OPTIONS: '', ELECTRON_RUN_AS_NODE: '1' },
  });
  // If the child process failed, the result is unknown and the open proceeds.
  if (status !== 0 || !hasEntry(dir, process.pid)) return;
  const text =
    `Another process that uses the store in ${dir} has the same process id as this one (${process.pid}). This can happen across containers, ` +
    'and LMDB identifies readers only by process id. Run this process in the same container (docker exec), or let both containers ' +
    'share a PID namespace (docker run --pid=container:NAME).';
  throw new HearsayError('ProcessIdTaken', text, { dir, pid: process.pid });
}

function hasEntry(dir: string, pid: number): boolean {
  const tableAt = TABLE_AT[`${process.platform} ${process.arch}`];
  if (tableAt === undefined) return false;
  let bytes: Buffer;
  try {
    bytes = readFileSync(join(dir, LOCK_FILE));
  } catch {
    return false;
  }
  if (bytes.length < tableAt || (bytes.length - tableAt) % ENTRY_BYTES !== 0) return false;
  const count = Math.min(bytes.readUInt32LE(COUNT_AT), (bytes.length - tableAt) / ENTRY_BYTES);
  for (let i = 0; i < count; i++) if (bytes.readUInt32LE(tableAt + i * ENTRY_BYTES + ID_AT) === pid) return true;
  return false;
}
