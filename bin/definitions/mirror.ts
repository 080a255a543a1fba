/** The definition of `mirror`. */
import { type Command, Option } from 'commander';
import { collect } from '../input/arguments.ts';
import type { MirrorCommandOptions } from '../commands/mirror.ts';
import { addressCommand, examples } from './common.ts';

const DETAILS = `
It needs the package pg. It runs until it is stopped, and waits through outages.
Keep the password out of the command line: set PGPASSWORD or HEARSAY_MIRROR_TO.`;

export function defineMirror(program: Command): void {
  addressCommand(program, 'mirror', 'Keep a copy of the data in Postgres, for SQL reports.')
    .addOption(new Option('--to <url>', 'postgres://user@host/database').env('HEARSAY_MIRROR_TO').makeOptionMandatory())
    .option('--collections <file>', 'a module that exports a schema or collections; each gets a table')
    .option(
      '--collection <name>',
      'a table for the maps under name/, with a column for each field; repeatable',
      collect,
    )
    .option(
      '--type <collection.field=type>',
      'the type of a column, such as tasks.due=timestamptz; repeatable',
      collect,
    )
    .option('--spaces <prefix>', 'only the spaces with this prefix; default: all, and the default space')
    .option('--default-space', 'with --spaces: also the default space')
    .option('--schema <name>', 'the Postgres schema of the tables', 'hearsay')
    .option('--name <name>', 'the name of the feed; each mirror needs its own', 'mirror')
    .option('--reload', 'copy all data again')
    .option('--allow-empty', 'delete earlier rows even if --spaces or a --collection matches nothing')
    .option('--once', 'exit when the mirror has caught up')
    .addOption(
      new Option('--log-level <level>', 'what to log')
        .choices(['debug', 'info', 'warn', 'error', 'silent'])
        .default('info'),
    )
    .option('--json', 'log JSON lines, also in a terminal')
    .addHelpText(
      'after',
      `
It keeps a table per collection, and one for other keys. It logs to standard
error. See docs/backend/MIRROR.md.`,
    )
    .addHelpText(
      'after',
      `${DETAILS}\n${examples(
        'hearsay mirror --to postgres://localhost/app --collections src/schema.ts',
        'hearsay mirror --to postgres://localhost/app --collection orders --once',
      )}`,
    )
    .action(async (options: MirrorCommandOptions) => (await import('../commands/mirror.ts')).runMirror(options));
}
