/** The cluster commands: listing, inviting and removing members, and managing keys and tokens. */
import { type Client, ClientError, type ListedToken, type Member, type Status } from '../../src/api/client/index.ts';
import {
  type ClusterKey,
  generateKey,
  type Invitation,
  keyInUse,
  loadKey,
  openReadOnly,
  parseKey,
  saveKey,
  type SpaceRight,
} from '../../src/index.ts';
import { healthText } from '../../src/api/diagnosis/contact.ts';
import { connect, type NodeAddress, parseNodeUrl } from '../access/client.ts';
import { confirm } from '../input/confirm.ts';
import { inviteLine, keyFileOf } from '../access/credentials.ts';
import { askWithEitherScheme } from '../access/either-scheme.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { lagText, memberLagText, membershipText, phiText, releaseText, secondsText } from '../formats/format.ts';
import { memberOf, PREFIX_MIN } from '../access/members.ts';
import { isTerminal, note, oneLine, print, printJson, table } from '../output/output.ts';
import { isLoopbackHost, withVariable } from '../system/platform.ts';
import { appUrlOf, inviteUrl, qrLines } from '../output/qr.ts';
import { noteSharedSetup, sharedSetupOf } from '../service/shared-setup.ts';
import { sourceOf, type NodeOptions } from '../access/source.ts';
import { counted } from '../formats/spaces-text.ts';
import { warnOfWildcards } from '../input/wildcards.ts';

export async function members({
  json,
  verbose,
  ...options
}: NodeOptions & { readonly verbose?: boolean }): Promise<void> {
  await using source = await sourceOf(options);
  if (json) {
    for (const item of await source.client.members()) await printJson(item);
    return;
  }
  const status = await source.client.status();
  const lines = isTerminal
    ? memberTable(status, process.stdout.columns, verbose)
    : status.members.map((item) => memberRow(status, item).join('\t'));
  for (const line of lines) await print(line);
  if (status.members.length === 0) note('No members yet: this node has not written anything or connected to a peer.');
}

const MEMBER_HEAD = ['NAME', 'ID', 'ROLE', 'STATUS', 'HEALTH', 'ADDRESSES', 'INC', 'φ', 'SILENCE', 'LAG', 'RELEASE'];
/** A terminal shows these columns only with `--verbose`. A pipe gets all but `RELEASE`, because scripts count columns. */
const DETAILS = new Set(['INC', 'φ', 'SILENCE'].map((title) => MEMBER_HEAD.indexOf(title)));

/** `columns` is the terminal's width, or 0 if it is unknown. */
export function memberTable(status: Status, columns: number, isVerbose = false): string[] {
  const part = (cells: readonly string[]): string[] => cells.filter((_, i) => isVerbose || !DETAILS.has(i));
  const rows = status.members.map((item) => part(memberRow(status, item, SHORT)));
  return table(part(MEMBER_HEAD), rows, columns);
}

/** The length of a node id on a terminal. Other commands accept a prefix of this length. */
const SHORT = 8;

