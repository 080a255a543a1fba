/** Options and help text that several command definitions share. */
import { type Command, type CommandOptions, Option } from 'commander';
import { collect, parseCount, parseLevel, parseTimeout, URL_DEFAULT } from '../input/arguments.ts';
import { usageFailure } from '../output/failure.ts';
import { parseEncoding } from '../input/text.ts';
import { parseAt } from '../input/times.ts';

export const TYPES = [
  'register',
  'counter',
  'flag',
  'flag-disable-wins',
  'set',
  'set-remove-wins',
  'map',
  'list',
  'document',
  'stock',
];
export const SETS = ['set', 'set-remove-wins'];
export const FLAGS = ['flag', 'flag-disable-wins'];

export const VALUES = `
Valid JSON ('{"a":1}', 12, true, null) is stored as JSON, anything else as a
string. A number that would not read back as typed (1.10, 1e3) is also stored
as a string. Text that looks like JSON but is not valid is refused.
--string always stores a string. Types that JSON lacks use a tag:
  '{"$bigint":"12"}'  '{"$date":"2030-01-01T00:00:00Z"}'  '{"$bytes":"aGk="}'
Put -- before a value that starts with a dash.`;

/** Formats the examples at the end of a command's help. */
export const examples = (...lines: readonly string[]): string =>
  `\nExamples:\n${lines.map((line) => `  $ ${line}`).join('\n')}`;

/** A command that talks to a running node. */
export function nodeCommand(parent: Command, name: string, description: string, how?: CommandOptions): Command {
  const json = 'print JSON, as returned by the HTTP API (docs/reference/HTTP.md)';
  return addressCommand(parent, name, description, how).option('--json', json);
}

/** A command with the options that name a node. */
export function addressCommand(parent: Command, name: string, description: string, how?: CommandOptions): Command {
  return parent
    .command(name, how)
    .description(description)
    .addOption(new Option('-u, --url <url>', 'URL of the node').env('HEARSAY_URL').default(URL_DEFAULT))
    .option('--token-file <file>', 'file with the token for a remote node; or set HEARSAY_TOKEN');
}

/** A read-only command. It queries a running node, or a data directory even if a node has it open (source.ts). */
export function readOnlyCommand(parent: Command, name: string, description: string, how?: CommandOptions): Command {
  return withDir(nodeCommand(parent, name, description, how));
}

/** Adds `--dir` to an existing command. */
export function withDir(command: Command): Command {
  return command
    .option('--dir <directory>', 'read this data directory instead of contacting a node')
    .hook('preAction', (_, acting) => {
      if (acting.getOptionValueSource('dir') === undefined || acting.getOptionValueSource('url') !== 'cli') return;
      throw usageFailure(
        '--url and --dir cannot be used together.',
        'Use --url to query a running node, or --dir to read a directory.',
      );
    });
}

/** The option of every command that reads data as text. */
export const encodingOption = (what = 'standard input'): Option =>
  new Option('--encoding <name>', `encoding of ${what} if it has no byte order mark; default: utf-8`).argParser(
    parseEncoding,
  );

/** The option that chooses one of the backups that a member takes by itself. */
export const atOption = (what = 'read'): Option =>
  new Option('--at <time>', `${what} the member's last backup before this time, such as "2 hours ago", or with this id`)
    .argParser(parseAt)
    .conflicts(['dir', 'r', 'session', 'deep']);

/** A read-only command that reads many keys of a space, and warns if the node is not current (access/freshness.ts). */
export const listingCommand = (parent: Command, name: string, description: string): Command =>
  withSpace(readOnlyCommand(parent, name, description)).addOption(
    new Option('--require-current', "fail instead of warning if the node may lack a member's writes").conflicts('at'),
  );

/** Adds `--space`. An empty HEARSAY_SPACE means the default space. */
export function withSpace(command: Command): Command {
  return command
    .addOption(new Option('--space <space>', 'use this named space instead of the default one').env('HEARSAY_SPACE'))
    .hook('preAction', (_, acting) => {
      if (acting.opts()['space'] !== '' || acting.getOptionValueSource('space') !== 'cli') return;
      // It usually comes from an unset shell variable, and must not mean the default space.
      throw usageFailure('--space is empty.', 'Pass the name of a space, or omit --space.');
    });
}

/** A command that reads or writes a key, or a field of the map under a key. */
export function placeCommand(
  parent: Command,
  name: string,
  description: string,
  types: readonly string[] = [],
  keys = '<key>',
): Command {
  const command = withSpace(nodeCommand(parent, name, description))
    .argument(
      keys,
      keys === '<key>'
        ? ''
        : 'one or more keys; - reads them from standard input, one per line; put -- before a key named -',
    )
    .option('-f, --field <name>', "a field of the key's map; repeat for nested maps", collect);
  if (keys !== '<key>') command.addOption(encodingOption());
  return types.length === 0
    ? command
    : command.addOption(new Option('-t, --type <type>', 'the data type').choices(types));
}

/** Adds the pagination options. */
export function withPages(command: Command, what: string): Command {
  return command
    .option(
      `-n, --limit <${what}>`,
      `print at most this many ${what}; default: 100 on a terminal, else all`,
      parseCount(1, 1_000_000_000),
    )
    .option('--all', `print all ${what}, fetching them page by page`)
    .option('--after <name>', 'start after this entry')
    .option('--until <name>', 'stop at this entry, and leave it out')
    .option('--reverse', 'list in reverse order');
}

const TIMEOUT = 'how long to wait for other members: 500ms, 30s, 10m; default: 5s';
const SESSION = 'continue the session stored in this file, or start one if the file does not exist';

/** Adds the write quorum and session options. */
export function withW(command: Command): Command {
  return command
    .option(
      '--w <members>',
      'wait until this many members have the write: one, two, three, quorum, all or a number',
      parseLevel,
    )
    .option('--sloppy', 'with --space: also count members that do not hold the space, and write if no holder is up')
    .option('--operation-id <id>', 'a command that is repeated with the same id within 10 minutes writes only once')
    .option('--timeout <duration>', TIMEOUT, parseTimeout(10))
    .option('--session <file>', SESSION);
}

/** Adds the read quorum and session options. */
export function withR(command: Command): Command {
  return command
    .option('--r <members>', 'read from this many members: one, two, three, quorum, all or a number', parseLevel)
    .option('--timeout <duration>', TIMEOUT, parseTimeout(10))
    .option('--session <file>', SESSION);
}
