/** Definitions of the cluster commands: membership, invitations, keys and tokens. */
import type { NodeOptions } from '../access/source.ts';
import { type Command, Option } from 'commander';
import { parseCount, parseDuration, parseTimeout } from '../input/arguments.ts';
import type { InviteOptions, IssueOptions, RemoveOptions, TokenOptions } from '../commands/cluster.ts';
import type { ReplaceOptions, RetireOptions, RotateOptions } from '../commands/key.ts';
import type { LeaveOptions } from '../commands/leave.ts';
import { usageFailure } from '../output/failure.ts';
import { examples, readOnlyCommand, nodeCommand, withDir } from './common.ts';

const cluster = () => import('../commands/cluster.ts');
const key = () => import('../commands/key.ts');

export function defineCluster(program: Command): void {
  nodeCommand(program, 'invite', 'Print the commands that join another machine to the cluster.')
    .option('--dir <directory>', 'read the key from this data directory; the node need not be running')
    .option('--app', "print a URL for the node's web app, valid for one device within a day")
    .option('--qr', 'with --app: print the QR code even if the output is not a terminal')
    .option('--name <name>', "with --app: the device's name in lists and commands")
    .addOption(
      new Option('--revoke <invitation>', 'end an unused invitation to the app, given as its URL or code').conflicts([
        'dir',
        'qr',
        'name',
      ]),
    )
    .addHelpText(
      'after',
      examples(
        'hearsay invite',
        'hearsay invite --dir ./.hearsay',
        'hearsay invite --json',
        'hearsay invite --app',
        "hearsay invite --app --name 'Front till'",
      ),
    )
    .action(async (options: InviteOptions) => {
      const { invite, inviteToApp, revokeInvitation } = await cluster();
      if (options.revoke !== undefined) await revokeInvitation(options);
      else await (options.app === true ? inviteToApp(options) : invite(options));
    });

  const memberCommands = readOnlyCommand(program, 'members', 'List the members of the cluster, or remove one.')
    .option('--verbose', "also show each member's incarnation, φ and silence")
    .enablePositionalOptions()
    .hook('preAction', (members, acting) => {
      if (acting === members) return;
      if (members.getOptionValueSource('dir') !== undefined)
        throw usageFailure(
          'A member cannot be removed with --dir.',
          'Use --url to name a running node of the cluster.',
        );
      // Options before `remove` also apply to it. Ignoring `--url` would remove a member from the wrong cluster.
      for (const [name, value] of Object.entries(members.opts()))
        if (acting.getOptionValueSource(name) !== 'cli') acting.setOptionValue(name, value);
    })
    .addHelpText('after', examples('hearsay members', 'hearsay members --dir ./.hearsay', 'hearsay members remove nas'))
    .action(async (options: NodeOptions) => (await cluster()).members(options));

  nodeCommand(memberCommands, 'remove', 'Remove a node that is permanently gone. Writes that only it had are lost.')
    .argument('<node>', 'node id, id prefix or name')
    .option('--force', 'remove it even if it is connected; prefer "hearsay leave" on that node')
    .option('--yes', 'do not ask for confirmation if it is the last reachable holder of spaces')
    .addHelpText(
      'after',
      `
If no other reachable member holds some of its slots, their spaces may be lost.
The command then asks for confirmation unless --yes is given.`,
    )
    .addHelpText('after', examples('hearsay members remove nas', 'hearsay members remove 3f2a --force'))
    .action(async (node: string, options: RemoveOptions) => (await cluster()).removeMember(node, options));

  nodeCommand(program, 'leave', 'Make the node hand its data to the other members, leave the cluster and exit.')
    .option(
      '--timeout <duration>',
      'how long to wait, up to 60m, not counting time in which spaces move; default: 30s without progress',
      parseTimeout(60),
    )
    .addHelpText(
      'after',
      `
The command shows the progress, and waits for as long as data moves. It fails
when nothing has moved for 30 seconds, or for 30 minutes while spaces move
between reachable members. With spaces, --timeout replaces the 30 seconds.
Without, it limits the whole wait. After a failure or Ctrl-C, the node stays a
member and takes its slots back.`,
    )
    .addHelpText('after', examples('hearsay leave', 'hearsay leave --timeout 10m'))
    .action(async (options: LeaveOptions) => (await import('../commands/leave.ts')).leave(options));

  const keyCommands = program
    .command('key')
    .description('Create a cluster key, or replace the key of a running cluster.')
    .addHelpText('after', examples('hearsay key create new.key', 'hearsay key status'));

  keyCommands
    .command('create')
    .description('Create a cluster key, to start nodes with or to replace a leaked key.')
    .argument('[file]', 'a new file, readable only by you; default: print the key')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
Only you can read the new file. docs/lan/SECURITY.md explains how to replace
the key of a cluster.`,
    )
    .addHelpText('after', examples('hearsay key create new.key', 'export HEARSAY_KEY=$(hearsay key create)'))
    .action(async (file: string | undefined, options: { readonly json?: boolean }) =>
      (await cluster()).createKey(file, options),
    );

  nodeCommand(keyCommands, 'status', 'Show the keys of every member, and whom retiring the old key would lock out.')
    .addHelpText('after', examples('hearsay key status', 'hearsay key status --json'))
    .action(async (options: NodeOptions) => (await key()).keyStatus(options));

  nodeCommand(keyCommands, 'rotate', 'Give the members a new key, and switch to it when all have it.')
    .option('--timeout <duration>', 'how long to wait for missing members, up to 60m; default: 10s', parseTimeout(60))
    .addHelpText(
      'after',
      `
The old key works until "hearsay key retire". Until then, this command resumes
the same rotation, on any member. Whoever has the old key can learn the new
one, so use "hearsay key replace" after a theft.`,
    )
    .addHelpText('after', examples('hearsay key rotate', 'hearsay key rotate --timeout 5m'))
    .action(async (options: RotateOptions) => (await key()).rotateKey(options));

  nodeCommand(keyCommands, 'retire', 'End the old key after a rotation, with its tokens, invitations and connections.')
    .option('--yes', 'do not ask for confirmation if that locks out devices or clients')
    .addHelpText('after', examples('hearsay key retire', 'hearsay key retire --yes'))
    .action(async (options: RetireOptions) => (await key()).retireKey(options));

  withDir(nodeCommand(keyCommands, 'replace', 'After a theft: give this member a new key, and end all others at once.'))
    .argument('[file]', 'the file from "hearsay key create"; default: prompt for the key')
    .addHelpText(
      'after',
      `
Run it on each member's machine, as the user that runs the member. All tokens
stop working. With --dir, a stopped member takes the key at its next start.`,
    )
    .addHelpText('after', examples('hearsay key replace new.key', 'hearsay key replace new.key --dir ./.hearsay'))
    .action(async (file: string | undefined, options: ReplaceOptions) => (await key()).replaceKey(file, options));

  const tokenCommands = program
    .command('token')
    .description('Create, issue, list and revoke tokens for leaves and remote HTTP clients.')
    .addHelpText('after', examples('hearsay token create phone --write --prefix user:', 'hearsay token list --json'));

  nodeCommand(tokenCommands, 'create', 'Create a token and print it. It is shown only once.')
    .argument('<name>', 'a name for the token')
    .addOption(
      new Option('--mode <mode>', 'access level; admin allows everything on all keys through the HTTP API')
        .choices(['read', 'write', 'admin'])
        .default('read'),
    )
    .addOption(new Option('--write', 'same as --mode write').implies({ mode: 'write' }))
    .option('--prefix <prefixes...>', 'restrict it to keys with these prefixes; default: all keys')
    .option('--ttl <duration>', 'expire after this time, such as 10m, 2h or 30d; default: never', parseDuration)
    .addHelpText(
      'after',
      examples(
        'hearsay token create phone --write --prefix user: cart:',
        'hearsay token create guest --ttl 7d > token',
        'hearsay token create prometheus --mode read',
      ),
    )
    .action(async (name: string, options: TokenOptions) => (await cluster()).createToken(name, options));

  nodeCommand(tokenCommands, 'issue', 'Issue a short-lived token to a user and print it. It is not listed.')
    .argument('<user>', "your application's id of the user")
    .option('--read <prefixes...>', 'allow reading keys with these prefixes')
    .option('--write <prefixes...>', 'allow reading and writing keys with these prefixes')
    .option('--read-space <names...>', 'allow reading these spaces; a final * matches any ending')
    .option('--write-space <names...>', 'allow reading and writing these spaces; a final * matches any ending')
    .option('--read-keys <prefixes...>', 'limit --read-space to keys with these prefixes')
    .option('--write-keys <prefixes...>', 'limit --write-space to keys with these prefixes')
    .option(
      '--spaces-max <count>',
      'how many spaces each member creates for the user; default: 1000, or 100 with listed spaces',
      parseCount(0, 10_000),
    )
    .option('--ttl <duration>', 'expire after this time, at most 30d; default: 1h', parseDuration)
    .option('--quota <bytes>', 'size quota in bytes; default: none', parseCount(0, 2 ** 52))
    .option('--claims <json>', "your application's own claims for write rules and authorize, as a JSON object")
    .addHelpText(
      'after',
      `
A token without any right allows only what authorize grants. See
docs/lan/SECURITY.md.`,
    )
    .addHelpText(
      'after',
      examples(
        'hearsay token issue ann --write user:ann/ --read team:7/ --ttl 12h',
        `hearsay token issue bob --write team:7/ --claims '{"role":"admin"}'`,
      ),
    )
    .action(async (user: string, options: IssueOptions) => (await cluster()).issueToken(user, options));

  nodeCommand(tokenCommands, 'exchange', 'During a key rotation, print the given token for the new key.')
    .addHelpText('after', '\nIt has the same id, rights and expiry. Devices exchange their tokens themselves.')
    .addHelpText('after', examples('hearsay token exchange --token-file old.token > new.token'))
    .action(async (options: NodeOptions) => (await key()).exchangeToken(options));

  nodeCommand(tokenCommands, 'list', 'List the tokens, without their secrets.')
    .addHelpText('after', examples('hearsay token list', 'hearsay token list --json'))
    .action(async (options: NodeOptions) => (await cluster()).listTokens(options));

  nodeCommand(tokenCommands, 'revoke', 'Revoke a token, so that nodes reject it.')
    .argument('<token>', 'token id, id prefix or name')
    .addHelpText('after', examples('hearsay token revoke phone'))
    .action(async (token: string, options: NodeOptions) => (await cluster()).revokeToken(token, options));

  nodeCommand(tokenCommands, 'revoke-user', 'Revoke all tokens that were issued to a user so far.')
    .argument('<user>', "your application's id of the user")
    .addHelpText('after', '\nIt takes two seconds. Tokens that are issued afterwards work.')
    .addHelpText('after', examples('hearsay token revoke-user ann'))
    .action(async (user: string, options: NodeOptions) => (await cluster()).revokeUser(user, options));
}
