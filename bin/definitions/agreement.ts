/** Definitions of the commands for agreed keys, locks and queues, and of those that manage agreement. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { parseCount, parseDuration, parseTimeout } from '../input/arguments.ts';
import type { AgreedOptions } from '../commands/agreed.ts';
import type { InitOptions, RecoverOptions } from '../commands/agreement.ts';
import type { LockOptions } from '../commands/lock.ts';
import type { QueueOptions } from '../commands/queue.ts';
import type { NodeOptions } from '../access/source.ts';
import { addressCommand, encodingOption, examples, readOnlyCommand, nodeCommand, VALUES, withSpace } from './common.ts';

const agreed = () => import('../commands/agreed.ts');
const queue = () => import('../commands/queue.ts');
const agreement = () => import('../commands/agreement.ts');

const REVISION = parseCount(0, Number.MAX_SAFE_INTEGER);
const TOKEN = parseCount(1, Number.MAX_SAFE_INTEGER);
const STRING = 'treat the value as a string, even if it is valid JSON';

/** Returns a parser for a duration from `minMs` to 7 days. */
const span =
  (minMs: number) =>
  (text: string): number => {
    const ms = Math.ceil(parseDuration(text));
    if (ms >= minMs && ms <= 7 * 86_400_000) return ms;
    throw new InvalidArgumentError(`It must be a duration from ${minMs}ms to 7d.`);
  };

/** A command that reads the node's view of one space. */
const viewCommand = (parent: Command, name: string, description: string): Command =>
  withSpace(nodeCommand(parent, name, description));

/** A command that needs a majority of the voters. */
const votedCommand = (parent: Command, name: string, description: string): Command =>
  viewCommand(parent, name, description).option(
    '--timeout <duration>',
    'how long to wait for the voters, up to 1m; default: 5s',
    parseTimeout(1),
  );

export function defineAgreement(program: Command): void {
  defineAgreed(program);
  defineLock(program);
  defineQueue(program);
  defineOperator(program);
}

function defineAgreed(program: Command): void {
  const keys = program
    .command('agreed')
    .description('Read and write agreed keys, which support compare-and-set.')
    .addHelpText('after', examples('hearsay agreed set name:ann 7 --create', 'hearsay agreed get name:ann'));

  votedCommand(keys, 'get', 'Print the value of an agreed key. --json also prints its version.')
    .argument('<name>')
    .option('--local', "read the node's view, which needs no majority and may be stale")
    .addHelpText('after', '\nWithout --local, the read is linearizable.')
    .addHelpText('after', examples('hearsay agreed get stock', 'hearsay agreed get stock --local --json'))
    .action(async (name: string, options: AgreedOptions) => (await agreed()).get(name, options));

  votedCommand(keys, 'set', 'Set an agreed key, and print its new version.')
    .argument('<name>')
    .argument('<value>', 'a JSON value or a string; - reads standard input')
    .option('--if-version <version>', 'only if the key has this version; otherwise the exit code is 5', REVISION)
    .addOption(new Option('--create', 'only if the key is absent').conflicts('ifVersion'))
    .option('--string', STRING)
    .addOption(encodingOption())
    .addHelpText(
      'after',
      `${VALUES}\n${examples('hearsay agreed set name:ann 7 --create', 'hearsay agreed set stock 4 --if-version 12')}`,
    )
    .action(async (name: string, value: string, options: AgreedOptions) => (await agreed()).set(name, value, options));

  votedCommand(keys, 'del', 'Delete an agreed key.')
    .argument('<name>')
    .option('--if-version <version>', 'only if the key has this version; otherwise the exit code is 5', REVISION)
    .addHelpText('after', examples('hearsay agreed del name:ann'))
    .action(async (name: string, options: AgreedOptions) => (await agreed()).remove(name, options));

  viewCommand(keys, 'list', "List the agreed keys in the node's view, with their versions and values.")
    .argument('[start]', 'list only the names that start with this text', '')
    .addHelpText('after', examples('hearsay agreed list name:'))
    .action(async (prefix: string, options: NodeOptions) => (await agreed()).list(prefix, options));

  viewCommand(keys, 'watch', 'Print the version and value of an agreed key, and each change, until Ctrl-C.')
    .argument('<name>')
    .option('-n, --count <lines>', 'exit after this many lines', parseCount(1, 1_000_000_000))
    .addHelpText('after', '\nIt may skip versions. An absent key has version 0.')
    .addHelpText('after', examples('hearsay agreed watch stock'))
    .action(async (name: string, options: AgreedOptions) => (await agreed()).watch(name, options));
}

