/** Definitions of the commands that read and write values. */
import type { Command } from 'commander';
import { parseCount, parseDuration } from '../input/arguments.ts';
import type { GetOptions, PlaceOptions } from '../commands/data.ts';
import type { DeleteOptions, WriteOptions } from '../commands/write.ts';
import {
  atOption,
  encodingOption,
  examples,
  FLAGS,
  placeCommand,
  SETS,
  TYPES,
  VALUES,
  withDir,
  withPages,
  withR,
  withW,
} from './common.ts';

const write = () => import('../commands/write.ts');

const KEYS = '<keys...>';

const INDEX = parseCount(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);

function defineList(program: Command): void {
  const lists = program
    .command('list')
    .description('Insert, move and remove list items. Use "hearsay get" to print a list.')
    .addHelpText(
      'after',
      `
Items that are pushed or inserted together keep their order.

A list command on a map, and a write with --field on a list, fail with
TypeMismatch, unless the key already holds both.`,
    )
    .addHelpText('after', examples('hearsay list push todo milk tea', 'hearsay list move todo 1 0'));
  const valued = (name: string, description: string): Command =>
    withW(placeCommand(lists, name, description))
      .option('--ttl <duration>', 'expire the items after this time: 500ms, 30s, 10m, 2h or 7d', parseDuration)
      .option('--string', 'treat the values as strings, even if they are valid JSON')
      .addOption(encodingOption());

  valued('push', 'Append items to a list.')
    .argument('<values...>', 'JSON values or strings')
    .addHelpText('after', `${VALUES}\n${examples('hearsay list push todo milk tea')}`)
    .action(async (key: string, values: string[], options: WriteOptions) => {
      const { changeList, insertions } = await write();
      await changeList(key, insertions(values, undefined, options), options);
    });

  valued('insert', 'Insert items at an index.')
    .argument('<index>', '0 is the start; -1 inserts before the last item', INDEX)
    .argument('<values...>', 'JSON values or strings')
    .addHelpText(
      'after',
      `${VALUES}\n${examples('hearsay list insert todo 0 milk', 'hearsay list insert todo -1 rice')}`,
    )
    .action(async (key: string, index: number, values: string[], options: WriteOptions) => {
      const { changeList, insertions } = await write();
      await changeList(key, insertions(values, index, options), options);
    });

  withW(placeCommand(lists, 'move', 'Move an item.'))
    .argument('<index>', 'current index; a negative index counts from the end', INDEX)
    .argument('<to>', 'index after the move; a negative index counts from the end', INDEX)
    .addHelpText('after', examples('hearsay list move todo 2 0', 'hearsay list move todo 0 -1'))
    .action(async (key: string, index: number, to: number, options: PlaceOptions) =>
      (await write()).changeList(key, [{ op: 'move', index, to }], options),
    );

  withW(placeCommand(lists, 'remove', 'Remove items.'))
    .argument('<index>', 'index of the first item to remove; a negative index counts from the end', INDEX)
    .argument('[count]', 'number of items', parseCount(1, 10_000), 1)
    .addHelpText('after', examples('hearsay list remove todo -1', 'hearsay list remove todo 3 2'))
    .action(async (key: string, index: number, count: number, options: PlaceOptions) =>
      (await write()).changeList(key, [{ op: 'remove', index, count }], options),
    );
}

