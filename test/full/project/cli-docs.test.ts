/**
 * The examples of docs/reference/CLI.md, which come from test/support/reference/command-examples.md. Every command has
 * one. They run in the order of that file, and their `--json` output matches each field.
 *
 * The examples run against a cluster of ann (the node that is asked, port 7717), bob (whose URL they write with port
 * 7718) and cem, which is killed before it is removed. Their working directory has only ann's `./.hearsay`.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createProgram } from '../../../bin/program.ts';
import { generateKey } from '../../../src/index.ts';
import { type Outcome, run, Running, type StartedNode, startNode } from '../../support/processes/cli-process.ts';
import { commandsOf } from '../../support/processes/command-tree.ts';
import { hasPostgres, startPostgres } from '../../support/servers/postgres.ts';
import { examplesByCommand } from '../../support/reference/commands.ts';

interface Example {
  /** What is typed behind `$ `. */
  readonly command: string;
  readonly output: readonly string[];
}

const SCHEMA = `import { defineCollection } from '${new URL('../../../dist/src/app/collections/index.js', import.meta.url).href}';
export const chores = defineCollection('chores', { title: '' }, { trash: { retentionMs: 30 * 86_400_000 } });`;

const commands = Array.from(examplesByCommand(), ([name, text]) => ({ name, examples: examplesIn(text) }));

function examplesIn(text: string): Example[] {
  return Array.from(text.matchAll(/^```console\n(.*?)^```/gms), ([, block = '']) =>
    block
      .split(/^\$ /m)
      .filter((part) => part !== '')
      .map((part) => {
        const [command = '', ...output] = part.trimEnd().split('\n');
        return { command, output };
      }),
  ).flat();
}

describe('docs/reference/CLI.md', () => {
  test('has examples of exactly the existing commands', () => {
    const there = [...commandsOf(createProgram('1.2.3'))]
      // What only holds others is described by them; `members` does something by itself.
      .filter(([names, command]) => names.length > 0 && (command.commands.length === 0 || names[0] === 'members'))
      .map(([names]) => names.join(' '));
    expect(commands.map(({ name }) => name).toSorted()).toEqual(there.toSorted());
  });

  test('has an example of each command', () => {
    for (const { name, examples } of commands) {
      expect(examples.length, name).toBeGreaterThan(0);
      expect(
        examples.some(({ command }) => command.startsWith(`hearsay ${name}`)),
        name,
      ).toBe(true);
    }
  });
});

describe('its examples', () => {
  const key = generateKey().text();
  const env = { HEARSAY_KEY: key };
  let scratch: string;
  /** Replaces the token in the examples that follow a claim. */
  let claimToken = '';
  let nodes: Record<'ann' | 'bob' | 'cem', StartedNode>;

  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'hearsay-cli-docs-'));
    const start = (name: string, dir: string, ...args: string[]): Promise<StartedNode> =>
      startNode(['--dir', join(scratch, dir), '--name', name, '--pace', 'fast', ...args], { env });
    const ann = await start('ann', '.hearsay', '--new', '--backups', join(scratch, 'backups'));
    const [bob, cem] = [await start('bob', 'bob', '--join', ann.url), await start('cem', 'cem', '--join', ann.url)];
    nodes = { ann, bob, cem };
    for (;;) {
      const { out } = await run(['status', '--url', ann.url]);
      if (out.includes('2 of them equal')) break;
    }
  });
  afterAll(async () => {
    await Promise.all(Object.values(nodes).map((node) => node.stop('SIGKILL')));
    rmSync(scratch, { recursive: true, force: true });
  });

  const all = commands
    .filter(({ name }) => name !== 'mirror' || hasPostgres)
    .flatMap(({ name, examples }) => examples.map((example) => ({ name, ...example })));

  test.each(all.map((example) => [example.command, example] as const))(
    '%s',
    async (_, { name, command, output }) => {
      const { code, out, err } = await outcomeOf(name, command);
      // An example that tells of an error shows it.
      const isError = output.some((line) => line.startsWith('{"error"'));
      expect(code, err || out).toBe(isError ? 1 : 0);
      if (command.startsWith('hearsay queue claim')) claimToken = String((JSON.parse(out) as { token: number }).token);
      const lines = (isError ? err : out).split('\n');
      for (const [i, told] of output.entries()) {
        if (told.startsWith('{')) compare(told, lines[i] ?? '');
        else expect(out.trim(), 'it prints something').not.toBe('');
      }
    },
    120_000,
  );

  async function outcomeOf(name: string, command: string): Promise<Outcome> {
    const args = wordsOf(
      command.replaceAll('http://127.0.0.1:7718', nodes.bob.url).replaceAll('http://127.0.0.1:7717', nodes.ann.url),
    ).slice(1);
    if (/^hearsay queue (extend|n?ack)/.test(command)) args[4] = claimToken;
    if (name === 'members remove') {
      // Otherwise the member's share of the stock is stranded, which `doctor` reports.
      await run(['del', 'teapot', '--url', nodes.ann.url]);
      await nodes.cem.stop('SIGKILL');
    }
    if (name === 'token exchange')
      writeFileSync(join(scratch, 'old.token'), (await run(['token', 'create', 'old', '--url', nodes.ann.url])).out);
    if (name === 'schema push') writeFileSync(join(scratch, 'schema.mjs'), SCHEMA);
    if (name === 'mirror') {
      // The cluster has no agreement yet, and a single member needs none.
      const [postgres, node] = await Promise.all([startPostgres(), startNode(['--dir', join(scratch, 'mirrored')])]);
      const own = args.map((word) => (word.startsWith('postgres://') ? postgres.url : word));
      const outcome = await run([...own, '--url', node.url]);
      await Promise.all([postgres.stop(), node.stop()]);
      return outcome;
    }
    if (name === 'demo') {
      const demo = new Running(args);
      await demo.line();
      return demo.stop();
    }
    if (name !== 'start') return run(args, { env: { HEARSAY_URL: nodes.ann.url }, cwd: scratch });
    // It goes on; two lines are what the example shows of it.
    const node = await startNode(['--dir', join(scratch, 'started')]);
    const ready = await node.line();
    await node.stop();
    return { code: 0, signal: null, err: '', out: `${JSON.stringify(node.introduction)}\n${ready}` };
  }
});

/** As a shell splits them, as far as the examples need it. */
function wordsOf(command: string): string[] {
  return Array.from(command.matchAll(/'([^']*)'|"([^"]*)"|(\S+)/g), ([, single, double, bare]) => {
    return single ?? double ?? bare ?? '';
  });
}

/** The fields that are told are those that come; with an ellipsis at its end, they are among them. */
function compare(told: string, line: string): void {
  const isPart = /,? …\}$/.test(told);
  const shape = JSON.parse(told.replace(/,? …\}$/, '}')) as object;
  const fields = Object.keys(JSON.parse(line) as object);
  const optional = new Set(['clock']);
  if (isPart) expect(fields).toEqual(expect.arrayContaining(Object.keys(shape)));
  else expect(fields.filter((field) => !optional.has(field) || field in shape)).toEqual(Object.keys(shape));
}
