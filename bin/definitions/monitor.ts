/** The commands that look at what is there, and change nothing. */
import type { NodeOptions } from '../source.ts';
import { type Command, Option } from 'commander';
import { parseCount, parseInterval } from '../arguments.ts';
import type { ListOptions } from '../commands/data.ts';
import type { TopOptions } from '../commands/top.ts';
import type { WatchOptions } from '../commands/watch.ts';
import { examples, lookCommand, nodeCommand, withPages } from './common.ts';

export function defineLook(program: Command): void {
  lookCommand(program, 'status', 'Print how the node is: its peers, and how far each is.')
    .addHelpText('after', examples('hearsay status', 'hearsay status --url http://127.0.0.1:7718 --json'))
    .action(async (options: NodeOptions) => (await import('../commands/status.ts')).status(options));

  nodeCommand(
    program,
    'top',
    'Watch the node and its cluster: rates, members, what is wrong; drawn anew as it changes.',
  )
    .addOption(new Option('--interval <duration>', 'between two looks').argParser(parseInterval).default(1_000, '1s'))
    .option('-n, --count <looks>', 'end after so many looks', parseCount(1, 1_000_000_000))
    .addHelpText('after', examples('hearsay top', 'hearsay top --interval 5s', 'hearsay top --json --count 2'))
    .action(async (options: TopOptions) => (await import('../commands/top.ts')).top(options));

  withPages(lookCommand(program, 'ls', 'List the keys that begin with a prefix, with their types and values.'), 'keys')
    .argument('[prefix]', 'default: all keys', '')
    .option('--keys', 'only the keys, one a line')
    .option('--sizes', 'how many records each has, and about how many bytes, in place of the values')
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

  nodeCommand(program, 'watch', 'Print changes under a prefix as they come, until Ctrl-C.')
    .argument('[prefix]', 'default: all keys', '')
    .option(
      '--since <clock>',
      'begin behind the clock of a line that an earlier watch --json printed, or with all: start',
    )
    .option('-n, --count <changes>', 'end after so many changes', parseCount(1, 1_000_000_000))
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
