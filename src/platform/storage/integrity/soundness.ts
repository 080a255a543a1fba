/**
 * Checks that LMDB can safely read its file. The check visits every page that LMDB could reach, in file order, at the
 * speed of the disk.
 *
 * ⚑ damage-first: LMDB trusts its pages, and they have no checksums. On a corrupt page it may mistake an empty key for
 * the end of the data, or crash the process.
 *
 *     level by level     root ─▶ branch pages ─▶ leaf pages ─▶ the first page of each long value
 *     for each page      its number and type are right, its entries lie within it, and its keys fit the parent's bounds
 *
 * For a million small records (360 MB), the check takes 0.2 s if the file is in the operating system's cache. Otherwise
 * it takes as long as reading the file from disk.
 *
 * Limitation: it does not detect changed bytes inside a value. Those show up when the record is decoded, or in the
 * fingerprint (src/core/repair/guard.ts).
 */
import type { Key } from '../../../../crdts/ordered/store.ts';
import { idle, soon } from '../../system/timers.ts';
import {
  HEAD,
  HEAD_BYTES,
  isKnownHere,
  KINDS,
  LmdbFile,
  type Meta,
  NODE,
  NODE_HEAD_BYTES,
  PAGE,
  WORD_BYTES,
  wordAt,
} from './lmdb-file.ts';

/** Bytes per read. A read takes about 0.1 ms. */
const EXTENT_BYTES = 256 * 1024;
/** A read may span this many unneeded pages between two needed ones. */
const GAP_PAGES = 16;
/**
 * The maximum number of queued pages per tree level, about 20 MB of memory. A smaller queue makes reads less
 * sequential.
 */
const STEPS_MAX = 2 ** 17;

/** The size of a child's page number in a branch. */
const CHILD_BYTES = Math.min(6, WORD_BYTES);

/** A page and the bounds of its keys. `high` is '' if there is no known upper bound. */
export interface Step {
  readonly page: number;
  readonly low: Key;
  readonly high: Key;
}

/**
 * Whether the whole file is safe to read and write. Also true on platforms whose file layout is unknown. The file must
 * not be written during the check.
 */
export const isSound = (path: string, database: string): boolean => endOf(checkInSteps(path, database));

/** Whether every page below this root of a named database is readable. */
export function isTreeSound(file: LmdbFile, meta: Meta, root: bigint): boolean {
  return endOf(new Walk(file, meta).tree(root, true));
}

export function endOf(check: SteppedCheck): boolean {
  for (;;) {
    const step = check.next();
    if (step.done === true) return step.value;
  }
}

/** The length of each slice of a background check, and of the pause between slices. */
const SLICE_MS = 2;

/** How urgent a check is. `not at all` cancels it. */
export type Urgency = 'at leisure' | 'soon' | 'not at all';

/**
 * Runs a check in slices and yields to the event loop between them. The pages of the last committed state must not
 * change meanwhile. Also returns true if the check is cancelled.
 */
export async function inSlices(check: SteppedCheck, urgency: () => Urgency): Promise<boolean> {
  while (urgency() !== 'not at all') {
    await new Promise<void>((resolve) =>
      urgency() === 'soon' ? soon(resolve) : void idle(setTimeout(resolve, SLICE_MS)),
    );
    for (const endMs = performance.now() + SLICE_MS; performance.now() < endMs && urgency() !== 'not at all'; ) {
      const step = check.next();
      if (step.done === true) return step.value;
    }
  }
  check.return(true);
  return true;
}

/** An active writer may reuse pages during the check, so the check is tried up to this many times. */
const TRIES = 5;

/** `isSound` for a file that may be written concurrently. Returns true if the result is inconclusive. */
export function isSoundWhileWritten(path: string, database: string): boolean {
  for (let tries = 0; tries < TRIES; tries++) {
    const before = transactionOf(path);
    if (isSound(path, database)) return true;
    if (transactionOf(path) === before) return false;
  }
  return true;
}

function transactionOf(path: string): bigint | undefined {
  const file = new LmdbFile(path);
  try {
    return file.meta()?.transaction;
  } finally {
    file.close();
  }
}

/** A check in steps of about 0.1 ms for a cached file. Ending it early closes the file. */
export type SteppedCheck = Generator<void, boolean>;

