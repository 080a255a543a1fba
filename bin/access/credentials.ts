/**
 * The secrets that a node starts with: where they come from, where the cluster key is saved, and when a new one is
 * created.
 *
 *     --key-file, HEARSAY_KEY or --ask-key ──▶ saved to DIR/cluster.key; later starts need no key
 *     DIR/cluster.key ───────────────────────▶ used
 *     no key, but the options need one ──────▶ a new directory without --join creates a cluster with a new key
 *
 * A secret is never a command-line argument, because every user of the machine can read those.
 *
 * A given key may be the wrong one. Until the node is first ready or reaches a member, `DIR/cluster.unconfirmed`
 * exists. The next start then uses the key only if its options need one, and it passes neither another key nor `--new`.
 *
 * Creating a cluster takes several steps: the key, the store, and its first entry. `DIR/cluster.founding` holds the key
 * until the last step is done, so a start that is killed in between can be repeated. A start that fails (for example,
 * the port is in use) removes the file, because the next start may be meant to join an existing cluster.
 *
 * `found` and `founding` in names mean creating a cluster (its bootstrap). The three files must keep their names,
 * because an earlier release may have written them.
 */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import {
  type ClusterKey,
  generateKey,
  HearsayError,
  keyInUse,
  loadKey,
  nearby,
  openReadOnly,
  parseKey,
  saveKey,
} from '../../src/index.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { note, oneLine } from '../output/output.ts';
import { isLoopbackHost, withVariable } from '../system/platform.ts';
import { promptHidden } from '../input/prompt.ts';
import { readText } from '../input/text-file.ts';
import { syncDirectory } from '../system/sync-directory.ts';

export interface CredentialOptions {
  readonly dir: string;
  readonly role: 'member' | 'leaf';
  readonly keyFile?: string;
  readonly askKey?: boolean;
  readonly tokenFile?: string;
  /** Create a new cluster, even if another one is found. */
  readonly new?: boolean;
  readonly join?: readonly string[];
  /** Look for other clusters on the LAN first, on `lanPort` or the default port. */
  readonly lan?: boolean;
  readonly lanPort?: number;
  /** The option that requires a key, for error messages. Undefined if no key is required. */
  readonly keyNeeded: string | undefined;
}

export interface Credentials {
  readonly key?: ClusterKey;
  readonly token?: string;
  /** The key was just generated, so the command that joins the cluster should be printed. */
  readonly isNewKey: boolean;
  /** This node creates the cluster and does not wait for other members. */
  readonly isFounding: boolean;
  /** Saves a given key. Call it once the store is open, and the directory is therefore this node's. */
  readonly keep: () => void;
  /** Call it when the node is ready or has reached a member, which proves that the key is correct. */
  readonly confirm: () => void;
  /** Undoes the creation of the cluster. Call it if the store fails to open. */
  readonly giveUp: () => void;
}

/** Returns the command to run on another machine. `url` is the node to join, or null to use LAN discovery. */
export function inviteLine(startCommand: string, key: ClusterKey, url: string | null): string {
  const isHere = url !== null && isLoopbackHost(new URL(url).hostname);
  const how = url === null ? '--lan' : `${isHere ? '' : '--host 0.0.0.0 '}--join ${url}`;
  return withVariable('HEARSAY_KEY', key.text(), `${startCommand} ${how}`);
}

export const keyFileOf = (dir: string): string => join(dir, 'cluster.key');
const unconfirmedFileOf = (dir: string): string => join(dir, 'cluster.unconfirmed');
const foundingFileOf = (dir: string): string => join(dir, 'cluster.founding');

/** Whether the directory holds a store that has been used. A store whose first start failed does not count. */
async function holdsStore(dir: string): Promise<boolean> {
  // LMDB's data file.
  if (!existsSync(join(dir, 'data.mdb'))) return false;
  try {
    const store = await openReadOnly({ dir });
    const { actors } = store.status();
    await store.close();
    return actors > 0;
  } catch (error) {
    // An unreadable store counts as used. Opening it reports the error.
    return (error as HearsayError).code !== 'StorageMissing';
  }
}

