/**
 * A model of how the product deletes rows (crdts/deletes/mark.ts). This file says what a replica shows, writing.ts what
 * it may do, and laws.ts what must hold.
 *
 * A store is a set of *entries*. A delete adds one *mark*, which stands for the product's marks on all keys. It lists the
 * entries of the row and of its shown children, and *covers* them. It is *void* for a child, and for all below that, if
 * the reference that it saw is gone while an `id` that it saw is stored. A row *lives* if it has an uncovered `id` and a
 * living parent, and it shows its uncovered entries. Every other uncovered entry is listed as unsaved by its author.
 * Dismissing it writes an *addition*, which covers it together with a mark.
 *
 *     projects/1 ◀── tasks/1 ◀── comments/1        Ann deletes projects/1. Bob, apart, renames tasks/1.
 *                                                  All three rows are hidden, and Bob's replica lists the name.
 *
 * - **Counters.** Each addition is an entry here. The product stores only a chain's running total, so a mark also has
 *   the totals that it has seen, in children too. `uncoveredTotal` works from those alone, and a law compares the two.
 * - **Stocks.** Each insert opens a generation of its own, and a change counts only while that generation's flag is
 *   shown. So no take and no addition reaches the next row with that id. Numbering generations, as the product does,
 *   is not enough: two concurrent inserts would share one.
 * - **Unique values.** Only shown rows hold them.
 *
 * The model leaves out other write rules, pushes that overtake each other, partial replication, crashes, tombstones,
 * subtractions, sets, documents, file contents, clearing references, several parents, cycles, seeds, backups and
 * earlier releases. It also ignores the size of a mark, whose totals grow with the number of children.
 */

export const KEYS = ['projects/1', 'projects/2', 'tasks/1', 'tasks/2', 'comments/1'];

/** By replica, the number of its last batch. */
export type Clock = readonly number[];

/** Names a batch. */
export interface Dot {
  readonly by: number;
  readonly n: number;
}

export interface Entry extends Dot {
  readonly time: number;
  readonly key: string;
  readonly field: string;
  readonly value: unknown;
  /** Of an amount: its chain, and the chain's total up to this entry. */
  readonly chain?: string;
  readonly total?: number;
  /** Of a stock's flag, and of the lines of its ledger. */
  readonly generation?: string;
  /** Only the laws read this: the `id` entries of the row that the author meant. */
  readonly meantFor?: readonly Entry[];
}

/** A child that a mark covers, with the references that it showed. */
export interface Link {
  readonly key: string;
  readonly parent: string;
  readonly references: readonly Entry[];
}

export interface Mark extends Entry {
  /** Names the delete. The final mark and the copy of a revert keep it. */
  readonly name: string;
  readonly seen: readonly Entry[];
  /** Each follows that of its parent. */
  readonly links: readonly Link[];
  /** By chain. */
  readonly totals: ReadonlyMap<string, number>;
  /** An explicit purge has ended its undo. */
  readonly isFinal?: boolean;
  /** Only the laws read these: what the author saw, and that together with what was covered already. */
  readonly showed: readonly Entry[];
  readonly knew: readonly Entry[];
}

export interface Addition extends Entry {
  /** The name of its mark, without which it covers nothing. */
  readonly to: string;
  readonly dismissed: readonly Entry[];
}

export type Store = readonly Entry[];

export const has = (clock: Clock, { by, n }: Dot): boolean => clock[by]! >= n;
export const isSameBatch = (a: Dot, b: Dot): boolean => a.by === b.by && a.n === b.n;
export const isMark = (entry: Entry): entry is Mark => 'seen' in entry;
export const isAddition = (entry: Entry): entry is Addition => 'dismissed' in entry;
/** A take or a gift is no work that a user could enter again. */
export const isBookkeeping = ({ field }: Entry): boolean => field === 'taken' || field === 'given';
export const without = <T>(all: readonly T[], others: readonly T[]): T[] =>
  all.filter((each) => !others.includes(each));
export const sumOf = (entries: Store): number => entries.reduce((sum, { value }) => sum + Number(value), 0);

/** Returns the entries of a row, or of one field, the newest first. */
export const at = <E extends Entry>(entries: readonly E[], key: string, field?: string): E[] =>
  entries
    .filter((entry) => entry.key === key && (field === undefined || entry.field === field))
    .sort((a, b) => b.time - a.time || b.by - a.by);

/** Returns the rows for which the mark is not void. */
export function keysOf(store: Store, mark: Mark): string[] {
  const isVoid = ({ key, references }: Link): boolean =>
    !references.some((each) => store.includes(each)) && at(mark.seen, key, 'id').some((id) => store.includes(id));
  const keys = [mark.key];
  for (const link of mark.links) if (keys.includes(link.parent) && !isVoid(link)) keys.push(link.key);
  return keys;
}

