/** The definition of `new`. */
import { type Command, Option } from 'commander';
import type { NewOptions } from '../commands/new.ts';
import { examples } from './common.ts';

export function defineApp(program: Command): void {
  program
    .command('new')
    .description('Create a web app from a template.')
    .argument('<directory>', 'a new or empty directory; the app is named after it')
    .addOption(
      new Option(
        '--template <name>',
        'todo: a shared list; notes: Markdown with cursors; team: sign-in and teams; shop: a till',
      )
        .choices(['todo', 'notes', 'team', 'shop'])
        .default('todo'),
    )
    .addOption(
      new Option('--framework <name>', 'the UI framework; only the template todo has vue and svelte').choices([
        'react',
        'vue',
        'svelte',
      ]),
    )
    .option('--json', 'print the result as one line of JSON')
    .addHelpText(
      'after',
      `
The directory must be new or empty; otherwise the command fails with
OutputFailed and changes nothing. The package and its store are named after the
directory, in lower-case ASCII: Café Plan becomes cafe-plan.

The shop is plain JavaScript. The others use Vite, TypeScript and React, unless
--framework names another framework.

The command downloads nothing. It packs the running hearsay into the app's
vendor/ directory, and the app depends on that file.`,
    )
    .addHelpText(
      'after',
      examples('hearsay new my-app', 'hearsay new my-app --framework vue', 'hearsay new my-notes --template notes'),
    )
    .action(async (dir: string, options: NewOptions) => (await import('../commands/new.ts')).newApp(dir, options));
}
