/**
 * A reader of a directory that a node is writing gets a consistent state or an error, for any user and however slowly
 * it reads.
 *
 * The node writes one number to many keys atomically, and then the next number, without pause. A state is inconsistent
 * if two keys differ.
 */
import { type SpawnOptions, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { openReadOnly, type Store } from '../../../../src/index.ts';
import { afterEachTidy, codeOf, openStore, temporaryDir } from '../../../support/stores.ts';
import { needs } from '../../../support/tools.ts';

afterEachTidy();

const KEYS = 400;
const program = fileURLToPath(new URL('../../../../dist/bin/hearsay.js', import.meta.url));
const nobody = { uid: 65_534, gid: 65_534, cwd: '/' };
/** Only root can change the user, who then has to reach this checkout. That fails below a directory such as /root. */
const canRunAsNobody =
  process.getuid?.() === 0 &&
  needs(
    'a checkout and a Node that other users may read',
    spawnSync(process.execPath, ['--check', program], nobody).status === 0,
  );

let dir: string;
let node: Store;
let isWriting: boolean;
let writing: Promise<void>;

async function writeOn(): Promise<void> {
  for (let n = 1; isWriting; n++) {
    await node.batch(() => {
      for (let i = 0; i < KEYS; i++) node.register(`key ${i}`).set(`${n} ${'x'.repeat(200)}`);
    });
  }
}

beforeEach(async () => {
  const home = temporaryDir();
  chmodSync(home, 0o755);
  dir = join(home, 'store');
  node = await openStore({ dir });
  isWriting = true;
  writing = writeOn();
  await node.flush();
});

afterEach(async () => {
  isWriting = false;
  await writing;
});

interface Outcome {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

async function run(words: readonly string[], options: SpawnOptions = {}): Promise<Outcome> {
  const [command = '', ...args] = words;
  const child = spawn(command, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
  let [out, err] = ['', ''];
  child.stdout?.on('data', (chunk) => (out += chunk));
  child.stderr?.on('data', (chunk) => (err += chunk));
  const [code] = (await once(child, 'close')) as [number | null];
  return { code, out, err };
}

const command = (...args: string[]): string[] => [process.execPath, program, ...args, '--dir', dir];

/** What an export says, of which all values have to be one. */
function stateOf(lines: string): string[] {
  const values = Array.from(lines.matchAll(/"value":"(\d+) /g), ([, n]) => n as string);
  expect(values).toHaveLength(KEYS);
  return [...new Set(values)];
}

describe('readers of a node that writes constantly', () => {
  test('commands of the same user read a consistent state', async () => {
    for (let i = 0; i < 3; i++) expect(stateOf((await run(command('export'))).out)).toHaveLength(1);
    expect(await run(command('verify'))).toMatchObject({ code: 0, out: expect.stringContaining('No problems found') });
  });

  test("a slow reader reads a consistent state, and so does one in the node's process", async () => {
    const looked = await openReadOnly({ dir });
    const values = new Set<unknown>();
    for (const key of looked.keys()) {
      values.add(looked.register(key).get());
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(values.size).toBe(1);
    await looked.close();
  });

  test('over a hundred concurrent readers block nothing, and one beyond the limit gets an error', async () => {
    const looked = await openReadOnly({ dir });
    const exports = Array.from({ length: 501 }, () => looked.export());
    const codes = await Promise.all(exports.map((items) => items.next().then(() => 'read', codeOf)));
    expect(new Set(codes)).toEqual(new Set(['read']));
    for (const items of exports) await items.return();
    const backups = Array.from({ length: 501 }, () => node.export());
    const started = await Promise.all(backups.map((items) => items.next().then(() => 'read', codeOf)));
    expect(started.filter((code) => code !== 'read')).toEqual(['Overloaded']);
    await node.register('meanwhile').set('written');
    for (const items of backups) await items.return();
    await looked.close();
  });

  test.runIf(canRunAsNobody)(
    'another user is refused, or reads a consistent state',
    async () => {
      expect(statSync(dir).mode & 0o777).toBe(0o700);
      expect(await run(command('export'), nobody)).toMatchObject({
        code: 1,
        err: expect.stringContaining('[FileUnreadable]'),
      });
      // As a directory that was there before, in which others may read.
      chmodSync(dir, 0o755);
      chmodSync(join(dir, 'data.mdb'), 0o644);
      chmodSync(join(dir, 'lock.mdb'), 0o644);
      for (const words of [['export'], ['verify'], ['ls'], ['backup', '-']]) {
        const refused = await run(command(...words), nobody);
        expect(refused).toMatchObject({ code: 1, err: expect.stringMatching(/query the node .*\[ReaderUnseen\]/) });
      }
      isWriting = false;
      await writing;
      await node.close();
      expect(stateOf((await run(command('export'), nobody)).out)).toHaveLength(1);
    },
    60_000,
  );

  test.runIf(spawnSync('unshare', ['--pid', '--fork', 'true']).status === 0)(
    'a process with the same pid in another container is refused at once, with the remedy',
    async () => {
      const home = join(dir, '..', 'other');
      mkdirSync(home);
      const apart = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'];
      const other = spawn(apart[0] as string, [
        ...apart.slice(1),
        process.execPath,
        program,
        'start',
        '--dir',
        home,
        '--port',
        '0',
      ]);
      await once(other.stdout, 'data');
      const reader = await run([...apart, process.execPath, program, 'ls', '--dir', home]);
      expect(reader).toMatchObject({ code: 1, err: expect.stringMatching(/docker exec.*\[ProcessIdTaken\]/s) });
      expect(existsSync(home)).toBe(true);
      other.kill('SIGKILL');
      await once(other, 'close');
      // What a process that was killed has left with its id holds up nobody.
      expect((await run([...apart, process.execPath, program, 'ls', '--dir', home])).code).toBe(0);
    },
    60_000,
  );
});
