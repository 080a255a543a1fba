/**
 * The secrets a node starts with: where they come from, where the cluster key is kept, and when a new one is made.
 *
 *     --key-file, HEARSAY_KEY or --ask-key ──▶ saved to DIR/cluster.key once it works; the next start needs nothing
 *     DIR/cluster.key ───────────────────────▶ used
 *     none, and it shall be reached by others ▶ a new directory that joins nobody founds a cluster, with a new key
 *
 * Never an argument: arguments can be read by everybody on the machine.
 *
 * To found a cluster takes several steps: the key, the store, its first entry. `DIR/cluster.founding` has the key from before
 * the first to after the last, so that a start that is killed in between can simply be repeated. One that fails (the port is
 * taken) takes it back: the next one may be meant to join others.
 */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import {
  type ClusterKey,
  generateKey,
  HearsayError,
  loadKey,
  nearby,
  openReadOnly,
  parseKey,
  saveKey,
} from '../src/index.ts';
import { EXIT, Failure, usageFailure } from './failure.ts';
import { note, oneLine } from './output.ts';
import { isLoopbackHost, withVariable } from './platform.ts';
import { promptHidden } from './prompt.ts';
import { readText } from './text-file.ts';
import { syncDirectory } from './sync-directory.ts';

export interface CredentialOptions {
  readonly dir: string;
  readonly role: 'member' | 'leaf';
  readonly keyFile?: string;
  readonly askKey?: boolean;
  readonly tokenFile?: string;
  /** It is to found a cluster, whoever else is there. */
  readonly new?: boolean;
  readonly join?: readonly string[];
  /** To look for other clusters on the LAN first, on this port or the usual one. */
  readonly lan?: boolean;
  readonly lanPort?: number;
  /** What needs a key: for the message. undefined: nothing does. */
  readonly keyNeeded: string | undefined;
}

export interface Credentials {
  readonly key?: ClusterKey;
  readonly token?: string;
  /** The key was made just now: the line that joins the cluster is to be shown. */
  readonly isNewKey: boolean;
  /** This node founds the cluster, and waits for nobody. */
  readonly isFounding: boolean;
  /** To be called when the node is ready: the key is the right one, and is kept. */
  readonly keep: () => void;
  /** To be called when the store does not open: no cluster was founded. */
  readonly giveUp: () => void;
}

/** What to type on another machine. `url`: whom to join; null: the LAN tells. */
export function inviteLine(startCommand: string, key: ClusterKey, url: string | null): string {
  const isHere = url !== null && isLoopbackHost(new URL(url).hostname);
  const how = url === null ? '--lan' : `${isHere ? '' : '--host 0.0.0.0 '}--join ${url}`;
  return withVariable('HEARSAY_KEY', key.text(), `${startCommand} ${how}`);
}

export const keyFileOf = (dir: string): string => join(dir, 'cluster.key');
const foundingFileOf = (dir: string): string => join(dir, 'cluster.founding');

/** Whether a store is there that was in use. One whose first start has failed is as good as none. */
async function holdsStore(dir: string): Promise<boolean> {
  // What LMDB calls its file.
  if (!existsSync(join(dir, 'data.mdb'))) return false;
  try {
    const store = await openReadOnly({ dir });
    const { actors } = store.status();
    await store.close();
    return actors > 0;
  } catch (error) {
    // What is wrong with one that cannot be read is said when it is opened.
    return (error as HearsayError).code !== 'StorageMissing';
  }
}

/** Everything that is needed, or a failure that says what to do. Writes down a founding, with its key. */
export async function credentialsOf(options: CredentialOptions, env = process.env): Promise<Credentials> {
  if (options.role === 'leaf') return leafCredentials(options, env);
  if (options.tokenFile !== undefined || (env['HEARSAY_TOKEN'] ?? '') !== '') {
    throw usageFailure('a token is what a leaf proves', 'Add --role leaf, or start a member with the cluster key.');
  }
  const given = await givenKey(options, env);
  const saved = existsSync(keyFileOf(options.dir)) ? keyIn(keyFileOf(options.dir)) : undefined;
  if (given !== undefined && saved !== undefined && given.text() !== saved.text()) throw otherKey(options.dir);
  const { dir, join: urls = [] } = options;
  // Who is to join others does not go on with it.
  const isBegun = existsSync(foundingFileOf(dir)) && (options.new === true || urls.length === 0);
  const key = given ?? saved ?? (isBegun ? keyIn(foundingFileOf(dir)) : undefined);
  if (key !== undefined) {
    if (isBegun || (options.new === true && !(await holdsStore(dir)))) return founding(dir, key, given === undefined);
    return { ...NOTHING, key, ...(saved === undefined && { keep: () => keepKey(dir, key) }) };
  }
  if (options.keyNeeded === undefined && options.new !== true) return NOTHING;
  return foundCluster(options, options.keyNeeded ?? '--new');
}

const NOTHING: Credentials = { isNewKey: false, isFounding: false, keep: () => {}, giveUp: () => {} };

/** As `loadKey`; says which file it is that holds no key. */
function keyIn(file: string): ClusterKey | undefined {
  try {
    return loadKey({ file });
  } catch (error) {
    const { code, message } = error as HearsayError;
    throw code === 'InvalidKey' ? new HearsayError('InvalidKey', `${file}: ${message}`, { file }, error) : error;
  }
}

