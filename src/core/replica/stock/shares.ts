/**
 * The state and the queries that all parts of the share manager (share-manager.ts) use: a cache of ledgers, what
 * this replica may do with its own shares, and which peers it can exchange shares with.
 */
import type { Edit } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { Ledger, type LedgerSource } from '../../../../crdts/stocks/stock-ledger.ts';
import type { MemberEntry } from '../../cluster/membership.ts';
import type { Message } from '../../protocol/messages.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { StockIndex } from './stock-index.ts';
import type { Entry } from '../../../../crdts/records/record.ts';

/**
 * The most parsed ledgers in the cache. Each takes about 2 kB. A take from any other stock must first read its ledger
 * from the store.
 */
const CACHED_MAX = 4_096;

export interface SharesParts {
  readonly core: Core;
  readonly links: () => Iterable<Link>;
  readonly linksTo: (node: string) => readonly Link[];
  /** Applies the edits as one batch. The batch does not count as the user's work, because it only moves shares. */
  readonly write: (edits: readonly Edit[]) => void;
  /** Whether members would accept a write at this path. */
  readonly maySend: (path: Path) => boolean;
}

/** The delete of a row covers the flag of its stock. */
const shownIn = (engine: Core['engine'], path: Path, entries: readonly Entry[]): readonly Entry[] =>
  engine.marks.coverAt(path)?.show(path, entries) ?? entries;

export class Shares {
  readonly core: Core;
  readonly index: StockIndex;
  /** True once this member has begun to close. */
  isStopping = false;
  /** The links whose member has said that it is closing. */
  readonly stoppingLinks = new WeakSet<Link>();
  readonly #parts: SharesParts;
  readonly #source: LedgerSource;
  /** The cached ledgers. `stale` has the paths of the records that have changed since the ledger was last used. */
  readonly #cached = new Map<Path, { readonly ledger: Ledger; readonly stale: Path[] }>();

