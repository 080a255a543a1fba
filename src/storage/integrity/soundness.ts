/**
 * Whether LMDB may read its file: looks at every page that LMDB would follow, in the order in which they lie there, as fast as the disk gives them.
 *
 * ⚑ damage-first: LMDB believes its pages, and they have no checksum. Of one that is none any more it may take a key of no bytes for the end of
 * the store, or end the process.
 *
 *     level by level     root ─▶ branches ─▶ leaves ─▶ where long values begin
 *     of each page       its number, what it is, that its nodes lie within it, and that its keys are those that led there
 *
 * It takes 0.2 s for a million small records (360 MB) that are in memory, else as long as the disk needs to read them.
 *
 * Weakness: bytes within a value may be others. That shows in the record, or in the fingerprint (src/repair/guard.ts).
 */
import type { Key } from '../../../crdts/store.ts';
import { idle, soon } from '../../system/timers.ts';
import { HEAD, HEAD_BYTES, isKnownHere, KINDS, LmdbFile, type Meta, NODE, NODE_HEAD_BYTES, PAGE } from './lmdb-file.ts';

/** Read at a time: some 0.1 ms. */
const RUN_BYTES = 256 * 1024;
/** So many pages that nobody asked for are read along with those around them. */
const GAP_PAGES = 16;
/** Pages that are known and not looked at yet, of each level of a tree: some 20 MB. Fewer would be read in a worse order. */
const STEPS_MAX = 2 ** 17;

/** A page, and between which keys those on it have to be; `high` '': not known. */
export interface Step {
  readonly page: number;
  readonly low: Key;
  readonly high: Key;
}

/** Whether all of the file can be read, and written; also where nothing is known of such a file. Nobody may write meanwhile. */
export const isSound = (path: string, database: string): boolean => endOf(soundness(path, database));

/** Whether all that hangs on this root of a named database can be read. */
export function isTreeSound(file: LmdbFile, meta: Meta, root: bigint): boolean {
  return endOf(new Walk(file, meta).tree(root, true));
}

export function endOf(looking: Looking): boolean {
  for (;;) {
    const step = looking.next();
    if (step.done === true) return step.value;
  }
}

/** Of the time in which others have their turns, it takes as much. */
const SLICE_MS = 2;

/** How soon it is wanted. `not at all` ends it. */
export type Haste = 'at leisure' | 'soon' | 'not at all';

/** Looks while others have their turns. The state that was last committed has to be left as it is. True also when it is not wanted any more. */
export async function inSlices(looking: Looking, haste: () => Haste): Promise<boolean> {
  while (haste() !== 'not at all') {
    await new Promise<void>((resolve) =>
      haste() === 'soon' ? soon(resolve) : void idle(setTimeout(resolve, SLICE_MS)),
    );
    for (const endMs = performance.now() + SLICE_MS; performance.now() < endMs && haste() !== 'not at all'; ) {
      const step = looking.next();
      if (step.done === true) return step.value;
    }
  }
  looking.return(true);
  return true;
}

/** A writer that is at work may use pages again while they are looked at. Then it is looked once more, so often. */
const TRIES = 5;