export function defineData(program: Command): void {
  withR(
    withPages(
      withDir(placeCommand(program, 'get', 'Print the value of a key, or part of a set, map or list.', TYPES)),
      'items',
    ),
  )
    .addOption(atOption())
    .option('--all-versions', 'print all concurrent values with their writer and time, the winner first')
    .option('--has <element>', 'print whether the set contains this element; exit code 1 if it does not')
    .option('--string', 'treat the element as a string, even if it is valid JSON')
    .addOption(encodingOption())
    .addHelpText(
      'after',
      `
A disabled flag, a counter at 0 and an empty set or map count as absent.
Without --type, get fails with NotFound, as for a key that was never written.
With --type, they read as false, 0 and empty.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay get greeting',
        'hearsay get user:1 --field name',
        'hearsay get tags --type set --json',
        'hearsay get tags --has milk',
        'hearsay get tags --type set --all | wc -l',
        'hearsay get user:1 --type map --limit 10 --after name',
        'hearsay get todo --type list --limit 10',
        'hearsay get cart --r quorum',
        'hearsay get cart --at "2 hours ago"',
        'hearsay get greeting --all-versions',
      ),
    )
    .action(async (key: string, options: GetOptions) => (await import('../commands/data.ts')).get(key, options));

  withW(placeCommand(program, 'set', 'Set a register, or write a whole map from a JSON object.', ['register', 'map']))
    .argument('<value>', 'a JSON value or a string; - reads standard input')
    .option('--ttl <duration>', 'expire the value after this time: 500ms, 30s, 10m, 2h or 7d', parseDuration)
    .option('--string', 'treat the value as a string, even if it is valid JSON')
    .addOption(encodingOption())
    .option('--merge', 'with --type map: keep the fields that the object does not name; default: delete them')
    .addHelpText(
      'after',
      `
--type map writes each property of a JSON object to a field, in one batch.
Fields keep their types, so you can edit the output of get and pipe it back.
See "Whole maps" in docs/backend/HTTP-API.md.

In a row of a collection that "hearsay schema" lists, each field gets the type
that the app reads, and a value that the app would not show is refused.

Piped input that is exactly what get prints for the key keeps the value, its
type and its time to live, unless you pass --string or --ttl.`,
    )
    .addHelpText(
      'after',
      `${VALUES}\n${examples(
        'hearsay set greeting hello',
        `hearsay set config '{"theme":"dark"}'`,
        'hearsay set user:1 Ann --field name',
        `hearsay set user:1 '{"name":"Ann","age":30}' --type map`,
        'hearsay set session:9 open --ttl 30m',
        'hearsay set report - < report.json',
        'hearsay set order paid --w quorum --timeout 2s',
        'hearsay set cart tea --session ./session',
      )}`,
    )
    .action(async (key: string, value: string, options: WriteOptions) => (await write()).set(key, value, options));

  withW(placeCommand(program, 'del', 'Delete keys: all their types, or only the one given with --type.', TYPES, KEYS))
    .option('--cascade', 'fail for an unknown collection or a read-only child')
    .addHelpText('after', '\nA row of a known collection goes to the trash, with its children, documents\nand files.')
    .addHelpText(
      'after',
      examples(
        'hearsay del greeting',
        'hearsay del user:1 user:2',
        'hearsay ls --keys --all user: | hearsay del -',
        'hearsay del user:1 --field name',
        'hearsay del visits --type counter',
        'hearsay del todo --type list',
      ),
    )
    .action(async (keys: string[], options: DeleteOptions) => (await write()).del(keys, options));

  withW(placeCommand(program, 'incr', 'Add to a counter and print its new value.'))
    .argument(
      '[amount]',
      'an integer; a negative amount subtracts',
      parseCount(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
      1,
    )
    .addHelpText('after', examples('hearsay incr visits', 'hearsay incr visits 10', 'hearsay incr score -3'))
    .action(async (key: string, amount: number, options: PlaceOptions) => (await write()).incr(key, amount, options));

  withW(placeCommand(program, 'add', 'Add elements to a set.', SETS))
    .argument('<elements...>', 'JSON values or strings')
    .option('--ttl <duration>', 'expire the elements after this time: 500ms, 30s, 10m, 2h or 7d', parseDuration)
    .option('--string', 'treat the elements as strings, even if they are valid JSON')
    .addOption(encodingOption())
    .addHelpText(
      'after',
      `${VALUES}\n${examples(
        'hearsay add tags milk',
        'hearsay add primes 2 3 5 7',
        'hearsay add user:1 admin --field roles',
      )}`,
    )
    .action(async (key: string, elements: string[], options: WriteOptions) =>
      (await write()).changeSet('add', key, elements, options),
    );

  withW(placeCommand(program, 'remove', 'Remove elements from a set.', SETS))
    .argument('<elements...>', 'JSON values or strings')
    .option('--string', 'treat the elements as strings, even if they are valid JSON')
    .addOption(encodingOption())
    .addHelpText('after', examples('hearsay remove tags milk', 'hearsay remove primes 2 3'))
    .action(async (key: string, elements: string[], options: WriteOptions) =>
      (await write()).changeSet('remove', key, elements, options),
    );

  defineList(program);

  withW(placeCommand(program, 'enable', 'Turn flags on.', FLAGS, KEYS))
    .option('--ttl <duration>', 'turn the flags off after this time: 500ms, 30s, 10m, 2h or 7d', parseDuration)
    .addHelpText('after', examples('hearsay enable dark-mode', 'hearsay enable maintenance --ttl 10m'))
    .action(async (keys: string[], options: WriteOptions) => (await write()).setFlags(true, keys, options));

  withW(placeCommand(program, 'disable', 'Turn flags off.', FLAGS, KEYS))
    .addHelpText('after', examples('hearsay disable dark-mode'))
    .action(async (keys: string[], options: WriteOptions) => (await write()).setFlags(false, keys, options));
}
