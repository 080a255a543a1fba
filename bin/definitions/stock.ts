/** Definitions of the commands for stocks. */
import type { Command } from 'commander';
import { parseCount, parseTimeout } from '../input/arguments.ts';
import type { PlaceOptions } from '../commands/data.ts';
import type { ChangeOptions, ListOptions, ReclaimOptions } from '../commands/stock.ts';
import { examples, listingCommand, nodeCommand, placeCommand, withDir, withSpace, withW } from './common.ts';

const stock = () => import('../commands/stock.ts');

const AMOUNT = parseCount(0, Number.MAX_SAFE_INTEGER);

export function defineStock(program: Command): void {
  const commands = program
    .command('stock')
    .description('Add to and take from stocks, which never fall below zero, and manage their shares.')
    .addHelpText('after', '\n"hearsay get" prints the amount of a stock, and "hearsay explain" who added\nand took it.')
    .addHelpText('after', examples('hearsay stock add teapot 3', 'hearsay stock take teapot', 'hearsay stock ls'));

  withW(placeCommand(commands, 'add', 'Add to a stock, creating it if needed, and print what is left.'))
    .argument('<amount>', 'a whole number', AMOUNT)
    .addHelpText('after', examples('hearsay stock add teapot 3', 'hearsay stock add products/cup 12 --field left'))
    .action(async (key: string, amount: number, options: PlaceOptions) =>
      (await stock()).change('add', key, amount, options),
    );

  withW(placeCommand(commands, 'take', 'Take from a stock, all or nothing, and print what is left.'))
    .argument('[amount]', 'a whole number', AMOUNT, 1)
    .option('--happened', 'the items are gone already: take them even if none are left')
    .addHelpText(
      'after',
      `
It fails with SoldOut if less is left, and with ShareUnreachable if the rest is
held by replicas that do not answer within --timeout.`,
    )
    .addHelpText('after', examples('hearsay stock take teapot', 'hearsay stock take teapot 2'))
    .action(async (key: string, amount: number, options: ChangeOptions) =>
      (await stock()).change('take', key, amount, options),
    );

  withW(placeCommand(commands, 'recount', 'Record a stocktake: what is on the shelf, whether more or less.'))
    .argument('<amount>', 'a whole number', AMOUNT)
    .addHelpText(
      'after',
      `
It is safe to repeat, also on another connected member. A sale that arrives
later lowers the amount, even if it was made before the count.`,
    )
    .addHelpText('after', examples('hearsay stock recount products/cup 5 --field left'))
    .action(async (key: string, amount: number, options: PlaceOptions) =>
      (await stock()).change('recount', key, amount, options),
    );

  withW(placeCommand(commands, 'allow-shortfall', 'Let a stock accept sales that have already happened.'))
    .addHelpText('after', '\nMore can then be taken than there is. It lasts until the stock is deleted.')
    .addHelpText('after', examples('hearsay stock allow-shortfall products/cup --field left'))
    .action(async (key: string, options: PlaceOptions) =>
      (await stock()).change('allowShortfall', key, undefined, options),
    );

  withDir(placeCommand(commands, 'shares', 'List the holders of a stock, with their shares and overdrafts.'))
    .addHelpText('after', examples('hearsay stock shares teapot'))
    .action(async (key: string, options: PlaceOptions) => (await stock()).shares(key, options));

  listingCommand(commands, 'ls', 'List stocks, with their amounts and shares.')
    .argument('[prefix]', 'list only the keys that start with this text', '')
    .option('--problems', 'only stocks with an overdraft, a shortfall, or a share out of reach')
    .option(
      '-n, --limit <stocks>',
      'print at most this many stocks; default: 100 on a terminal, else all',
      parseCount(1, 1_000_000_000),
    )
    .option('--all', 'print all stocks, fetching them page by page')
    .option('--after <cursor>', 'continue an earlier listing')
    .addHelpText('after', examples('hearsay stock ls', 'hearsay stock ls products/ --problems'))
    .action(async (prefix: string, options: ListOptions) => (await stock()).list(prefix, options));

  withSpace(nodeCommand(commands, 'reclaim', 'Take over the shares of a lost member or device.'))
    .argument('<holder>', 'its name or that of its invitation, its id, or the start of its id')
    .option('--prefix <prefix>', 'only the stocks whose keys start with this text')
    .option('--dry-run', 'show what would move, and change nothing')
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--timeout <duration>', 'how long to wait for other members; default: 5s', parseTimeout(10))
    .addHelpText(
      'after',
      `
Reclaim only if the holder is gone for good. What it has sold unseen, or sells
later, is sold twice and becomes an overdraft. Each space has its own shares.`,
    )
    .addHelpText('after', examples('hearsay stock reclaim till-2 --dry-run', 'hearsay stock reclaim 5d1c9a'))
    .action(async (holder: string, options: ReclaimOptions) => (await stock()).reclaim(holder, options));
}
