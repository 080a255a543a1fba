/**
 * Holder lists: which members keep a slot, and how many of them make a quorum.
 *
 * A list has one versioned entry per member, which only that member changes. Lists merge by version, so no consensus is
 * needed. A holder is *serving* while it is ready or draining.
 *
 *     released ──▶ pending ──▶ ready ◀──▶ draining ──▶ released          pending ──▶ released
 *
 * A *pending* holder is still fetching the slot, a *ready* one has it, and a *draining* one waits to give it up. A
 * *released* member is not a holder. N is the number of copies, and W is how many of N a write's level asks for.
 *
 * With N = 3, a quorum write needs 2 of 3 holders at rest, and 3 of 4 while a fourth is pending. Any two serving holders
 * then include one that has the write, before and after the move.
 *
 * With `copies: 'all'`, N follows the list. Quorums then overlap while members join, and while one at a time leaves.
 *
 * Each entry also says which N its holder has adopted (copy-counts.ts). While they differ, a quorum must suit them all.
 */
import {
  type CopyCount,
  type HolderEntry,
  type HolderList,
  HOLDER_STATES,
  type HolderState,
} from '../protocol/spaces.ts';
import { countOf, type Level, majorityOf } from '../quorum/levels.ts';

export const entryOf = (list: HolderList, node: string): HolderEntry | undefined =>
  list.find((entry) => entry.node === node);

export const stateOf = (list: HolderList, node: string): HolderState => entryOf(list, node)?.state ?? 'released';

export const isServing = (state: HolderState): boolean => state === 'ready' || state === 'draining';

/** It stays encodable, whatever version a peer has sent. */
export const nextVersion = (entry: { readonly version: number } | undefined): number =>
  Math.min((entry?.version ?? 0) + 1, Number.MAX_SAFE_INTEGER);

/** Only a member whose disk was rolled back can use a version twice. Any order works if all members use the same one. */
const compareEntries = (a: HolderEntry, b: HolderEntry): number =>
  a.version - b.version ||
  HOLDER_STATES.indexOf(b.state) - HOLDER_STATES.indexOf(a.state) ||
  (a.noted.length + b.noted.length === 0 ? 0 : compareTexts(a.noted.join(), b.noted.join())) ||
  compareTexts(a.copies?.join() ?? '', b.copies?.join() ?? '');

const compareTexts = (a: string, b: string): number => Number(a > b) - Number(a < b);

export const isSameList = (a: HolderList, b: HolderList): boolean =>
  a.length === b.length &&
  a.every((entry, i) => entry.node === b[i]?.node && compareEntries(entry, b[i] as HolderEntry) === 0);

/** Returns `mine` itself if `theirs` adds nothing. Entries that do not change keep their identity. */
export function mergeLists(mine: HolderList, theirs: HolderList): HolderList {
  const newer = theirs.filter((entry) => {
    const known = entryOf(mine, entry.node);
    return known === undefined || compareEntries(entry, known) > 0;
  });
  if (newer.length === 0) return mine;
  const kept = mine.filter(({ node }) => entryOf(newer, node) === undefined);
  return [...kept, ...newer].toSorted((a, b) => (a.node < b.node ? -1 : 1));
}

/**
 * Returns the holders that count.
 * ⚑ removal-noted: a removed holder stays listed, as one that never answers, until every other holder has noted its
 * removal. It may have been the only holder that knew of a new one.
 */
export function listedOf(list: HolderList): HolderEntry[] {
  const holders = list.filter(({ state }) => state !== 'released');
  const removed = new Set(list.flatMap(({ noted }) => noted));
  const rest = holders.filter(({ node }) => !removed.has(node));
  return holders.filter(({ node }) => !removed.has(node) || !rest.every(({ noted }) => noted.includes(node)));
}

/** The quorums of one holder list. */
export class Quorums {
  readonly list: HolderList;
  readonly listed: ReadonlySet<string>;
  readonly serving: ReadonlySet<string>;
  readonly ready: ReadonlySet<string>;
  /** N: the most copies that a level can ask for. It is at most the number of listed holders. */
  readonly copies: number;
  /** Every N that a listed holder names. There are several only while the number of copies changes. */
  readonly counts: readonly CopyCount[];
  readonly #unnamed: CopyCount;

