/** The commands that run something themselves: a node, simulated clusters. */
import { Argument, type Command, Option } from 'commander';
import { parseCount, PORT_DEFAULT } from '../arguments.ts';
import type { Shell } from '../commands/completion.ts';
import type { SimulateOptions } from '../commands/simulate.ts';
import type { StartOptions } from '../commands/start.ts';
import { examples } from './common.ts';

export function defineNode(program: Command): void {
  program
    .command('start')
    .description('Run a node, until Ctrl-C or SIGTERM.')
    .option('--dir <directory>', 'where its data lives; made when it is not there', './.hearsay')
    .option('--port <port>', 'what to listen on; 0 takes any free port', parseCount(0, 65_535), PORT_DEFAULT)
    .option(
      '--lan',
      'listen to the local network, and find the other nodes of the cluster there; the first one founds it, and prints the line that joins it',
    )
    .option('--new', 'found a cluster, also where another one is heard')
    .option(
      '--join <urls...>',
      'nodes to sync with, such as http://192.168.1.7:7717; again and again until they answer',
    )
    .option('--host <address>', 'where to listen (default: 127.0.0.1; with --lan or --serve: 0.0.0.0, everywhere)')
    .option('--name <name>', 'what people call it, remembered; at first the name of the machine')
    .option('--key-file <file>', 'the cluster key; kept in DIR/cluster.key from then on, as one in HEARSAY_KEY is')
    .option('--ask-key', 'ask for the cluster key')
    .option('--token-file <file>', 'the token of a leaf, which may also be in HEARSAY_TOKEN')
    .addOption(
      new Option('--role <role>', 'leaf: a copy that no member waits for')
        .choices(['member', 'leaf'])
        .default('member'),
    )
    .option('--prefix <prefixes...>', 'leaves: hold only keys that begin so; default: those of its token, or all')
    .option('--address <urls...>', 'where others reach it, when its interfaces do not say so')
    .option('--swarm', 'also find peers behind NAT, through the package hyperswarm')
    .addOption(
      new Option('--pace <pace>', 'how soon silence is noticed; one choice for the whole cluster')
        .choices(['lan', 'fast', 'wan'])
        .default('lan'),
    )
    .option('--tls-cert <file>', 'speak https and wss only, with this certificate (PEM)')
    .option('--tls-key <file>', 'its key (PEM)')
    .option(
      '--cors <origins...>',
      'web pages that may use its HTTP API, each with a token, such as https://app.example',
    )
    .option(
      '--serve <directory>',
      'serve the web app in it, to the local network too (or see --host), and hearsay for its pages at /hearsay/index.js',
    )
    .option('--qr', 'with --serve: print the invitation to the app also where no terminal is')
    .option('--connections <number>', 'of peers at a time, up to 10000; default: 256', parseCount(1, 10_000))
    .option(
      '--alone',
      'do not wait for other members: this node is what is left of the cluster. Those that are there it joins all the same',
    )
    .option('--rejoin', 'come back under a new id, after this node was removed')
    .option('--lan-port <port>', 'look around on another UDP port than 5353', parseCount(1, 65_535))
    .addOption(
      new Option('--durability <mode>', 'strict: a write is on disk when it is answered; relaxed: soon after')
        .choices(['strict', 'relaxed'])
        .default('strict'),
    )
    .option(
      '--journal <entries>',
      'keep so many values that were replaced or deleted here, for hearsay explain; default: none',
      parseCount(1, 100_000),
    )
    .addOption(
      new Option('--log-level <level>', 'how much to tell on standard error')
        .choices(['debug', 'info', 'warn', 'error', 'silent'])
        .default('info'),
    )
    .option('--json', 'say where it listens as one line of JSON')
    .addHelpText(
      'after',
      examples(
        'hearsay start',
        'hearsay start --lan',
        'hearsay start --serve ./app',
        'hearsay start --dir ./.hearsay-7718 --port 7718 --join http://127.0.0.1:7717',
        'hearsay start --host 0.0.0.0 --key-file ./key --join http://nas.lan:7717',
        'hearsay start --role leaf --token-file ./token --join http://nas.lan:7717',
      ),
    )
    .action(async (options: StartOptions) =>
      (await import('../commands/start.ts')).start(options, program.version() ?? ''),
    );

  program
    .command('simulate')
    .description('Run random clusters with faults in virtual time, and check that they converge.')
    .option(
      '--seed <number>',
      'the first seed; each further run takes the next; default: random',
      parseCount(0, 2 ** 31 - 1),
    )
    .option(
      '--runs <number>',
      'how many clusters; default: 1000, or no limit with --seconds',
      parseCount(1, 1_000_000_000),
    )
    .option('--seconds <number>', 'stop after so much time', parseCount(1, 1_000_000))
    .option('--profile <name>', 'one kind of clusters only; default: the seed chooses')
    .option('--schedule <file>', 'run this schedule, as a failure printed it, and nothing else')
    .option('--json', 'print the report as one line of JSON')
    .addHelpText(
      'after',
      examples('hearsay simulate', 'hearsay simulate --seed 42 --runs 1', 'hearsay simulate --seconds 60 --json'),
    )
    .action(async (options: SimulateOptions) => (await import('../commands/simulate.ts')).simulate(options));

  program
    .command('completion')
    .description('Print the script that lets a shell complete commands and options.')
    .addArgument(new Argument('<shell>').choices(['bash', 'zsh']))
    .addHelpText('after', examples('source <(hearsay completion bash)', 'hearsay completion zsh > ~/.zfunc/_hearsay'))
    .action(async (shell: Shell) => (await import('../commands/completion.ts')).completion(shell, program));
}
