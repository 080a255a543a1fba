/**
 * One attempt at a command or a `MULTI`. It reads the space at one instant, and collects edits that later reads of it see. Nothing is
 * written until the attempt has succeeded (job.ts), so an error or a limit leaves nothing half applied.
 *
 * It also counts the work. Too much of it fails the command, unless a cache has kept the result: then it throws `Again`.
 *
 * src/api/redis/limits.ts defines *work*, and plain-keys.ts defines a *plain* key.
 */
import { deadlinePath, isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { unhide, unhideAll } from '../../../../crdts/records/hidden.ts';
import type { Host } from '../../../../crdts/handles/host.ts';
import type { Lists } from '../../../../crdts/lists/list-counts.ts';
import { endOfPrefix, keyPrefixOf, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { type Entry, hasLiveEntry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { Draft } from '../../writes/draft.ts';
import { positions } from '../../writes/positions.ts';
import type { Changes, ClientSpace } from '../contract.ts';
import { PAGE_WORK, WORK_MAX } from '../limits.ts';
import { type Budget, type LiveRecords, workOf } from './live-records.ts';

/** Ends an attempt that must be repeated in a later turn. */
export class Again extends Error {
  /** The prefix of a large key that has expired, and must be deleted first. */
  readonly expiredKey: Path | undefined;

  constructor(expiredKey?: Path) {
    super();
    this.expiredKey = expiredKey;
  }
}

export const tooMuchWork = (): HearsayError =>
  new HearsayError(
    'AnswerTooLarge',
    `The command reads more than ${WORK_MAX} records or KiB at once. Nothing was written. Use fewer keys, a shorter range or a SCAN command.`,
  );

/** Stands for the actor until the node has one. */
const NOBODY = '\0\0\0\0\0\0\0\0' as Actor;

type PathRecord = readonly [Path, readonly Entry[]];
type Records = Iterable<PathRecord>;

export class Transaction implements Host<void>, Budget, Changes {
  readonly positions = positions;
  revision: object = {};
  /** The prefix of a key that is deleted in slices, in place of any edits, because it is too large for a batch. */
  largeRemoval: Path | undefined;
  /** Under write rules, by the path of each deadline that a command has set or removed: the records that its key had then. */
  readonly retimed = new Map<Path, readonly Path[]>();
  readonly live: LiveRecords;
  readonly #space: ClientSpace;
  /** The records with those of expired keys. The host would hide them by a later clock than the transaction's. */
  readonly #stored: Pick<Host<void>, 'entries' | 'scan'>;
  readonly #nowMs = Date.now();
  /** Undefined until the first write. */
  #draft: Draft | undefined;
  /** By the prefix of a key: a path before which the key has no value, apart from its deadline. */
  readonly #starts = new Map<Path, Path>();
  /** By the path of a deadline: its last edit, and the time that this sets. That is undefined for a removal. */
  readonly #deadlines = new Map<Path, { readonly edit: Edit; readonly atMs: number | undefined }>();
  /** A path without a record. Most keys have no deadline, and a write asks for it three times. */
  #lastAbsent: Path | undefined;
  /** The last two stored records that were read. A write asks for its key's register and deadline several times. */
  #last: PathRecord | undefined;
  #beforeLast: PathRecord | undefined;
  #work = 0;
  #keptWork = 0;
  /** True inside `keeping`. */
  #isKeeping = false;

  constructor(space: ClientSpace, live: LiveRecords) {
    this.#space = space;
    this.live = live;
    this.#stored = {
      entries: (path) => this.#readStored(path),
      scan: (...range) => unhideAll(space.records.scan(...range)),
    };
    live.plainKeys.refresh();
  }

  nowMs(): number {
    return this.#nowMs;
  }

  check(...values: Parameters<ClientSpace['records']['check']>): void {
    this.#space.records.check(...values);
  }

  // ---------------------------------------------------------------- reading

  entries(path: Path): readonly Entry[] {
    if (path === this.#lastAbsent) return [];
    const entries = (this.#draft ?? this.#stored).entries(path);
    if (entries.length === 0) this.#lastAbsent = path;
    this.spend(workOf(entries));
    return entries;
  }

  #readStored(path: Path): readonly Entry[] {
    if (this.#last?.[0] === path) return this.#last[1];
    if (this.#beforeLast?.[0] === path) return this.#beforeLast[1];
    const entries = this.live.plainKeys.lacks(path) ? [] : unhide(this.#space.records.entries(path));
    this.#beforeLast = this.#last;
    this.#last = [path, entries];
    return entries;
  }

  scan(start: Path, end: Path, reverse = false): Records {
    if (this.#draft === undefined) return this.#scanStored(start, end, reverse);
    const isWholeKey = !reverse && start === keyPrefixOf(start) && end === endOfPrefix(start);
    return this.#counted(isWholeKey ? this.#scanKey(this.#draft, start) : this.#draft.scan(start, end, reverse));
  }

  /** Skips what the transaction has removed at the start of the key, or each of many pops would read all earlier ones. */
  *#scanKey(draft: Draft, key: Path): Records {
    const flag = deadlinePath(key);
    const start = this.#starts.get(key) ?? key;
    if (flag < start) yield [flag, draft.entries(flag)];
    let isLeading = true;
    for (const record of draft.scan(start, endOfPrefix(key))) {
      const [path, entries] = record;
      if (isLeading) this.#starts.set(key, path);
      isLeading &&= path === flag || !hasLiveEntry(entries, 0);
      yield record;
    }
  }

  /** Only lists scan backwards, and they have their own cache of empty ranges. */
  #scanStored(start: Path, end: Path, reverse: boolean): Records {
    const stored = this.#stored;
    if (reverse) return this.#counted(stored.scan(start, end, true));
    const key = keyPrefixOf(start);
    const isPlain = key !== '' && end === endOfPrefix(key) && this.live.plainKeys.isPlain(key);
    return isPlain ? this.#readPlain(key, start) : this.live.scan(stored, start, end, this);
  }

  /** Returns what a scan of a plain key would yield from `start` on. */
  #readPlain(key: Path, start: Path): Records {
    const records: PathRecord[] = [];
    for (const path of [deadlinePath(key), key + TYPE_BYTES.register]) {
      const entries = this.#readStored(path);
      if (!hasLiveEntry(entries, 0) || path < start) continue;
      this.spend(workOf(entries));
      records.push([path, entries]);
    }
    this.spend(1);
    return records;
  }

  *#counted(records: Records): Records {
    for (const record of records) {
      this.spend(workOf(record[1]));
      yield record;
    }
  }

  get lists(): Lists | undefined {
    return (this.#draft ?? this.#space.records).lists;
  }

  // ---------------------------------------------------------------- writing

  /** A deadline's timestamp must not be older than what it is to hide (crdts/deadlines/deadline.ts), so deadlines come last, each once. */
  get edits(): readonly Edit[] {
    const all = this.#draft?.edits ?? [];
    if (this.#deadlines.size === 0) return all;
    return [
      ...all.filter(({ path }) => !isDeadlinePath(path)),
      ...Array.from(this.#deadlines.values(), ({ edit }) => edit),
    ];
  }

  get hasWritten(): boolean {
    return (this.#draft?.edits.length ?? 0) > 0 || this.largeRemoval !== undefined;
  }

  /** Throws `BatchTooLarge`. */
  write(edits: readonly Edit[]): void {
    const { records, copy } = this.#space;
    const actor = copy.actor ?? NOBODY;
    this.#draft ??= new Draft({
      entries: (path) => this.#stored.entries(path),
      scan: (start, end, reverse) => this.#scanStored(start, end, reverse),
      nextDot: () => ({ actor, n: copy.lastEventOf(actor) + 1 }),
      lists: () => records.lists,
    });
    for (const edit of edits) {
      if (isDeadlinePath(edit.path)) this.#addDeadline(this.#draft, edit);
      else this.#addValue(this.#draft, edit);
    }
    this.revision = {};
    this.#lastAbsent = undefined;
  }

  #addValue(draft: Draft, edit: Edit): void {
    const key = keyPrefixOf(edit.path);
    if (edit.path < (this.#starts.get(key) ?? '')) this.#starts.set(key, edit.path);
    draft.add([edit]);
  }

  /** Each addition to a key repeats its deadline. The repeats must not fill the batch. */
  #addDeadline(draft: Draft, edit: Edit): void {
    const atMs = edit.isTombstone ? undefined : edit.decide([], { actor: NOBODY, n: 1 })?.expires;
    if (atMs !== undefined && this.#deadlines.get(edit.path)?.atMs === atMs) return;
    this.#deadlines.set(edit.path, { edit, atMs });
    draft.add([edit]);
  }

  /** Only a write to a large expired key calls this (crdts/deadlines/deadline-host.ts). */
  removeUnder(prefix: Path): never {
    throw new Again(prefix);
  }

  /** Call before the edits are written or dropped. */
  end(): void {
    this.#draft?.end();
  }

  // ---------------------------------------------------------------- counting

  /** The work so far. */
  get work(): number {
    return this.#work;
  }

  spend(work: number): void {
    // A list caches its counts only for whole ranges of items. The charge for a record is capped, because one range of
    // large items could exceed `PAGE_WORK`. Each attempt would then throw `Again` before it had cached anything.
    if (this.#isKeeping) return this.spendOnce(Math.min(work, 32));
    this.#work += work;
    if (this.#work > WORK_MAX) throw tooMuchWork();
  }

  spendOnce(work: number): void {
    this.#keptWork += work;
    if (this.#keptWork > PAGE_WORK) throw new Again();
  }

  /** Runs a read whose progress a cache keeps, such as counting a list. */
  keeping<Result>(read: () => Result): Result {
    this.#isKeeping = true;
    try {
      return read();
    } finally {
      this.#isKeeping = false;
    }
  }
}