const LOCK = `
It waits for the lock, renews it while the command runs, and releases it.
The command runs without a shell. For a cron job, pass "-n -E 0".

- HEARSAY_LOCK_TOKEN holds the fencing token, which is greater for each later
  holder. Pass it to the resource that the lock protects.
- The exit code is that of the command, 128 plus the signal that ended it, 127
  if it does not exist, or 126 if it cannot run.
- Signals are passed on. Without a terminal, they go to the command's whole
  process group.
- If the lock is lost, the command gets SIGTERM and then SIGKILL, before
  another holder can start. The exit code is 8. This also happens if the node
  at --url is down for more than about half of --ttl.
- On Windows, the command may be a batch file, such as npm, if no argument has
  a line break. A lost lock ends the command and its children at once.
- If hearsay lock itself is killed with SIGKILL, the command keeps running, and
  the lock expires after --ttl.`;

function defineLock(program: Command): void {
  withSpace(addressCommand(program, 'lock', 'Run a command while holding a lock that spans all machines, like flock.'))
    .usage('[options] <name> -- <command...>')
    .argument('<name>', 'the name of the lock')
    .argument('<command...>', 'the program and its arguments')
    .addOption(new Option('-n, --nonblock', 'exit at once if the lock is held').conflicts('wait'))
    .option('-w, --wait <duration>', 'exit if the lock is still held after this time; default: no limit', span(1))
    .option('-E, --conflict-exit-code <code>', 'the exit code in those two cases; default: 5', parseCount(0, 255))
    .option('--ttl <duration>', 'how long the lock outlasts a crash of this program; default: 10s', span(100))
    .option('--kill-after <duration>', 'the time between SIGTERM and SIGKILL; default: 5% of --ttl', span(0))
    .option('--owner <label>', 'what others see as the holder; default: host name and process id')
    .option('--json', 'print its own errors as JSON')
    .addHelpText(
      'after',
      `${LOCK}\n${examples('hearsay lock deploy -- ./deploy.sh --all', 'hearsay lock -n -E 0 nightly -- ./report')}`,
    )
    .action(async (name: string, command: string[], options: LockOptions) =>
      (await import('../commands/lock.ts')).lock(name, command, options),
    );
}

