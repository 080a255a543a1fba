/**
 * `hearsay service`: prints a systemd unit that starts a node as it was last started, and the commands that install it.
 * It changes nothing. It checks what it can, because a mistake would otherwise show only in the journal.
 */
import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { URL_DEFAULT } from '../input/arguments.ts';
import { parseNodeUrl } from '../access/client.ts';
import { keyFileOf } from '../access/credentials.ts';
import { askWithEitherScheme, isUnreachable } from '../access/either-scheme.ts';
import { usageFailure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { isTerminal, note, oneLine, print, printJson } from '../output/output.ts';
import { isLoopbackHost, ownCommand } from '../system/platform.ts';
import { installCommands } from '../service/install.ts';
import { inputsOf, readSetup, type Setup, setupOf } from '../service/setup.ts';
import { type Service, unitOf } from '../service/unit.ts';
import { userOf } from '../service/user.ts';
import { filterFlags, type Flags, wordsOf } from '../input/typed-flags.ts';
import { settingsOf, type StartOptions } from './start.ts';

export interface ServiceOptions {
  readonly url: string;
  readonly dir?: string;
  readonly user?: string;
  readonly json?: boolean;
}

/** `typed` has the options for `start` that replace saved ones. */
export async function service(options: ServiceOptions, typed: Flags, start: Command): Promise<void> {
  if (process.platform !== 'linux') throw usageFailure('systemd runs only on Linux.');
  if (options.dir === '') throw usageFailure('--dir is empty.', 'Pass a directory, or omit --dir.');
  const dir = resolve(options.dir ?? (await runningDir(options.url)) ?? start.opts<StartOptions>().dir);
  const setup = mergedSetup(dir, typed);
  checkSecrets(dir, setup);
  checkOptions(setup, start);
  const ownerId = existsSync(dir) ? statSync(dir).uid : (process.env['SUDO_UID'] ?? process.getuid?.());
  const user = userOf(options.user ?? String(ownerId));
  const planned: Service = { ...setup, dir, user, runtime: process.execPath, script: resolve(process.argv[1] ?? '') };
  const [unit, commands, cautions] = [unitOf(planned), installCommands(planned), cautionsOf(planned)];
  if (options.json) return printJson({ unit: `${unit}\n`, user: user.name, commands, cautions });

  for (const line of unit.split('\n')) await print(line);
  const again = wordsOf({ dir: [dir], user: [user.name], ...typed }).flat();
  const save = `${ownCommand().client} service ${again.map(shellQuote).join(' ')} > hearsay.service`;
  if (isTerminal) note('', 'To install this unit, stop the node if you started it by hand, and run:', `  ${save}`);
  else note('Save the unit as hearsay.service. Stop the node if you started it by hand, and run:');
  note(...commands.map((command) => `  ${command}`), ...cautions.map((text) => `warning: ${text}`));
}

/** Returns undefined if no node runs at the default URL. */
async function runningDir(url: string): Promise<string | undefined> {
  const hint = "Run this on the node's machine, and pass its data directory with --dir.";
  if (!isLoopbackHost(parseNodeUrl(url).hostname)) throw usageFailure('The URL is not a loopback address.', hint);
  try {
    const { storage } = await askWithEitherScheme({ url }, (client) => client.status());
    if (storage.dir === null) throw usageFailure('That node has no data directory.');
    return storage.dir;
  } catch (error) {
    if (isUnreachable(error) && url === URL_DEFAULT) return undefined;
    throw error;
  }
}

function mergedSetup(dir: string, typed: Flags): Setup {
  const given = setupOf(typed, Boolean(process.env['HEARSAY_TOKEN']) && typed['role']?.[0] === 'leaf');
  const saved = readSetup(dir);
  if (saved === undefined && Object.keys(given.flags).length === 0) {
    throw usageFailure(
      `${oneLine(dir)} has no record of how its node was started.`,
      'Run "hearsay start" once with all its options, or pass them here. Choose another node with --dir.',
    );
  }
  // Once the directory has the cluster's key, the unit leaves out two options. The file of `--key-file` may have been
  // deleted since, and after a disk is replaced, `--new` would split the cluster.
  const done = existsSync(keyFileOf(dir)) ? ['new', 'key-file'] : [];
  return {
    ...(saved ?? given),
    flags: filterFlags({ ...saved?.flags, ...given.flags }, (name) => !done.includes(name)),
    // This shell's variable belongs to the node only if it comes with a new certificate.
    ...('tls-cert' in typed && given.authorities !== null && { authorities: given.authorities }),
  };
}

/** Every user of the machine can read a unit. */
function checkSecrets(dir: string, { flags, hasToken }: Setup): void {
  if (hasToken && !('token-file' in flags))
    throw usageFailure('A unit must not contain HEARSAY_TOKEN.', 'Save it to a file, and add --token-file.');
  if (process.env['HEARSAY_KEY'] && !existsSync(keyFileOf(dir)) && !('key-file' in flags))
    throw usageFailure('A unit must not contain HEARSAY_KEY.', 'Let the node join once by hand, or add --key-file.');
  for (const [name, values] of Object.entries(flags)) {
    if (values.some((value) => /:\/\/[^/]*:[^/]*@/.test(value)))
      throw usageFailure(`A unit must not contain the password in --${name}.`);
  }
}

function checkOptions(setup: Setup, start: Command): void {
  const { unknown, operands } = start.parseOptions(wordsOf(setup.flags).flat());
  const [stray] = [...unknown, ...operands];
  if (stray !== undefined)
    throw usageFailure(
      `This release does not know the saved option ${oneLine(stray)}.`,
      'Start the node once with this release.',
    );
  settingsOf(start.opts<StartOptions>());
  const missing = inputsOf(setup).find((path) => !existsSync(path));
  if (missing !== undefined) throw usageFailure(`The node needs ${oneLine(missing)}, which cannot be found.`);
}

function cautionsOf({ user, flags, script }: Service): string[] {
  const cautions: string[] = [];
  const [backups] = flags['backups'] ?? [];
  if (user.uid === 0) cautions.push('The node will run as root. Choose another user with --user.');
  if (script.includes('/_npx/')) cautions.push('This copy of hearsay is in the cache of npx. Install it first.');
  if ('alone' in flags) cautions.push('The unit has --alone, so the node never waits for other members at boot.');
  if (backups !== undefined && !existsSync(backups))
    cautions.push(`${oneLine(backups)} does not exist. Mount its disk, and let ${user.name} write there.`);
  return cautions;
}
