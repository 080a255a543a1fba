/** What the definitions of commands have in common: options that mean the same wherever they are, and how help ends. */
import { type Command, Option } from 'commander';
import { collect, parseCount, parseLevel, parseTimeout, URL_DEFAULT } from '../arguments.ts';
import { usageFailure } from '../failure.ts';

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
];
export const SETS = ['set', 'set-remove-wins'];
export const FLAGS = ['flag', 'flag-disable-wins'];

export const VALUES = `
What is JSON is stored as such ('{"a":1}', 12, true, null), all else as text,
and so is a number that would come back otherwise than typed (1.10, 1e3).
--string takes everything for text. What JSON cannot say has a tag:
  '{"$bigint":"12"}'  '{"$date":"2030-01-01T00:00:00Z"}'  '{"$bytes":"aGk="}'
Write -- before a value that begins with a dash.`;

/** Help's last part. */
export const examples = (...lines: readonly string[]): string =>
  `\nExamples:\n${lines.map((line) => `  $ ${line}`).join('\n')}`;

/** A command that talks to a running node. */
export function nodeCommand(parent: Command, name: string, description: string): Command {
  return parent
    .command(name)
    .description(description)
    .addOption(new Option('-u, --url <url>', 'the node to ask').env('HEARSAY_URL').default(URL_DEFAULT))
    .option('--token-file <file>', 'the token to ask with, from elsewhere; also HEARSAY_TOKEN')
    .option('--json', 'print JSON, as the HTTP API gives it (docs/reference/HTTP.md)');
}

/** One that only looks: at a running node, or into a data directory, whether or not a node has it open (source.ts). */
export function lookCommand(parent: Command, name: string, description: string): Command {
  return withDir(nodeCommand(parent, name, description));
}

/** As `lookCommand`, of one that is there already. */
export function withDir(command: Command): Command {
  return command
    .option('--dir <directory>', 'look into this data directory, and ask no node')
    .hook('preAction', (_, acting) => {
      if (acting.getOptionValueSource('dir') === undefined || acting.getOptionValueSource('url') !== 'cli') return;
      throw usageFailure('--url asks a node, and --dir looks into a directory', 'Leave one of them out.');
    });
}

/** One that reads or writes at a place: a key, or a field of the map under it. */
export function placeCommand(
  parent: Command,
  name: string,
  description: string,
  types: readonly string[] = [],
  keys = '<key>',
): Command {
  const command = nodeCommand(parent, name, description)
    .argument(
      keys,
      keys === '<key>'
        ? ''
        : 'one or several; - reads them from standard input, one a line; a key named - goes after --',
    )
    .option('-f, --field <name>', "a field of the key's map; again for a map within", collect);
  return types.length === 0
    ? command
    : command.addOption(new Option('-t, --type <type>', 'what to take it for').choices(types));
}

/** Which part of a listing. */
export function withPages(command: Command, what: string): Command {
  return command
    .option(`-n, --limit <${what}>`, `at most so many ${what}; default: 100`, parseCount(1, 1_000_000_000))
    .option('--all', `every one of the ${what}, page by page`)
    .option('--after <name>', `begin behind this one of the ${what}`)
    .option('--reverse', 'from the last one backwards');
}

const TIMEOUT = 'how long to wait for other members: 500ms, 30s, 10m; default: 5s';
const SESSION = 'go on with the session whose token is in this file; begins one when it is not there';

/** A command that writes. */
export function withW(command: Command): Command {
  return command
    .option('--w <members>', 'wait until so many members have it: one, two, three, quorum, all or a number', parseLevel)
    .option('--timeout <duration>', TIMEOUT, parseTimeout(10))
    .option('--session <file>', SESSION);
}

/** A command that reads. */
export function withR(command: Command): Command {
  return command
    .option('--r <members>', 'ask so many members first: one, two, three, quorum, all or a number', parseLevel)
    .option('--timeout <duration>', TIMEOUT, parseTimeout(10))
    .option('--session <file>', SESSION);
}
