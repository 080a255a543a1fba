/** Definitions of `hearsay recovery`. */
import { type Command, InvalidArgumentError } from 'commander';
import type { NodeOptions } from '../access/source.ts';
import type { OpenRecoveryOptions } from '../commands/recovery.ts';
import { parseDuration } from '../input/arguments.ts';
import { examples, nodeCommand } from './common.ts';

const recovery = () => import('../commands/recovery.ts');

function parseWindow(text: string): number {
  const ms = Math.ceil(parseDuration(text));
  if (ms >= 1 && ms <= parseDuration('90d')) return ms;
  throw new InvalidArgumentError('It must be a duration from 1ms to 90d.');
}

export function defineRecovery(program: Command): void {
  const commands = program
    .command('recovery')
    .description('After a restore, let devices return the saved work that the backup lacks.')
    .addHelpText('after', examples('hearsay recovery open', 'hearsay recovery status'));

  nodeCommand(commands, 'open', 'Open the recovery window on all members, or change its end and its users.')
    .option('--for <duration>', 'how long it stays open, up to 90d; default: 7d', parseWindow)
    .option('--user <users...>', 'admit only the devices of these users; default: every device')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(
      'after',
      `
Write rules do not validate what devices return. While the window is open, a
modified client can therefore write anything that its token permits. See
docs/lan/RECOVERY.md.`,
    )
    .addHelpText('after', examples('hearsay recovery open', 'hearsay recovery open --for 2d --user ann bob --yes'))
    .action(async (options: OpenRecoveryOptions) => (await recovery()).open(options));

  nodeCommand(
    commands,
    'status',
    'Show the devices that have returned, are awaited or keep lost data, and suspended rights.',
  )
    .addHelpText('after', examples('hearsay recovery status', 'hearsay recovery status --json'))
    .action(async (options: NodeOptions) => (await recovery()).status(options));

  nodeCommand(commands, 'close', 'Close the recovery window before it expires.')
    .addHelpText('after', '\nThe other members close it when they learn of that.')
    .addHelpText('after', examples('hearsay recovery close'))
    .action(async (options: NodeOptions) => (await recovery()).close(options));

  nodeCommand(commands, 'decline', 'Give up the saved work that only devices have. They revert or erase it.')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText('after', examples('hearsay recovery decline'))
    .action(async (options: NodeOptions) => (await recovery()).decline(options));

  nodeCommand(
    commands,
    'resume',
    "End the suspension of a user's rights. First repeat the changes that the backup lacks.",
  )
    .argument('<user>', 'the id that "recovery status" lists')
    .addHelpText('after', examples('hearsay recovery resume ann'))
    .action(async (user: string, options: NodeOptions) => (await recovery()).resume(user, options));
}
