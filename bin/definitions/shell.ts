/** The definition of `shell`. */
import type { Command } from 'commander';
import type { ShellOptions } from '../commands/shell.ts';
import type { CreateProgram } from '../shell/runner.ts';
import { addressCommand, encodingOption, examples, withDir, withSpace } from './common.ts';

export function defineShell(program: Command, create: CreateProgram): void {
  withSpace(
    withDir(
      addressCommand(program, 'shell', 'Run commands at a prompt with history and completion, or from a script.'),
    ),
  )
    .option('--keep-going', 'in a script, continue after a command fails')
    .addOption(encodingOption('a script'))
    .addHelpText(
      'after',
      `
The shell runs the other commands, without the word hearsay, over one
connection. It reconnects when needed, so it survives a restart of the node. A
stream, such as watch, has its own connection. A line with --url or --dir goes
there instead.

- Quoting is that of a POSIX shell, with # comments and continued lines.
  Nothing is expanded. An unquoted |, &, ;, < or > is an error.
- Keys: Tab completes commands, options and keys. It lists about 100 keys, and
  omits those with control characters. Ctrl-C stops a command or clears the
  line. Ctrl-D or "exit [CODE]" ends the shell. "help" lists the commands.
- Spaces: "use NAME" switches to a space, and "use" back to the default space.
  The prompt shows the space, and Tab completes names.
- History: the last 1,000 lines are in ~/.hearsay_history (mode 600), or in the
  file HEARSAY_HISTORY. Set that to the empty string to save nothing. A line is
  left out if it contains a token, a cluster key or an invitation, or begins
  with a space.
- Scripts: if standard input is not a terminal, the shell stops at the first
  command that fails, and exits with its code. With --keep-going it runs all
  lines, and exits with the code of the first failure.
- --dir opens one read-only snapshot for the whole session. A node that runs on
  that directory cannot reuse free space meanwhile.
- Not available: start, demo, simulate, new, restore, compact, completion,
  lock, shell, and - for standard input.`,
    )
    .addHelpText('after', examples('hearsay shell', 'hearsay shell --dir ./.hearsay', 'hearsay shell < commands.txt'))
    .action(async (options: ShellOptions) => (await import('../commands/shell.ts')).shell(options, create));
}