  constructor(parts: SharesParts) {
    const { engine } = parts.core;
    this.#parts = parts;
    this.core = parts.core;
    this.index = new StockIndex(engine.store);
    this.#source = {
      *scan(start, end) {
        for (const [path, { entries }] of engine.records(start, end)) yield [path, shownIn(engine, path, entries)];
      },
    };
  }

  // ---------------------------------------------------------------- ledgers

  /** Returns the stock's ledger from the cache. It is valid until the next write. Throws `RecordDamaged`. */
  ledgerOf(map: Path): Ledger {
    const cached = this.#cached.get(map);
    if (cached === undefined) return this.#load(map);
    const { ledger, stale } = cached;
    for (let path = stale.at(-1); path !== undefined; stale.pop(), path = stale.at(-1))
      ledger.update(path, shownIn(this.core.engine, path, this.core.engine.read(path).entries));
    return ledger;
  }

  #load(map: Path): Ledger {
    const ledger = new Ledger(this.#source, map);
    if (this.#cached.size >= CACHED_MAX) this.#cached.delete(this.#cached.keys().next().value as Path);
    this.#cached.set(map, { ledger, stale: [] });
    return ledger;
  }

  /**
   * Call when the record at `path` of a stock has changed. A cached ledger with more than 16 changed records is
   * dropped, and read afresh at its next use.
   */
  changed(map: Path, path: Path): void {
    const stale = this.#cached.get(map)?.stale;
    if (stale?.includes(path) === false && stale.push(path) > 16) this.#cached.delete(map);
  }

  /** Empties the cache. Call it when records may have changed without a call of `changed`. */
  forget(): void {
    this.#cached.clear();
  }

  // ---------------------------------------------------------------- this replica

  /** This replica's node id, which names it as a shareholder in the ledgers. */
  get self(): string {
    return this.core.identity.node;
  }

  /**
   * Whether the ledger may overstate this replica's share, so that the replica must not use it. That is so while the
   * stock has a fence (share-manager.ts). It is also so for a member that returns after it had left, and for a
   * removed node, because their shares may have been reclaimed meanwhile.
   */
  isFenced(map: Path): boolean {
    const { identity } = this.core;
    return this.index.isFenced(map) || (this.core.role === 'member' && identity.isReturning) || identity.isRemoved;
  }

  /** Whether this replica may write to the stock: it is not fenced, and members would accept the write. */
  mayWrite(map: Path): boolean {
    return !this.isFenced(map) && this.#parts.maySend(map);
  }

  /** Returns the share that this replica may take or give away now, including the part that it has reserved. */
  spendableOf(map: Path): number {
    return this.mayWrite(map) ? clamped(this.ledgerOf(map).shareOf(this.self)) : 0;
  }

  give(map: Path, receiver: string, amount: number): void {
    this.write(this.ledgerOf(map).give(this.self, amount, receiver), 'given');
  }

  /** Applies the edits, if there are any. `what` selects the counter that records the write. */
  write(edits: readonly Edit[], what: 'given' | 'paid' | 'inherited'): void {
    if (edits.length === 0) return;
    this.#parts.write(edits);
    this.core.count(`stock: share ${what}`);
  }

  /**
   * Whether this replica is *resident*: a member that holds the space and is not leaving. Resident members divide a
   * stock among themselves. A leaf keeps only what it has reserved, and any other member keeps nothing.
   */
  get isResident(): boolean {
    const { identity, role, space } = this.core;
    if (space !== undefined) return role === 'member' && !space.isGuest();
    return role === 'member' && identity.self.status !== 'leaving' && identity.self.status !== 'left';
  }

  // ---------------------------------------------------------------- peers

  /** Returns the node's entry in the membership table. A named space gets a member's entry from the default space. */
  entryOf(node: string): MemberEntry | undefined {
    return this.core.space?.memberOf(node) ?? this.core.identity.nodes().get(node)?.entry;
  }

  /** Returns the member that a restore from a backup has put in this shareholder's place, if any. */
  successorOf(shareholder: string): string | undefined {
    return this.entryOf(shareholder)?.replacedBy;
  }

  /** Returns a link to the node that is ready, if the node understands the messages about stocks. */
  linkTo(node: string): Link | undefined {
    return this.#parts.linksTo(node).findLast(isUsable);
  }

  isLinked(node: string): boolean {
    return this.#parts.linksTo(node).length > 0;
  }

  /** The ready links to all peers that understand the messages about stocks. */
  get links(): Link[] {
    return [...this.#parts.links()].filter(isUsable);
  }

  /** The links to members that can be asked for shares. */
  get memberLinks(): Link[] {
    return [...this.core.memberLinks].filter(isUsable);
  }

  /** Those of `memberLinks` whose member is not closing. */
  get runningLinks(): Link[] {
    return this.memberLinks.filter((link) => !this.stoppingLinks.has(link));
  }

  /** The ids of the linked members that may be given a share that they have not asked for, sorted. */
  get receivers(): string[] {
    const listed = this.core.holders.listed();
    const nodes = new Set(this.runningLinks.map(nodeOf));
    return [...nodes].filter((node) => listed.has(node) && (this.entryOf(node)?.status ?? 'up') === 'up').sort();
  }

  send(link: Link, message: Message): void {
    link.send(message, this.core.batch());
  }
}

const isUsable = (link: Link): boolean => link.isReady;

export const nodeOf = (link: Link): string => link.info?.node ?? '';

/** Returns the part of the stock that is not in this shareholder's share. */
export const amountOutside = (shareholder: string, ledger: Ledger): number =>
  clamped(ledger.amount - ledger.shareOf(shareholder));

/**
 * Converts an amount of the ledger to a number. It is capped, because one write or message holds at most a safe
 * integer.
 */
export const clamped = (amount: bigint): number => Math.min(Number(amount), Number.MAX_SAFE_INTEGER);

/** Sorts the richest member first. Among equal shares, the lowest id counts as the richest. */
const byWealth = (members: readonly string[], ledger: Ledger): string[] =>
  members.toSorted((a, b) => Number(ledger.shareOf(b) - ledger.shareOf(a)) || (a < b ? -1 : 1));

export const richestOf = (members: readonly string[], ledger: Ledger): string | undefined =>
  byWealth(members, ledger)[0];

export const poorestOf = (members: readonly string[], ledger: Ledger): string | undefined =>
  byWealth(members, ledger).at(-1);
