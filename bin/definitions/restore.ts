/** The definition of `hearsay restore`, for one node and for a lost cluster. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { LostClusterOptions } from '../commands/restore-cluster.ts';
import type { RestoreOptions } from '../commands/restore.ts';
import { collect, parseDuration } from '../input/arguments.ts';
import { usageFailure } from '../output/failure.ts';
import { examples } from './common.ts';

/** `restore` checks the range. */
function parsePart(text: string): [number, number] {
  const [, i, n] = /^(\d+)\/(\d+)$/.exec(text) ?? [];
  if (n !== undefined) return [Number(i), Number(n)];
  throw new InvalidArgumentError('It must be two numbers, such as 2/3 for the second of three machines.');
}

const clusterOptions = (): Option[] => [
  new Option('--key-file <file>', 'file with the cluster key, or set HEARSAY_KEY; the key is saved to DIR/cluster.key'),
  new Option('--ask-key', 'prompt for the cluster key'),
  new Option('--skip-key-check', 'accept a key that the backups do not name, such as a newer one'),
  new Option('--recovery-window <duration>', 'let devices return newer work for this long, such as 7d').argParser(
    parseDuration,
  ),
  new Option('--recovery-user <user>', "limit the window to this user's devices; repeatable").argParser(collect),
  new Option('--allow-incomplete', 'let --yes restore although a backup is corrupt or spaces are missing'),
  new Option('--dry-run', 'only show the plan'),
  new Option('-y, --yes', 'do not ask for confirmation; this opens no recovery window'),
];

export function defineRestore(program: Command): void {
  const restore = program
    .command('restore')
    .description('Create a data directory from backups, for one node or for a lost cluster.')
    .argument('<files...>', 'directories of --backups, or a full backup and then its incremental backups in order')
    .requiredOption('--dir <directory>', 'the data directory to create, or an empty one to fill')
    .option('--keep-id', 'keep the id of the node that was backed up; the original must never run again')
    .addOption(
      new Option('--part <i/n>', 'restore only the i-th of n shares of the spaces, one per machine')
        .argParser(parsePart)
        .conflicts('keepId'),
    )
    .addOption(
      new Option('--lost-cluster', "merge all members' newest backups, and replace those members").conflicts([
        'keepId',
        'part',
      ]),
    );
  const ofCluster = clusterOptions();
  for (const option of ofCluster) restore.addOption(option);
  restore
    .option('--json', 'print the result as one line of JSON')
    .addHelpText(
      'after',
      `
Without --lost-cluster, the result is a node that joins a running cluster. With
it, the result is the only member, and only needs "hearsay start". The options
from --key-file to --yes need --lost-cluster. See docs/lan/RECOVERY.md.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay restore --lost-cluster /mnt/usb/hearsay --dir restored',
        'hearsay restore --lost-cluster ann bob --dir data --recovery-window 7d --yes',
        'hearsay restore monday.backup tuesday.backup --dir restored',
        'hearsay restore all.backup --dir restored --part 1/3',
        'hearsay start --dir restored --join http://nas.lan:7717',
      ),
    )
    .action(async (files: string[], options: RestoreOptions & LostClusterOptions & { lostCluster?: boolean }) => {
      if (options.dir === '') throw usageFailure('--dir is empty.', 'Pass the directory to fill.');
      const given = ofCluster.find((option) => option.attributeName() in options);
      if (options.lostCluster !== true && given !== undefined)
        throw usageFailure(`${given.long} requires --lost-cluster.`);
      if (options.recoveryUser !== undefined && options.recoveryWindow === undefined)
        throw usageFailure('--recovery-user requires --recovery-window.');
      if (options.lostCluster !== true) return (await import('../commands/restore.ts')).restoreFiles(files, options);
      return (await import('../commands/restore-cluster.ts')).restoreLostCluster(files, options);
    });
}
