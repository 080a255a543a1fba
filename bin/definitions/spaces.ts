/** Definitions of the commands for named spaces and their placement. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { parseCount, parseDuration, parseSpace, parseTimeout } from '../input/arguments.ts';
import type { MoveOptions } from '../commands/move.ts';
import type { PlacementOptions } from '../commands/placement.ts';
import type {
  CopiesOptions,
  DeleteSpaceOptions,
  EnableOptions,
  ListSpacesOptions,
  ReauthorizeOptions,
} from '../commands/spaces.ts';
import type { NodeOptions } from '../access/source.ts';
import { examples, readOnlyCommand, nodeCommand } from './common.ts';

const spaces = () => import('../commands/spaces.ts');

/** The node checks the upper limit. */
function parseCopies(text: string): number | 'all' {
  if (text === 'all') return text;
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be all, or a positive whole number.');
}

export function defineSpaces(program: Command): void {
  const commands = program
    .command('spaces')
    .description('Enable, list, locate, fill and delete named spaces. Data commands use one with --space.')
    .addHelpText('after', examples('hearsay spaces enable --copies 3', 'hearsay set title Plans --space team:7'));

  nodeCommand(commands, 'enable', 'Enable spaces for the cluster. Every member must be connected.')
    .option('--copies <members>', 'members that keep each space, or all; default: all', parseCopies)
    .option('--timeout <duration>', 'how long to wait for a slow or absent member; default: 30s', parseTimeout(10))
    .addHelpText('after', '\nRun it once per cluster. See docs/apps/SPACES.md.')
    .addHelpText('after', examples('hearsay spaces enable --copies 3'))
    .action(async (options: EnableOptions) => (await spaces()).enable(options));

  nodeCommand(commands, 'copies', 'Change how many members keep each space. Reads and writes continue meanwhile.')
    .argument('<members>', 'members that keep each space, or all', parseCopies)
    .option('--yes', 'do not ask for confirmation before lowering the number')
    .addHelpText('after', '\n"hearsay placement --wait" waits for the moves. See docs/lan/PLACEMENT.md.')
    .addHelpText('after', examples('hearsay spaces copies 3', 'hearsay placement --wait'))
    .action(async (copies: number | 'all', options: CopiesOptions) => (await spaces()).setCopies(copies, options));

  readOnlyCommand(commands, 'list', "List the cluster's spaces, or those stored in a directory.")
    .argument('[start]', 'list only the names that start with this text', '')
    .option(
      '-n, --limit <names>',
      'print at most this many names; default: 100 on a terminal, else all',
      parseCount(1, 1_000_000_000),
    )
    .option('--all', 'print all names, fetching them page by page')
    .option('--after <name>', 'start after this name')
    .addHelpText('after', examples('hearsay spaces list', 'hearsay spaces list team: --all'))
    .action(async (prefix: string, options: ListSpacesOptions) => (await spaces()).list(prefix, options));

  nodeCommand(commands, 'where', 'List the members that hold a space, or are about to.')
    .argument('<space>', 'the name of the space', parseSpace)
    .addHelpText('after', examples('hearsay spaces where team:7'))
    .action(async (name: string, options: NodeOptions) => (await spaces()).where(name, options));

  readOnlyCommand(commands, 'usage', 'Show the size of the keys that you may read in a space, and your quota.')
    .argument('<space>', 'the name of the space', parseSpace)
    .addHelpText('after', examples('hearsay spaces usage team:7'))
    .action(async (name: string, options: NodeOptions) => (await spaces()).usage(name, options));

  nodeCommand(commands, 'reauthorize', "Make every member ask the app's authorize function again.")
    .option('--user <user>', 'only about this user')
    .option('--space <space>', 'only about this space', parseSpace)
    .option('--timeout <duration>', 'how long to wait for the connected members; default: 5s', parseTimeout(10))
    .addHelpText('after', '\nWithout --user it names all users, and without --space all spaces.')
    .addHelpText(
      'after',
      examples('hearsay spaces reauthorize --user ann --space team:7', 'hearsay spaces reauthorize'),
    )
    .action(async (options: ReauthorizeOptions) => (await spaces()).reauthorize(options));

  nodeCommand(commands, 'move', 'Move the keys under a prefix from the default space into a space. Safe to repeat.')
    .requiredOption('--prefix <prefix>', 'move the keys that start with this text, such as team:7/')
    .requiredOption('--to <space>', 'the name of the space', parseSpace)
    .option('--keep-prefix', 'keep the keys as they are; default: remove the prefix from them')
    .addOption(
      new Option(
        '--prefer <side>',
        'which value stays if the space has another; default: both, and exit with 1',
      ).choices(['source', 'target']),
    )
    .option('--add-counters', 'add a counter or stock to one that the space has of its own')
    .option('--skip-rules', 'move although write rules do not validate the moved records')
    .option('--timeout <duration>', 'how long each step waits for other members; default: 5s', parseTimeout(10))
    .addHelpText(
      'after',
      `
The exit code is 1 if any keys stay, or if writes still arrive after five
passes. --prefer and --add-counters settle conflicts. See docs/apps/SPACES.md.`,
    )
    .addHelpText('after', examples('hearsay spaces move --prefix team:7/ --to team:7'))
    .action(async (options: MoveOptions) => (await import('../commands/move.ts')).move(options));

  nodeCommand(commands, 'delete', 'Delete a space on all members and leaves. Its name cannot be used again.')
    .argument('<space>', 'the name of the space', parseSpace)
    .option('--yes', 'do not ask for confirmation')
    .option('--timeout <duration>', 'how long to wait for a quorum of its holders; default: 5s', parseTimeout(10))
    .addHelpText('after', '\nDevices remove their copies, except a store for one space.')
    .addHelpText('after', examples('hearsay export --space team:7 --out team7.jsonl', 'hearsay spaces delete team:7'))
    .action(async (name: string, options: DeleteSpaceOptions) => (await spaces()).remove(name, options));

  nodeCommand(program, 'placement', "Show each member's share of the spaces, and what unfinished moves wait for.")
    .option('--wait', 'wait until no move is left, and the node has handed over its guest copies')
    .addOption(
      new Option('--timeout <duration>', 'wait at most this long, then exit with 1; default: no limit')
        .argParser(parseDuration)
        .implies({ wait: true }),
    )
    .addHelpText('after', examples('hearsay placement', 'hearsay placement --wait --timeout 10m'))
    .action(async (options: PlacementOptions) => (await import('../commands/placement.ts')).placement(options));
}
