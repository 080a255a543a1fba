/** The user that a service runs as, and which files that user can open. It goes by modes, and ignores access lists. */
import { spawnSync } from 'node:child_process';
import { existsSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { usageFailure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';

export interface User {
  readonly name: string;
  readonly uid: number;
  readonly groups: readonly number[];
}

/** systemd lends these ids to units with `DynamicUser=`, such as ops/hearsay.service. */
const isDynamic = (uid: number): boolean => uid >= 61_184 && uid <= 65_519;

/** Takes a name or an id. Throws a usage failure if there is no such user. */
export function userOf(who: string): User {
  const ask = (flag: string): string => spawnSync('id', [flag, '--', who], { encoding: 'utf8' }).stdout?.trim() ?? '';
  const user = { name: ask('-un'), uid: Number(ask('-u')), groups: ask('-G').split(' ').map(Number) };
  if (who !== '' && user.name !== '' && !isDynamic(user.uid)) return user;
  throw usageFailure(
    `This machine has no permanent user '${oneLine(who)}'.`,
    'Name one with --user. To create one: sudo useradd --system hearsay',
  );
}

const BITS = { read: 0o4, write: 0o2, enter: 0o1 } as const;

/** Looks only at the path itself, which must exist. */
export function may(user: User, right: keyof typeof BITS, path: string): boolean {
  if (user.uid === 0) return true;
  const { uid, gid, mode } = statSync(path);
  const shift = uid === user.uid ? 6 : user.groups.includes(gid) ? 3 : 0;
  return ((mode >> shift) & BITS[right]) !== 0;
}

/** Returns the directories above a path, or above the target of a link, that the user cannot enter. */
export function closedAbove(user: User, path: string): string[] {
  const above = [...parentsOf(path), ...(existsSync(path) ? parentsOf(realpathSync(path)) : [])];
  return above.filter((parent) => existsSync(parent) && !may(user, 'enter', parent));
}

const parentsOf = (path: string): string[] =>
  dirname(path) === path ? [] : [...parentsOf(dirname(path)), dirname(path)];
