/** The shell commands that give a service's user its files, and install its unit. Nothing here runs them. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { usageFailure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { oneLine } from '../output/output.ts';
import { inputsOf } from './setup.ts';
import type { Service } from './unit.ts';
import { closedAbove, may, type User } from './user.ts';

/** The commands expect the unit in ./hearsay.service. Throws a usage failure if `dir` is not a node's to take. */
export function installCommands(service: Service): string[] {
  const commands = [
    ...accessCommands(service),
    ['install', '-m', '644', 'hearsay.service', '/etc/systemd/system/hearsay.service'],
    ['systemctl', 'daemon-reload'],
    ['systemctl', 'enable', 'hearsay'],
    ['systemctl', 'restart', 'hearsay'],
  ];
  return [...new Set(commands.map((words) => `sudo ${words.map(shellQuote).join(' ')}`))];
}

/** Returns nothing for the user who has run the node before. */
function accessCommands(service: Service): string[][] {
  const { user, dir, flags, runtime, script } = service;
  const inputs = [runtime, script, ...inputsOf(service)];
  const backups = flags['backups'] ?? [];
  const secrets = ['tls-key', 'key-file', 'token-file'].flatMap((name) => flags[name] ?? []);
  const commands: string[][] = [];

  // An access list opens a directory, such as a home, to this user alone.
  for (const parent of [dir, ...backups, ...inputs].flatMap((path) => closedAbove(user, path)))
    commands.push(['setfacl', '-m', `u:${user.name}:x`, parent]);
  for (const path of inputs.filter((each) => !may(user, 'read', each)))
    commands.push(
      secrets.includes(path) ? ['chown', user.name, path] : ['setfacl', '-R', '-m', `u:${user.name}:rX`, path],
    );

  const isHandedOver = existsSync(dir) && statSync(dir).uid !== user.uid;
  if (isHandedOver) commands.push(handOverData(user, dir));
  if (!existsSync(dir)) commands.push(['install', '-d', '-m', '700', '-o', user.name, dir]);
  // A missing directory of backups is not created: it might land under the empty mount point of its disk.
  for (const path of backups.filter((each) => existsSync(each) && (isHandedOver || !may(user, 'write', each))))
    commands.push(...handOverBackups(user, path));
  return commands;
}

/** After a slip such as `--dir /var/lib`, a recursive chown would break the machine. */
function handOverData(user: User, dir: string): string[] {
  if (existsSync(join(dir, 'data.mdb')) || hasOnly(dir, /^cluster\.key$/)) return ['chown', '-R', user.name, `${dir}/`];
  throw usageFailure(`${oneLine(dir)} has other files and no store.`, 'Give the node its own directory with --dir.');
}

/** In a shared directory, such as /var/backups, the other files keep their owners. */
function handOverBackups(user: User, path: string): string[][] {
  if (hasOnly(path, /^hearsay-.*\.backup/)) return [['chown', '-R', user.name, `${path}/`]];
  return [
    ['setfacl', '-m', `u:${user.name}:rwx`, path],
    ['find', `${path}/`, '-maxdepth', '1', '-name', 'hearsay-*.backup*', '-exec', 'chown', '-h', user.name, '{}', '+'],
  ];
}

/** Returns false for a directory that cannot be listed. */
function hasOnly(dir: string, names: RegExp): boolean {
  try {
    return readdirSync(dir).every((name) => name === 'lost+found' || names.test(name));
  } catch {
    return false;
  }
}