/** Returns the credentials, or throws a failure with a hint. Writes `cluster.founding` if it creates a cluster. */
export async function credentialsOf(options: CredentialOptions, env = process.env): Promise<Credentials> {
  if (options.role === 'leaf') return leafCredentials(options, env);
  if (options.tokenFile !== undefined || (env['HEARSAY_TOKEN'] ?? '') !== '') {
    throw usageFailure(
      'Only a leaf authenticates with a token.',
      'Add --role leaf, or start a member with the cluster key.',
    );
  }
  const { dir, join: urls = [] } = options;
  const provided = await keyFromOptions(options, env);
  // An unconfirmed key may have been given by mistake, and would cut the node off from a cluster that has no key. So it
  // is ignored unless the options need a key, and a given key or --new replaces it.
  const isReplaced =
    existsSync(unconfirmedFileOf(dir)) &&
    (provided !== undefined || options.new === true || options.keyNeeded === undefined);
  const saved = existsSync(keyFileOf(dir)) && !isReplaced ? keyIn(keyFileOf(dir)) : undefined;
  // After a rotation, a supervisor may still pass the first key. So the keys are compared by their current successors.
  if (provided && saved && keyInUse(dir, provided).text() !== keyInUse(dir, saved).text()) throw otherKey(dir);
  // With --join, an interrupted attempt to create a cluster is not resumed.
  const isBegun = existsSync(foundingFileOf(dir)) && (options.new === true || urls.length === 0);
  const key = provided ?? saved ?? (isBegun ? keyIn(foundingFileOf(dir)) : undefined);
  if (key !== undefined) {
    if (isBegun || (options.new === true && !(await holdsStore(dir))))
      return founding(dir, key, provided === undefined);
    const confirm = (): void => rmSync(unconfirmedFileOf(dir), { force: true });
    return {
      ...NOTHING,
      key,
      confirm,
      ...(saved === undefined && { keep: () => keepUnconfirmed(dir, keyInUse(dir, key)) }),
    };
  }
  if (options.keyNeeded === undefined && options.new !== true) return NOTHING;
  return foundCluster(options, options.keyNeeded ?? '--new');
}

const NOTHING: Credentials = {
  isNewKey: false,
  isFounding: false,
  keep: () => {},
  confirm: () => {},
  giveUp: () => {},
};

/** Like `loadKey`, but an `InvalidKey` error names the file. */
function keyIn(file: string): ClusterKey | undefined {
  try {
    return loadKey({ file });
  } catch (error) {
    const { code, message } = error as HearsayError;
    throw code === 'InvalidKey' ? new HearsayError('InvalidKey', `${file}: ${message}`, { file }, error) : error;
  }
}

/** Returns the key of `--key-file`, `--ask-key` or `HEARSAY_KEY`, if any. */
export async function keyFromOptions(
  { keyFile, askKey, dir }: Pick<CredentialOptions, 'keyFile' | 'askKey' | 'dir'>,
  env: NodeJS.ProcessEnv,
): Promise<ClusterKey | undefined> {
  if (askKey !== true) {
    const inVariable = env['HEARSAY_KEY'] !== undefined && keyFile === undefined ? loadKey({ env }) : undefined;
    delete env['HEARSAY_KEY'];
    // The directory's own key file is read later and does not count as a given key.
    return keyFile === undefined || resolve(keyFile) === keyFileOf(dir) ? inVariable : keyIn(keyFile);
  }
  if (keyFile !== undefined) throw usageFailure('--key-file and --ask-key cannot be used together.');
  delete env['HEARSAY_KEY'];
  return parseKey(await promptHidden('Cluster key: '));
}

function leafCredentials({ tokenFile, keyFile, askKey, lan }: CredentialOptions, env: NodeJS.ProcessEnv): Credentials {
  if (keyFile !== undefined || askKey === true || (env['HEARSAY_KEY'] ?? '') !== '') {
    throw usageFailure(
      'A leaf must not have the cluster key.',
      'Create a token with "hearsay token create" and pass it with --token-file or HEARSAY_TOKEN.',
    );
  }
  if (lan === true) throw usageFailure('A leaf cannot use LAN discovery.', 'Use --join instead of --lan.');
  const variable = env['HEARSAY_TOKEN'] ?? '';
  delete env['HEARSAY_TOKEN'];
  const token = tokenFile === undefined ? variable : readText(tokenFile).trim();
  return token === '' ? NOTHING : { ...NOTHING, token };
}

