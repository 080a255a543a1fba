/** Definitions of the read-only debugging commands. */
import { Argument, type Command } from 'commander';
import { collect, parseCount, parseDuration } from '../input/arguments.ts';
import type { ClockOptions } from '../commands/clock.ts';
import type { DiffOptions } from '../commands/diff.ts';
import type { ExplainOptions } from '../commands/explain.ts';
import type { FindOptions } from '../commands/find.ts';
import type { PendingOptions } from '../commands/pending.ts';
import { atOption, examples, listingCommand, nodeCommand, readOnlyCommand, TYPES, withSpace } from './common.ts';

const COUNT_MAX = 1_000_000_000;

/** Adds the options for cursor-based pagination. */
const withCursor = (command: Command, what: string): Command =>
  command
    .option(
      `-n, --limit <${what}>`,
      `print at most this many ${what}; default: 100 on a terminal, else all`,
      parseCount(1, COUNT_MAX),
    )
    .option('--all', `print all ${what}, fetching them page by page`)
    .option('--after <cursor>', 'continue from the cursor that the previous page printed');

export function defineWhy(program: Command): void {
  withCursor(
    withSpace(
      readOnlyCommand(
        program,
        'explain',
        "Explain a key's value: each write, which one wins, and which members have it.",
      ),
    ),
    'records',
  )
    .argument('<key>')
    .option('-f, --field <name>', "a field of the key's map; repeat for nested maps", collect)
    .addOption(program.createOption('-t, --type <type>', 'explain only this type').choices(TYPES))
    .option('--verbose', 'also show the dot that identifies each write')
    .addHelpText(
      'after',
      examples('hearsay explain greeting', 'hearsay explain user:1 --field name', 'hearsay explain cart --json'),
    )
    .action(async (key: string, options: ExplainOptions) =>
      (await import('../commands/explain.ts')).explain(key, options),
    );

  withSpace(
    nodeCommand(program, 'diff', 'List the records that differ between two nodes, and the events each one lacks.'),
  )
    .argument('[url]')
    .argument('[other]', 'two member names, ids or URLs, or data directories written as ./path or /path')
    .option(
      '-n, --limit <records>',
      'print at most this many records per node; default: 1000',
      parseCount(1, COUNT_MAX),
    )
    .option('--all', 'print every record that differs')
    .addOption(atOption('compare one node with'))
    .option('--deep', 'compare stored contents instead of clocks; use it if you suspect disk corruption')
    .addHelpText(
      'after',
      `
A node is a URL, a directory (./path), or a member's name or id, as in "hearsay
diff kitchen cellar". Names are looked up at the other argument's URL, or else
at --url.

With --at, name one node or none. The values that have changed since its backup
are listed.

A leaf first brings its clock up to date, for at most 3 s. If it reaches no
member, or is given as a directory, writes outside its prefixes may be listed.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay diff kitchen cellar',
        'hearsay diff --at "yesterday 18:00"',
        'hearsay diff http://127.0.0.1:7717 http://127.0.0.1:7718',
        'hearsay diff nas.lan:7717 laptop.lan:7717 --token-file ./admin --json',
        'hearsay diff ./restored http://127.0.0.1:7717',
        'hearsay diff http://127.0.0.1:7717 http://127.0.0.1:7718 --deep',
      ),
    )
    .addHelpText('after', '\nExits with code 1 if the nodes differ.')
    .action(async (url: string | undefined, other: string | undefined, options: DiffOptions) =>
      (await import('../commands/diff.ts')).diff(url, other, options),
    );

  withCursor(
    withSpace(
      readOnlyCommand(
        program,
        'pending',
        'List the tombstones that the node still keeps, and what each one waits for.',
      ),
    ),
    'deletes',
  )
    .addHelpText('after', examples('hearsay pending', 'hearsay pending --all --json'))
    .action(async (options: PendingOptions) => (await import('../commands/pending.ts')).pending(options));

  withCursor(
    withSpace(readOnlyCommand(program, 'clock', "Print the node's clock: the events it has seen, by actor and node.")),
    'actors',
  )
    .option(
      '--diff <url>',
      'print the events that only this node or that one (a URL or member name) has seen; exit code 1 if there are any',
    )
    .addHelpText(
      'after',
      examples('hearsay clock', 'hearsay clock --diff http://127.0.0.1:7718', 'hearsay clock --json'),
    )
    .action(async (options: ClockOptions) => (await import('../commands/clock.ts')).clock(options));

  withCursor(
    listingCommand(program, 'find', 'List the conflicts to look at, by row. Or find large or expiring records.'),
    'records',
  )
    .addArgument(new Argument('[what]').choices(['conflicts', 'large', 'expiring']).default('conflicts'))
    .option('--prefix <prefix>', 'search only keys with this prefix')
    .option('--bytes <bytes>', 'for "find large": the minimum size in bytes; default: 65536', parseCount(0, COUNT_MAX))
    .option(
      '--within <duration>',
      'with expiring: the time window, such as 30s, 10m, 2h or 7d; default: 1h',
      parseDuration,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay find conflicts',
        'hearsay find large --bytes 1000 --prefix user:',
        'hearsay find expiring --within 1d',
      ),
    )
    .action(async (what: string, options: FindOptions) => (await import('../commands/find.ts')).find(what, options));
}