export const additionsTo = (store: Store, { name }: Mark): Addition[] =>
  store.filter(isAddition).filter(({ to }) => to === name);

const dismissedWith = (store: Store, mark: Mark): Entry[] =>
  additionsTo(store, mark).flatMap(({ dismissed }) => dismissed);

export function coveredBy(store: Store, mark: Mark): Entry[] {
  const [keys, listed] = [keysOf(store, mark), [...mark.seen, ...dismissedWith(store, mark)]];
  return store.filter((entry) => keys.includes(entry.key) && listed.includes(entry));
}

/** Returns how much of a chain the mark covers. `head` is the chain's last entry, which is all that the product stores. */
export function coveredTotal(store: Store, mark: Mark, head: Entry): number {
  if (!keysOf(store, mark).includes(head.key)) return 0;
  if (mark.seen.includes(head)) return head.total!;
  const dismissed = dismissedWith(store, mark).filter(({ chain }) => chain === head.chain);
  return Math.max(mark.totals.get(head.chain!) ?? 0, ...dismissed.map(({ total }) => total!));
}

/** `reset` is the greatest total that a reset tombstone lists for the chain. */
export const uncoveredTotal = (store: Store, head: Entry, reset: number): number =>
  head.total! - Math.max(reset, ...viewOf(store).marks.map((mark) => coveredTotal(store, mark, head)));

export const flagOf = (entries: Store, { key, generation }: Entry): Entry | undefined =>
  entries.find((entry) => entry.field === 'stock' && entry.key === key && entry.generation === generation);

class View {
  readonly marks: readonly Mark[];
  readonly covered: Store;
  readonly uncovered: Store;
  /** The uncovered entries, less the lines of generations whose flag is not among them. */
  readonly current: Store;
  /** The rows that live. */
  readonly keys: readonly string[];
  readonly shown: Store;

  constructor(store: Store) {
    this.marks = store.filter(isMark);
    this.covered = this.marks.flatMap((mark) => coveredBy(store, mark));
    this.uncovered = store.filter((entry) => !isMark(entry) && !isAddition(entry) && !this.covered.includes(entry));
    this.current = this.uncovered.filter((entry) => entry.generation === undefined || flagOf(this.uncovered, entry));
    this.keys = KEYS.filter((key) => this.lives(key));
    this.shown = this.current.filter(({ key }) => this.keys.includes(key));
  }

  referenceOf(key: string): Entry | undefined {
    return at(this.uncovered, key, 'parent')[0];
  }

  parentOf(key: string): string | undefined {
    return this.referenceOf(key)?.value as string | undefined;
  }

  /** With `top`: the row is that one or below it, and would live if that had a parent. */
  lives(key: string | undefined, top?: string): boolean {
    if (key === undefined) return top === undefined;
    return at(this.uncovered, key, 'id').length > 0 && (key === top || this.lives(this.parentOf(key), top));
  }

  codeOf(key: string): unknown {
    return at(this.shown, key, 'code')[0]?.value;
  }

  /** The field `code` of tasks is unique. */
  get hasDuplicate(): boolean {
    return this.codeOf('tasks/1') !== undefined && this.codeOf('tasks/1') === this.codeOf('tasks/2');
  }
}

const views = new WeakMap<Store, View>();

export const viewOf = (store: Store): View => views.get(store) ?? views.set(store, new View(store)).get(store)!;

/** Returns what a replica may take from one generation of a stock. */
export function shareOf(store: Store, flag: Entry, me: number): number {
  const lines = at(viewOf(store).shown, flag.key).filter(({ generation }) => generation === flag.generation);
  const own = (field: string): Entry[] => lines.filter((line) => line.field === field && line.by === me);
  const gifts = lines.filter(({ field, value }) => field === 'given' && value === me);
  return sumOf(own('added')) - sumOf(own('taken')) - own('given').length + gifts.length;
}

/** `conflicts` reports two `id` dots, unless their batches have left the same values and no amount. */
export function isInsertedTwice(store: Store, key: string): boolean {
  const row = at(viewOf(store).shown, key);
  const inserts = at(row, key, 'id').map((id) => row.filter((entry) => isSameBatch(entry, id)));
  const texts = inserts.map((entries) => entries.map(({ field, value }) => `${field}=${String(value)}`).join());
  return inserts.length > 1 && (new Set(texts).size > 1 || inserts.flat().some(({ chain }) => chain !== undefined));
}
