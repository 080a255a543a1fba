/** Definitions of `start`, `demo`, `simulate` and `completion`, which need no running node. */
import { Argument, type Command, Option } from 'commander';
import {
  parseClusterId,
  parseCount,
  parseDuration,
  parseMdnsName,
  parseSize,
  parseWeight,
  parseSpace,
  PORT_DEFAULT,
} from '../input/arguments.ts';
import type { Shell } from '../commands/completion.ts';
import type { DemoOptions } from '../commands/demo.ts';
import type { SimulateOptions } from '../commands/simulate.ts';
import type { StartOptions } from '../commands/start.ts';
import { SAFEGUARDS } from '../input/typed-flags.ts';
import { examples } from './common.ts';

/** As for the options of `open`. */
const parseAppVersion = parseCount(0, 10 ** 15 - 1);

export function defineNode(program: Command): void {
  program
    .command('start')
    .description('Run a node until Ctrl-C or SIGTERM.')
    .option('--dir <directory>', 'data directory; created if it does not exist', './.hearsay')
    .option('--port <port>', 'port to listen on; 0 picks a free port', parseCount(0, 65_535), PORT_DEFAULT)
    .option(
      '--lan',
      'listen on the local network and discover other nodes there; the first node creates the cluster and prints the command to join it',
    )
    .option('--new', 'create a new cluster, even if another one is on the network')
    .option('--join <urls...>', 'nodes to sync with, such as http://192.168.1.7:7717; retried until they respond')
    .option('--host <address>', 'address to listen on; default: 127.0.0.1, or 0.0.0.0 with --lan or --serve')
    .option('--name <name>', 'node name, remembered across restarts; default: the host name')
    .option('--key-file <file>', 'file with the cluster key, or set HEARSAY_KEY; the key is saved to DIR/cluster.key')
    .option(
      '--cluster-id <id>',
      'the cluster to join; "hearsay invite" adds it once the key has changed, so that new members do not create their own',
      parseClusterId,
    )
    .option('--ask-key', 'prompt for the cluster key')
    .option('--token-file <file>', "file with a leaf's token; or set HEARSAY_TOKEN")
    .addOption(
      new Option('--role <role>', 'a leaf is a replica that members never wait for')
        .choices(['member', 'leaf'])
        .default('member'),
    )
    .option(
      '--prefix <prefixes...>',
      "leaves only: replicate keys with these prefixes; default: the token's prefixes, or all keys",
    )
    .addOption(
      new Option('--space <space>', 'leaves only: replicate this named space; such a leaf does not listen')
        .argParser(parseSpace)
        .conflicts(['port', 'host', 'address', 'serve', 'cors', 'tlsCert', 'consolePort', 'connections']),
    )
    .option(
      '--address <urls...>',
      'URLs to advertise to peers, if they differ from the addresses of the network interfaces',
    )
    .option('--swarm', 'also find peers behind NAT; needs the hyperswarm package')
    .addOption(
      new Option('--pace <pace>', 'how quickly failures are detected; use the same pace on all nodes')
        .choices(['lan', 'fast', 'wan'])
        .default('lan'),
    )
    .option('--tls-cert <file>', 'accept only https and wss, with this certificate (PEM)')
    .option('--tls-key <file>', "the certificate's private key (PEM)")
    .option('--cors <origins...>', 'origins whose pages may connect with a token, such as https://app.example')
    .option(
      '--serve <directory>',
      'serve the web app in this directory to the local network (see --host), with the browser library under /hearsay/',
    )
    .option(
      '--mdns-name <name>',
      'with --serve: answer this multicast DNS name, such as shop.local; give every member that serves the app the same name and port',
      parseMdnsName,
    )
    .option('--no-console', 'do not serve the web console')
    .option(
      '--console-port <port>',
      'serve the web console on this port; default: --port, or a free port with --serve',
      parseCount(0, 65_535),
    )
    .option(
      '--redis <port>',
      'members only: also serve Redis clients on this port, such as 6379',
      parseCount(0, 65_535),
    )
    .option('--qr', 'with --serve: print the app invitation even if the output is not a terminal')
    .option(
      '--connections <number>',
      'maximum number of peer connections, up to 10000; default: 10000',
      parseCount(1, 10_000),
    )
    .option(
      '--alone',
      'do not wait for other members; use it if this is the last node of the cluster. It still connects to any that are reachable',
    )
    .option(
      '--spaces-loaded <count>',
      'members: the most spaces in memory at once; default: 2000',
      parseCount(1, 1_000_000),
    )
    .option('--zone <name>', "members: the rack or site; a space's copies are spread over zones; default: the last one")
    .option('--weight <number>', 'members: the relative share of the spaces; default: the last one, or 1', parseWeight)
    .option('--rejoin', 'rejoin under a new id after this node was removed')
    .option('--lan-port <port>', 'UDP port for LAN discovery; default: 5353', parseCount(1, 65_535))
    .addOption(
      new Option('--durability <mode>', 'strict: a write is on disk before it is acknowledged; relaxed: shortly after')
        .choices(['strict', 'relaxed'])
        .default('strict'),
    )
    .option('--backups <directory>', 'members: take backups into this directory, for --at and undelete')
    .option('--backup-every <duration>', 'the time between backups; default: 1h', parseDuration)
    .option(
      '--backup-keep <duration>',
      'how far back the backups reach, such as 4w, 6mo or 1y; default: 7d',
      parseDuration,
    )
    .option(
      '--backup-size <size>',
      'the most that backups take, such as 20GB; default: a quarter of the disk',
      parseSize,
    )
    .option('--rules <file>', 'members: a JavaScript or TypeScript module with write rules for leaves and HTTP clients')
    .option('--authorize <file>', 'members: a module whose function authorize says what a user may do in a space')
    .addOption(
      new Option(
        '--backend <file>',
        "members: a module with the app's rules, authorize, server functions and jobs",
      ).conflicts(['rules', 'authorize']),
    )
    .addOption(new Option('--without <options...>', 'give up these options of the last start').choices(SAFEGUARDS))
    .option(
      '--min-app-version <n>',
      'members: tell leaves with an older app to update; overrides --backend',
      parseAppVersion,
    )
    .option('--app-version <n>', 'leaves: the app version to state to members', parseAppVersion)
    .addOption(
      new Option(
        '--oidc-issuer <url>',
        "members: accept this OpenID provider's JWTs; --authorize may export identify",
      ).env('HEARSAY_OIDC_ISSUER'),
    )
    .addOption(
      new Option('--oidc-audience <audiences...>', 'members: the claim aud that a JWT must have').env(
        'HEARSAY_OIDC_AUDIENCE',
      ),
    )
    .addOption(
      new Option('--oidc-jwks-url <url>', "members: the provider's keys; default: found from the issuer").env(
        'HEARSAY_OIDC_JWKS_URL',
      ),
    )
    .addOption(
      new Option('--oidc-provider <providers...>', 'members: several providers, each as issuer=URL,audience=AUD').env(
        'HEARSAY_OIDC_PROVIDERS',
      ),
    )
    .option(
      '--journal <entries>',
      'keep this many replaced or deleted values for hearsay explain; default: none',
      parseCount(1, 100_000),
    )
    .addOption(
      new Option('--log-level <level>', 'minimum level to log to standard error')
        .choices(['debug', 'info', 'warn', 'error', 'silent'])
        .default('info'),
    )
    .option('--json', 'print the listening and ready events as JSON lines')
    .addHelpText(
      'after',
      `
The default export of --rules is a write rule or an array of them. If it has
none, the exit code is 2. --authorize may name the same file. --backend
replaces both. If Node cannot load a module or its imports, the command uses
the tsx or Vite that is installed in the module's project. See
docs/apps/WRITE-RULES.md and docs/backend/BACKEND.md.

A node refuses to start without the rules, authorize, backend, sign-in
provider, TLS, backups, --backup-keep or --backup-size of its last start. Name
those that you give up in --without, once. "--without rules" also tells the
cluster that it no longer has write rules. Until then, a member without them
takes no writes from users.

With a sign-in provider, the module of --authorize may export identify, with or
without authorize. See docs/apps/SIGN-IN.md.

With --serve, the node listens on the local network and has a cluster key, as
with --lan. --host 127.0.0.1 restricts it to this machine. On a terminal, it
prints an invitation and its QR code. Other output may end up in a log, so it
gets the invitation only with --qr, and never with --json.

Read the directory of a leaf for one space with --dir, without --space.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay start',
        'hearsay start --lan',
        'hearsay start --serve ./app',
        'hearsay start --dir ./.hearsay-7718 --port 7718 --join http://127.0.0.1:7717',
        'hearsay start --host 0.0.0.0 --key-file ./key --join http://nas.lan:7717',
        'hearsay start --role leaf --token-file ./token --join http://nas.lan:7717',
        'hearsay start --role leaf --space team:7 --token-file t --join nas.lan:7717',
      ),
    )
    .action(async (options: StartOptions) =>
      (await import('../commands/start.ts')).start(options, program.version() ?? ''),
    );

  program
    .command('demo')
    .description('Run three temporary members on this machine and open their web console.')
    .option('--no-open', 'print the address without opening a browser')
    .option('--json', 'print the address as one line of JSON')
    .addHelpText(
      'after',
      `
The members have sample data, and listen on free loopback ports. See
docs/inspect/CONSOLE.md.`,
    )
    .addHelpText('after', examples('hearsay demo', 'hearsay demo --no-open'))
    .action(async (options: DemoOptions) => (await import('../commands/demo.ts')).demo(options));

  program
    .command('simulate')
    .description('Run random clusters with faults in virtual time and check that they converge.')
    .option(
      '--seed <number>',
      'seed of the first run, incremented for each further run; default: random',
      parseCount(0, 2 ** 31 - 1),
    )
    .option(
      '--runs <number>',
      'number of runs; default: 1000, or no limit with --seconds',
      parseCount(1, 1_000_000_000),
    )
    .option('--seconds <number>', 'stop after this many seconds', parseCount(1, 1_000_000))
    .option('--profile <name>', 'simulate only this kind of cluster; default: chosen by the seed')
    .option('--schedule <file>', 'run only this schedule, as printed by a failed run')
    .addOption(
      new Option('--agreement', 'simulate agreed keys, locks and queues instead; default: 200 runs').conflicts(
        'schedule',
      ),
    )
    .addOption(
      new Option('--spaces', 'simulate spaces and their placement instead; default: 200 runs').conflicts([
        'schedule',
        'agreement',
      ]),
    )
    .option('--json', 'print the report as one line of JSON')
    .addHelpText(
      'after',
      examples('hearsay simulate', 'hearsay simulate --seed 42 --runs 1', 'hearsay simulate --seconds 60 --json'),
    )
    .action(async (options: SimulateOptions) => (await import('../commands/simulate.ts')).simulate(options));

  program
    .command('completion')
    .description('Print a shell completion script.')
    .addArgument(new Argument('<shell>').choices(['bash', 'zsh']))
    .addHelpText('after', examples('source <(hearsay completion bash)', 'hearsay completion zsh > ~/.zfunc/_hearsay'))
    .action(async (shell: Shell) => (await import('../commands/completion.ts')).completion(shell, program));
}