/** Creates a cluster with a new key, unless the user probably meant to join an existing one. */
async function foundCluster(options: CredentialOptions, keyNeeded: string): Promise<Credentials> {
  const { dir, join: urls = [], lan, lanPort } = options;
  if (options.new === true) {
    if (urls.length > 0)
      throw usageFailure(
        '--new and --join cannot be used together.',
        'Use --new to create a cluster, or --join to join one.',
      );
  } else {
    if (urls.length > 0) throw keyRequired(`${keyNeeded} needs the key of the cluster to join.`, GET_KEY);
    if (await holdsStore(dir)) {
      // A web app can also be served locally, which needs no key.
      const alone = keyNeeded === '--serve' ? ' To serve this machine only, add --host 127.0.0.1.' : '';
      throw keyRequired(
        `${keyNeeded} needs a cluster key, but the store in ${dir} has none.`,
        `${GET_KEY} ${NEW_KEY}${alone}`,
      );
    }
    if (lan === true) await refuseNeighbours(lanPort);
  }
  return founding(dir, generateKey(), true);
}

const GET_KEY = 'To join an existing cluster, run "hearsay invite" on one of its nodes and use the command it prints.';
const NEW_KEY = 'To create a new key, add --new.';

const keyRequired = (text: string, hint: string): Failure => new Failure(EXIT.failed, 'KeyRequired', text, { hint });

/** Throws if the LAN already has a cluster, so that a node meant to join it does not silently create a second one. */
async function refuseNeighbours(port: number | undefined): Promise<void> {
  const { nodes, warning } = await nearby({ port });
  if (warning !== null) note(`warning: LAN discovery may miss other nodes: ${warning}`);
  if (nodes.length === 0) return;
  const shown = nodes.slice(0, 5).map(({ name, node, urls }) => {
    return `${oneLine(name)} (${node.slice(0, 8)}…) at ${urls[0] ?? 'an unknown address'}`;
  });
  const more = nodes.length > shown.length ? `, and ${nodes.length - shown.length} more` : '';
  const text = `This network already has a cluster: ${shown.join(', ')}${more}.`;
  throw keyRequired(text, `${GET_KEY} To create a second cluster, add --new.`);
}

function founding(dir: string, key: ClusterKey, isNewKey: boolean): Credentials {
  const file = foundingFileOf(dir);
  const credentials = { ...NOTHING, key, isNewKey, isFounding: true };
  // Another start wrote the file and may still be running, so this one must not remove it.
  if (existsSync(file)) return credentials;
  keepKey(dir, key, file);
  return { ...credentials, giveUp: () => rmSync(file, { force: true }) };
}

/** Finishes creating the cluster. From the next start on, this node is an ordinary member. */
export function endFounding(dir: string, { key, isFounding }: Credentials): void {
  if (isFounding && key !== undefined) {
    if (existsSync(unconfirmedFileOf(dir)) || !existsSync(keyFileOf(dir)))
      saveKey(keyFileOf(dir), key, { replace: true });
    rmSync(unconfirmedFileOf(dir), { force: true });
  }
  rmSync(foundingFileOf(dir), { force: true });
}

function keepUnconfirmed(dir: string, key: ClusterKey): void {
  writeFileSync(unconfirmedFileOf(dir), '');
  saveKey(keyFileOf(dir), key, { replace: true });
}

function keepKey(dir: string, key: ClusterKey, file = keyFileOf(dir)): void {
  try {
    makeDirectory(dir, 0o700);
  } catch (cause) {
    throw notWritable(dir, cause);
  }
  saveKey(file, key);
}

/** Avoids `recursive`, which loops forever where directories cannot be created, as in /proc. */
function makeDirectory(dir: string, mode = 0o777): void {
  if (existsSync(dir)) return;
  makeDirectory(dirname(dir));
  mkdirSync(dir, { mode });
  syncDirectory(dirname(dir));
}

function notWritable(dir: string, cause: unknown): HearsayError {
  return new HearsayError(
    'DirectoryNotWritable',
    `Cannot create or write to ${dir} (${(cause as Error).message}).`,
    { dir },
    cause,
  );
}

function otherKey(dir: string): Failure {
  const hint = `A directory belongs to one cluster. Choose another one with --dir. If the cluster has a new key, remove ${keyFileOf(dir)} first.`;
  return new Failure(EXIT.failed, 'KeyFileExists', `The given key differs from the key in ${keyFileOf(dir)}.`, {
    hint,
  });
}
