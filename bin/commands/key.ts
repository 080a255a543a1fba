/**
 * The commands that replace the cluster key, and the text that describes a rotation.
 *
 * A rotation has two phases. While it is `spreading`, some members do not use the new key yet. Once it has `switched`,
 * all use the new key and still accept the old one, until that is retired. Outside a rotation, the phase is `single`.
 * src/core/cluster/key-rotation.ts has the steps.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../src/api/client/index.ts';
import { type ClusterKey, type KeyStatus, loadKey, parseKey, saveKey } from '../../src/index.ts';
import { connect } from '../access/client.ts';
import { confirm } from '../input/confirm.ts';
import { EXIT, Failure, failureOf, usageFailure } from '../output/failure.ts';
import { note, oneLine, print, printJson, table } from '../output/output.ts';
import { isLoopbackHost } from '../system/platform.ts';
import { promptHidden } from '../input/prompt.ts';
import type { NodeOptions } from '../access/source.ts';

const ROTATE_MS = 10_000;
const RETRY_MS = 1_000;
/** The most tokens that are printed as text. */
const SHOWN_MAX = 50;

export const keyStatusOf = async (client: Client): Promise<KeyStatus> =>
  (await client.request<KeyStatus>('GET', '/v1/cluster-key')).json;

const post = async <Answer extends object>(client: Client, path: string, body = {}): Promise<Answer> =>
  (await client.request<Answer>('POST', path, { body })).json;

/** Names the members for which `isDone` is false, each with its problem. */
const namesUnless = ({ members }: KeyStatus, isDone: (member: KeyStatus['members'][number]) => boolean): string =>
  members
    .filter((member) => !isDone(member))
    .map(({ name, problem }) => oneLine(problem === null ? name : `${name} (${problem})`))
    .join(', ');

/** Says where a rotation stands, and what to do next. `todo` is null if there is nothing to do. */
export function summaryOf(status: KeyStatus): { readonly text: string; readonly todo: string | null } {
  const { phase, key } = status;
  const silent = namesUnless(status, ({ current }) => current !== null);
  const bringBack = 'Start or upgrade them, or remove them with "hearsay members remove".';
  if (phase === 'spreading') {
    const lacking = namesUnless(status, ({ accepted }) => accepted.includes(key));
    const waiting = lacking || namesUnless(status, ({ current }) => current === key);
    const todo = `${silent === '' ? '' : `${bringBack} `}Resume with "hearsay key rotate".`;
    return { text: `The rotation to the key ${key} waits for: ${waiting}.`, todo };
  }
  if (silent !== '') return { text: `The key of these members is unknown: ${silent}.`, todo: bringBack };
  if (phase === 'single') return { text: `All members use the key ${key}, and accept no other.`, todo: null };
  const todo = 'When the devices have connected, end it with "hearsay key retire".';
  return { text: `All members use the key ${key}. The old key still works.`, todo };
}

const REASONS = {
  device: 'the device has not saved a new token',
  http: 'an HTTP client uses the old token; see "hearsay token exchange"',
  unseen: 'not seen with the new key',
  backend: 'a backend issued this token with the old key after the switch',
} as const;

function lockedOutLines({ phase, lockedOut, members }: KeyStatus): string[] {
  if (phase !== 'switched') return [];
  const lines = [
    ...members
      .filter(({ isSaved }) => isSaved === false)
      .map(({ name }) => `member ${oneLine(name)}: it has no directory, and needs the new key at its next start`),
    ...lockedOut.slice(0, SHOWN_MAX).map(({ kind, id, name, atMs }) => {
      const when = atMs === null ? '' : ` (${new Date(atMs).toISOString()})`;
      return `${oneLine(`${name} ${id}`.trim())}: ${REASONS[kind]}${when}`;
    }),
    ...(lockedOut.length > SHOWN_MAX ? [`and ${lockedOut.length - SHOWN_MAX} more; --json lists them`] : []),
  ];
  return lines.length === 0 ? [] : ['Retiring the old key would lock out:', ...lines.map((line) => `  ${line}`)];
}

export async function keyStatus({ json, ...options }: NodeOptions): Promise<void> {
  const status = await keyStatusOf(connect(options));
  if (json) return printJson(status);
  const rows = status.members.map(({ name, current, accepted, problem }) => [
    oneLine(name),
    current ?? '',
    accepted.filter((id) => id !== current).join(' '),
    oneLine(problem ?? ''),
  ]);
  const { text, todo } = summaryOf(status);
  const lines = table(['MEMBER', 'USES', 'ALSO ACCEPTS', 'PROBLEM'], rows, process.stdout.columns ?? 0);
  for (const line of [...lines, '', text, ...lockedOutLines(status), ...(todo === null ? [] : [todo])])
    await print(line);
}

export interface RotateOptions extends NodeOptions {
  readonly timeout?: number;
}

