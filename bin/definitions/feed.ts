/** Definitions of `hearsay feed`. */
import type { Command } from 'commander';
import type { DeleteFeedOptions, ReadFeedOptions } from '../commands/feed.ts';
import type { NodeOptions } from '../access/source.ts';
import { examples, nodeCommand } from './common.ts';

const feed = () => import('../commands/feed.ts');

export function defineFeed(program: Command): void {
  const commands = program
    .command('feed')
    .description("Read, list and delete change feeds: named, durable consumers of the cluster's changes.")
    .addHelpText('after', examples('hearsay feed read audit --spaces team: --json', 'hearsay feed list'));

  nodeCommand(commands, 'read', 'Print the changes that a feed has not acknowledged, and acknowledge them.')
    .argument('<name>', 'the name of the feed; its first use creates it and fixes what it covers')
    .option('--spaces <prefix>', "cover the spaces whose names start with this text; '' covers all")
    .option('--default-space', 'with --spaces: also cover the default space')
    .option('--prefix <prefix>', 'cover only the keys that start with this text')
    .option('--until-caught-up', 'exit when there are no more changes; default: wait for more, until Ctrl-C')
    .option('--if-available', 'exit with 5 if another process has the feed; default: wait for it')
    .addHelpText(
      'after',
      `
The first use creates the feed: --spaces PREFIX, --default-space and --prefix
fix what it covers. Later runs may omit all three.

The command acknowledges a batch once it has written its lines to standard
output. The next run continues there, and may repeat the lines of an
interrupted batch. Lines in a pipe count as written, even if its reader then
fails. A program that must not miss a change should use client.feed or the HTTP
API.

It reconnects through outages. --until-caught-up exits when it has printed
everything from before it started.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay feed read audit --spaces team: --prefix tasks/',
        "hearsay feed read log --spaces '' --until-caught-up --json >> log.jsonl",
      ),
    )
    .action(async (name: string, options: ReadFeedOptions) => (await feed()).read(name, options));

  nodeCommand(commands, 'list', 'List the feeds, their consumers and their lag.')
    .addHelpText('after', examples('hearsay feed list', 'hearsay feed list --json'))
    .action(async (options: NodeOptions) => (await feed()).list(options));

  nodeCommand(commands, 'delete', 'Forget a feed and its position. Stop its consumer first.')
    .argument('<name>', 'the name of the feed')
    .option('--yes', 'do not ask for confirmation')
    .addHelpText('after', '\nIt exits with 5 while the feed has a consumer.')
    .addHelpText('after', examples('hearsay feed delete audit'))
    .action(async (name: string, options: DeleteFeedOptions) => (await feed()).remove(name, options));
}
