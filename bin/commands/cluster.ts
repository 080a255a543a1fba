/** The commands about the cluster: who is in it, how others come in, and how one leaves. */
import { type Client, ClientError, type ListedToken, type Member, type Status } from '../../src/client/index.ts';
import { generateKey, type Invitation, loadKey, saveKey } from '../../src/index.ts';
import { connect, type NodeAddress, parseNodeUrl } from '../client.ts';
import { inviteLine, keyFileOf } from '../credentials.ts';
import { EXIT, Failure, usageFailure } from '../failure.ts';
import { lagText, phiText, secondsText } from '../format.ts';
import { isTerminal, note, oneLine, print, printJson, table } from '../output.ts';
import { isLoopbackHost, ownCommand } from '../platform.ts';
import { appUrlOf, inviteUrl, qrLines } from '../qr.ts';
import { sourceOf, type NodeOptions } from '../source.ts';
import { tellOfWildcards } from '../wildcards.ts';

export async function members({ json, ...options }: NodeOptions): Promise<void> {
  await using source = await sourceOf(options);
  const items = await source.client.members();
  if (json) {
    for (const item of items) await printJson(item);
    return;
  }
  const lines = isTerminal
    ? table(
        ['NAME', 'ID', 'ROLE', 'STATUS', 'SEEN', 'ADDRESSES', 'INC', 'φ', 'SILENCE', 'LAG'],
        items.map((item) => memberRow(item, SHORT)),
      )
    : items.map((item) => memberRow(item).join('\t'));
  for (const line of lines) await print(line);
  if (items.length === 0) note('no members yet: nothing was written here, and nobody was met');
}

/** Of an id on a terminal: enough to name it by, to other commands. */
const SHORT = 8;

