/**
 * A view of a store in which batches are whole and causes come before effects. It is pure and synchronous, so the
 * simulator runs it too.
 *
 * The store applies received records one message at a time, in any order. Just before a record changes, the view keeps
 * an *image* of it, and reads return the image. Once the store is whole again (cause-wait.ts), the view drops all
 * images at once. That is a *step*.
 *
 *     store   a=1 b=1 ──message──▶ a=2 b=1 ──message──▶ a=2 b=2
 *     images                       a=1                  a=1 b=1 ──step──▶ none
 *     view    a=1 b=1              a=1 b=1              a=1 b=1           a=2 b=2
 *
 * A local write goes to the store as usual. If its record has an image, the same edit is applied to the image too.
 *
 * Invariant: unless it is loading, the view is a state in which the store was whole, plus the local writes since.
 *
 * Limitation: the view waits as a whole. One record that lacks a cause also delays unrelated ones.
 */
import type { Actor } from '../../../crdts/causality/dot.ts';
import { isRemovedWith, removalOf } from '../../../crdts/handles/host.ts';
import { endOfPrefix, type Path, SYSTEM, typeOf, keyPrefixOf } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { SortedMap } from '../../../crdts/ordered/sorted-map.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { CauseWait } from './cause-wait.ts';
import type { Knowledge } from '../../api/access/replica.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { isProvisional } from '../../../crdts/causality/provisional.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import { storedOf } from '../../../crdts/deletes/cover.ts';

/** The memory limit for images. Above it, the view shows the store as it is, and is loading until that is whole. */
export const IMAGE_BYTES_MAX = 32 * 2 ** 20;
/** The memory that an image, and each dot in it, takes besides its path and payload. */
const OVERHEAD_BYTES = 160;

/** The actor of a dot that stands in for a real one, here and in the drafts of src/api/store. */
export const NOBODY = '\0\0\0\0\0\0\0\0' as Actor;

export type Records = Iterable<readonly [Path, readonly Entry[]]>;

/** The store as its handles read it. */
export interface Base {
  entries(path: Path): readonly Entry[];
  scan(start: Path, end: Path, reverse?: boolean): Records;
}

export class ConsistentView {
  readonly wait = new CauseWait();
  readonly #base: Base;
  readonly #bytesMax: number;
  #images = new SortedMap<readonly Entry[]>();
  #byteCount = 0;
  /** Some record has changed without an image. */
  #isIncomplete = false;
  /** The images that the running local write has edited, as they were before it. */
  readonly #unedited = new Map<Path, readonly Entry[]>();
  #dotCount = 0;

  constructor(base: Base, bytesMax = IMAGE_BYTES_MAX) {
    this.#base = base;
    this.#bytesMax = bytesMax;
  }

  /** True if the store has changes that no step has reported. */
  get hasUnreported(): boolean {
    return this.#images.size > 0 || this.#isIncomplete;
  }

  /** True if some record has changed without an image. */
  get isIncomplete(): boolean {
    return this.#isIncomplete;
  }

  // ---------------------------------------------------------------- reading

  entries(path: Path): readonly Entry[] {
    return this.#images.get(path) ?? this.#base.entries(path);
  }

  scan(start: Path, end: Path, reverse = false): Records {
    return this.#images.size === 0 ? this.#base.scan(start, end, reverse) : this.#merged(start, end, reverse);
  }

