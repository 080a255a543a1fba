/** Definitions of the commands for the trash of a collection. */
import type { Command } from 'commander';
import type { NodeOptions } from '../access/source.ts';
import type { EmptyOptions, PurgeOptions } from '../commands/trash.ts';
import { examples, listingCommand, nodeCommand, withSpace } from './common.ts';

const trash = () => import('../commands/trash.ts');

const FORCE = 'erase the children at once, although an offline device may have moved one elsewhere';
const KEYS = 'the keys of rows, such as projects/7';

export function defineTrash(program: Command): void {
  const commands = program
    .command('trash')
    .description('List, restore and purge the deleted rows of a collection.')
    .addHelpText('after', '\n"hearsay del" moves a row to the trash.')
    .addHelpText('after', examples('hearsay trash ls projects', 'hearsay trash restore projects/7'));

  listingCommand(commands, 'ls', 'List the rows in the trash, by key, with the time of each delete.')
    .argument('<collection>', 'its name, with any prefix, as in user:7/projects')
    .addHelpText('after', examples('hearsay trash ls projects'))
    .action(async (name: string, options: NodeOptions) => (await trash()).list(name, options));

  withSpace(nodeCommand(commands, 'restore', 'Take rows out of the trash, with all that was hidden with them.'))
    .argument('<keys...>', KEYS)
    .addHelpText('after', examples('hearsay trash restore projects/7'))
    .action(async (keys: string[], options: NodeOptions) => (await trash()).change('restore', keys, options));

  withSpace(
    nodeCommand(commands, 'purge', 'Erase rows of the trash for good, with their children, documents and files.'),
  )
    .argument('<keys...>', KEYS)
    .option('--force', FORCE)
    .addHelpText('after', examples('hearsay trash purge projects/7'))
    .action(async (keys: string[], options: PurgeOptions) => (await trash()).change('purge', keys, options));

  withSpace(nodeCommand(commands, 'empty', 'Purge all rows in the trash of a collection.'))
    .argument('<collection>', 'its name, with any prefix, as in user:7/projects')
    .option('--force', FORCE)
    .option('--yes', 'do not ask for confirmation')
    .addHelpText('after', examples('hearsay trash empty projects'))
    .action(async (name: string, options: EmptyOptions) => (await trash()).empty(name, options));
}