export async function rotateKey({ json, timeout = ROTATE_MS, ...options }: RotateOptions): Promise<void> {
  const client = connect(options);
  const endMs = performance.now() + timeout;
  for (;;) {
    const status = await post<KeyStatus>(client, '/v1/cluster-key/rotate');
    const missing = namesUnless(status, ({ accepted }) => accepted.includes(status.key));
    if (missing === '' && status.phase === 'switched') return printRotated(status, json);
    if (performance.now() + RETRY_MS < endMs) {
      await sleep(RETRY_MS);
      continue;
    }
    const failed = namesUnless(status, ({ problem }) => problem === null);
    const text = missing || failed ? `The rotation waits for: ${missing || failed}.` : 'The rotation has not finished.';
    const hint = 'The cluster keeps working. Repair, upgrade or remove those members, and run this command again.';
    throw new Failure(EXIT.failed, 'KeyChangeRefused', text, { hint });
  }
}

async function printRotated(status: KeyStatus, json: boolean | undefined): Promise<void> {
  if (json) return printJson(status);
  const { text, todo } = summaryOf(status);
  await print(text);
  note('Update your own copies of the key: "hearsay invite" prints it.', todo ?? '');
}

export interface RetireOptions extends NodeOptions {
  readonly yes?: boolean;
}

export async function retireKey({ json, yes, ...options }: RetireOptions): Promise<void> {
  const client = connect(options);
  const before = await keyStatusOf(client);
  if (before.members.some(({ current }) => current !== before.key)) {
    const { text, todo } = summaryOf(before);
    throw new Failure(EXIT.failed, 'KeyChangeRefused', `No key was retired. ${text}`, { hint: todo ?? '' });
  }
  const lines = lockedOutLines(before);
  if (lines.length > 0 && !json) note(...lines);
  if (lines.length > 0 && yes !== true) await confirm('Locking out tokens or members', 'retire');
  const after = await post<KeyStatus>(client, '/v1/cluster-key/retire', { isForced: yes === true || lines.length > 0 });
  const left = namesUnless(after, ({ accepted }) => accepted.length === 1);
  if (left !== '') {
    const hint = 'Run this command again.';
    throw new Failure(EXIT.failed, 'KeyChangeRefused', `These members may still accept the old key: ${left}.`, {
      hint,
    });
  }
  if (json) return printJson(after);
  await print(summaryOf(after).text);
  if (before.phase === 'switched') note('Unused invitations to an app from before the rotation have ended too.');
}

export interface ReplaceOptions extends NodeOptions {
  readonly dir?: string;
}

/** The key goes through the data directory. Over HTTP, any `admin` token could choose it and become a member. */
export async function replaceKey(file: string | undefined, { json, dir, ...options }: ReplaceOptions): Promise<void> {
  const client = connect(options);
  const home = dir ?? (await directoryOf(client));
  if (!existsSync(join(home, 'data.mdb')))
    throw usageFailure(
      `${oneLine(home)} holds no store.`,
      "Run this command on the member's machine, or in its container.",
    );
  const key =
    file === undefined ? parseKey(await promptHidden('New cluster key: ')) : (loadKey({ file }) as ClusterKey);
  // The member, which may be of another release, looks for this file name (src/platform/auth/keyring-file.ts).
  const supplied = join(home, 'cluster.supplied');
  saveKey(supplied, key, { replace: true });
  if (dir !== undefined) {
    const text = `The member takes the key ${key.id} at its next start. If it is running, it uses its old key until then.`;
    return json ? printJson({ key: key.id, isChanged: false }) : print(text);
  }
  const answer = await post<{ key: string; isChanged: boolean }>(client, '/v1/cluster-key/replace').finally(() =>
    rmSync(supplied, { force: true }),
  );
  if (answer.key !== key.id) {
    const hint = "Run this command on the member's machine, or in its container.";
    throw new Failure(EXIT.failed, 'KeyChangeRefused', `The member has not found the key in ${oneLine(home)}.`, {
      hint,
    });
  }
  if (json) return printJson(answer);
  if (!answer.isChanged) return print(`This member already had the key ${key.id}. Nothing was changed.`);
  await print(`This member uses the key ${key.id}, and accepts no other.`);
  note('Do the same on every other member, and check with "hearsay key status". Then create new tokens.');
}

async function directoryOf(client: Client): Promise<string> {
  if (!isLoopbackHost(client.url.hostname))
    throw usageFailure('The new key must not cross the network.', "Run this command on the member's machine.");
  const { storage, role } = await client.status().catch((error: unknown) => {
    const { code, message } = failureOf(error);
    const hint = "Pass the member's URL with --url or, if it is stopped, its directory with --dir.";
    throw code === 'Unreachable' ? new Failure(EXIT.unreachable, code, message, { hint }) : error;
  });
  if (role === 'member' && storage.dir !== null) return storage.dir;
  throw usageFailure(
    'This node is not a member with a directory.',
    'Restart it with the new key, or a leaf with a new token.',
  );
}

export async function exchangeToken({ json, ...options }: NodeOptions): Promise<void> {
  const answer = await post<{ token: string }>(connect(options), '/v1/token-exchange');
  await (json ? printJson(answer) : print(answer.token));
}
