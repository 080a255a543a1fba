/** The commands that `hearsay service --user` prints hand over only the node's own files. */
import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { installCommands } from '../../../bin/service/install.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

function dirWith(name: string): string {
  const dir = temporaryDir();
  writeFileSync(join(dir, name), '');
  return dir;
}

function commandsFor(dir: string, backups: string): string[] {
  const user = { name: 'shop', uid: statSync(dir).uid + 1, groups: [] };
  const setup = { flags: { backups: [backups] }, cwd: dir, authorities: null, hasToken: false };
  return installCommands({ ...setup, dir, user, runtime: process.execPath, script: process.execPath });
}

test.each([
  ['hearsay-a-1.full.backup', true],
  ['photo.jpg', false],
])('a directory of backups with %s changes its owner: %s', (name, isHandedOver) => {
  const backups = dirWith(name);
  const commands = commandsFor(dirWith('data.mdb'), backups).filter((line) => line.includes(backups));
  expect(commands.map((line) => line.split(' ')[1])).toEqual(isHandedOver ? ['chown'] : ['setfacl', 'find']);
});

test('a data directory with other files and no store is refused', () => {
  expect(() => commandsFor(dirWith('photo.jpg'), temporaryDir())).toThrow('other files and no store');
});