/** `incarnation`: how often it said anew that it is there. φ: how unusual its silence is, beyond 8 it is suspect. */
function memberRow(
  { node, name, role, status, addresses, isSelf, incarnation, peer }: Member,
  length?: number,
): string[] {
  return [
    oneLine(name),
    node.slice(0, length),
    role,
    status,
    isSelf ? 'this node' : (peer?.state ?? ''),
    addresses.map((each) => oneLine(length === undefined ? each : each.replace(/^http:\/\//, ''))).join(' '),
    String(incarnation),
    phiText(peer?.phi),
    typeof peer?.silenceS === 'number' ? secondsText(peer.silenceS) : '',
    isSelf || peer === null ? '' : lagText(peer.eventsToSend, peer.eventsToReceive),
  ];
}

// ---------------------------------------------------------------- coming in

export interface InviteOptions extends NodeOptions {
  /** Read the key there, and ask no node. */
  readonly dir?: string;
  readonly app?: boolean;
  readonly qr?: boolean;
}

/** The key never goes over HTTP: it is read from the directory, by whoever may read it there. */
export async function invite({ dir, json, ...options }: InviteOptions): Promise<void> {
  if (options.qr === true) throw usageFailure('--qr goes with --app');
  const status = dir === undefined ? await statusAt(options) : null;
  const home = dir ?? status?.storage.dir ?? null;
  const key = home === null ? undefined : keyIn(home);
  if (key === undefined) {
    const hint =
      status?.role === 'leaf'
        ? 'A leaf never has it: ask a member.'
        : 'A node that others are to join is started with --lan, or with --host: then it has one.';
    throw new Failure(EXIT.failed, 'KeyMissing', 'there is no cluster key here to invite anybody with', { hint });
  }
  const addresses = outsideAddressesOf(status);
  const isOnLan = status === null || status.peers.discovery !== null;
  const { start } = ownCommand();
  const lines = [
    ...(isOnLan ? [inviteLine(start, key, null)] : []),
    ...addresses.slice(0, 1).map((address) => inviteLine(start, key, address)),
  ];
  if (json) return printJson({ key: key.text(), addresses, lines });
  if (lines.length === 0) throw outOfReach();
  note('Whoever has this key is a member of the cluster. On another machine:');
  for (const line of lines) await print(line);
}

/** Where others reach the node, the best first. */
const outsideAddressesOf = (status: Status | null): string[] =>
  (status?.members.find(({ isSelf }) => isSelf)?.addresses ?? []).filter(isOutside);

const isOutside = (url: string): boolean => !isLoopbackHost(new URL(url).hostname);

const outOfReach = (): Failure =>
  new Failure(EXIT.failed, 'AddressUnavailable', 'other machines cannot reach this node', {
    hint: 'Start it again with --lan, or with --host 0.0.0.0.',
  });

export async function inviteToApp({ dir, json, qr, ...options }: InviteOptions): Promise<void> {
  if (dir !== undefined) throw usageFailure('--app asks a running node, and --dir looks into a directory');
  // An address by which it was reached from elsewhere is one that works.
  const asked = parseNodeUrl(options.url).href;
  const [address] = isOutside(asked) ? [asked] : outsideAddressesOf(await statusAt(options));
  if (address === undefined) throw outOfReach();
  const { json: invitation } = await connect(options).request<Invitation>('POST', '/v1/invitations', { body: {} });
  const url = inviteUrl(appUrlOf(address), invitation.code);
  if (json) return printJson({ ...invitation, url });
  note('For one phone, within a day:');
  await print(url);
  if (isTerminal || qr === true) for (const line of await qrLines(url)) await print(line);
}

async function statusAt(address: NodeAddress): Promise<Status> {
  try {
    return await connect(address).status();
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'Unreachable') throw error;
    const hint = 'Name the node with --url, or where it does not run, its directory with --dir.';
    throw new Failure(EXIT.unreachable, 'Unreachable', error.message, { hint, cause: error });
  }
}

function keyIn(dir: string): ReturnType<typeof loadKey> {
  try {
    return loadKey({ file: keyFileOf(dir) });
  } catch (error) {
    const isMissing = /ENOENT|ENOTDIR/.test(String((error as Error).message));
    if (isMissing) return undefined;
    throw error;
  }
}

// ---------------------------------------------------------------- going

export interface LeaveOptions extends NodeOptions {
  /** ms */
  readonly timeout?: number;
}

export async function leave({ json, timeout, ...options }: LeaveOptions): Promise<void> {
  const client = connect(options);
  const others = (await client.members()).filter(({ isSelf, isCurrent }) => isCurrent && !isSelf);
  if (others.length === 0) {
    throw new Failure(EXIT.failed, 'LeaveFailed', 'this node is the only member: nobody is there to take over', {
      hint: 'To end it, stop it; its data is in its directory alone.',
    });
  }
  const answer = await client.leave({ timeoutMs: timeout });
  if (json) return printJson(answer);
  note('It has left the cluster, and ends. Its data stays in its directory; started again, it comes back.');
}

export interface RemoveOptions extends NodeOptions {
  readonly force?: boolean;
}

export async function removeMember(given: string, { json, force, ...options }: RemoveOptions): Promise<void> {
  const client = connect(options);
  const { node, name } = memberOf(await client.members(), given);
  const answer = await client.removeMember(node, { isForced: force });
  if (json) return printJson(answer);
  note(
    `${oneLine(name)} (${node}) is removed. What only it had is lost to the cluster, until it comes back: --rejoin.`,
  );
}

/** Fewer digits of an id say too little. */
const PREFIX_MIN = 4;

/** By its id, the beginning of it, or its name, when that is one node's alone. */
function memberOf(items: readonly Member[], given: string): Member {
  const isMeant = ({ node, name }: Member): boolean =>
    name === given || node === given || (given.length >= PREFIX_MIN && node.startsWith(given));
  const meant = items.filter((item) => item.status !== 'removed' && isMeant(item));
  const [member, ...others] = meant;
  if (member === undefined) {
    const isGone = items.some((item) => isMeant(item));
    const text = isGone ? `'${oneLine(given)}' was removed already` : `no member is called '${oneLine(given)}'`;
    throw new Failure(EXIT.failed, 'MemberUnknown', text, { hint: 'See: hearsay members' });
  }
  if (others.length === 0) return member;
  const list = meant.map(({ node, name }) => `${oneLine(name)} ${node}`).join(', ');
  throw usageFailure(`'${oneLine(given)}' may be any of ${list}`, 'Say which by its id.');
}

// ---------------------------------------------------------------- keys and tokens

/** Asks no node: a key is random, and is good once nodes are started with it. */
export async function createKey(file: string | undefined, { json }: { readonly json?: boolean }): Promise<void> {
  const key = generateKey();
  if (file !== undefined) saveKey(file, key);
  if (json) return printJson({ key: file === undefined ? key.text() : null, file: file ?? null });
  if (file === undefined) return print(key.text());
  note(`The new key is in ${file}. Whoever has it is a member of the cluster that is started with it.`);
}

export interface TokenOptions extends NodeOptions {
  readonly mode: 'read' | 'write' | 'admin';
  readonly prefix?: readonly string[];
  /** ms */
  readonly ttl?: number;
}

export async function createToken(name: string, { json, mode, prefix, ttl, ...options }: TokenOptions): Promise<void> {
  if (ttl === 0)
    throw usageFailure('a token that has expired already is for nothing', 'Leave --ttl out, or give it time.');
  const expiresMs = ttl === undefined ? null : Date.now() + ttl;
  const answer = await connect(options).createToken({ name, mode, prefixes: prefix ?? [''], expiresMs });
  if (json) return printJson(answer);
  note(
    mode === 'admin'
      ? `token ${answer.id}; it is shown this once, and whoever has it may do everything`
      : `token ${answer.id}; it is shown this once. One for each leaf: hearsay start --role leaf --token-file FILE --join …`,
  );
  for (const each of prefix ?? []) tellOfWildcards(each, '--prefix');
  await print(answer.token);
}

export async function listTokens({ json, ...options }: NodeOptions): Promise<void> {
  const items = await connect(options).tokens();
  if (json) {
    for (const item of items) await printJson(item);
    return;
  }
  const rows = items.map(({ id, name, mode, prefixes, expiresMs, isRevoked }) => [
    id,
    oneLine(name),
    mode,
    prefixes.map((prefix) => oneLine(prefix === '' ? '(all keys)' : prefix)).join(' '),
    expiresMs === null ? 'never' : new Date(expiresMs).toISOString(),
    isRevoked ? 'revoked' : expiresMs !== null && expiresMs <= Date.now() ? 'expired' : 'valid',
  ]);
  const head = ['ID', 'NAME', 'MODE', 'PREFIXES', 'EXPIRES', 'STATE'];
  for (const line of isTerminal ? table(head, rows) : rows.map((row) => row.join('\t'))) await print(line);
  if (items.length === 0) note('no tokens');
}

export async function revokeToken(given: string, { json, ...options }: NodeOptions): Promise<void> {
  const client = connect(options);
  const id = /^[0-9a-f]{16}$/.test(given) ? given : await idOfToken(client, given);
  const answer = await client.revokeToken(id);
  if (json) return printJson(answer);
  note(`token ${id} is revoked: here at once, at other members as they hear of it`);
}

async function idOfToken(client: Client, given: string): Promise<string> {
  const isMeant = ({ id, name }: ListedToken): boolean =>
    name === given || (given.length >= PREFIX_MIN && id.startsWith(given));
  const meant = (await client.tokens()).filter((token) => !token.isRevoked && isMeant(token));
  const [token, ...others] = meant;
  if (token !== undefined && others.length === 0) return token.id;
  if (token === undefined) {
    const text = `no token that is valid is called '${oneLine(given)}'`;
    throw new Failure(EXIT.failed, 'NotFound', text, { hint: 'See: hearsay token list' });
  }
  throw usageFailure(
    `'${oneLine(given)}' may be any of ${meant.map(({ id }) => id).join(', ')}`,
    'Say which by its id.',
  );
}
