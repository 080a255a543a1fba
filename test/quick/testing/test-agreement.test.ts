import { expect, test } from 'vitest';
import { type AgreementTestOptions, testAgreement, type TestProcess } from '../../../src/testing/index.ts';

interface Account {
  balance: number;
  deposits: number;
  token: number;
}

/** Reads and writes a balance under a lock. With `isFenced`, the account refuses holders that were overtaken. */
const deposits = (isFenced: boolean): AgreementTestOptions<Account> => ({
  setup: () => ({ balance: 0, deposits: 0, token: 0 }),
  processes: {
    async teller({ lock, sleep }, account) {
      for (;;)
        await lock('account', async ({ token }) => {
          account.token = Math.max(account.token, token);
          const { balance } = account;
          await sleep(2_000);
          if (isFenced && token < account.token) return;
          account.balance = balance + 1;
          account.deposits++;
        });
    },
  },
  invariant: ({ balance, deposits }) => balance === deposits || `${deposits} deposits, but a balance of ${balance}`,
  seed: 1,
});

const errorOf = (run: Promise<unknown>): Promise<Error & { code: string; facts: { seed: number } }> =>
  run.then(
    () => expect.unreachable(),
    (error) => error,
  );

test('finds a missing fencing check, reproduces it from the seed, and passes once it is added', async () => {
  const error = await errorOf(testAgreement(deposits(false)));
  expect(error.code).toBe('InvariantViolated');
  expect(error.message).toMatch(/deposits, but a balance of[^]*FAULT client/);
  const again = { seed: error.facts.seed, runs: 1 };
  expect(error.message).toContain(`{ seed: ${again.seed}, runs: 1 }`);
  expect((await errorOf(testAgreement({ ...deposits(false), ...again }))).message).toBe(error.message);
  expect(await testAgreement({ ...deposits(true), ...again })).toEqual(again);
});

const mail = (isIdempotent: boolean): AgreementTestOptions<{ added: Set<string>; sent: string[] }> => ({
  setup: () => ({ added: new Set<string>(), sent: [] as string[] }),
  processes: {
    async shop({ queue, sleep }, { added }) {
      while (added.size < 20) {
        added.add((await queue('mail').add('hello', { attempts: 100 })).id);
        await sleep(3_000);
      }
    },
    mailer({ queue, sleep }, { sent }) {
      queue('mail').work(async ({ id }) => {
        if (!isIdempotent || !sent.includes(id)) sent.push(id);
        await sleep(2_000);
      });
    },
  },
  invariant: ({ sent }) => new Set(sent).size === sent.length || 'a mail was sent twice',
  eventually: (_, { added, sent }) => added.size > 0 && [...added].every((id) => sent.includes(id)),
  seed: 1,
});

test('finds a worker that is not idempotent, and sees every job done in the end', async () => {
  const error = await errorOf(testAgreement(mail(false)));
  expect(error.message).toContain('a mail was sent twice');
  await testAgreement({ ...mail(true), seed: error.facts.seed, runs: 1 });
});

test('a watch follows a key through faults', async () => {
  await testAgreement({
    setup: () => ({ written: 0, seen: 0 }),
    processes: {
      async writer({ agreed, sleep }, state) {
        while (state.written < 5) {
          await sleep(1_000);
          await agreed<number>('n').set(state.written + 1);
          state.written++;
        }
      },
      async reader({ agreed }, state) {
        for await (const { value = 0 } of agreed<number>('n').watch()) state.seen = value;
      },
    },
    eventually: (_, { seen }) => seen === 5,
    instances: 1,
    durationMs: 6_000,
    runs: 1,
    seed: 1,
  });
});

test("reports a process's own error as the cause, and a failed last check", async () => {
  const thrown = new TypeError('a bug');
  const base = { setup: () => null, durationMs: 1_000, runs: 1, seed: 1 };
  const processes = { app: () => Promise.reject(thrown) };
  expect((await errorOf(testAgreement({ ...base, processes, invariant: () => true }))).cause).toBe(thrown);
  const eventually = async ({ agreed }: TestProcess) => (await agreed('x').get()).version > 0;
  const idle: AgreementTestOptions<null>['processes'] = { app: () => {} };
  expect((await errorOf(testAgreement({ ...base, processes: idle, eventually }))).message).toContain('`eventually`');
});

test.each([
  { runs: 0 },
  { instances: 9 },
  { seed: 0.5 },
  { processes: {} },
  { invariant: undefined },
  { replicas: 3 },
  { setup: 1 },
])('refuses the option %j', async (wrong) => {
  await expect(testAgreement({ ...deposits(true), ...wrong } as never)).rejects.toMatchObject({
    code: 'InvalidOption',
  });
});

test('many runs expose the missing fencing check, so the default number does not miss it', async () => {
  let found = 0;
  for (let seed = 1; seed <= 24 && found < 3; seed++)
    await testAgreement({ ...deposits(false), seed, runs: 1 }).catch(() => found++);
  expect(found).toBe(3);
});
