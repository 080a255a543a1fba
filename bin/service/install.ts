/** The shell commands that give a service's user its files, and install its unit. Nothing here runs them. */
import { existsSync, statSync } from 'node:fs';
import { shellQuote } from '../format.ts';
import { inputsOf } from './setup.ts';
import type { Service } from './unit.ts';
import { closedAbove, may } from './user.ts';

/** The commands expect the unit in ./hearsay.service. */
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
  if (isHandedOver) commands.push(['chown', '-R', user.name, `${dir}/`]);
  if (!existsSync(dir)) commands.push(['install', '-d', '-m', '700', '-o', user.name, dir]);
  // A missing directory of backups is not created: it might land under the empty mount point of its disk.
  for (const path of backups.filter((each) => existsSync(each) && (isHandedOver || !may(user, 'write', each))))
    commands.push(['chown', '-R', user.name, `${path}/`]);
  return commands;
}