  *#merged(start: Path, end: Path, reverse: boolean): Records {
    const images = this.#images.range(start, end, { reverse });
    let next = images.next();
    for (const record of this.#base.scan(start, end, reverse)) {
      const [path] = record;
      let hasImage = false;
      for (; next.done !== true && (reverse ? next.value[0] >= path : next.value[0] <= path); next = images.next()) {
        hasImage = next.value[0] === path;
        yield next.value;
      }
      if (!hasImage) yield record;
    }
    for (; next.done !== true; next = images.next()) yield next.value;
  }

  // ---------------------------------------------------------------- changes from elsewhere

  /** Call before a record changes, unless a local write changes it. With `isPrefix`, all records under `path` may. */
  changing(path: Path, isPrefix = false): void {
    if (this.#isIncomplete || path.startsWith(SYSTEM)) return;
    try {
      if (!isPrefix) {
        if (this.#images.get(path) === undefined) this.#keep(path, this.#base.entries(path));
        return;
      }
      for (const [each, entries] of this.#base.scan(path, endOfPrefix(path))) {
        if (this.#images.get(each) === undefined) this.#keep(each, entries);
        if (this.#isIncomplete) return;
      }
    } catch {
      // The caller is the store in the middle of a write. A corrupt record is reported to whoever reads it next.
      this.#isIncomplete = true;
    }
  }

  #keep(path: Path, entries: readonly Entry[]): void {
    this.#byteCount += path.length + OVERHEAD_BYTES + bytesOf(entries);
    if (this.#byteCount > this.#bytesMax) this.#isIncomplete = true;
    else this.#images.put(path, entries);
  }

  /** Call if records have changed without `changing`. The view then shows the store as it is. */
  reset(): void {
    this.#clear();
    this.#isIncomplete = true;
  }

  hasImage(path: Path): boolean {
    return this.#images.get(path) !== undefined;
  }

  /**
   * Takes a step if one is possible, and returns the paths that it changed, or null if any may have. Call it only
   * between messages and writes. For the arguments, see `CauseWait.mayShow`. A loading view may list unchanged paths too.
   */
  takeStep(store: Knowledge, isMidEviction: boolean, mustShow: boolean, nowMs: number): Path[] | null {
    const isIncomplete = this.#isIncomplete;
    // ⚑ view-whole: no image is dropped while the store lacks a cause.
    if (!this.wait.mayShow(store, isMidEviction, mustShow || isIncomplete, nowMs) || !this.hasUnreported) return [];
    const images = this.#images;
    this.#clear();
    if (isIncomplete) return null;
    const changed: Path[] = [];
    for (const [path, image] of images.range('', '\u0100')) if (this.#differs(path, image)) changed.push(path);
    return changed;
  }

  #clear(): void {
    this.#images = new SortedMap();
    this.#byteCount = 0;
    this.#isIncomplete = false;
  }

  #differs(path: Path, image: readonly Entry[]): boolean {
    // Nearly every record of a first sync is new and has a value, so reading it again would not pay.
    if (image.length === 0 && this.wait.isLoading) return true;
    try {
      return !readsSame(path, image, this.#base.entries(path));
    } catch {
      return true;
    }
  }

  // ---------------------------------------------------------------- local writes

  /** Applies a local write to the images: its edits, or its removal of a prefix. Call `endWrite` after its batch. */
  edit(what: readonly Edit[] | Path): void {
    if (this.#images.size === 0) return;
    for (const { path, decide } of typeof what === 'string' ? this.#removalsUnder(what) : what) {
      if (isMarkPath(path)) this.#showKey(keyPrefixOf(path));
      const image = this.#images.get(path);
      if (image === undefined || isMarkPath(path)) continue;
      const dot = { actor: NOBODY, n: ++this.#dotCount };
      const decision = decide(image, dot);
      if (decision === null) continue;
      const { keep, kind, body, expires } = decision;
      if (!this.#unedited.has(path)) this.#unedited.set(path, image);
      this.#images.put(path, [...keep, { ...dot, time: Number.MAX_SAFE_INTEGER, kind, body, expires }]);
    }
  }

  /** A local delete or restore acts on the row as the store has it. */
  #showKey(key: Path): void {
    for (const [path, image] of [...this.imagesUnder(key)]) {
      if (!this.#unedited.has(path)) this.#unedited.set(path, image);
      this.#images.put(path, this.#base.entries(path));
    }
  }

  #removalsUnder(prefix: Path): Edit[] {
    const images = [...this.#images.range(prefix, endOfPrefix(prefix))];
    return images.filter(([path, image]) => isRemovedWith(prefix, path, image)).map(([path]) => removalOf(path));
  }

  /** Keeps the edits of a write or batch, or reverts them if the store refused it. Returns the paths of edited images. */
  endWrite(isApplied: boolean): Path[] {
    const paths = [...this.#unedited.keys()];
    for (const [path, image] of this.#unedited) {
      if (isApplied) this.#byteCount += bytesOf(this.#images.get(path) ?? []) - bytesOf(image);
      else this.#images.put(path, image);
    }
    this.#unedited.clear();
    if (this.#byteCount > this.#bytesMax) this.#isIncomplete = true;
    return paths;
  }

  /** The records that the view shows in place of the store's. */
  get images(): Records {
    return this.#images.range('', '\u0100');
  }

  imagesUnder(prefix: Path): Records {
    return this.#images.range(prefix, endOfPrefix(prefix));
  }
}

const bytesOf = (entries: readonly Entry[]): number =>
  entries.reduce((sum, { body }) => sum + body.length + OVERHEAD_BYTES, 0);

/** True if a reader cannot tell the two apart. A stand-in dot reads like the real dot with its payload. */
function readsSame(path: Path, image: readonly Entry[], entries: readonly Entry[]): boolean {
  const dotsIn = (each: readonly Entry[]): Entry[] => ofKind(isMarkPath(path) ? storedOf(each) : each, 'live');
  const [before, after] = [dotsIn(image), dotsIn(entries)];
  // The trash lists covered values, and a refusal may remove those without changing a mark.
  if (before.length + after.length === 0) return hasStoredValue(image) === hasStoredValue(entries);
  if (before.length === 0 || after.length === 0) return false;
  if (typeOf(path) === 'counter') return counterValue(image) === counterValue(entries);
  return before.length === after.length && before.every((entry, i) => isSameEntry(entry, after[i] as Entry));
}

const hasStoredValue = (entries: readonly Entry[]): boolean => storedOf(entries).some(({ kind }) => kind === 'live');

function isSameEntry({ actor, n, body, expires }: Entry, other: Entry): boolean {
  if (actor !== NOBODY && !isProvisional({ actor, n })) return actor === other.actor && n === other.n;
  return (
    expires === other.expires && body.length === other.body.length && body.every((byte, i) => byte === other.body[i])
  );
}
