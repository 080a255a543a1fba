/** Definitions of the commands for the published schema. */
import type { Command } from 'commander';
import type { PushOptions } from '../commands/schema.ts';
import type { NodeOptions } from '../access/source.ts';
import { examples, nodeCommand, readOnlyCommand } from './common.ts';

const schema = () => import('../commands/schema.ts');

const FILE = "a module that exports the app's schema or collections";

export function defineSchemaCommands(program: Command): void {
  const commands = program
    .command('schema')
    .description("Print, publish or check the schema of an app's collections.")
    .addHelpText('after', examples('hearsay schema', 'hearsay schema check src/schema.ts'));

  readOnlyCommand(commands, 'show', 'Print the published schema. This is the default command.', { isDefault: true })
    .addHelpText('after', examples('hearsay schema', 'hearsay schema --json'))
    .action(async (options: NodeOptions) => (await schema()).show(options));

  nodeCommand(commands, 'push', 'Publish the schema of an app without rules.')
    .argument('<file>', FILE)
    .option('--any-prefix', 'the app also uses the collections under prefixes, such as user:7/tasks')
    .addHelpText('after', '\nIt replaces the previous push.\nMembers with rules publish theirs when they start.')
    .addHelpText('after', examples('hearsay schema push src/schema.ts'))
    .action(async (file: string, options: PushOptions) => (await schema()).push(file, options));

  readOnlyCommand(commands, 'check', 'Compare the next version of a schema with the published one and the stored rows.')
    .argument('<file>', FILE)
    .addHelpText(
      'after',
      "\nIt exits with 1 if a change would hide rows or refuse an older app's writes.\nRun it before the members get the new rules.",
    )
    .addHelpText('after', examples('hearsay schema check src/schema.ts'))
    .action(async (file: string, options: NodeOptions) => (await schema()).check(file, options));

  nodeCommand(
    commands,
    'clear',
    "Withdraw the published schema, except that of the member's own rules. No row changes.",
  )
    .addHelpText('after', examples('hearsay schema clear'))
    .action(async (options: NodeOptions) => (await schema()).clear(options));
}
