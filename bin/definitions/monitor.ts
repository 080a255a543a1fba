/**
 * Defines the options and help of the read-only monitoring commands. Each action imports its implementation when it
 * runs, so that other commands do not load it (bin/program.ts). So import only types from bin/commands at the top.
 *
 * The names of commands and options are public, and must keep working. docs/reference/CLI.md is generated from the help
 * texts, and says how to regenerate it.
 */
import { type Command, Option } from 'commander';
import { parseCount, parseInterval } from '../input/arguments.ts';
import type { ListOptions } from '../commands/data.ts';
import type { HealthOptions } from '../commands/health.ts';
import type { NodeOptions } from '../access/source.ts';
import type { StatusOptions } from '../commands/status.ts';
import type { TopOptions } from '../commands/top.ts';
import type { WatchOptions } from '../commands/watch.ts';
import { atOption, examples, listingCommand, nodeCommand, readOnlyCommand, withPages, withSpace } from './common.ts';

const CONSOLE = `
Run it on the node's machine, as the node's user or as root. The link gives all
rights at this node until it stops, so keep it secret. Elsewhere, the link has
no token, and the console asks for one.`;

export function defineMonitor(program: Command): void {
  readOnlyCommand(program, 'status', 'Show the state of the node, its peers and their replication lag.')
    .option('--verbose', 'also show links, dials and what the failure detector has measured')
    .addHelpText('after', examples('hearsay status', 'hearsay status --url http://127.0.0.1:7718 --json'))
    .action(async (options: StatusOptions) => (await import('../commands/status.ts')).status(options));

  nodeCommand(program, 'health', 'Exit with 0 if the node responds, and with 1 otherwise.')
    .option('--ready', 'also require that the node is ready for requests')
    .addHelpText('after', '\nOn loopback, it tries both http and https, and accepts any certificate.')
    .addHelpText('after', examples('hearsay health', 'hearsay health --ready'))
    .action(async (options: HealthOptions) => (await import('../commands/health.ts')).health(options));

  nodeCommand(program, 'console', 'Print a link to the web console that signs you in.')
    .addHelpText('after', CONSOLE)
    .addHelpText('after', examples('hearsay console', 'sudo hearsay console --url 7718'))
    .action(async (options: NodeOptions) => (await import('../commands/console.ts')).printConsoleLink(options));

  nodeCommand(program, 'top', 'Show a live view of the node and its cluster: rates, members and problems.')
    .addOption(
      new Option('--interval <duration>', 'time between refreshes').argParser(parseInterval).default(1_000, '1s'),
    )
    .option('-n, --count <samples>', 'exit after this many samples', parseCount(1, 1_000_000_000))
    .addHelpText('after', '\nPress q to quit. The up and down arrows scroll the members.')
    .addHelpText('after', examples('hearsay top', 'hearsay top --interval 5s', 'hearsay top --json --count 2'))
    .action(async (options: TopOptions) => (await import('../commands/top.ts')).top(options));

  withPages(
    listingCommand(program, 'ls', 'List the keys that start with a prefix, with their types and values.'),
    'keys',
  )
    .argument('[prefix]', 'default: all keys', '')
    .addOption(atOption())
    .option('--keys', 'print only the keys, one per line')
    .option('--sizes', 'print the record count and approximate size of each key instead of its value')
    .addHelpText(
      'after',
      examples(
        'hearsay ls',
        'hearsay ls user:',
        'hearsay ls --sizes',
        'hearsay ls --keys --all | wc -l',
        'hearsay ls --json',
      ),
    )
    .action(async (prefix: string, options: ListOptions) =>
      (await import('../commands/data.ts')).list(prefix, options),
    );

  withSpace(nodeCommand(program, 'watch', 'Print changes under a prefix as they happen, until Ctrl-C.'))
    .argument('[prefix]', 'default: all keys', '')
    .option('--since <clock>', 'resume after a clock printed by watch --json; "start" lists all existing values first')
    .option('-n, --count <changes>', 'exit after this many changes', parseCount(1, 1_000_000_000))
    .addHelpText(
      'after',
      examples(
        'hearsay watch',
        'hearsay watch user: --json',
        'hearsay watch --since start',
        'hearsay watch --since CLOCK --json',
      ),
    )
    .action(async (prefix: string, options: WatchOptions) =>
      (await import('../commands/watch.ts')).watch(prefix, options),
    );
}
