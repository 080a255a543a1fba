/** Definition of `service`, which also takes the options of `start`. */
import { type Command, Option } from 'commander';
import { URL_DEFAULT } from '../input/arguments.ts';
import type { ServiceOptions } from '../commands/service.ts';
import { ONE_START, recordFlags } from '../input/typed-flags.ts';
import { examples } from './common.ts';

export function defineService(program: Command): void {
  const start = program.commands.find((each) => each.name() === 'start') as Command;
  // `start` saves these in the data directory.
  start.setOptionValue('typed', recordFlags(start));

  const command = program
    .command('service')
    .description('Print a systemd unit that starts this node at boot, and the commands that install it.');
  // `start` checks the values, together with the saved ones.
  for (const option of start.options.filter((each) => !ONE_START.includes(each.name()))) {
    const copy = new Option(option.flags, option.description).hideHelp();
    command.addOption(option.envVar === undefined ? copy : copy.env(option.envVar));
  }
  const typed = recordFlags(command);
  command
    .option('--dir <directory>', 'data directory; default: that of the running node, or ./.hearsay')
    .addOption(new Option('-u, --url <url>', 'URL of the running node').env('HEARSAY_URL').default(URL_DEFAULT))
    .option('--user <name>', 'run the node as this user; default: the owner of the data directory')
    .option('--json', 'print the unit and the commands as one line of JSON')
    .addHelpText(
      'after',
      `
The unit has the options with which the node was last started. To add or
replace some, pass them as you would to "hearsay start". The unit goes to
standard output, and the commands to standard error. Nothing is installed.
See docs/lan/OPERATIONS.md.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay service > hearsay.service',
        'hearsay service --backups /mnt/usb/hearsay',
        'hearsay service --dir /srv/hearsay --user hearsay --lan',
      ),
    )
    .action(async (options: ServiceOptions) => (await import('../commands/service.ts')).service(options, typed, start));
}
