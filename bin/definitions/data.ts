/** The commands that read and write values. */
import type { Command } from 'commander';
import { parseCount, parseDuration } from '../arguments.ts';
import type { GetOptions, PlaceOptions } from '../commands/data.ts';
import type { WriteOptions } from '../commands/write.ts';
import { examples, FLAGS, placeCommand, SETS, TYPES, VALUES, withDir, withPages, withR, withW } from './common.ts';

const write = () => import('../commands/write.ts');

const KEYS = '<keys...>';

const INDEX = parseCount(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);

function defineList(program: Command): void {
  const lists = program
    .command('list')
    .description('Insert, move and remove items of a list. "hearsay get" prints it.')
    .addHelpText('after', examples('hearsay list push todo milk tea', 'hearsay list move todo 1 0'));
  const valued = (name: string, description: string): Command =>
    withW(placeCommand(lists, name, description))
      .option('--ttl <duration>', 'let them expire: 500ms, 30s, 10m, 2h or 7d', parseDuration)
      .option('--string', 'take the values for text, whatever they look like');

  valued('push', 'Add items at the end.')
    .argument('<values...>', 'each JSON, or text')
    .addHelpText('after', `${VALUES}\n${examples('hearsay list push todo milk tea')}`)
    .action(async (key: string, values: string[], options: WriteOptions) => {
      const { changeList, insertions } = await write();
      await changeList(key, insertions(values, undefined, options), options);
    });

  valued('insert', 'Add items from an index on.')
    .argument('<index>', 'the first is 0; -1 is before the last one', INDEX)
    .argument('<values...>', 'each JSON, or text')
    .addHelpText(
      'after',
      `${VALUES}\n${examples('hearsay list insert todo 0 milk', 'hearsay list insert todo -1 rice')}`,
    )
    .action(async (key: string, index: number, values: string[], options: WriteOptions) => {
      const { changeList, insertions } = await write();
      await changeList(key, insertions(values, index, options), options);
    });

  withW(placeCommand(lists, 'move', 'Move an item.'))
    .argument('<index>', 'where it is; less than 0: from the end', INDEX)
    .argument('<to>', 'where it is to be then; less than 0: from the end', INDEX)
    .addHelpText('after', examples('hearsay list move todo 2 0', 'hearsay list move todo 0 -1'))
    .action(async (key: string, index: number, to: number, options: PlaceOptions) =>
      (await write()).changeList(key, [{ op: 'move', index, to }], options),
    );

  withW(placeCommand(lists, 'remove', 'Remove items.'))
    .argument('<index>', 'of the first; less than 0: from the end', INDEX)
    .argument('[count]', 'how many', parseCount(1, 10_000), 1)
    .addHelpText('after', examples('hearsay list remove todo -1', 'hearsay list remove todo 3 2'))
    .action(async (key: string, index: number, count: number, options: PlaceOptions) =>
      (await write()).changeList(key, [{ op: 'remove', index, count }], options),
    );
}

export function defineData(program: Command): void {
  withR(
    withPages(
      withDir(placeCommand(program, 'get', 'Print what is under a key, or a part of a set, map or list.', TYPES)),
      'items',
    ),
  )
    .option('--all-versions', 'every concurrent value, the winner first, with who wrote it and when')
    .option('--has <element>', 'print whether the set has this element; exit code 1 when not')
    .option('--string', 'take the element for text, whatever it looks like')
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
        'hearsay get greeting --all-versions',
      ),
    )
    .action(async (key: string, options: GetOptions) => (await import('../commands/data.ts')).get(key, options));

  withW(placeCommand(program, 'set', 'Set a register.'))
    .argument('<value>', 'JSON, or text; - reads standard input')
    .option('--ttl <duration>', 'let it expire: 500ms, 30s, 10m, 2h or 7d', parseDuration)
    .option('--string', 'take the value for text, whatever it looks like')
    .addHelpText(
      'after',
      `${VALUES}\n${examples(
        'hearsay set greeting hello',
        `hearsay set config '{"theme":"dark"}'`,
        'hearsay set user:1 Ann --field name',
        'hearsay set session:9 open --ttl 30m',
        'hearsay set report - < report.json',
        'hearsay set order paid --w quorum --timeout 2s',
        'hearsay set cart tea --session ./session',
      )}`,
    )
    .action(async (key: string, value: string, options: WriteOptions) => (await write()).set(key, value, options));

  withW(placeCommand(program, 'del', 'Delete what is under keys, of every type or of one.', TYPES, KEYS))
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
    .action(async (keys: string[], options: PlaceOptions) => (await write()).del(keys, options));

  withW(placeCommand(program, 'incr', 'Add to a counter, and print the sum.'))
    .argument(
      '[amount]',
      'a whole number; less than 0 subtracts',
      parseCount(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
      1,
    )
    .addHelpText('after', examples('hearsay incr visits', 'hearsay incr visits 10', 'hearsay incr stock -3'))
    .action(async (key: string, amount: number, options: PlaceOptions) => (await write()).incr(key, amount, options));

  withW(placeCommand(program, 'add', 'Add elements to a set.', SETS))
    .argument('<elements...>', 'each JSON, or text')
    .option('--ttl <duration>', 'let them expire: 500ms, 30s, 10m, 2h or 7d', parseDuration)
    .option('--string', 'take the elements for text, whatever they look like')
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
    .argument('<elements...>', 'each JSON, or text')
    .option('--string', 'take the elements for text, whatever they look like')
    .addHelpText('after', examples('hearsay remove tags milk', 'hearsay remove primes 2 3'))
    .action(async (key: string, elements: string[], options: WriteOptions) =>
      (await write()).changeSet('remove', key, elements, options),
    );

  defineList(program);

  withW(placeCommand(program, 'enable', 'Turn flags on.', FLAGS, KEYS))
    .option('--ttl <duration>', 'let it go off: 500ms, 30s, 10m, 2h or 7d', parseDuration)
    .addHelpText('after', examples('hearsay enable dark-mode', 'hearsay enable maintenance --ttl 10m'))
    .action(async (keys: string[], options: WriteOptions) => (await write()).setFlags(true, keys, options));

  withW(placeCommand(program, 'disable', 'Turn flags off.', FLAGS, KEYS))
    .addHelpText('after', examples('hearsay disable dark-mode'))
    .action(async (keys: string[], options: WriteOptions) => (await write()).setFlags(false, keys, options));
}
