/** Definitions of the maintenance commands. */
import type { Command } from 'commander';
import { parseCount } from '../arguments.ts';
import type {
  BackupOptions,
  CompactOptions,
  ExportOptions,
  RestoreOptions,
  VerifyOptions,
} from '../commands/maintenance.ts';
import type { DoctorOptions } from '../commands/doctor.ts';
import type { ImportOptions } from '../commands/import.ts';
import { examples, lookCommand, nodeCommand } from './common.ts';

const care = () => import('../commands/maintenance.ts');

export function defineCare(program: Command): void {
  nodeCommand(program, 'doctor', 'Check this machine, the node and its members for problems, and suggest fixes.')
    .option('--dir <directory>', 'data directory to check if no node is running here', './.hearsay')
    .option('--lan', 'test multicast even if no node with LAN discovery is running')
    .addHelpText('after', examples('hearsay doctor', 'hearsay doctor --dir /var/lib/hearsay', 'hearsay doctor --json'))
    .action(async (options: DoctorOptions) =>
      (await import('../commands/doctor.ts')).doctor(options, program.version() ?? ''),
    );

  lookCommand(program, 'verify', 'Read all stored data and report any corruption.')
    .option('--repair', 'fetch corrupt records again from other members')
    .addHelpText('after', examples('hearsay verify', 'hearsay verify --repair', 'hearsay verify --dir ./.hearsay'))
    .action(async (options: VerifyOptions) => (await care()).verify(options));

  lookCommand(program, 'backup', "Write a snapshot of the node's data to a file.")
    .argument('<file>', 'the file to write; - is standard output')
    .option('--since <file>', 'write only the changes since this backup')
    .addHelpText(
      'after',
      examples(
        'hearsay backup monday.backup',
        'hearsay backup tuesday.backup --since monday.backup',
        'hearsay backup copy.backup --dir ./.hearsay',
      ),
    )
    .action(async (file: string, options: BackupOptions) => (await care()).backup(file, options));

  program
    .command('restore')
    .description('Create a data directory from a full backup and its incremental backups.')
    .argument('<files...>', 'a full backup, then its incremental backups in order')
    .requiredOption('--dir <directory>', 'the data directory to create')
    .option('--keep-id', 'keep the id of the node that was backed up; the original must never run again')
    .option('--json', 'print the result as one line of JSON')
    .addHelpText(
      'after',
      examples(
        'hearsay restore monday.backup --dir restored',
        'hearsay restore monday.backup tuesday.backup --dir restored',
        'hearsay start --dir restored --join http://nas.lan:7717',
      ),
    )
    .action(async (files: string[], options: RestoreOptions) => (await care()).restoreFiles(files, options));

  lookCommand(program, 'export', 'Print the stored values as JSON Lines, for other programs.')
    .argument('[prefix]', 'export only keys with this prefix; default: all keys', '')
    .option('-o, --out <file>', 'write to this file')
    .addHelpText('after', examples('hearsay export > all.jsonl', 'hearsay export user: --out users.jsonl'))
    .action(async (prefix: string, options: ExportOptions) => (await care()).exportValues(prefix, options));

  nodeCommand(program, 'import', 'Write values from JSON Lines, skipping those that are already up to date.')
    .argument('<file>', 'a file in the format of "hearsay export"; - is standard input')
    .option('--skip <lines>', 'skip this many lines first', parseCount(0, Number.MAX_SAFE_INTEGER))
    .addHelpText('after', examples('hearsay import all.jsonl', 'hearsay import all.jsonl --skip 200000'))
    .action(async (file: string, options: ImportOptions) =>
      (await import('../commands/import.ts')).importValues(file, options),
    );

  program
    .command('compact')
    .description('Shrink the data file to fit its contents. The node must be stopped.')
    .option('--dir <directory>', 'the data directory', './.hearsay')
    .option('--salvage', 'drop corrupt data; other members send it again')
    .option('--json', 'print the result as one line of JSON')
    .addHelpText('after', examples('hearsay compact', 'hearsay compact --dir /var/lib/hearsay'))
    .action(async (options: CompactOptions) => (await care()).compactStore(options));
}
