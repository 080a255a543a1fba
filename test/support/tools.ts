/**
 * What some tests need from the machine: a browser, a proxy, another runtime. A test skips without it, so that `test:full` passes anywhere.
 * Under CI (`CI` is set) a skipped test would hide a gap, so the file fails instead. `.ci/run` installs everything.
 */
import { accessSync, constants } from 'node:fs';
import { delimiter, resolve } from 'node:path';

const isCi = !['', '0', 'false'].includes(process.env['CI'] ?? '');

/** Returns `isPresent`. Throws under CI if it is false. */
export function needs(what: string, isPresent: boolean): boolean {
  if (!isPresent && isCi) throw new Error(`This machine lacks ${what}. CI must not skip the tests that need it.`);
  return isPresent;
}

/** The path of the first of these programs that is installed. A name may itself be a path. Debian keeps servers in /usr/sbin. */
export function findProgram(...names: readonly (string | undefined)[]): string | undefined {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin'];
  const suffixes = process.platform === 'win32' ? ['', '.exe'] : [''];
  return names
    .flatMap((name) => (name ? suffixes.map((suffix) => name + suffix) : []))
    .flatMap((name) => folders.map((folder) => resolve(folder, name)))
    .find(isExecutable);
}

/** Like `findProgram`, but a missing program fails under CI: `test.skipIf(findTool('nginx') === undefined)`. */
export function findTool(...names: readonly (string | undefined)[]): string | undefined {
  const path = findProgram(...names);
  needs(names.filter(Boolean).join(' or '), path !== undefined);
  return path;
}

/** Whether the program is installed. Throws under CI if it is not. */
export const hasTool = (name: string): boolean => findTool(name) !== undefined;

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
