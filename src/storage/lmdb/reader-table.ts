/**
 * LMDB's table of readers, in `lock.mdb`: by it a writer knows which pages somebody still reads. It tells processes apart by their ids alone,
 * and whether one lives by a lock on the byte of that number.
 *
 * ⚑ reader-seen: two processes in two containers may have one id. Of these the second waits for the first one's lock for 10 s, in lmdb-js, and then fails in
 * a way that ends the process. So it is looked for here before LMDB is asked.
 *
 * An entry with this process's id may also be left from one that was killed. Only another process can tell, so one is started where there
 * is such an entry: LMDB removes those of the dead there.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HearsayError } from '../../../crdts/error.ts';

export const LOCK_FILE = 'lock.mdb';

/**
 * Readers at a time, of all processes, each 64 bytes of the file. Here each snapshot is one, and each process has one besides. LMDB's own
 * default is 126, and a table that is full turns away everybody, the node itself too.
 */
export const READERS_MAX = 2_048;

/** Where the table begins behind LMDB's mutexes, which are as large as the system has them. Of others nothing is known. */
const TABLE_AT: Readonly<Record<string, number>> = { 'linux x64': 208, 'linux arm64': 288 };
const ENTRY_BYTES = 64;
const COUNT_AT = 16;
const ID_AT = 8;

const PATIENCE_MS = 5_000;

/** Opens the environment, which has LMDB look for the dead, and closes it. */
const SWEEP = `
  import { createRequire } from 'node:module';
  const [from, path] = process.argv.slice(-2);
  const { open } = createRequire(from)('lmdb');
  const root = open({ path, readOnly: true, noSubdir: false, maxDbs: 2 });
  root.readerCheck();
  await root.close();`;

/** Throws `ProcessIdTaken` when a process that lives uses the store under this one's id. To be asked while this one does not use it. */
export function refuseTwin(dir: string): void {
  if (!hasEntry(dir, process.pid)) return;
  // The child process resolves lmdb, because bundlers do not provide `resolve` on `import.meta`.
  const { status } = spawnSync(process.execPath, ['--input-type=module', '-e', SWEEP, import.meta.url, dir], {
    timeout: PATIENCE_MS,
    killSignal: 'SIGKILL',
    stdio: 'ignore',
    env: { ...process.env, NODE_OPTIONS: '', ELECTRON_RUN_AS_NODE: '1' },
  });
  // Where it could not be asked, nothing is known.
  if (status !== 0 || !hasEntry(dir, process.pid)) return;
  const text =
    `Another process that uses the store in ${dir} has the same id as this one, ${process.pid}, as processes in two containers may ` +
    'have, and LMDB tells its readers apart by that alone. Run this one in the container of the other (docker exec), or let the two ' +
    'share their process ids (docker run --pid=container:NAME).';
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