/** A node raises its `incarnation` to announce itself again. φ measures how unusual its silence is; 8 is suspect. */
function memberRow(of: Status, member: Member, length?: number): string[] {
  const { node, name, role, status, addresses, isSelf, incarnation, peer } = member;
  const isForScript = length === undefined;
  return [
    oneLine(name),
    node.slice(0, length),
    role,
    isForScript ? status : membershipText(status),
    isSelf ? 'this node' : isForScript ? (peer?.state ?? '') : healthText(of, member),
    addresses.map((each) => oneLine(isForScript ? each : each.replace(/^http:\/\//, ''))).join(' '),
    String(incarnation),
    phiText(peer?.phi),
    typeof peer?.silenceS === 'number' ? secondsText(peer.silenceS) : '',
    isSelf || peer === null
      ? ''
      : isForScript
        ? lagText(peer.eventsToSend, peer.eventsToReceive)
        : memberLagText(member),
    ...(isForScript ? [] : [isSelf ? oneLine(of.release ?? '') : releaseText(member)]),
  ];
}

// ---------------------------------------------------------------- joining

/** The longest name of a token. */
const NAME_CHARS_MAX = 64;

export interface InviteOptions extends NodeOptions {
  /** Read the key from this directory instead of contacting a node. */
  readonly dir?: string;
  readonly app?: boolean;
  readonly qr?: boolean;
  readonly name?: string;
  /** An invitation's URL or code. */
  readonly revoke?: string;
}

export async function invite({ dir, json, ...options }: InviteOptions): Promise<void> {
  if (options.qr === true) throw usageFailure('--qr requires --app.');
  if (options.name !== undefined) throw usageFailure('--name requires --app.');
  const status = dir === undefined ? await statusAt(options) : null;
  const home = dir ?? status?.storage.dir ?? null;
  const saved = home === null ? undefined : keyIn(home);
  const key = saved ?? (await keyOfProgram(status, home, options));
  const addresses = outsideAddressesOf(status);
  const isOnLan = status === null || status.peers.discovery !== null;
  // `start --swarm` knows only the public DHT.
  const isOnSwarm = status?.peers.swarm?.isPublic === true;
  const { cluster = null, writeRules } = status ?? (await statusIn(home as string));
  const [command, setup] = sharedSetupOf(home, status, writeRules !== undefined);
  // A new member assumes the cluster id that is derived from the key (`foundingId`). If the cluster has another id, the
  // command must pass it, or two new members that meet each other first would keep the derived one.
  const id = cluster === key.foundingId ? null : cluster;
  const start = command + (id === null ? '' : ` --cluster-id ${id}`);
  const lines = [
    ...(isOnLan ? [inviteLine(start, key, null)] : []),
    ...addresses.slice(0, 1).map((address) => inviteLine(start, key, address)),
    ...(isOnSwarm ? [withVariable('HEARSAY_KEY', key.text(), `${start} --swarm`)] : []),
  ];
  if (json) return printJson({ key: key.text(), addresses, lines, setup });
  if (lines.length === 0 && status?.peers.swarm === undefined) throw outOfReach(' To save the key, add --json.');
  const use =
    lines.length > 0 ? 'Run this on another machine' : 'Pass it to open(), with the bootstrap nodes of your DHT';
  note(`Anyone who has this key can join the cluster as a member. ${use}:`);
  for (const line of lines.length > 0 ? lines : [key.text()]) await print(line);
  noteSharedSetup(setup);
  if (saved !== undefined && lines.length > 0) return;
  const ids = id === null ? '' : `, and cluster: '${id}'`;
  note('', `To join with your own program instead, pass this key to open() as the option key${ids}.`);
}

/** A program passes its key to `open`, and may keep it in a keychain. So the node saves none, and only tells its owner. */
async function keyOfProgram(status: Status | null, dir: string | null, address: NodeAddress): Promise<ClusterKey> {
  const given = process.env['HEARSAY_KEY']?.trim();
  if (status === null && dir !== null && given) return keyInUse(dir, parseKey(given));
  if (status?.role === 'member' && status.peers.refusedProofs !== null) {
    const { json } = await askWithEitherScheme(address, (client) =>
      client.request<{ secret: string }>('POST', '/v1/cluster-key/reveal', { body: {} }),
    );
    return parseKey(json.secret);
  }
  const hint =
    status === null
      ? 'If a program passes the key to open(), set HEARSAY_KEY to it, or use --url while the program listens.'
      : status.role === 'leaf'
        ? 'A leaf never has the key. Run this command on a member.'
        : 'Start the node with --lan or --host, or pass a key to open(), so that other nodes can join.';
  throw new Failure(EXIT.failed, 'KeyMissing', 'Cannot create an invitation: no cluster key was found.', { hint });
}

/** Returns the addresses at which other machines can reach the node, best first. */
const outsideAddressesOf = (status: Status | null): string[] =>
  (status?.members.find(({ isSelf }) => isSelf)?.addresses ?? []).filter(isOutside);

const isOutside = (url: string): boolean => !isLoopbackHost(new URL(url).hostname);

const outOfReach = (more = ''): Failure =>
  new Failure(EXIT.failed, 'AddressUnavailable', 'Other machines cannot reach this node.', {
    hint: `Restart it with --lan or --host 0.0.0.0 (in a program, the option listen.host). Behind a proxy, pass the URL of the proxy with --address instead.${more}`,
  });

export async function inviteToApp({ dir, json, qr, name, ...options }: InviteOptions): Promise<void> {
  if (name !== undefined && (name.trim() === '' || name.length > NAME_CHARS_MAX))
    throw usageFailure(`--name must have 1 to ${NAME_CHARS_MAX} characters.`);
  if (dir !== undefined) throw usageFailure('--app needs a running node and cannot be used with --dir.');
  const status = await statusAt(options);
  const named = status.appServers?.find(({ node, mdns }) => node === status.node && mdns !== null);
  // Without a shared name, prefer the URL that this command uses, unless it is loopback: it is known to work.
  const asked = parseNodeUrl(options.url).href;
  const address = named?.url ?? (isOutside(asked) ? asked : outsideAddressesOf(status)[0]);
  if (address === undefined) throw outOfReach();
  const { json: invitation } = await connect(options).request<Invitation>('POST', '/v1/invitations', { body: {} });
  const url = inviteUrl(appUrlOf(address), invitation.code, name?.trim());
  if (named?.mdns?.conflicts.length) note('Another device answers for the name in this link. See: hearsay doctor');
  if (json) return printJson({ ...invitation, url });
  note('This invitation is valid for one device and expires in a day:');
  await print(url);
  if (isTerminal || qr === true) for (const line of await qrLines(url)) await print(line);
}

export async function revokeInvitation({ revoke = '', json, ...options }: InviteOptions): Promise<void> {
  const code = /hi1_[\w-]+/.exec(revoke)?.[0];
  if (code === undefined) throw usageFailure('--revoke needs the URL of an invitation, or its code (hi1_…).');
  const { json: result } = await connect(options).request('POST', '/v1/invitations/revoke', { body: { code } });
  await (json ? printJson(result) : print('Revoked the invitation.'));
}

async function statusAt(address: NodeAddress): Promise<Status> {
  try {
    return await askWithEitherScheme(address, (client) => client.status());
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'Unreachable') throw error;
    const hint = "Pass the node's URL with --url or, if it is not running, its directory with --dir.";
    throw new Failure(EXIT.unreachable, 'Unreachable', error.message, { hint, cause: error });
  }
}

/** Returns no fields if the store cannot be read. Its key is then still needed, to replace the member. */
async function statusIn(dir: string): Promise<Partial<Pick<Status, 'cluster' | 'writeRules'>>> {
  try {
    await using store = await openReadOnly({ dir });
    return store.status();
  } catch {
    note('The store cannot be read, so the command lacks --cluster-id. Add new members one at a time.');
    return {};
  }
}

function keyIn(dir: string): ReturnType<typeof loadKey> {
  try {
    return keyInUse(dir, loadKey({ file: keyFileOf(dir) }) as ClusterKey);
  } catch (error) {
    const isMissing = /ENOENT|ENOTDIR/.test(String((error as Error).message));
    if (isMissing) return undefined;
    throw error;
  }
}

// ---------------------------------------------------------------- removing

export interface RemoveOptions extends NodeOptions {
  readonly force?: boolean;
  readonly yes?: boolean;
}

export async function removeMember(argument: string, { json, force, yes, ...options }: RemoveOptions): Promise<void> {
  const client = connect(options);
  const status = await client.status();
  const { node, name, isSelf } = memberOf(status.members, argument);
  const { alone = 0, isReachable = true } = status.spaces?.members.find((member) => member.node === node) ?? {};
  if (alone > 0 && !isSelf) {
    if (!json)
      note(
        `No other reachable member holds ${counted(alone, 'slot')} of ${oneLine(name)}. Unless another holder returns, removing it loses all spaces in them.`,
        'To keep them, start it and run "hearsay leave" there.',
      );
    if (!yes) await confirm('Removing the last reachable holder of slots', 'remove');
  }
  const answer = await client.removeMember(node, { isForced: force || (alone > 0 && !isReachable) || undefined });
  if (json) return printJson(answer);
  note(
    `Removed ${oneLine(name)} (${node}). Writes that only it had are lost to the cluster unless it starts with --rejoin.`,
  );
  // The member is removed, so a failure of this request is no error.
  const held = await client.reclaimStock(node, { dryRun: true }).catch(() => undefined);
  if (held !== undefined && held.amount > 0)
    note(
      `It holds ${held.amount} in ${counted(held.stockCount, 'stock')}, which nobody can take until you run: hearsay stock reclaim ${node.slice(0, 8)}`,
    );
  if (status.spaces !== undefined) note('Other members now take over its slots. See: hearsay placement --wait');
  if (status.spaces !== undefined)
    note(`If a named space has stocks, run: hearsay stock reclaim ${node.slice(0, 8)} --space NAME`);
}

// ---------------------------------------------------------------- keys and tokens

/** Contacts no node. A key is random, and takes effect when nodes are started with it. */
export async function createKey(file: string | undefined, { json }: { readonly json?: boolean }): Promise<void> {
  const key = generateKey();
  if (file !== undefined) saveKey(file, key);
  if (json) return printJson({ key: file === undefined ? key.text() : null, file: file ?? null });
  if (file === undefined) return print(key.text());
  note(`Saved the new key to ${file}. Anyone who has it can join a cluster that uses it.`);
}

export interface TokenOptions extends NodeOptions {
  readonly mode: 'read' | 'write' | 'admin';
  readonly prefix?: readonly string[];
  /** ms */
  readonly ttl?: number;
}

export async function createToken(name: string, { json, mode, prefix, ttl, ...options }: TokenOptions): Promise<void> {
  if (ttl === 0)
    throw usageFailure('A token with --ttl 0 would expire immediately.', 'Omit --ttl, or pass a longer duration.');
  const expiresMs = ttl === undefined ? null : Date.now() + ttl;
  const answer = await connect(options).createToken({ name, mode, prefixes: prefix ?? [''], expiresMs });
  if (json) return printJson(answer);
  note(
    mode === 'admin'
      ? `Created token ${answer.id}. It is shown only once. Anyone who has it has full access.`
      : `Created token ${answer.id}. It is shown only once. Give each leaf its own: hearsay start --role leaf --token-file FILE --join …`,
  );
  for (const each of prefix ?? []) warnOfWildcards(each, '--prefix');
  await print(answer.token);
}

export interface IssueOptions extends NodeOptions {
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly readSpace?: readonly string[];
  readonly writeSpace?: readonly string[];
  readonly readKeys?: readonly string[];
  readonly writeKeys?: readonly string[];
  readonly spacesMax?: number;
  /** ms */
  readonly ttl?: number;
  /** bytes */
  readonly quota?: number;
  /** JSON */
  readonly claims?: string;
}

export async function issueToken(
  user: string,
  {
    json,
    read,
    write,
    readSpace,
    writeSpace,
    readKeys,
    writeKeys,
    spacesMax,
    ttl,
    quota,
    claims,
    ...options
  }: IssueOptions,
): Promise<void> {
  const spaces = [...spaceRightsOf('read', readSpace, readKeys), ...spaceRightsOf('write', writeSpace, writeKeys)];
  if (ttl === 0 || (ttl ?? 0) > USER_TTL_MS_MAX)
    throw usageFailure('--ttl must be longer than 0 and at most 30d.', 'For a longer life, use: hearsay token create');
  const appClaims = claims === undefined ? undefined : claimsIn(claims);
  const answer = await connect(options).issueToken({
    user,
    read,
    write,
    ttlMs: ttl,
    quotaBytes: quota,
    spaces,
    spacesMax,
    claims: appClaims,
  });
  if (json) return printJson(answer);
  note(`Issued token ${answer.id}. It expires at ${new Date(answer.expiresMs).toISOString()}, and is not listed.`);
  if ((read ?? write ?? spaces) === undefined)
    note(
      "It allows only what the members' authorize grants. For more, pass --read, --write, --read-space or --write-space.",
    );
  for (const each of readKeys ?? []) warnOfWildcards(each, '--read-keys');
  for (const each of writeKeys ?? []) warnOfWildcards(each, '--write-keys');
  for (const each of read ?? []) warnOfWildcards(each, '--read');
  for (const each of write ?? []) warnOfWildcards(each, '--write');
  await print(answer.token);
}

function claimsIn(text: string): Record<string, unknown> {
  try {
    if (text.trimStart().startsWith('{')) return JSON.parse(text) as Record<string, unknown>;
  } catch {
    // The message below shows the expected form.
  }
  throw usageFailure('--claims must be a JSON object.', `For example: --claims '{"role":"admin"}'`);
}

function spaceRightsOf(mode: 'read' | 'write', names: readonly string[] = [], keys?: readonly string[]): SpaceRight[] {
  if (keys !== undefined && names.length === 0) throw usageFailure(`--${mode}-keys requires --${mode}-space.`);
  return names.map((name) => (name.endsWith('*') ? { prefix: name.slice(0, -1), mode, keys } : { name, mode, keys }));
}

const USER_TTL_MS_MAX = 30 * 86_400_000;

export async function revokeUser(user: string, { json, ...options }: NodeOptions): Promise<void> {
  const answer = await connect(options).revokeUser(user);
  if (json) return printJson(answer);
  note(`Revoked all tokens issued to '${oneLine(user)}' so far. Other members reject them once they have synced.`);
}

export async function listTokens({ json, ...options }: NodeOptions): Promise<void> {
  const items = await connect(options).tokens();
  if (json) {
    for (const item of items) await printJson(item);
    return;
  }
  const rows = items.map((token) => [
    token.id,
    oneLine(token.name),
    token.mode,
    token.prefixes.map((prefix) => oneLine(prefix === '' ? '(all keys)' : prefix)).join(' '),
    token.expiresMs === null ? 'never' : new Date(token.expiresMs).toISOString(),
    stateOfToken(token),
  ]);
  const head = ['ID', 'NAME', 'MODE', 'PREFIXES', 'EXPIRES', 'STATE'];
  for (const line of isTerminal ? table(head, rows) : rows.map((row) => row.join('\t'))) await print(line);
  if (items.length === 0) note('No tokens.');
}

function stateOfToken({ isRevoked, expiresMs, isEnded, lacksKey }: ListedToken): string {
  if (isRevoked) return 'revoked';
  if (expiresMs !== null && expiresMs <= Date.now()) return 'expired';
  if (isEnded) return 'ended';
  return lacksKey ? 'refused' : 'valid';
}

export async function revokeToken(argument: string, { json, ...options }: NodeOptions): Promise<void> {
  const client = connect(options);
  const id = /^([0-9a-f]{8}){2,3}$/.test(argument) ? argument : await idOfToken(client, argument);
  const answer = await client.revokeToken(id);
  if (json) return printJson(answer);
  note(`Revoked token ${id}. This node rejects it immediately, and other members do once they have synced.`);
}

async function idOfToken(client: Client, argument: string): Promise<string> {
  const isMatch = ({ id, name }: ListedToken): boolean =>
    name === argument || (argument.length >= PREFIX_MIN && id.startsWith(argument));
  const all = (await client.tokens()).filter((token) => !token.isRevoked && isMatch(token));
  // A token has ended if its cluster key was retired or replaced before the token was exchanged. Its successor usually
  // has the same name, so ended tokens match only if no other does.
  const matches = all.every(({ isEnded }) => isEnded) ? all : all.filter(({ isEnded }) => !isEnded);
  const [token, ...others] = matches;
  if (token !== undefined && others.length === 0) return token.id;
  if (token === undefined) {
    const text = `No active token matches '${oneLine(argument)}'.`;
    throw new Failure(EXIT.failed, 'NotFound', text, { hint: 'See: hearsay token list' });
  }
  throw usageFailure(
    `'${oneLine(argument)}' matches several tokens: ${matches.map(({ id }) => id).join(', ')}.`,
    'Use the token id.',
  );
}