async function givenKey({ keyFile, askKey, dir }: CredentialOptions, env: NodeJS.ProcessEnv) {
  if (askKey !== true) {
    const inVariable = env['HEARSAY_KEY'] !== undefined && keyFile === undefined ? loadKey({ env }) : undefined;
    delete env['HEARSAY_KEY'];
    // That of the directory is looked at later: it is no other one.
    return keyFile === undefined || resolve(keyFile) === keyFileOf(dir) ? inVariable : keyIn(keyFile);
  }
  if (keyFile !== undefined) throw usageFailure('the key comes from --key-file or --ask-key, not both');
  delete env['HEARSAY_KEY'];
  return parseKey(await promptHidden('cluster key: '));
}

function leafCredentials({ tokenFile, keyFile, askKey, lan }: CredentialOptions, env: NodeJS.ProcessEnv): Credentials {
  if (keyFile !== undefined || askKey === true || (env['HEARSAY_KEY'] ?? '') !== '') {
    throw usageFailure(
      'a leaf never holds the cluster key',
      'Give it a token, which "hearsay token create" prints: --token-file, or HEARSAY_TOKEN.',
    );
  }
  if (lan === true) throw usageFailure('a leaf is told whom to join', 'Use --join instead of --lan.');
  const variable = env['HEARSAY_TOKEN'] ?? '';
  delete env['HEARSAY_TOKEN'];
  const token = tokenFile === undefined ? variable : readText(tokenFile).trim();
  return token === '' ? NOTHING : { ...NOTHING, token };
}

/** A new key, where that cannot be a mistake. */
async function foundCluster(options: CredentialOptions, keyNeeded: string): Promise<Credentials> {
  const { dir, join: urls = [], lan, lanPort } = options;
  if (options.new === true) {
    if (urls.length > 0) throw usageFailure('--new founds a cluster, and --join goes to one', 'Leave one of them out.');
  } else {
    if (urls.length > 0) throw keyRequired(`${keyNeeded} needs the key of the cluster to join`, GET_KEY);
    if (await holdsStore(dir)) {
      // An app can also be tried without others.
      const alone = keyNeeded === '--serve' ? ' For this machine alone: --host 127.0.0.1.' : '';
      throw keyRequired(
        `${keyNeeded} needs a cluster key, and the store in ${dir} has none`,
        `${GET_KEY} ${NEW_KEY}${alone}`,
      );
    }
    if (lan === true) await refuseNeighbours(lanPort);
  }
  return founding(dir, generateKey(), true);
}

const GET_KEY = 'Where a node of it runs, "hearsay invite" prints the line to start this one with.';
const NEW_KEY = 'To make a new key for this one: --new.';

const keyRequired = (text: string, hint: string): Failure => new Failure(EXIT.failed, 'KeyRequired', text, { hint });

/** A machine that was to join the cluster of this network must not make a second one without anybody noticing. */
async function refuseNeighbours(port: number | undefined): Promise<void> {
  const { nodes, warning } = await nearby({ port });
  if (warning !== null) note(`warning: other nodes on this network may not be heard: ${warning}`);
  if (nodes.length === 0) return;
  const shown = nodes.slice(0, 5).map(({ name, node, urls }) => {
    return `${oneLine(name)} (${node.slice(0, 8)}…) at ${urls[0] ?? 'an unknown address'}`;
  });
  const more = nodes.length > shown.length ? `, and ${nodes.length - shown.length} more` : '';
  const text = `a cluster is on this network already: ${shown.join(', ')}${more}`;
  throw keyRequired(text, `To join it: ${GET_KEY} To found another one beside it: --new.`);
}

function founding(dir: string, key: ClusterKey, isNewKey: boolean): Credentials {
  const file = foundingFileOf(dir);
  const credentials = { ...NOTHING, key, isNewKey, isFounding: true };
  // Another start began it, which may be under way: it is not ours to take back.
  if (existsSync(file)) return credentials;
  keepKey(dir, key, file);
  return { ...credentials, giveUp: () => rmSync(file, { force: true }) };
}

/** The cluster stands: from the next start on, this is a member like the others. */
export function endFounding(dir: string, { key, isFounding }: Credentials): void {
  if (isFounding && key !== undefined && !existsSync(keyFileOf(dir))) keepKey(dir, key);
  rmSync(foundingFileOf(dir), { force: true });
}

function keepKey(dir: string, key: ClusterKey, file = keyFileOf(dir)): void {
  try {
    makeDirectory(dir);
  } catch (cause) {
    throw notWritable(dir, cause);
  }
  saveKey(file, key);
}

/** Not by `recursive`, which goes on for ever where nothing can be made, as in /proc. */
function makeDirectory(dir: string): void {
  if (existsSync(dir)) return;
  makeDirectory(dirname(dir));
  mkdirSync(dir);
  syncDirectory(dirname(dir));
}

function notWritable(dir: string, cause: unknown): HearsayError {
  return new HearsayError(
    'DirectoryNotWritable',
    `${dir} cannot be made, or written to: ${(cause as Error).message}`,
    { dir },
    cause,
  );
}

function otherKey(dir: string): Failure {
  const hint = `A directory stays with its cluster: take another one with --dir. If the cluster has a new key, remove ${keyFileOf(dir)} first.`;
  return new Failure(EXIT.failed, 'KeyFileExists', `${keyFileOf(dir)} holds another key than the one that was given`, {
    hint,
  });
}