/** The stepwise form of `isSound`. */
export function* checkInSteps(path: string, database: string): SteppedCheck {
  const file = new LmdbFile(path);
  try {
    if (!isKnownHere) return true;
    const [meta, earlier] = file.metas();
    // LMDB needs both meta pages.
    if (meta === undefined || earlier === undefined) return false;
    const root = file.rootOf(database, meta);
    if (root === undefined) return false;
    const walk = new Walk(file, meta);
    return (yield* walk.tree(root, true)) && (yield* walk.tree(meta.freeRoot, false));
  } finally {
    file.close();
  }
}

/** Sorts the steps into file order and groups them into reads. */
function* extentsOf(steps: Step[], pageBytes: number): Generator<readonly Step[]> {
  steps.sort((a, b) => a.page - b.page);
  for (let from = 0, to = 1; from < steps.length; from = to++) {
    const first = (steps[from] as Step).page;
    for (let last = first; to < steps.length; to++) {
      const { page } = steps[to] as Step;
      if (page - last > GAP_PAGES || (page - first + 1) * pageBytes > EXTENT_BYTES) break;
      last = page;
    }
    yield steps.slice(from, to);
  }
}

/** Walks a tree and checks its pages. Reads numbers in native byte order, as LMDB writes them. */
export class Walk {
  readonly #file: LmdbFile;
  readonly #pageBytes: number;
  readonly #bytes = Buffer.allocUnsafeSlow(EXTENT_BYTES);
  readonly #shorts = new Uint16Array(this.#bytes.buffer);
  readonly #view = new DataView(this.#bytes.buffer);
  /** The remaining page budget. Pages of a corrupt file may form a cycle. */
  #left: number;
  #next: Step[] = [];
  #longValues: Step[] = [];

  constructor(file: LmdbFile, { pageBytes, lastPage }: Meta) {
    this.#file = file;
    this.#pageBytes = pageBytes;
    this.#left = Number(lastPage) + 1;
  }

