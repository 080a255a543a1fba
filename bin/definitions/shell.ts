/** The definition of `shell`. */
import type { Command } from 'commander';
import type { ShellOptions } from '../commands/shell.ts';
import type { CreateProgram } from '../shell/runner.ts';
import { addressCommand, examples, withDir, withSpace } from './common.ts';

export function defineShell(program: Command, create: CreateProgram): void {
  withSpace(
    withDir(
      addressCommand(program, 'shell', 'Run commands at a prompt with history and completion, or from a script.'),
    ),
  )
    .option('--keep-going', 'in a script, continue after a command fails')
    .addHelpText('after', examples('hearsay shell', 'hearsay shell --dir ./.hearsay', 'hearsay shell < commands.txt'))
    .action(async (options: ShellOptions) => (await import('../commands/shell.ts')).shell(options, create));
}