function defineQueue(program: Command): void {
  const queues = program
    .command('queue')
    // The long argument lists leave less room than commander needs by default to wrap the descriptions.
    .configureHelp({ minWidthToWrap: 30 })
    .description('Add, claim and finish the jobs of work queues.')
    .addHelpText('after', examples(`hearsay queue add mail '{"to":"ann"}'`, 'hearsay queue list'));

  votedCommand(queues, 'add', 'Add a job, and print its id.')
    .argument('<queue>')
    .argument('<value>', 'a JSON value or a string; - reads standard input')
    .option('--id <id>', 'add nothing while the queue has a job with this id; default: a random id')
    .option('--delay <duration>', 'make the job ready after this time', span(0))
    .option('--attempts <count>', 'attempts before it becomes a dead letter; default: 5', parseCount(1, 1_000))
    .option('--string', STRING)
    .addOption(encodingOption())
    .addHelpText('after', `${VALUES}\n${examples(`hearsay queue add mail '{"to":"ann"}' --id welcome:ann`)}`)
    .action(async (name: string, value: string, options: QueueOptions) => (await queue()).add(name, value, options));

  votedCommand(
    queues,
    'claim',
    'Claim the oldest ready job, and print its id, token and value. Exit code 1 if there is none.',
  )
    .argument('<queue>')
    .option(
      '--ttl <duration>',
      'the job is ready again unless it is finished within this time; default: 30s',
      span(100),
    )
    .option('--wait <duration>', 'wait this long for a job', span(0))
    .addHelpText('after', examples('hearsay queue claim mail --wait 1m --ttl 5m'))
    .action(async (name: string, options: QueueOptions) => (await queue()).claim(name, options));

  const ofJob = (op: string, description: string, example: string): Command =>
    votedCommand(queues, op, description)
      .argument('<queue>')
      .argument('<job>', 'the id of the job')
      .addHelpText('after', examples(`hearsay queue ${op} mail welcome:ann${example}`));
  const ofClaim = (op: string, description: string): Command =>
    ofJob(op, description, ' 42')
      .argument('<token>', 'the token of the claim', TOKEN)
      .action(async (name: string, job: string, token: number, options: QueueOptions) =>
        (await queue()).changeJob(name, { op, job, token }, options),
      );
  ofClaim('extend', 'Restart the timeout of a claimed job.');
  ofClaim('ack', 'Finish a claimed job, which deletes it.');
  ofClaim('nack', 'Give up a claimed job. It is ready again, or a dead letter after its last attempt.')
    .option('--delay <duration>', 'make the job ready after this time', span(0))
    .option('--error <text>', 'why the attempt failed');

  const others = { requeue: 'Make a dead letter ready again.', discard: 'Delete a job in any state.' };
  for (const [op, description] of Object.entries(others)) {
    ofJob(op, description, '').action(async (name: string, job: string, options: QueueOptions) =>
      (await queue()).changeJob(name, { op, job }, options),
    );
  }

  viewCommand(queues, 'list', "List the jobs of a queue, or the depths of all queues, from the node's view.")
    .argument('[queue]')
    .addOption(new Option('--state <state>', 'list only these jobs').choices(['delayed', 'ready', 'claimed', 'dead']))
    .addHelpText('after', examples('hearsay queue list', 'hearsay queue list mail --state dead'))
    .action(async (name: string | undefined, options: QueueOptions) => (await queue()).list(name, options));
}

function defineOperator(program: Command): void {
  const commands = program
    .command('agreement')
    .description('Turn on and manage the voters that agreed keys, locks and queues need.')
    .addHelpText('after', examples('hearsay agreement init', 'hearsay agreement status'));
  const VOTERS = 'names or ids of 1 to 5 members; default: up to three members';

  nodeCommand(commands, 'init', 'Turn agreement on for the cluster. Every member must be connected.')
    .option('--voters <nodes...>', VOTERS)
    .option('--trust-disks', "count a restarted voter at once; unsafe if a voter's directory is ever copied")
    .addHelpText(
      'after',
      `
By default, a restarted voter might be an old copy, so it counts only when a
majority of the others, or every voter, is running. With one of three voters
away, restarting another therefore stops agreement until the third returns.
--trust-disks avoids that, as etcd does, but a voter that starts from a
snapshot or a copy can then grant a lock twice. It cannot be changed later.
${examples('hearsay agreement init', 'hearsay agreement init --voters ann bob cem')}`,
    )
    .action(async (options: InitOptions) => (await agreement()).init(options));

  readOnlyCommand(commands, 'status', 'Show the voters, the leader, held leases and queue depths.')
    .addHelpText('after', examples('hearsay agreement status', 'hearsay agreement status --json'))
    .action(async (options: NodeOptions) => (await agreement()).status(options));

  nodeCommand(commands, 'voters', 'Make exactly these members the voters.')
    .argument('<nodes...>', 'names or ids of 1 to 5 members')
    .addHelpText('after', '\nIt needs a majority of the current voters.')
    .addHelpText('after', examples('hearsay agreement voters ann bob dan'))
    .action(async (nodes: string[], options: NodeOptions) => (await agreement()).setVoters(nodes, options));

  nodeCommand(
    commands,
    'recover',
    'Restore agreement after most voters are permanently gone. Recent changes may be lost.',
  )
    .option('--absent <nodes...>', 'names or ids of all members that do not take part; stop them first')
    .option('--voters <nodes...>', VOTERS)
    .option('--above <token>', 'make new fencing tokens greater than this one', REVISION)
    .option('--yes', 'do not ask for confirmation')
    .addHelpText('after', '\nIt says what may be lost, and asks for confirmation. See docs/lan/VOTERS.md.')
    .addHelpText('after', examples('hearsay agreement recover --absent bob cem'))
    .action(async (options: RecoverOptions) => (await agreement()).recover(options));
}
