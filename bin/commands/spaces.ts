/** `hearsay spaces`: enables, lists, locates and deletes named spaces, and changes their number of copies. */
import { ClientError, type Status } from '../../src/api/client/index.ts';
import { connect } from '../access/client.ts';
import { confirm } from '../input/confirm.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { bytesText, namerOf, shellQuote } from '../formats/format.ts';
import { isTerminal, note, print, printJson, table, visible } from '../output/output.ts';
import { hasKeys, NO_KEYS, type NodeOptions, sourceOf } from '../access/source.ts';
import { copiesText, counted } from '../formats/spaces-text.ts';
import { limitOf } from '../formats/records.ts';
import { warnOfWildcards } from '../input/wildcards.ts';
import { statusWithSpaces } from './placement.ts';

export interface EnableOptions extends NodeOptions {
  readonly copies?: number | 'all';
  /** ms */
  readonly timeout?: number;
}

export async function enable({ json, copies, timeout, ...options }: EnableOptions): Promise<void> {
  const client = connect(options);
  const members = (await client.members()).filter(({ isCurrent, role }) => isCurrent && role === 'member');
  const answer = await client.spaces.enable({ copies, timeoutMs: timeout }).catch(nameMissing(members));
  if (json) return printJson(answer);
  await print(`Spaces are enabled. Each space is kept on ${copiesText(answer.copies)}.`);
  noteNextSteps(answer.copies, members.length);
}

export interface CopiesOptions extends NodeOptions {
  readonly yes?: boolean;
}

export async function setCopies(copies: number | 'all', { json, yes, ...options }: CopiesOptions): Promise<void> {
  const client = connect(options);
  const { members, spaces } = await statusWithSpaces(client);
  if (!yes && copies !== 'all' && (spaces.copies === 'all' || copies < spaces.copies)) {
    if (!json) note(`Each space is kept on ${copiesText(spaces.copies)}. This erases all its copies but ${copies}.`);
    await confirm('Lowering the number of copies', 'lower');
  }
  const answer = await client.spaces.setCopies(copies).catch(nameMissing(members));
  if (json) return printJson(answer);
  await print(`Each space will be kept on ${copiesText(copies)}.`);
  noteNextSteps(copies, spaces.members.filter(({ standing }) => standing === 'active').length);
}

/** Adds the names of the members that a refusal is about. */
const nameMissing =
  (members: Status['members']) =>
  (error: unknown): never => {
    const missing = error instanceof ClientError && error.code === 'SpacesRefused' && error.facts['missing'];
    if (!Array.isArray(missing)) throw error;
    const hint = `These members did not agree: ${(missing as string[]).map(namerOf(members)).join(', ')}. See: hearsay status`;
    throw new Failure(EXIT.failed, 'SpacesRefused', (error as Error).message, { hint, cause: error });
  };

function noteNextSteps(copies: number | 'all', memberCount: number): void {
  if (copies !== 'all' && memberCount < copies)
    note(`The cluster has only ${counted(memberCount, 'member')}, so spaces have fewer copies until more join.`);
  note('To wait until every member has its share: hearsay placement --wait');
}

export interface ListSpacesOptions extends NodeOptions {
  readonly after?: string;
  readonly limit?: number;
  readonly all?: boolean;
}

const PAGE_LIMIT_MAX = 1_000;

export async function list(
  prefix: string,
  { json, after: first, limit, all, ...options }: ListSpacesOptions,
): Promise<void> {
  await using source = await sourceOf(options);
  const wanted = limitOf({ limit, all });
  let count = 0;
  let after: string | null | undefined = first;
  while (after !== null && count < wanted) {
    const page = await source.client.spaces.list({ prefix, after, limit: Math.min(wanted - count, PAGE_LIMIT_MAX) });
    // A name has no line breaks, so a pipe gets it unchanged.
    for (const name of page.names) await (json ? printJson({ name }) : print(visible(name)));
    count += page.names.length;
    after = page.next;
  }
  if (after !== null) note(`More results are available. Use --after ${shellQuote(after ?? '')}, or --all.`);
  if (count > 0 || json) return;
  note('No spaces. A space is created by its first write.');
  warnOfWildcards(prefix, 'hearsay spaces list');
}

export async function where(name: string, { json, ...options }: NodeOptions): Promise<void> {
  const client = connect(options);
  const location = await client.spaces.where(name);
  if (json) return printJson(location);
  // A token that covers only spaces cannot list the members.
  const nameOf = namerOf(await client.members().catch(() => []));
  const rows = location.holders.map(({ node, state, isOwner, isReachable }) => [
    nameOf(node),
    state === 'released' ? 'not started' : state,
    isOwner ? 'yes' : 'no',
    isReachable ? 'yes' : 'no',
  ]);
  const head = ['MEMBER', 'STATE', 'OWNER', 'REACHABLE'];
  for (const line of isTerminal ? table(head, rows) : rows.map((row) => row.join('\t'))) await print(line);
  note(`The name ${jsonText(name)} belongs to slot ${location.slot}, whether or not such a space exists.`);
}

export async function usage(name: string, { json, ...options }: NodeOptions): Promise<void> {
  await using source = await sourceOf(options);
  const answer = await source.client.spaces.usage(name);
  if (answer.keys === 0) note('The space has no keys that you may read. Check its name.');
  if (json) return await printJson(answer);
  const { keys, bytes, quota } = answer;
  await print(`${counted(keys, 'key')}, ${bytesText(bytes)}`);
  if (quota !== null) await print(`Quota: ${bytesText(quota.usedBytes)} of ${bytesText(quota.limitBytes)} used`);
}

export interface ReauthorizeOptions extends NodeOptions {
  readonly user?: string;
  /** ms */
  readonly timeout?: number;
}

export async function reauthorize({ json, user, space, timeout, ...options }: ReauthorizeOptions): Promise<void> {
  const client = connect(options);
  const answer = await client.spaces.reauthorize({ user, space, timeoutMs: timeout });
  if (json) return printJson(answer);
  note(`${counted(answer.acknowledged.length, 'member')} will ask again now.`);
  if (answer.missing.length === 0) return;
  note(`These will when they are back: ${answer.missing.map(namerOf(await client.members())).join(', ')}`);
}

export interface DeleteSpaceOptions extends NodeOptions {
  readonly yes?: boolean;
  /** ms */
  readonly timeout?: number;
}

export async function remove(name: string, { json, yes, timeout, ...options }: DeleteSpaceOptions): Promise<void> {
  const client = connect(options);
  if (!yes) {
    // This also fails before the question if spaces are off, or the space is already deleted.
    const empty = (await hasKeys(client.space(name))) ? [] : [NO_KEYS];
    if (!json) note(`This deletes the space ${jsonText(name)} on all members and leaves. ${FINAL}`, ...empty);
    await confirm('Deleting a space', 'delete');
  }
  const answer = await client.spaces.delete(name, { timeoutMs: timeout });
  if (json) return printJson(answer);
  note(`Deleted the space ${jsonText(name)}. ${FINAL}`);
}

const FINAL = 'Its name can never be used again.';