  /** `copies` applies to the entries that name none. */
  constructor(list: HolderList, copies: CopyCount) {
    const listed = listedOf(list);
    const nodesIn = (isIn: (state: HolderState) => boolean): Set<string> =>
      new Set(listed.filter(({ state }) => isIn(state)).map(({ node }) => node));
    this.list = list;
    this.#unnamed = copies;
    this.listed = nodesIn(() => true);
    this.serving = nodesIn(isServing);
    this.ready = nodesIn((state) => state === 'ready');
    this.counts = listed.length === 0 ? [copies] : [...new Set(listed.flatMap((entry) => entry.copies ?? copies))];
    this.copies = Math.min(listed.length, ...this.counts.filter((count) => count !== 'all'));
  }

  /** The list and the number for a leaf. Unless the number is changing, they have the form that every release reads. */
  forLeaf(): { readonly list: HolderList; readonly copies: CopyCount } {
    const [copies, ...others] = this.counts as [CopyCount, ...CopyCount[]];
    if (others.length > 0) return { list: this.list, copies: this.#unnamed };
    return { list: this.list.map(({ copies: _, ...entry }) => entry), copies };
  }

  /** ⚑ joint-write: a holder that has caught up for a smaller N must not miss later writes. Infinity if impossible. */
  writeCount(level: Level): number {
    return Math.max(...this.counts.map((count) => this.#writeCountFor(count, level)));
  }

  /** ⚑ write-all-but: with L listed holders, a write needs L − (N − W) of them. */
  #writeCountFor(count: CopyCount, level: Level): number {
    const all = level === 'quorum' ? Math.max(1, this.ready.size) : this.listed.size;
    const n = count === 'all' ? all : Math.min(count, this.listed.size);
    const w = countOf(level, n) ?? Number.POSITIVE_INFINITY;
    return w > n ? Number.POSITIVE_INFINITY : this.listed.size - (n - w);
  }

  /**
   * ⚑ write-serving: one acknowledgement must be from a serving holder. Otherwise two pending holders are a write
   * quorum while the only serving one, which knows of neither, reads alone.
   */
  isWritten(level: Level, acknowledged: ReadonlySet<string>): boolean {
    return countIn(this.listed, acknowledged) >= this.writeCount(level) && countIn(this.serving, acknowledged) > 0;
  }

  /**
   * The number of serving holders that a read needs, unless all listed holders answer.
   * ⚑ joint-read: a holder that still names a greater N may lack writes that were acknowledged under it.
   */
  readCount(level: Level): number {
    const sizes = this.counts.map((count) => (count === 'all' ? this.listed.size : count));
    return countOf(level, Math.max(...sizes)) ?? Number.POSITIVE_INFINITY;
  }

  /** ⚑ read-serving: a pending holder may lack acknowledged writes, so it counts only if every holder answers. */
  isRead(level: Level, answered: ReadonlySet<string>): boolean {
    if (countIn(this.serving, answered) >= this.readCount(level)) return true;
    return this.listed.size > 0 && countIn(this.listed, answered) === this.listed.size;
  }

  /** ⚑ erase-n: whether enough ready holders have confirmed for a member to give up the slot, or a guest copy. */
  isHandedOver(confirmed: ReadonlySet<string>): boolean {
    // ⚑ change-first: the holders that stay may not have caught up yet.
    if (this.counts.length > 1) return false;
    const [count] = this.counts as [CopyCount];
    const required = count === 'all' ? majorityOf(this.listed.size) : count;
    const possible = count === 'all' ? Math.max(1, this.ready.size) : required;
    return countIn(this.ready, confirmed) >= Math.min(required, possible);
  }
}

export function countIn(holders: ReadonlySet<string>, nodes: ReadonlySet<string>): number {
  let count = 0;
  for (const node of nodes) if (holders.has(node)) count++;
  return count;
}