  /** `isOrdered` is true if the tree's keys are in byte order. */
  *tree(root: bigint | null, isOrdered: boolean): Generator<void, boolean> {
    if (root === null) return true;
    if (!(yield* this.#below([{ page: Number(root), low: '', high: '' }], isOrdered))) return false;
    return yield* this.#long();
  }

  /** Checks one page of records and the first page of each of its long values. Returns null if it finds corruption. */
  page(step: Step): Branch | 'leaf' | null {
    if (!this.#read([step]) || !this.#isGood(step, 0, true)) return null;
    if (this.#kindOf(step.page, 0) === PAGE.leaf) return endOf(this.#long()) ? 'leaf' : null;
    return new Branch(step, Buffer.from(this.#bytes.subarray(0, this.#pageBytes)));
  }

  *#below(steps: Step[], isOrdered: boolean): Generator<void, boolean> {
    if ((this.#left -= steps.length) < 0) return false;
    for (const extent of extentsOf(steps, this.#pageBytes)) {
      if (!this.#read(extent)) return false;
      for (const step of extent) {
        const at = this.#placeOf(step, extent);
        if (!this.#isGood(step, at, isOrdered)) return false;
        if (this.#kindOf(step.page, at) === PAGE.branch) this.#descend(step, at);
      }
      yield;
      if (this.#longValues.length >= STEPS_MAX && !(yield* this.#long())) return false;
      if (this.#next.length < STEPS_MAX && extent.at(-1) !== steps.at(-1)) continue;
      const next = this.#next;
      this.#next = [];
      if (next.length > 0 && !(yield* this.#below(next, isOrdered))) return false;
    }
    return true;
  }

  *#long(): Generator<void, boolean> {
    for (const extent of extentsOf(this.#longValues, this.#pageBytes)) {
      if (!this.#read(extent)) return false;
      for (const step of extent)
        if (this.#kindOf(step.page, this.#placeOf(step, extent)) !== PAGE.longValue) return false;
      yield;
    }
    this.#longValues = [];
    return true;
  }

  /** Reads an extent of nearby LMDB pages, from its first page to its last, into the start of `#bytes`. */
  #read(extent: readonly Step[]): boolean {
    const [first, last] = [extent[0], extent.at(-1)] as [Step, Step];
    return this.#file.readInto(
      this.#bytes,
      first.page * this.#pageBytes,
      (last.page - first.page + 1) * this.#pageBytes,
    );
  }

  #placeOf({ page }: Step, extent: readonly Step[]): number {
    return (page - (extent[0] as Step).page) * this.#pageBytes;
  }

  /** Returns the page's type, or 0 if its header has the wrong page number. */
  #kindOf(page: number, at: number): number {
    const isIt = Number(wordAt(this.#view, at + HEAD.number)) === page;
    return isIt ? this.#shortAt(at + HEAD.kind) & KINDS : 0;
  }

  #shortAt(at: number): number {
    return this.#shorts[at >> 1] as number;
  }

  #isGood({ page, low, high }: Step, at: number, isOrdered: boolean): boolean {
    const kind = this.#kindOf(page, at);
    const listEnd = this.#shortAt(at + HEAD.listEnd);
    const nodesBegin = this.#shortAt(at + HEAD.nodesBegin);
    if (kind !== PAGE.branch && kind !== PAGE.leaf) return false;
    if (listEnd === 0 || listEnd > nodesBegin || nodesBegin + HEAD_BYTES > this.#pageBytes) return false;
    const list = at + HEAD_BYTES;
    const isBranch = kind === PAGE.branch;
    for (let entry = list; entry < list + listEnd; entry += 2) {
      const offset = this.#shortAt(entry);
      // Nodes start at even offsets.
      if (offset < nodesBegin || (offset & 1) !== 0 || offset + HEAD_BYTES + NODE_HEAD_BYTES > this.#pageBytes)
        return false;
      if (!this.#isWithin(list + offset, at + this.#pageBytes, isBranch)) return false;
    }
    // The first key of a branch is unused.
    if (isOrdered && !isBranch && this.#isBefore(list + this.#shortAt(list), low)) return false;
    if (isOrdered && high !== '' && !this.#isBefore(list + this.#shortAt(list + listEnd - 2), high)) return false;
    return true;
  }

  /** Whether the node ends within the page. If it has a long value, queues that value's first page. */
  #isWithin(node: number, end: number, isBranch: boolean): boolean {
    const value = node + NODE_HEAD_BYTES + this.#shortAt(node + NODE.keyBytes);
    if (isBranch) return value <= end;
    if ((this.#shortAt(node + NODE.kind) & NODE.hasLongValue) === 0) {
      return value + this.#shortAt(node) + this.#shortAt(node + 2) * 0x1_0000 <= end;
    }
    if (value + WORD_BYTES > end) return false;
    this.#longValues.push({ page: Number(wordAt(this.#view, value)), low: '', high: '' });
    return true;
  }

  #descend(step: Step, at: number): void {
    const branch = new Branch(step, this.#bytes.subarray(at, at + this.#pageBytes));
    for (let i = 0, low = step.low; i < branch.length; i++) {
      const child = branch.child(i, low);
      this.#next.push(child);
      low = child.high;
    }
  }

  /**
   * Whether the node's key sorts before `other` in byte order. It does not allocate, because it runs twice per page.
   */
  #isBefore(node: number, other: Key): boolean {
    const start = node + NODE_HEAD_BYTES;
    const length = this.#shortAt(node + NODE.keyBytes);
    const shared = Math.min(length, other.length);
    for (let i = 0; i < shared; i++) {
      const difference = (this.#bytes[start + i] as number) - other.charCodeAt(i);
      if (difference !== 0) return difference < 0;
    }
    return length < other.length;
  }
}

/** The children of a checked branch page. Keys are decoded on demand, because a lookup needs few of them. */
export class Branch {
  readonly length: number;
  readonly #step: Step;
  readonly #bytes: Buffer;

  /** Keeps a reference to `bytes`, which hold the page. */
  constructor(step: Step, bytes: Buffer) {
    this.#step = step;
    this.#bytes = bytes;
    this.length = bytes.readUInt16LE(HEAD.listEnd) >> 1;
  }

  /** The lower bound of child `i`. For `length`, it is the upper bound of the last child. */
  low(i: number): Key {
    if (i === 0) return this.#step.low;
    if (i === this.length) return this.#step.high;
    const node = this.#node(i);
    const start = node + NODE_HEAD_BYTES;
    return this.#bytes.toString('latin1', start, start + this.#bytes.readUInt16LE(node + NODE.keyBytes));
  }

  child(i: number, low = this.low(i)): Step {
    return { page: this.#bytes.readUIntLE(this.#node(i), CHILD_BYTES), low, high: this.low(i + 1) };
  }

  #node(i: number): number {
    return HEAD_BYTES + this.#bytes.readUInt16LE(HEAD_BYTES + 2 * i);
  }
}
