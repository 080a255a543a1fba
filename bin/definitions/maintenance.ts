/** The commands that take care of a node and of its data. */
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
  nodeCommand(
    program,
    'doctor',
    'Look for what is wrong with this machine, the node and its members, and say what to do.',
  )
    .option('--dir <directory>', 'where the data lives, when no node runs here', './.hearsay')
    .option('--lan', 'test multicast even if no node with LAN discovery is running')
    .addHelpText('after', examples('hearsay doctor', 'hearsay doctor --dir /var/lib/hearsay', 'hearsay doctor --json'))
    .action(async (options: DoctorOptions) =>
      (await import('../commands/doctor.ts')).doctor(options, program.version() ?? ''),
    );

  lookCommand(program, 'verify', 'Read everything that is on the disk, and tell what is damaged.')
    .option('--repair', 'let the other members send again what is damaged')
    .addHelpText('after', examples('hearsay verify', 'hearsay verify --repair', 'hearsay verify --dir ./.hearsay'))
    .action(async (options: VerifyOptions) => (await care()).verify(options));

  lookCommand(program, 'backup', 'Write all that the node holds at this moment into a file.')
    .argument('<file>', 'to be made; - is standard output')
    .option('--since <file>', 'only what has changed since that backup')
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
    .description('Make a data directory of a backup, and of those that followed it.')
    .argument('<files...>', 'a full backup, and the incremental ones that follow it, in their order')
    .requiredOption('--dir <directory>', 'to be made')
    .option('--keep-id', 'it is the very node that was backed up, which never runs again')
    .option('--json', 'print what came of it as one line of JSON')
    .addHelpText(
      'after',
      examples(
        'hearsay restore monday.backup --dir restored',
        'hearsay restore monday.backup tuesday.backup --dir restored',
        'hearsay start --dir restored --join http://nas.lan:7717',
      ),
    )
    .action(async (files: string[], options: RestoreOptions) => (await care()).restoreFiles(files, options));

  lookCommand(program, 'export', 'Print what is stored as lines of JSON, for other programs.')
    .argument('[prefix]', 'with what the keys begin; default: all keys', '')
    .option('-o, --out <file>', 'write into this file')
    .addHelpText('after', examples('hearsay export > all.jsonl', 'hearsay export user: --out users.jsonl'))
    .action(async (prefix: string, options: ExportOptions) => (await care()).exportValues(prefix, options));

  nodeCommand(program, 'import', 'Make things be as lines of JSON say; what is so already is left alone.')
    .argument('<file>', 'as export writes it; - is standard input')
    .option('--skip <lines>', 'begin behind so many lines', parseCount(0, Number.MAX_SAFE_INTEGER))
    .addHelpText('after', examples('hearsay import all.jsonl', 'hearsay import all.jsonl --skip 200000'))
    .action(async (file: string, options: ImportOptions) =>
      (await import('../commands/import.ts')).importValues(file, options),
    );

  program
    .command('compact')
    .description('Make the data file as small as what is in it, while no node has it open.')
    .option('--dir <directory>', 'the data directory', './.hearsay')
    .option('--salvage', 'leave out what the disk has damaged; members send it again')
    .option('--json', 'print what came of it as one line of JSON')
    .addHelpText('after', examples('hearsay compact', 'hearsay compact --dir /var/lib/hearsay'))
    .action(async (options: CompactOptions) => (await care()).compactStore(options));
}
