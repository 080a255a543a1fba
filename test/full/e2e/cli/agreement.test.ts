/** The commands for agreed keys, locks and queues, as processes. Their members run in the test's process. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { tableText } from '../../../../bin/formats/agreement-text.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { countWaits, intercept, soleVoter } from '../../../support/agreement/agreed-http.ts';
import { type Outcome, run, Running } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const envOf = ({ address }: Store) => ({ env: { HEARSAY_URL: address ?? '' } });
const at = (store: Store, line: string, ...more: string[]): Promise<Outcome> =>
  run([...line.split(' '), ...more], envOf(store));

/** Runs a script of Node under the lock `job`. */
function locked(store: Store, script: string, ...options: string[]): Running {
  const running = new Running(['lock', 'job', ...options, '--', process.execPath, '-e', script], envOf(store));
  later(() => running.stop());
  return running;
}

const STAY = 'setTimeout(() => {}, 30000); console.log(process.env.HEARSAY_LOCK_TOKEN);';

test('exit codes tell a lost comparison, no majority and an unknown outcome apart', { timeout: 60_000 }, async () => {
  const store = await soleVoter();
  const version = await store.agreed('a').set(1);
  expect(await at(store, 'agreed set a 2 --create')).toMatchObject({ code: 5, out: '' });
  expect(await at(store, `agreed set a 2 --if-version ${version}`)).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^\d+\n$/),
  });
  await intercept(store, () => ({
    submit: async ({ operation }) =>
      operation.name === 'a' ? { type: 'unavailable', reason: 'test' } : { type: 'lost' },
  }));
  const outcomes = await Promise.all(['a', 'b'].map((name) => at(store, `agreed set ${name} 3 --timeout 50ms`)));
  expect(outcomes).toMatchObject([{ code: 6 }, { code: 7, err: expect.stringContaining('may or may not') }]);
});

test('lock waits, runs its command without a shell, and passes signals and the exit code', {
  timeout: 60_000,
}, async () => {
  const store = await soleVoter();
  const waits = await countWaits(store);
  const first = locked(store, `process.on('SIGTERM', () => process.exit(42)); ${STAY}`);
  const token = Number(await first.line());
  expect(await store.lease('job').holder()).toMatchObject({ token });
  const script = 'console.log(process.env.HEARSAY_LOCK_TOKEN, process.argv[1])';
  const second = at(store, 'lock job --', process.execPath, '-e', script, '$HOME; *');
  const interrupted = locked(store, STAY);
  await until(() => waits.count === 2);
  expect(await interrupted.stop('SIGINT')).toMatchObject({ code: 130, out: '' });
  const refused = await Promise.all([locked(store, STAY, '-n', '-E', '0').end, locked(store, STAY, '-w', '1s').end]);
  expect(refused).toMatchObject([
    { code: 0, out: '', err: '' },
    { code: 5, out: '' },
  ]);
  expect((await first.stop('SIGTERM')).code).toBe(42);
  const [, next, argument] = /^(\d+) (.*)/.exec((await second).out) ?? [];
  expect([Number(next) > token, argument]).toEqual([true, '$HOME; *']);
  expect(await at(store, 'lock job -- ./no-such-program')).toMatchObject({ code: 127 });
  expect(await store.lease('job').holder()).toBeNull();
});

test('a lost lock ends the command and its children, even if they ignore SIGTERM', { timeout: 60_000 }, async () => {
  const store = await soleVoter();
  const stubborn = `process.on('SIGTERM', () => console.log('asked')); ${STAY.replace('{}', "console.log('outlived')")}`;
  const parent = `process.on('SIGTERM', () => {});
    child_process.spawn(process.execPath, ['-e', ${JSON.stringify(stubborn)}], { stdio: 'inherit' });`;
  const running = locked(store, parent, '--ttl', '4s', '--kill-after', '500ms');
  const token = Number(await running.line());
  await fetch(`${store.address}/v1/leases/job`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ op: 'release', token }),
  });
  // The output ends only when the grandchild, which shares it, has ended too.
  const { code, out, err } = await running.end;
  expect({ code, out, err }).toEqual({ code: 8, out: `${token}\nasked\n`, err: expect.stringContaining('was lost') });
});

test('an operator founds agreement, is warned of a missing voter, and recovers', { timeout: 90_000 }, async () => {
  const dir = temporaryDir();
  const options = { key: generateKey(), listen: { port: 0 } };
  const ann = await openStore({ ...options, name: 'ann', dir: join(dir, 'ann') });
  const joining = { ...options, storage: 'memory', join: [ann.address ?? ''] } as const;
  const [bob, cem] = [await openStore({ ...joining, name: 'bob' }), await openStore({ ...joining, name: 'cem' })];
  await until(() =>
    [ann, bob, cem].every((each) => each.status().links.filter(({ state }) => state === 'equal').length === 2),
  );
  const init = await at(ann, 'agreement init --voters ann bob cem');
  expect(init).toMatchObject({ code: 0, err: expect.stringContaining('--trust-disks') });
  expect(init.err).not.toContain('\\u000a');
  await ann.queue('mail').add(1);

  await cem.close();
  await until(() => {
    const { state, leader, voters } = ann.agreement.status();
    return state === 'available' && leader !== cem.status().node && voters.some((voter) => voter.state === 'absent');
  });
  const file = join(dir, 'backup');
  const [status, own, doctor, backup] = await Promise.all([
    at(ann, 'status'),
    at(ann, 'agreement status'),
    at(ann, 'doctor'),
    at(ann, 'backup', file),
  ]);
  for (const { out } of [status, own, doctor]) {
    expect(out).toContain('switched off: cem. Do not restart another voter');
    expect(out).not.toContain('permanently gone');
  }
  expect(own.out).toMatch(/^mail +1 +0 +0 +0$/m);
  expect(backup.err).toContain('1 queue (1 ready)');
  expect(tableText({ ...ann.agreement.status(), queues: [], queueCount: 0 })).toContain(', queues in spaces (1 ready)');
  expect((await run(['restore', file, '--dir', join(dir, 'new')])).err).toContain('but no vote');

  await bob.close();
  await until(() => ann.agreement.status().state === 'unavailable');
  const unconfirmed = await at(ann, 'agreement recover --absent bob cem');
  expect(unconfirmed).toMatchObject({ code: 2, err: expect.stringMatching(/may be lost.*--yes/s) });
  const recovered = await at(ann, 'agreement recover --absent bob cem --yes');
  expect(recovered).toMatchObject({ code: 0, out: 'Agreement has recovered. Voters: ann.\n' });
  expect((await at(ann, 'queue claim mail')).out).toMatch(/^\w+\t\d+\t1\n$/);
});

test('a short wait for a lock without a majority does not pass for a held lock', async () => {
  const first = await openStore({ dir: temporaryDir(), listen: { port: 0 }, pace: 'fast' });
  const second = await openStore({
    dir: temporaryDir(),
    listen: { port: 0 },
    pace: 'fast',
    join: [first.address as string],
  });
  await until(() => first.status().members.filter(({ status }) => status === 'up').length === 2);
  await first.agreement.init({ voters: [first, second].map((store) => store.status().node) });
  await second.close();
  await until(() => first.agreement.status().state === 'unavailable');
  expect(await locked(first, STAY, '-w', '100ms', '-E', '0').end).toMatchObject({ code: 6, out: '' });
});
