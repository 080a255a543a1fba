/** Completion in real shells, with the script that `hearsay completion` prints. */
import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { completionScript, type Shell } from '../../../../bin/commands/completion.ts';
import { createProgram } from '../../../../bin/program.ts';
import { commandsOf } from '../../../support/processes/command-tree.ts';
import { hasTool } from '../../../support/tools.ts';

const program = createProgram('1.2.3');

/** What is offered for the last of the words. */
function complete(shell: Shell, ...words: readonly string[]): string[] {
  const script = completionScript(shell, program);
  const list = words.map((word) => `'${word}'`).join(' ');
  const ask =
    shell === 'bash'
      ? `COMP_WORDS=(hearsay ${list}); COMP_CWORD=${words.length}; _hearsay; printf '%s\\n' "\${COMPREPLY[@]}"`
      : // What zsh's own completion system does with them.
        `_describe() { print -l -- \${(P)2} }
         compadd() { shift; print -l -- $@ }
         _files() { print -- FILES $@ }
         _message() {}
         words=(hearsay ${list}); CURRENT=${words.length + 1}; _hearsay`;
  // Under zsh's `-f` nobody's own settings are read.
  const args =
    shell === 'bash' ? ['--norc', '-c', `${script}\n${ask}`] : ['-f', '-c', `compdef() {}\n${script}\n${ask}`];
  const output = execFileSync(shell, args, { encoding: 'utf8', cwd: new URL('../../../..', import.meta.url) });
  return output
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => (shell === 'zsh' && !line.startsWith('FILES') ? line.replace(/:.*/, '') : line));
}

describe.skipIf(!hasTool('bash'))('in bash', () => {
  test('every command completes to exactly its subcommands and options', () => {
    for (const [names, command] of commandsOf(program)) {
      // `help` comes along where a command does nothing by itself.
      const offered = complete('bash', ...names, '').filter((word) => word !== 'help');
      // `service` also takes the options of `start`, without listing them.
      const listed = command.options.filter(({ hidden }) => !hidden);
      const flags = [...listed.flatMap(({ short, long }) => [short, long]), '-h', '--help'];
      const commands = command.commands.map((each) => each.name());
      const choices = command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? []);
      const expected = [...flags.filter((flag) => flag !== undefined), ...commands, ...choices];
      expect(offered.toSorted(), names.join(' ')).toEqual(expected.toSorted());
    }
  });

  test('a partial word is completed', () => {
    expect(complete('bash', 'sta')).toEqual(['start', 'status']);
    expect(complete('bash', 'get', 'key', '--fi')).toEqual(['--field']);
    expect(complete('bash', 'members', 'rem')).toEqual(['remove']);
    expect(complete('bash', 'start', '--role', '')).toEqual(['member', 'leaf']);
    expect(complete('bash', 'start', '--key-file', 'packa').toSorted()).toEqual(['package-lock.json', 'package.json']);
    expect(complete('bash', 'start', '--dir', 'sr')).toEqual(['src']);
    expect(complete('bash', 'get', '--limit', '')).toEqual([]);
  });

  test('a key with the name of a command is treated as a key', () => {
    expect(complete('bash', 'get', 'members', '--r')).toContain('--reverse');
    expect(complete('bash', 'get', 'members', 'rem')).toEqual([]);
  });

  test('the compiled command prints the same script', async () => {
    const { run } = await import('../../../support/processes/cli-process.ts');
    const { out, code } = await run(['completion', 'bash']);
    expect(code).toBe(0);
    expect(out.trimEnd()).toBe(completionScript('bash', program));
    expect(await run(['completion', 'fish'])).toMatchObject({ code: 2, err: expect.stringContaining('bash, zsh') });
  });
});

describe.skipIf(!hasTool('zsh'))('in zsh', () => {
  test('the completions are the same as in bash', () => {
    for (const [names] of commandsOf(program)) {
      const [bash, zsh] = (['bash', 'zsh'] as const).map((shell) => complete(shell, ...names, '').toSorted());
      expect(zsh, names.join(' ')).toEqual(bash);
    }
  });

  test('values of options', () => {
    expect(complete('zsh', 'start', '--role', '')).toEqual(['member', 'leaf']);
    expect(complete('zsh', 'start', '--key-file', '')).toEqual(['FILES']);
    expect(complete('zsh', 'start', '--dir', '')).toEqual(['FILES -/']);
    expect(complete('zsh', 'get', '--limit', '')).toEqual([]);
  });
});
