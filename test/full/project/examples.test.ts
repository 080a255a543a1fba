/** Runs the examples against the built package, as a reader would, and checks their output. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';

const run = promisify(execFile);
const repository = fileURLToPath(new URL('../../..', import.meta.url));

async function outputOf(example: string): Promise<string> {
  const options = { cwd: repository, timeout: 30_000, env: { ...process.env, NO_COLOR: '1' } };
  const { stdout, stderr } = await run(process.execPath, ['--import', 'tsx', `examples/${example}.ts`], options);
  expect(stderr).toBe('');
  return stdout;
}

describe('the examples', () => {
  test('01-embed writes, reads, closes and opens again', async () => {
    const output = await outputOf('01-embed');
    expect(output).toMatch(/the event [0-9a-f]{16}:\d+ is on disk/);
    expect(output).toContain('greeting: hello');
    expect(output).toContain("Ann: { logins: 2, name: 'Ann', tags: [ 'admin' ] }");
    expect(output).toContain('basket (set): [ ');
    expect(output).toContain('visits: 1');
  });

  test('02-two-nodes keeps two nodes in sync', async () => {
    const output = await outputOf('02-two-nodes');
    expect(output).toContain('office hears: milk was added');
    expect(output).toContain('office hears: tea was removed');
    expect(output).toContain("office reads: [ 'milk', 'tea' ]");
    expect(output).toContain('visits, counted on both: 2 2');
  });

  test('03-offline-then-merge merges what was written apart', async () => {
    const output = await outputOf('03-offline-then-merge');
    for (const name of ['desk', 'laptop']) {
      expect(output).toMatch(new RegExp(`${name}: \\{\\s+items: \\[ 'apples', 'bread', 'milk' \\],\\s+edits: 5,`));
    }
    expect(output).toContain("laptop now: [ 'Groceries and shopping' ]");
  });

  test('04-test-convergence finds the bug in a plausible rule', async () => {
    const output = await outputOf('04-test-convergence');
    expect(output).toMatch(/(\w+) and (\w+) sit on one seat: all replicas read \["\1","\2"\]/);
    expect(output).toMatch(/ {2}1\. \w does "book", .+\n {2}2\. \w does "book", .+\n {2}All faults end/);
    expect(output).toContain('one guest on the seat, in each of 50 histories');
  });

  test('05-quorum-and-session confirms its writes, and never reads older data', async () => {
    const output = await outputOf('05-quorum-and-session');
    expect(output).toContain('the payment is on 2 members');
    expect(output).toContain("the cart, at the office: [ 'tea' ]");
    expect(output).toContain('the order, at the office: paid');
    expect(output).toContain('shipped: 1');
    expect(output).toContain('QuorumNotReached: 1 of 2 have it');
    expect(output).toContain('the next order, in the kitchen: paid');
  });

  test('06-unique-names has one winner, and all machines know the same one', async () => {
    const output = await outputOf('06-unique-names');
    expect(output).toContain('winners: 1');
    expect(output).toMatch(/on each machine: \[(\{"user":\d\}),\1,\1\]/);
  });

  test('07-cron-job writes each report once', async () => {
    const nights = (await outputOf('07-cron-job')).match(/2030-01-\d\d/g);
    expect(nights).toEqual(['2030-01-01', '2030-01-02', '2030-01-03']);
  });

  test('09-spaces reads a space on any member, and deletes one', async () => {
    expect(await outputOf('09-spaces')).toBe("[ 'ada' ]\n2 holders\n[ 'team:blue' ]\n");
  });
});
