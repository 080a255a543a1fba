/**
 * How a node was last started. `hearsay start` saves that as `DIR/start.json`, for `hearsay service` and `hearsay invite`.
 * It reads the file only to notice a missing option (safeguards.ts). The file holds no key and no token.
 */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { usageFailure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';
import { filterFlags, type Flags, ONE_START } from '../input/typed-flags.ts';

/** The JSON in start.json. Later releases read it, so the field names must stay (docs/reference/FORMATS.md). */
export interface Setup {
  /** The options of `start`, with absolute paths and without `--dir`. */
  readonly flags: Flags;
  /** The working directory, which the app's backend may rely on. */
  readonly cwd: string;
  /** The file in `NODE_EXTRA_CA_CERTS`, or null. */
  readonly authorities: string | null;
  /** Whether the node has a token, from a file or a variable. */
  readonly hasToken: boolean;
}

/** The options that name what a node reads. */
const INPUTS = ['serve', 'tls-cert', 'tls-key', 'rules', 'authorize', 'backend', 'key-file', 'token-file'];

const fileOf = (dir: string): string => join(dir, 'start.json');

/** Returns the set-up that these options mean in this process. */
export function setupOf(typed: Flags, hasToken: boolean): Setup {
  const flags = { ...filterFlags(typed, (name) => !ONE_START.includes(name)) };
  for (const name of [...INPUTS, 'backups']) {
    const [path] = flags[name] ?? [];
    if (path === '') throw usageFailure(`--${name} is empty.`);
    if (path !== undefined) flags[name] = [resolve(path)];
  }
  const authorities = process.env['NODE_EXTRA_CA_CERTS'];
  return { flags, cwd: process.cwd(), authorities: authorities ? resolve(authorities) : null, hasToken };
}

/** Returns the files and directories that the node reads. */
export const inputsOf = ({ flags, authorities }: Setup): string[] => [
  ...INPUTS.flatMap((name) => flags[name] ?? []),
  ...(authorities === null ? [] : [authorities]),
];

/** Throws if the disk is full. The previous file then stays. */
export function saveSetup(dir: string, setup: Setup): void {
  const draft = `${fileOf(dir)}.tmp`;
  writeFileSync(draft, `${JSON.stringify(setup)}\n`, { mode: 0o600 });
  renameSync(draft, fileOf(dir));
}

/** Returns undefined if there is no file. Throws a usage failure if it cannot be read. */
export function readSetup(dir: string): Setup | undefined {
  try {
    const { flags, cwd, authorities, hasToken } = JSON.parse(readFileSync(fileOf(dir), 'utf8')) as Setup;
    const lists = [[cwd, authorities ?? ''], ...Object.values(flags)];
    if (!lists.every((list) => Array.isArray(list) && list.every((each) => typeof each === 'string')))
      throw new TypeError('a value is not text');
    return { flags, cwd, authorities: authorities ?? null, hasToken: hasToken === true };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return undefined;
    const hint = "Run this as the node's user. If the file is corrupt, the next start of the node replaces it.";
    throw usageFailure(`Cannot read ${oneLine(fileOf(dir))} (${oneLine(message)}).`, hint);
  }
}
