/** Definitions of the maintenance commands. */
import { type Command, Option } from 'commander';
import { collect, parseCount } from '../input/arguments.ts';
import type { BackupOptions } from '../commands/backup.ts';
import type { TakeOptions, UndeleteOptions } from '../commands/backups.ts';
import type { CompactOptions } from '../commands/compact.ts';
import type { DoctorOptions } from '../commands/doctor.ts';
import type { ExportOptions } from '../commands/export.ts';
import type { ImportOptions } from '../commands/import.ts';
import type { VerifyOptions } from '../commands/verify.ts';
import type { NodeOptions } from '../access/source.ts';
import {
  atOption,
  encodingOption,
  examples,
  listingCommand,
  nodeCommand,
  readOnlyCommand,
  withSpace,
} from './common.ts';
import { defineRestore } from './restore.ts';

const SCHEMA_HELP = "collection: convert fields with the app's code in this module, if the node lacks it";

export function defineMaintenance(program: Command): void {
  nodeCommand(program, 'doctor', 'Check this machine, the node and its members for problems, and suggest fixes.')
    .option('--dir <directory>', 'data directory to check if no node is running here', './.hearsay')
    .option('--lan', 'test multicast even if no node with LAN discovery is running')
    .option('--verbose', 'list the checks that pass even if others fail')
    .addHelpText(
      'after',
      `
The checks "multicast" and "LAN" send multicast packets. They are skipped
unless the node uses LAN discovery or --lan is given.

Exits with code 1 if something does not work, as when the node cannot sync with
a member that is not switched off.`,
    )
    .addHelpText('after', examples('hearsay doctor', 'hearsay doctor --dir /var/lib/hearsay', 'hearsay doctor --json'))
    .action(async (options: DoctorOptions) =>
      (await import('../commands/doctor.ts')).doctor(options, program.version() ?? ''),
    );

  withSpace(readOnlyCommand(program, 'verify', 'Read all stored data and report any corruption.'))
    .option('--repair', 'fetch corrupt records again from other members')
    .addHelpText(
      'after',
      `
Only the fingerprint reveals a value that was corrupted into another valid
value. The repair compares contents with a member, and uses the stored
fingerprint to prove which copy is correct. That proof is impossible if several
nodes are corrupt or the record was overwritten since. The repair then replaces
nothing and gives the reason in notRepaired. In that case, run "hearsay diff
--deep" against a healthy member to find the record, and write it again.

On a member, it also names each file whose contents are missing, as after a
restore from a backup. That is a warning, and does not change the exit code.`,
    )
    .addHelpText('after', examples('hearsay verify', 'hearsay verify --repair', 'hearsay verify --dir ./.hearsay'))
    .action(async (options: VerifyOptions) => (await import('../commands/verify.ts')).verify(options));

  listingCommand(program, 'backup', "Write a snapshot of the node's data to a file.")
    .argument('<file>', 'the file to write; - is standard output')
    .option('--since <file>', 'write only the changes since this backup')
    .option('--allow-empty', 'keep no copy of the earlier file if the node or space has no keys')
    .addOption(
      new Option('--cluster', "include all spaces of the cluster, not only this node's").conflicts(['since', 'dir']),
    )
    .addHelpText(
      'after',
      `
A backup has the default space and the node's own copies of spaces. --cluster
reads all spaces from a quorum of their holders, and --space NAME backs up only
one.

It replaces an existing file only once the new one is complete. If that file has
data which this node has never seen, it is kept as FILE.earlier. It refuses to
overwrite the --since file, a device or a pipe. "hearsay backup -" writes to
standard output. If the node knows of writes that it lacks, it writes the file,
and the exit code is 1.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay backup monday.backup',
        'hearsay backup tuesday.backup --since monday.backup',
        'hearsay backup copy.backup --dir ./.hearsay',
        'hearsay backup all.backup --cluster',
      ),
    )
    .action(async (file: string, options: BackupOptions) =>
      (await import('../commands/backup.ts')).backup(file, options),
    );

  const backups = program
    .command('backups')
    .description('List or take the backups of a member that has --backups.')
    .addHelpText('after', examples('hearsay backups list', 'hearsay backups now'));
  withSpace(nodeCommand(backups, 'list', 'List the backups that can be read and restored, oldest first.'))
    .addHelpText('after', examples('hearsay backups list'))
    .action(async (options: NodeOptions) => (await import('../commands/backups.ts')).listBackups(options));
  withSpace(nodeCommand(backups, 'now', 'Take a backup at once, such as before a risky change.'))
    .option('--accept-disk', 'from now on, back up without the disk that is not mounted')
    .addHelpText('after', examples('hearsay backups now'))
    .action(async (options: TakeOptions) => (await import('../commands/backups.ts')).takeBackup(options));

  withSpace(nodeCommand(program, 'undelete', 'Bring back deleted keys from a backup, and keep later changes.'))
    .argument('<prefix>', 'bring back the keys with this prefix; "" for all keys')
    .addOption(atOption('use'))
    .option('--exact', 'bring back only the key that equals the prefix')
    .option('--parts', 'also bring back fields, elements, items and reset counts of keys that exist')
    .option('--add-amounts', 'add the old amount to a counter or stock that has begun again')
    .option('--add-counters', 'add the old amount only to such counters')
    .option('--dry-run', 'only show what would be done')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(
      'after',
      `
Without --at, it uses the backup before the latest delete under the prefix. If
an earlier delete is larger, --yes needs --at. It shows its plan first, and is
safe to repeat. The exit code is 1 if the backup lacks the contents of a file.
See docs/lan/BACKUP.md.`,
    )
    .addHelpText(
      'after',
      examples('hearsay undelete products/', 'hearsay undelete user:1 --parts --at "2 hours ago" --dry-run'),
    )
    .action(async (prefix: string, options: UndeleteOptions) =>
      (await import('../commands/backups.ts')).undelete(prefix, options),
    );

  defineRestore(program);

  listingCommand(program, 'export', 'Print the stored values as JSON Lines or CSV, for other programs.')
    .argument('[prefix]', 'export only keys with this prefix; default: all keys', '')
    .option('-o, --out <file>', 'write to this file')
    .option('--collection <name>', 'export the rows of this collection as the app shows them')
    .addOption(
      new Option('--format <format>', 'default: jsonl, or for a collection the ending of --out').choices([
        'jsonl',
        'csv',
        'json',
      ]),
    )
    .option('--schema <file>', SCHEMA_HELP)
    .addOption(atOption())
    .option('--allow-empty', 'keep no copy of the earlier --out file if there is nothing to export')
    .option('--no-files', 'leave out the contents of files')
    .addHelpText(
      'after',
      `
Corrupt records are left out and listed at the end. The exit code is then 1.
"hearsay ls" also exits with 1 if it finds any. An import overwrites corrupt
records, except counters.

The exit code is also 1 if the node knows of writes that it lacks. If the export
lacks most keys of the --out file, or any while the node is not current, that
file is kept as FILE.earlier.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay export > all.jsonl',
        'hearsay export people/ --format csv --out people.csv',
        'hearsay export --collection tasks --out tasks.csv',
      ),
    )
    .action(async (prefix: string, options: ExportOptions) =>
      options.collection === undefined
        ? (await import('../commands/export.ts')).exportValues(prefix, options)
        : (await import('../commands/export-collection.ts')).exportCollection(options.collection, prefix, options),
    );

  withSpace(
    nodeCommand(program, 'import', 'Write values from CSV, JSON or an export, skipping those that are up to date.'),
  )
    .argument('<file>', 'CSV, TSV, JSON, JSON Lines or an export; - is standard input')
    .option('--collection <name>', 'convert and check the rows by the schema of this collection')
    .option('--key <column>', 'the column that identifies a row; repeatable; default: id or key', collect)
    .option('--make-ids', 'derive ids from all cells of a row, or from those of --key; safe to repeat')
    .option('--id-prefix <text>', 'put this before each id of --make-ids, such as the name of an account')
    .addOption(
      new Option(
        '--known-rows <action>',
        '--make-ids: update overwrites edited rows, and replace also adds deleted ones again; default: keep',
      ).choices(['keep', 'update', 'replace']),
    )
    .option('--only <column>', 'import only this column, and the key; repeatable', collect)
    .option('--ignore <column>', 'leave out this column; repeatable', collect)
    .option('--rows <member>', 'JSON: the member that has the rows, such as cards or data.items')
    .option('--replace-slash <text>', 'put this in place of each slash in an id')
    .option('--prefix <prefix>', 'put this before each key, such as people/')
    .option('--allow-double-prefix', 'add --prefix although the keys already begin with it')
    .option('--dry-run', 'check the file and show its first rows; needs a node only with --collection')
    .addOption(new Option('--format <format>', 'default: detected').choices(['csv', 'json', 'jsonl', 'export']))
    .addOption(encodingOption('the file'))
    .option('--delimiter <character>', 'CSV: one character, or "tab"; default: detected')
    .option(
      '--header-line <line>',
      'CSV: the line of the header; default: detected',
      parseCount(1, Number.MAX_SAFE_INTEGER),
    )
    .option('--last-line <line>', 'CSV: ignore everything below this line', parseCount(1, Number.MAX_SAFE_INTEGER))
    .option('--allow-short-rows', 'CSV: treat cells missing from the end of a row as empty')
    .option('--allow-open-end', 'read a file that may be truncated, such as CSV without a final line break')
    .option('--missing <text>', 'CSV: read this cell as empty, such as NULL or NA; repeatable', collect)
    .addOption(
      new Option('--last-row <action>', 'CSV: what to do with a last row of totals, or a footer').choices([
        'keep',
        'skip',
      ]),
    )
    .addOption(new Option('--totals <action>', 'CSV: what to do with all rows of totals').choices(['keep', 'skip']))
    .option('--text <column>', 'CSV: keep this column as text; repeatable', collect)
    .option('--number <column>', 'CSV: read this column as numbers, such as 9,5 or $9.50; repeatable', collect)
    .addOption(
      new Option('--decimal <mark>', 'CSV: the decimal mark of number columns; the other one groups digits').choices([
        'comma',
        'point',
      ]),
    )
    .option('--stock <column>', 'load this column as stocks; one that exists keeps its amount; repeatable', collect)
    .option('--stocktake', 'also set the stocks that exist to the amounts in the file')
    .option('--allow-shortfall', 'let the stocks in the file accept sales that have already happened')
    .option('--without-quorum', 'create and recount stocks although too few members are connected')
    .option('--restart-stocks', 'create a deleted stock again although devices may still sell from it')
    .option('--counter <column>', 'load this column as counters; repeatable', collect)
    .option(
      '--lookup <reference=field>',
      'collection: its cells have this field of the parent, not the id; repeatable',
      collect,
    )
    .addOption(
      new Option('--empty <action>', 'collection: what an empty cell does to a stored value; default: keep').choices([
        'keep',
        'clear',
      ]),
    )
    .option(
      '--set-separator <text>',
      'collection: what separates the elements of a set, or "newline"; default: detected',
    )
    .option('--date <column>', 'collection: read this column as dates, also serial numbers; repeatable', collect)
    .addOption(
      new Option('--date-order <order>', 'collection, --make-ids: how to read 01/02/2027').choices([
        'dmy',
        'mdy',
        'ymd',
      ]),
    )
    .option(
      '--years-from <year>',
      'collection: the earliest year that two digits can mean, such as 1930 or 2000',
      parseCount(1_000, 9_900),
    )
    .option('--schema <file>', SCHEMA_HELP)
    .option('--time-zone <name>', 'collection: the zone of dates that have none, such as Europe/Berlin')
    .option('--skip <lines>', 'export: skip this many lines first', parseCount(0, Number.MAX_SAFE_INTEGER))
    .addHelpText(
      'after',
      `
A counter is set exactly to the exported value, by a change of at most 2^58. To
load a backup, use restore instead.

Text is UTF-8, or UTF-16 with a byte order mark. Anything else, such as
Windows-1252, needs --encoding, and is otherwise rejected with InvalidText.

An export may have any line endings and empty lines. Numbers that JSON would
change are rejected (docs/reference/VALUES.md). A file is checked for those and
for its encoding before anything is written, and a pipe is checked as it is
read. Any other invalid line stops the import, which then prints the --skip
value to resume with.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay import tasks.csv --collection tasks',
        'hearsay import people.csv --key email --prefix people/ --dry-run',
        'hearsay import products.csv --key sku --prefix products/ --stock left',
        'hearsay import statement.csv --make-ids --prefix payments/',
        'hearsay import all.jsonl',
        'hearsay import all.jsonl --skip 200000',
      ),
    )
    .action(async (file: string, options: ImportOptions) =>
      (await import('../commands/import.ts')).importValues(file, options),
    );

  program
    .command('compact')
    .description('Shrink the data file to fit its contents. The node must be stopped.')
    .option('--dir <directory>', 'the data directory', './.hearsay')
    .option('--salvage', 'drop corrupt data; other members send it again')
    .option('--json', 'print the result as one line of JSON')
    .addHelpText(
      'after',
      `
It also migrates a store of an earlier release to the current format.

If the file has corrupt pages, compact changes nothing and fails with
PageDamaged. --salvage drops the unreadable pages, and also corrupt records in
intact pages.`,
    )
    .addHelpText('after', examples('hearsay compact', 'hearsay compact --dir /var/lib/hearsay'))
    .action(async (options: CompactOptions) => (await import('../commands/compact.ts')).compactStore(options));
}
