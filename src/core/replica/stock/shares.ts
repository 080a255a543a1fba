/** What the parts of the keeper (keeper.ts) have in common: the ledgers, this replica's shares, and its peers. */
import type { Edit } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { Ledger, type LedgerSource } from '../../../../crdts/stocks/stock-ledger.ts';
import type { MemberEntry } from '../../cluster/membership.ts';
import type { Message } from '../../protocol/messages.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { StockIndex } from './stock-index.ts';

/** Parsed ledgers, of about 2 kB each. A take from any other stock reads its ledger first. */
const CACHED_MAX = 4_096;

export interface SharesParts {
  readonly core: Core;
  readonly links: () => Iterable<Link>;
  readonly linksTo: (node: string) => readonly Link[];
  /** Applies the edits as one batch that is not the user's work. */
  readonly write: (edits: readonly Edit[]) => void;
  /** Whether members would accept a write at this path. */
  readonly maySend: (path: Path) => boolean;
}

export class Shares {
  readonly core: Core;
  readonly index: StockIndex;
  /** True once this member has begun to close. */
  isStopping = false;
  /** The links whose member has said that it is closing. */
  readonly stoppingLinks = new WeakSet<Link>();
  readonly #parts: SharesParts;
  readonly #source: LedgerSource;
  readonly #cached = new Map<Path, { readonly ledger: Ledger; readonly stale: Path[] }>();

  constructor(parts: SharesParts) {
    const { engine } = parts.core;
    this.#parts = parts;
    this.core = parts.core;
    this.index = new StockIndex(engine.store);
    this.#source = {
      *scan(start, end) {
        for (const [path, { entries }] of engine.records(start, end)) yield [path, entries];
      },
    };
  }

  // ---------------------------------------------------------------- ledgers

  /** The result is valid until the next write. Throws `RecordDamaged`. */
  ledgerOf(map: Path): Ledger {
    const cached = this.#cached.get(map);
    if (cached === undefined) return this.#load(map);
    const { ledger, stale } = cached;
    for (let path = stale.at(-1); path !== undefined; stale.pop(), path = stale.at(-1))
      ledger.update(path, this.core.engine.read(path).entries);
    return ledger;
  }

  #load(map: Path): Ledger {
    const ledger = new Ledger(this.#source, map);
    if (this.#cached.size >= CACHED_MAX) this.#cached.delete(this.#cached.keys().next().value as Path);
    this.#cached.set(map, { ledger, stale: [] });
    return ledger;
  }

  changed(map: Path, path: Path): void {
    const stale = this.#cached.get(map)?.stale;
    if (stale?.includes(path) === false && stale.push(path) > 16) this.#cached.delete(map);
  }

  /** Call when records have changed without `changed`. */
  forget(): void {
    this.#cached.clear();
  }

  // ---------------------------------------------------------------- this replica

  get self(): string {
    return this.core.identity.node;
  }

  /** Whether the ledger may overstate this replica's share. That of a member that had left may have been reclaimed. */
  isFenced(map: Path): boolean {
    const { identity } = this.core;
    return this.index.isFenced(map) || (this.core.role === 'member' && identity.isReturning) || identity.isRemoved;
  }

  mayWrite(map: Path): boolean {
    return !this.isFenced(map) && this.#parts.maySend(map);
  }

  /** What this replica may give away now. */
  spendableOf(map: Path): number {
    return this.mayWrite(map) ? clamped(this.ledgerOf(map).shareOf(this.self)) : 0;
  }

  give(map: Path, receiver: string, amount: number): void {
    this.write(this.ledgerOf(map).give(this.self, amount, receiver), 'given');
  }

  write(edits: readonly Edit[], what: 'given' | 'paid' | 'inherited'): void {
    if (edits.length === 0) return;
    this.#parts.write(edits);
    this.core.count(`stock: share ${what}`);
  }

  /** False for a leaf, a member that is leaving, and a member that does not hold the space. */
  get isResident(): boolean {
    const { identity, role, space } = this.core;
    if (space !== undefined) return role === 'member' && !space.isGuest();
    return role === 'member' && identity.self.status !== 'leaving' && identity.self.status !== 'left';
  }

  // ---------------------------------------------------------------- peers

  /** In a space, the entry of a member comes from the default space. */
  entryOf(node: string): MemberEntry | undefined {
    return this.core.space?.memberOf(node) ?? this.core.identity.nodes().get(node)?.entry;
  }

  /** Returns the member that a restore has put in this holder's place, if any. */
  successorOf(shareholder: string): string | undefined {
    return this.entryOf(shareholder)?.replacedBy;
  }

  /** Returns a working link on which the messages of stocks may be sent. */
  linkTo(node: string): Link | undefined {
    return this.#parts.linksTo(node).findLast(isUsable);
  }

  isLinked(node: string): boolean {
    return this.#parts.linksTo(node).length > 0;
  }

  /** The links to all peers that understand the messages of stocks. */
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

const isUsable = (link: Link): boolean => link.isReady && link.info?.keepsStocks === true;

export const nodeOf = (link: Link): string => link.info?.node ?? '';

/** Returns the part of the stock that is not in this holder's share. */
export const amountOutside = (shareholder: string, ledger: Ledger): number =>
  clamped(ledger.amount - ledger.shareOf(shareholder));

/** One write or message holds at most a safe integer. */
export const clamped = (amount: bigint): number => Math.min(Number(amount), Number.MAX_SAFE_INTEGER);

/** Sorts the richest member first. Among equal shares, the lowest id counts as the richest. */
const byWealth = (members: readonly string[], ledger: Ledger): string[] =>
  members.toSorted((a, b) => Number(ledger.shareOf(b) - ledger.shareOf(a)) || (a < b ? -1 : 1));

export const richestOf = (members: readonly string[], ledger: Ledger): string | undefined =>
  byWealth(members, ledger)[0];

export const poorestOf = (members: readonly string[], ledger: Ledger): string | undefined =>
  byWealth(members, ledger).at(-1);
