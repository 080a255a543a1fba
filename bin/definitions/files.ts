/** Definitions of the commands for files. */
import { type Command, InvalidArgumentError } from 'commander';
import { parseCount, parseLevel, parseTimeout } from '../input/arguments.ts';
import type { GetFileOptions, ListFilesOptions, PutFileOptions, QuorumOptions, Range } from '../commands/files.ts';
import { examples, listingCommand, nodeCommand, readOnlyCommand, withSpace } from './common.ts';

const files = () => import('../commands/files.ts');

/** As in HTTP and curl, the last byte is included. */
function parseRange(text: string): Range {
  const [, first = '', last = ''] = /^(\d{0,15})-(\d{0,15})$/.exec(text) ?? [];
  if (first === '' && Number(last) > 0) return { start: -Number(last) };
  if (first !== '' && last === '') return { start: Number(first) };
  if (first !== '' && Number(first) <= Number(last)) return { start: Number(first), end: Number(last) + 1 };
  throw new InvalidArgumentError('It must be like 0-99 (the first 100 bytes), 100- (the rest) or -100 (the last 100).');
}

const withQuorum = (command: Command): Command =>
  command
    .option(
      '--w <members>',
      'wait until this many members have it: one, two, three, quorum, all or a number',
      parseLevel,
    )
    .option('--timeout <duration>', 'how long to wait for other members; default: 5s', parseTimeout(10));

export function defineFiles(program: Command): void {
  const commands = program
    .command('files')
    .description('Upload, download, list and delete files.')
    .addHelpText(
      'after',
      examples('hearsay files put menus/lunch menu.pdf', 'hearsay files get menus/lunch --out copy.pdf'),
    );

  withQuorum(withSpace(nodeCommand(commands, 'put', 'Store a file under a key, replacing any earlier one.')))
    .argument('<key>')
    .argument('<file>', 'the file to upload; - is standard input')
    .option('--name <name>', "default: the file's name, or the end of the key")
    .option('--type <type>', 'the media type, such as image/png; default: guessed from the name')
    .addHelpText('after', '\nAn interrupted upload stores nothing.')
    .addHelpText(
      'after',
      examples('hearsay files put menus/lunch menu.pdf', 'tar cz docs | hearsay files put docs.tgz -'),
    )
    .action(async (key: string, file: string, options: PutFileOptions) => (await files()).put(key, file, options));

  withSpace(readOnlyCommand(commands, 'get', "Write a file's contents to standard output, or to a file."))
    .argument('<key>')
    .option('-o, --out <file>', 'write to this file, which appears only when it is complete; - is standard output')
    .option('--range <bytes>', 'only these bytes: 0-99, 100- or -100', parseRange)
    .addHelpText(
      'after',
      `
Without --out, the contents go to standard output, unless that is a terminal.
The range -100 is the last 100 bytes. A download continues after a broken
connection. It fails with FileChanged if the file was replaced meanwhile.`,
    )
    .addHelpText(
      'after',
      examples('hearsay files get menus/lunch --out menu.pdf', 'hearsay files get log --range -1000'),
    )
    .action(async (key: string, options: GetFileOptions) => (await files()).get(key, options));

  listingCommand(commands, 'ls', 'List files, with their size, type and name.')
    .argument('[prefix]', 'list only the keys that start with this text', '')
    .option(
      '-n, --limit <files>',
      'print at most this many files; default: 100 on a terminal, else all',
      parseCount(1, 1_000_000_000),
    )
    .option('--all', 'print all files, fetching them page by page')
    .option('--after <key>', 'start after this key')
    .addHelpText('after', examples('hearsay files ls', 'hearsay files ls photos/ --space team:7 --all'))
    .action(async (prefix: string, options: ListFilesOptions) => (await files()).list(prefix, options));

  withQuorum(withSpace(nodeCommand(commands, 'rm', 'Delete a file.')))
    .argument('<key>')
    .addHelpText('after', examples('hearsay files rm menus/lunch'))
    .action(async (key: string, options: QuorumOptions) => (await files()).remove(key, options));
}
