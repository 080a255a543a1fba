/** The commands that ask why things are as they are. They change nothing. */
import { Argument, type Command } from 'commander';
import { collect, parseCount, parseDuration } from '../arguments.ts';
import type { ClockOptions } from '../commands/clock.ts';
import type { DiffOptions } from '../commands/diff.ts';
import type { ExplainOptions } from '../commands/explain.ts';
import type { FindOptions } from '../commands/find.ts';
import type { PendingOptions } from '../commands/pending.ts';
import { examples, lookCommand, nodeCommand, TYPES } from './common.ts';

const COUNT_MAX = 1_000_000_000;

/** Which part of an answer that may be long. */
const withCursor = (command: Command, what: string): Command =>
  command
    .option(`-n, --limit <${what}>`, `at most so many ${what}; default: 100`, parseCount(1, COUNT_MAX))
    .option('--all', `every one of the ${what}, page by page`)
    .option('--after <cursor>', 'go on where the last answer says');

export function defineWhy(program: Command): void {
  withCursor(
    lookCommand(program, 'explain', 'Say why a key has its value: who wrote what, which one wins, and who has it.'),
    'records',
  )
    .argument('<key>')
    .option('-f, --field <name>', "a field of the key's map; again for a map within", collect)
    .addOption(program.createOption('-t, --type <type>', 'of one type only').choices(TYPES))
    .addHelpText(
      'after',
      examples('hearsay explain greeting', 'hearsay explain user:1 --field name', 'hearsay explain cart --json'),
    )
    .action(async (key: string, options: ExplainOptions) =>
      (await import('../commands/explain.ts')).explain(key, options),
    );

  nodeCommand(program, 'diff', 'Say which records of two nodes differ, and what one has that the other lacks.')
    .argument('<url>')
    .argument('<other>', 'the URLs of two nodes; or data directories, as ./path or /path')
    .option('-n, --limit <records>', 'at most so many records of each; default: 1000', parseCount(1, COUNT_MAX))
    .option('--all', 'every record that differs')
    .option('--deep', 'compare all they hold, and not what they have seen: for nodes whose disks are in doubt')
    .addHelpText(
      'after',
      examples(
        'hearsay diff http://127.0.0.1:7717 http://127.0.0.1:7718',
        'hearsay diff nas.lan:7717 laptop.lan:7717 --token-file ./admin --json',
        'hearsay diff ./restored http://127.0.0.1:7717',
        'hearsay diff http://127.0.0.1:7717 http://127.0.0.1:7718 --deep',
      ),
    )
    .addHelpText('after', '\nExit code 1 when they differ.')
    .action(async (url: string, other: string, options: DiffOptions) =>
      (await import('../commands/diff.ts')).diff(url, other, options),
    );

  withCursor(lookCommand(program, 'pending', 'Say what each delete is still remembered for, and for whom.'), 'deletes')
    .addHelpText('after', examples('hearsay pending', 'hearsay pending --all --json'))
    .action(async (options: PendingOptions) => (await import('../commands/pending.ts')).pending(options));

  withCursor(lookCommand(program, 'clock', 'Print what the node has seen: events, by actor and node.'), 'actors')
    .option('--diff <url>', 'what only it, or only that other node, has seen; exit code 1 when there is any')
    .addHelpText(
      'after',
      examples('hearsay clock', 'hearsay clock --diff http://127.0.0.1:7718', 'hearsay clock --json'),
    )
    .action(async (options: ClockOptions) => (await import('../commands/clock.ts')).clock(options));

  withCursor(
    lookCommand(program, 'find', 'Find records with concurrent values, large ones, and those that expire soon.'),
    'records',
  )
    .addArgument(new Argument('[what]').choices(['conflicts', 'large', 'expiring']).default('conflicts'))
    .option('--prefix <prefix>', 'only under keys that begin so')
    .option('--bytes <bytes>', 'large: from so many bytes on; default: 65536', parseCount(0, COUNT_MAX))
    .option('--within <duration>', 'expiring: within 30s, 10m, 2h or 7d; default: 1h', parseDuration)
    .addHelpText(
      'after',
      examples('hearsay find', 'hearsay find large --bytes 1000 --prefix user:', 'hearsay find expiring --within 1d'),
    )
    .action(async (what: string, options: FindOptions) => (await import('../commands/find.ts')).find(what, options));
}