/** As `isSound`, of a file that somebody may write meanwhile: in doubt it is. */
export function isSoundMeanwhile(path: string, database: string): boolean {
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

/** In steps of a tenth of a millisecond when the file is in memory. Left early, it closes the file. */
export type Looking = Generator<void, boolean>;

/** As `isSound`. */
export function* soundness(path: string, database: string): Looking {
  const file = new LmdbFile(path);
  try {
    if (!isKnownHere) return true;
    const [meta, earlier] = file.metas();
    // LMDB wants both.
    if (meta === undefined || earlier === undefined) return false;
    const root = file.rootOf(database, meta);
    if (root === undefined) return false;
    const walk = new Walk(file, meta);
    return (yield* walk.tree(root, true)) && (yield* walk.tree(meta.freeRoot, false));
  } finally {
    file.close();
  }
}

/** Puts them into the order of the file, and those together that are read at once. */
function* runsOf(steps: Step[], pageBytes: number): Generator<readonly Step[]> {
  steps.sort((a, b) => a.page - b.page);
  for (let from = 0, to = 1; from < steps.length; from = to++) {
    const first = (steps[from] as Step).page;
    for (let last = first; to < steps.length; to++) {
      const { page } = steps[to] as Step;
      if (page - last > GAP_PAGES || (page - first + 1) * pageBytes > RUN_BYTES) break;
      last = page;
    }
    yield steps.slice(from, to);
  }
}

/** Numbers as the machine has them, which is as LMDB writes them. */
export class Walk {
  readonly #file: LmdbFile;
  readonly #pageBytes: number;
  readonly #bytes = Buffer.allocUnsafeSlow(RUN_BYTES);
  readonly #words = new Uint16Array(this.#bytes.buffer);
  readonly #longWords = new Uint32Array(this.#bytes.buffer);
  /** Of a damaged file the pages may lead in a circle. */
  #left: number;
  #next: Step[] = [];
  #longValues: Step[] = [];

  constructor(file: LmdbFile, { pageBytes, lastPage }: Meta) {
    this.#file = file;
    this.#pageBytes = pageBytes;
    this.#left = Number(lastPage) + 1;
  }

  /** `isOrdered`: its keys are in the order of their bytes. */
  *tree(root: bigint | null, isOrdered: boolean): Generator<void, boolean> {
    if (root === null) return true;
    if (!(yield* this.#below([{ page: Number(root), low: '', high: '' }], isOrdered))) return false;
    return yield* this.#long();
  }

  /** Looks at one page of records, and where its long values begin. Returns what is below it; null: the disk has damaged something. */
  page(step: Step): readonly Step[] | null {
    const isGood = this.#read([step]) && this.#isGood(step, 0, true) && endOf(this.#long());
    const below = this.#next;
    this.#next = [];
    return isGood ? below : null;
  }

  *#below(steps: Step[], isOrdered: boolean): Generator<void, boolean> {
    if ((this.#left -= steps.length) < 0) return false;
    for (const run of runsOf(steps, this.#pageBytes)) {
      if (!this.#read(run)) return false;
      for (const step of run) if (!this.#isGood(step, this.#placeOf(step, run), isOrdered)) return false;
      yield;
      if (this.#longValues.length >= STEPS_MAX && !(yield* this.#long())) return false;
      if (this.#next.length < STEPS_MAX && run.at(-1) !== steps.at(-1)) continue;
      const next = this.#next;
      this.#next = [];
      if (next.length > 0 && !(yield* this.#below(next, isOrdered))) return false;
    }
    return true;
  }

  *#long(): Generator<void, boolean> {
    for (const run of runsOf(this.#longValues, this.#pageBytes)) {
      if (!this.#read(run)) return false;
      for (const step of run) if (this.#kindOf(step.page, this.#placeOf(step, run)) !== PAGE.longValue) return false;
      yield;
    }
    this.#longValues = [];
    return true;
  }

  /** Reads the pages from the first to the last of a run to the beginning of `#bytes`. */
  #read(run: readonly Step[]): boolean {
    const [first, last] = [run[0], run.at(-1)] as [Step, Step];
    return this.#file.readInto(
      this.#bytes,
      first.page * this.#pageBytes,
      (last.page - first.page + 1) * this.#pageBytes,
    );
  }

  #placeOf({ page }: Step, run: readonly Step[]): number {
    return (page - (run[0] as Step).page) * this.#pageBytes;
  }

  /** What it says that it is; 0: it is another page, or none. */
  #kindOf(page: number, at: number): number {
    const [low, high] = [this.#longWords[at >> 2], this.#longWords[(at >> 2) + 1]] as [number, number];
    const isIt = low + high * 2 ** 32 === page || high + low * 2 ** 32 === page;
    return isIt ? this.#wordAt(at + HEAD.kind) & KINDS : 0;
  }

  #wordAt(at: number): number {
    return this.#words[at >> 1] as number;
  }

  #isGood({ page, low, high }: Step, at: number, isOrdered: boolean): boolean {
    const kind = this.#kindOf(page, at);
    const listEnd = this.#wordAt(at + HEAD.listEnd);
    const nodesBegin = this.#wordAt(at + HEAD.nodesBegin);
    if (kind !== PAGE.branch && kind !== PAGE.leaf) return false;
    if (listEnd === 0 || listEnd > nodesBegin || nodesBegin + HEAD_BYTES > this.#pageBytes) return false;
    const list = at + HEAD_BYTES;
    const isBranch = kind === PAGE.branch;
    for (let entry = list; entry < list + listEnd; entry += 2) {
      const offset = this.#wordAt(entry);
      // Nodes begin at even bytes.
      if (offset < nodesBegin || (offset & 1) !== 0 || offset + HEAD_BYTES + NODE_HEAD_BYTES > this.#pageBytes)
        return false;
      if (!this.#isWithin(list + offset, at + this.#pageBytes, isBranch)) return false;
    }
    // The first key of a branch says nothing.
    if (isOrdered && !isBranch && this.#isBefore(list + this.#wordAt(list), low)) return false;
    if (isOrdered && high !== '' && !this.#isBefore(list + this.#wordAt(list + listEnd - 2), high)) return false;
    if (isBranch) this.#descend(list, listEnd, low, high);
    return true;
  }

  /** Whether the node ends where the page does, or before. Notes where its value lies when that is elsewhere. */
  #isWithin(node: number, end: number, isBranch: boolean): boolean {
    const value = node + NODE_HEAD_BYTES + this.#wordAt(node + NODE.keyBytes);
    if (isBranch) return value <= end;
    if ((this.#wordAt(node + NODE.kind) & NODE.hasLongValue) === 0) {
      return value + this.#wordAt(node) + this.#wordAt(node + 2) * 0x1_0000 <= end;
    }
    if (value + 8 > end) return false;
    // A key may end at an odd byte.
    this.#longValues.push({ page: Number(this.#bytes.readBigUInt64LE(value)), low: '', high: '' });
    return true;
  }

  #descend(list: number, listEnd: number, low: Key, high: Key): void {
    let from = low;
    for (let entry = list; entry < list + listEnd; entry += 2) {
      const node = list + this.#wordAt(entry);
      const isLast = entry + 2 === list + listEnd;
      const to = isLast ? high : this.#keyAt(list + this.#wordAt(entry + 2));
      const child = this.#wordAt(node) + this.#wordAt(node + 2) * 0x1_0000 + this.#wordAt(node + NODE.kind) * 2 ** 32;
      this.#next.push({ page: child, low: from, high: to });
      from = to;
    }
  }

  /** Whether the key of the node comes before another, in the order of bytes. Makes nothing: it is asked twice for each page. */
  #isBefore(node: number, other: Key): boolean {
    const start = node + NODE_HEAD_BYTES;
    const length = this.#wordAt(node + NODE.keyBytes);
    const shared = Math.min(length, other.length);
    for (let i = 0; i < shared; i++) {
      const difference = (this.#bytes[start + i] as number) - other.charCodeAt(i);
      if (difference !== 0) return difference < 0;
    }
    return length < other.length;
  }

  #keyAt(node: number): Key {
    const start = node + NODE_HEAD_BYTES;
    return this.#bytes.toString('latin1', start, start + this.#wordAt(node + NODE.keyBytes));
  }
}
