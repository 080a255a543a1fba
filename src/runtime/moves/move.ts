/**
 * Moves the keys under a prefix from the default space into a named one. It runs on a holder of that space, which has both,
 * in steps of a few hundred records. No state is kept between steps, so any holder can run the next, or repeat one.
 *
 *     read the source at a quorum ─▶ copy the files ─▶ write the copies and their receipts (plan.ts) in one batch
 *                                 ─▶ wait for a quorum of the target ─▶ delete the records that are still as they were read
 *                                 ─▶ wait for a quorum of the source ─▶ let their receipts expire
 *
 * Invariants: a delete removes only dots that were copied, or that the caller chose to drop. A write that this member has
 * not seen is concurrent with the delete, and survives for a later move.
 *
 * The stocks of a step move before its other records (stocks.ts). After the last record, further steps carry the deletes that
 * have arrived since an earlier move (late-deletes.ts). Deleted rows stay in the source, and a step carries the late deletes of
 * its rows before all else (deleted-rows.ts).
 */
import { randomUUID } from 'node:crypto';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { ROW_ID } from '../../../crdts/deletes/cover.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { copyFilter } from '../../../crdts/deadlines/deadline.ts';
import { isDeadlinePath } from '../../../crdts/deadlines/deadline-path.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import {
  endOfPrefix,
  keyPrefixOf,
  keysPrefix,
  parsePath,
  type Path,
  SYSTEM,
  typeOf,
} from '../../../crdts/encoding/path.ts';
import { isStockFlag } from '../../../crdts/stocks/stock-records.ts';
import { registerConflicts, registerValue, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { descriptionIn, descriptionsAmong, type FileDescription } from '../../core/protocol/files.ts';
import { MOVE_NOTES } from '../../core/replica/data/expiry.ts';
import { PendingRemovals } from '../../core/replica/data/pending-removals.ts';
import { slicesOf } from '../../core/schema/deleting.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import { type Contents, type RecordReader, storedContents } from '../files/stored-contents.ts';
import type { Node } from '../node/node.ts';
import { recordsOf } from '../node/records-of.ts';
import type { ReplicatedOptions } from '../node/write.ts';
import { isFileItem } from '../../core/replica/data/exported-item.ts';
import { DeadlineMoves } from './deadlines.ts';
import { type DeleteNote, movedAway, notesUnder, registration } from './delete-notes.ts';
import { isInTrash, planMarks } from './deleted-rows.ts';
import { planDelete } from './late-deletes.ts';
import { type ConflictOptions, dotsOf, expireReceipt, type Plan, planOf, type SourceRecord } from './plan.ts';
import { type StockHosts, StockMove, withAllShares } from './stocks.ts';

/** One of the two spaces. file-transfer.ts has the contracts of the methods. */
interface Side {
  readonly node: Node;
  readonly records: RecordReader;
  has(key: string, description: FileDescription): boolean;
  send(key: string, description: FileDescription, contents: Contents, options: WaitOptions): Promise<void>;
  describe(key: string, description: FileDescription): Promise<boolean>;
  addLoser(key: string, description: FileDescription): Promise<boolean>;
  replicated(options: ReplicatedOptions, dots?: readonly Dot[]): Promise<unknown>;
}

export interface MoveOptions extends ConflictOptions, WaitOptions {
  readonly prefix: string;
  readonly hosts: StockHosts;
  /** By default, the keys in the target lack the prefix. */
  readonly keepsPrefix?: boolean | undefined;
  /** The target has write rules, and the caller wants no records to bypass them. A step without records still succeeds. */
  readonly refusesRecords: boolean;
  /** A rule cannot validate the delete of a record that has gone, so a late delete is then carried only with `prefer`. */
  readonly hasRules: boolean;
  /** The `next` of the previous step. */
  readonly after?: string | undefined;
}

/** A record that stays in the source. */
export interface LeftRecord {
  readonly key: string;
  readonly fields?: readonly string[];
  readonly type: string;
  /** The target has another value; the file's contents are missing; it was written during the move; or its late delete needs `prefer`. */
  readonly reason: 'conflict' | 'no-contents' | 'changed' | 'unvalidated-delete';
}

export interface MoveStep {
  /** The records that were deleted from the source, and the late deletes that were carried. */
  readonly moved: number;
  /** How many of them describe files. */
  readonly files: number;
  readonly left: readonly LeftRecord[];
  /** The deleted rows that stay in the source's trash, without their children. Omitted if 0. */
  readonly trashed?: number;
  /** Null after the last step. */
  readonly next: string | null;
}

/** A step ends with the key that reaches one of these, or within a key at `SPLIT_FACTOR` times as much. */
const STEP_DOTS = 500;
const STEP_BYTES = 2 ** 20;
const SPLIT_FACTOR = 4;
/** A step also ends with the file that reaches this size. */
const STEP_FILE_BYTES = 8 * 2 ** 20;

/** Follows the prefix in the cursor of the steps that carry deletes. It sorts after every key, so older releases end there. */
const DELETES = '\xff';

const EVERYTHING = { start: SYSTEM, end: '\xff' };

/**
 * Throws `QuorumNotReached`, `ShareUnreachable`, `InvalidCursor`, `Overloaded`, `WriteRefused`, and the errors of a read or
 * write. It is safe to repeat.
 */
export async function moveStep(source: Side, target: Side, options: MoveOptions): Promise<MoveStep> {
  const { prefix, after, timeoutMs, signal } = options;
  const quorum = { copies: 'quorum', timeoutMs, signal } as const;
  const start = keysPrefix(prefix);
  const range = {
    start: after === undefined ? start : Buffer.from(after, 'base64url').toString('latin1'),
    end: endOfPrefix(start),
  };
  if (!range.start.startsWith(start)) throw new HearsayError('InvalidCursor', 'The cursor is not of this prefix.');
  if (range.start.startsWith(start + DELETES))
    return carryDeletes(source, target, range.start.slice(start.length + DELETES.length), options);
  await source.node.quorum.pull(range, quorum);
  const { records, roots, next = cursorOf(start + DELETES) } = readStep(engineOf(source), range.start, options);
  const [first] = records;
  if (first === undefined) return { ...(await carryMarks(source, target, roots, options)), files: 0, next };
  if (options.refusesRecords) {
    const reason = 'The members have write rules, but neither rules nor quotas validate the records of a move.';
    throw new HearsayError('WriteRefused', reason, { key: parsePath(first.path).key, reason });
  }
  const registering = registration(start, (path) => source.records.entries(path), Date.now());
  if (registering.length > 0) await source.node.write(registering);
  const carried = await carryMarks(source, target, roots, options);
  await target.node.quorum.pull(EVERYTHING, quorum);

  const deadlines = new DeadlineMoves(options.hosts, (edits) => target.node.write(edits));
  deadlines.begin(records);
  const step = new Step(source, target, records, options, deadlines);
  const stockCount = await step.moveStocks(range);
  for (const record of records) await step.copyFiles(record);
  const copied = step.needsAllHolders() ? await alone(target, options, () => step.copy()) : await step.copy();
  await target.replicated(
    quorum,
    copied.flatMap(({ targetPath }) => target.records.entries(targetPath)),
  );
  const moved = await step.deleteUnchanged(copied);
  deadlines.end();
  await source.replicated(quorum);
  const expiries = moved.flatMap((record) => expireReceipt(record, (path) => target.records.entries(path), Date.now()));
  if (expiries.length > 0) await target.node.write(expiries);
  return {
    ...carried,
    moved: carried.moved + moved.length + stockCount,
    files: moved.filter(({ file }) => file !== undefined).length,
    left: [...carried.left, ...step.left()],
    next,
  };
}

/** `roots` are the keys of rows that a user has deleted, and not with their parent. */
async function carryMarks(
  source: Side,
  target: Side,
  roots: readonly Path[],
  { prefix, keepsPrefix, prefer, hasRules, timeoutMs, signal }: MoveOptions,
): Promise<Omit<MoveStep, 'files' | 'next'>> {
  if (roots.length === 0) return { moved: 0, left: [] };
  const quorum = { copies: 'quorum', timeoutMs, signal } as const;
  await target.node.quorum.pull(EVERYTHING, quorum);
  const start = keysPrefix(prefix);
  const targetKeyOf = (key: Path) => (key.startsWith(start) ? targetPathOf(key, start, keepsPrefix) : undefined);
  const sides = { source: engineOf(source), target: engineOf(target), targetKeyOf };
  const left: LeftRecord[] = [];
  let [moved, trashed] = [0, 0];
  for (const key of roots) {
    if (isInTrash(sides.source, key)) trashed++;
    for (const deletion of sides.source.marks.coverAt(key)?.deletions ?? []) {
      const late = deletion.parent === undefined ? planMarks(sides, key, deletion, Date.now()) : undefined;
      if (late === undefined) continue;
      if (hasRules && prefer === undefined) {
        left.push(leftRecordOf(key + ROW_ID, 'unvalidated-delete'));
        break;
      }
      const marks = hasRules && prefer === 'target' ? [] : late.marks;
      for (const slice of slicesOf(marks)) void target.node.write(slice);
      while (late.receipts.length > 0) void target.node.write(late.receipts.splice(0, STEP_DOTS));
      moved += marks.length;
    }
  }
  await target.node.flush();
  await target.replicated(quorum);
  return { moved, left, ...(trashed > 0 && { trashed }) };
}

/** `after` is the end of the path of the first note to read. */
async function carryDeletes(source: Side, target: Side, after: string, options: MoveOptions): Promise<MoveStep> {
  const { prefix, keepsPrefix, prefer, hasRules, timeoutMs, signal } = options;
  const quorum = { copies: 'quorum', timeoutMs, signal } as const;
  const start = keysPrefix(prefix);
  const notes = notesUnder(start);
  const range = { start: notes + after, end: endOfPrefix(notes) };
  await source.node.quorum.pull(range, quorum);
  const page: { readonly at: Path; readonly note: DeleteNote; readonly targetPath: Path }[] = [];
  let next: string | null = null;
  for (const [at, entries] of source.records.scan(range.start, range.end)) {
    if (page.length === STEP_DOTS) {
      next = cursorOf(start + DELETES + at.slice(notes.length));
      break;
    }
    const note = registerValue(entries, Date.now()) as DeleteNote | undefined;
    if (note !== undefined) page.push({ at, note, targetPath: targetPathOf(note[0], start, keepsPrefix) });
  }
  if (page.length === 0) return { moved: 0, files: 0, left: [], next };
  await target.node.quorum.pull(EVERYTHING, quorum);

  const [left, done] = [new Map<Path, LeftRecord>(), [] as Path[]];
  let moved = 0;
  const planOfNote = (late: (typeof page)[number]) =>
    planDelete(late, readerOf(engineOf(source)), readerOf(engineOf(target)), Date.now());
  const carry = async (): Promise<void> => {
    for (const late of page) {
      const edits = planOfNote(late);
      if (edits === null) continue;
      if (edits.length > 0 && hasRules && prefer === undefined) {
        left.set(late.note[0], leftRecordOf(late.note[0], 'unvalidated-delete'));
        continue;
      }
      done.push(late.at);
      if (edits.length === 0 || (hasRules && prefer === 'target')) continue;
      // Each is written at once, because the next note may be of the same record.
      void target.node.write(edits);
      moved++;
    }
    await target.node.flush();
  };
  const changesCounter = page.some((late) => typeOf(late.targetPath) === 'counter' && planOfNote(late)?.length);
  await (changesCounter ? alone(target, options, carry) : carry());
  await target.replicated(quorum);
  if (done.length > 0) await source.node.write(done.map(removeRecord));
  return { moved, files: 0, left: [...left.values()], next };
}

const cursorOf = (path: Path): string => Buffer.from(path, 'latin1').toString('base64url');

const targetPathOf = (path: Path, start: Path, keepsPrefix = false): Path =>
  keepsPrefix ? path : keysPrefix('') + path.slice(start.length);

function leftRecordOf(path: Path, reason: LeftRecord['reason']): LeftRecord {
  const { key, fields: names, type } = parsePath(path);
  const fields = isStockFlag(path) ? names.slice(0, -1) : names;
  return { key, ...(fields.length > 0 && { fields }), type: isStockFlag(path) ? 'stock' : type, reason };
}

const engineOf = ({ node }: Side): Engine => node.subject().engine;

/** Use it within one turn. */
const readerOf = (engine: Engine): RecordReader['entries'] => recordsOf(engine).entries;

function readStep(
  engine: Engine,
  from: Path,
  { prefix, keepsPrefix }: MoveOptions,
): { records: SourceRecord[]; roots: Path[]; next?: string } {
  const [start, removed, nowMs] = [keysPrefix(prefix), new PendingRemovals(engine), Date.now()];
  const records: SourceRecord[] = [];
  const roots: Path[] = [];
  let [dotCount, bytes, fileBytes] = [0, 0, 0];
  let lastKey: Path = '';
  const isCopied = copyFilter(readerOf(engine), nowMs);
  for (const [path, row] of engine.records(from, endOfPrefix(start))) {
    const load = Math.max(dotCount / STEP_DOTS, bytes / STEP_BYTES, fileBytes / STEP_FILE_BYTES);
    if (load >= (path.startsWith(lastKey) ? SPLIT_FACTOR : 1)) return { records, roots, next: cursorOf(path) };
    lastKey = keyPrefixOf(path);
    const entries = removed.seen(path, row.entries);
    dotCount += Math.max(1, entries.length);
    if (isMarkPath(path) && engine.marks.coverAt(path)?.deletions.some(({ parent }) => parent === undefined))
      roots.push(lastKey);
    // An edit that the delete has not seen stays with its row, for a restore.
    if (!isCopied(path, entries) || isInTrash(engine, lastKey)) continue;
    const item = parsePath(path);
    const [value, ...others] =
      item.type === 'register' && item.fields.length === 0 ? registerConflicts(entries, nowMs) : [];
    const losers = descriptionsAmong(others.filter((other) => isFileItem({ ...item, value: other })));
    const file = isFileItem({ ...item, value }) ? descriptionIn(value) : undefined;
    const targetPath = targetPathOf(path, start, keepsPrefix);
    // A store may reuse the memory of what it has returned.
    records.push({
      path,
      targetPath,
      file,
      losers,
      entries: entries.map((entry) => ({ ...entry, body: Uint8Array.from(entry.body) })),
    });
    for (const { body } of entries) bytes += path.length + body.length;
    for (const each of [file, ...losers]) fileBytes += each?.size ?? 0;
  }
  return { records, roots };
}

class Step {
  readonly #source: Side;
  readonly #target: Side;
  readonly #records: readonly SourceRecord[];
  readonly #stocks: readonly StockMove[];
  readonly #options: MoveOptions;
  readonly #deadlines: DeadlineMoves;
  readonly #left = new Map<SourceRecord, LeftRecord['reason']>();

  constructor(
    source: Side,
    target: Side,
    records: readonly SourceRecord[],
    options: MoveOptions,
    deadlines: DeadlineMoves,
  ) {
    this.#source = source;
    this.#target = target;
    // A deadline that has just passed hides only what was written before it, so deadlines go last.
    this.#records = records
      .filter(({ path }) => !isStockFlag(path))
      .toSorted((a, b) => Number(isDeadlinePath(a.path)) - Number(isDeadlinePath(b.path)));
    this.#stocks = records
      .filter(({ path }) => isStockFlag(path))
      .map((each) => new StockMove(each, options.hosts, options));
    this.#options = options;
    this.#deadlines = deadlines;
  }

  #plan(record: SourceRecord, read = readerOf(engineOf(this.#target))): Plan | null {
    const { prefer } = this.#options;
    const isContested = this.#deadlines.isContested(record.path);
    if (this.#isUndecided(record)) return null;
    if (isContested && prefer === 'target' && isDeadlinePath(record.path))
      return { edits: [], isCopied: false, needsAllHolders: false };
    return planOf(record, read, this.#options, Date.now());
  }

  #isUndecided({ path }: SourceRecord): boolean {
    return this.#options.prefer === undefined && this.#deadlines.isContested(path);
  }

  /** Returns how many stocks it has closed in the source. Nothing is spent unless all of them could be gathered. */
  async moveStocks(range: { start: Path; end: Path }): Promise<number> {
    if (this.#stocks.length === 0) return 0;
    const [source, target, { hosts, signal }] = [this.#source, this.#target, this.#options];
    // The waits have their default limit, and not the caller's `timeoutMs`, so that they end before the claim of
    // `alone` expires (`CLAIM_MS`).
    const quorum = { copies: 'quorum', signal } as const;
    return alone(target, this.#options, async () => {
      await source.node.quorum.pull(range, quorum);
      for (const stock of this.#stocks)
        if (stock.isConflict || this.#isUndecided(stock.record)) this.#left.set(stock.record, 'conflict');
      const remaining = (): StockMove[] => this.#stocks.filter(({ record }) => !this.#left.has(record));
      await withAllShares(hosts, remaining(), signal, () => {
        const spends = remaining().map((stock) => ({ stock, edits: stock.spend() }));
        for (const { stock, edits } of spends) if (edits === null) this.#left.set(stock.record, 'changed');
        return source.node.write(spends.flatMap(({ edits }) => edits ?? []));
      });
      await source.replicated(quorum);
      const carried = remaining().map((stock) => ({ stock, load: stock.load }));
      await hosts.target.batch(() => carried.forEach(({ stock }) => stock.deliver()));
      await target.replicated(quorum);
      const settled = carried.map(({ stock, load }) => ({ stock, ...stock.settle(load) }));
      for (const { stock, isClosed } of settled) if (!isClosed) this.#left.set(stock.record, 'changed');
      await source.node.write(settled.flatMap(({ edits }) => edits));
      await source.replicated(quorum);
      return settled.filter(({ isClosed }) => isClosed).length;
    });
  }

  async copyFiles(record: SourceRecord): Promise<void> {
    const { path, targetPath, file: winner, losers } = record;
    for (const file of winner === undefined ? losers : [winner, ...losers]) {
      const { key } = parsePath(targetPath);
      const isNeeded = (): boolean => this.#plan(record)?.isCopied === true && !this.#target.has(key, file);
      if (!isNeeded()) continue;
      const contents = storedContents(this.#source.records, parsePath(path).key, file);
      if (contents === undefined) return void this.#left.set(record, 'no-contents');
      await this.#target.send(key, file, contents, { signal: this.#options.signal });
      // The key may have been written meanwhile. The sweeper then frees the contents.
      if (!isNeeded()) continue;
      if (file === winner) await this.#target.describe(key, file);
      else if (!(await this.#target.addLoser(key, file))) this.#left.set(record, 'changed');
    }
  }

  needsAllHolders(): boolean {
    const read = readerOf(engineOf(this.#target));
    return this.#records.some((record) => this.#plan(record, read)?.needsAllHolders);
  }

  /** Decides and writes in one turn. Returns the records that may be deleted once the target has a quorum. */
  async copy(): Promise<SourceRecord[]> {
    const read = readerOf(engineOf(this.#target));
    const planned = this.#records.flatMap((record) => {
      if (this.#left.has(record)) return [];
      const { file, targetPath } = record;
      const plan = this.#plan(record, read);
      if (plan === null) this.#left.set(record, 'conflict');
      else if (file && plan.isCopied && !this.#target.has(parsePath(targetPath).key, file))
        this.#left.set(record, 'changed');
      else return [{ record, edits: plan.edits }];
      return [];
    });
    const edits = planned.flatMap((each) => each.edits);
    if (edits.length > 0) await this.#target.node.write(edits);
    return planned.map(({ record }) => record);
  }

  /** Returns the records that it has deleted. */
  async deleteUnchanged(copied: readonly SourceRecord[]): Promise<SourceRecord[]> {
    const read = readerOf(engineOf(this.#source));
    const isUnchanged = ({ path, entries }: SourceRecord): boolean => dotsOf(read(path)) === dotsOf(entries);
    for (const record of copied) if (!isUnchanged(record)) this.#left.set(record, 'changed');
    const unchanged = copied.filter((record) => !this.#left.has(record));
    const edits = unchanged.map(({ path }) => movedAway(path));
    if (edits.length > 0) await this.#source.node.write(edits);
    return unchanged;
  }

  left(): LeftRecord[] {
    return Array.from(this.#left, ([{ path }, reason]) => leftRecordOf(path, reason));
  }
}

/** The prefix of the claims that `alone` stores in the target. Holders of all releases must use the same one. */
const CLAIMS: Path = `${MOVE_NOTES}c`;
/** How long the claim of a holder that has crashed blocks the others. It is used for half of that, to allow for clock skew. */
const CLAIM_MS = 60_000;

/**
 * Runs `work` with all that any holder has written, while no other holder does the same. Otherwise two holders could each
 * add the same counter. Each writes a claim and then reads all holders' claims, so one of any two sees the other.
 */
async function alone<Result>(
  target: Side,
  { timeoutMs, signal }: WaitOptions,
  work: () => Promise<Result>,
): Promise<Result> {
  const { node, records } = target;
  const [own, untilMs] = [CLAIMS + randomUUID(), performance.now() + CLAIM_MS / 2];
  const all = { copies: 'all', timeoutMs, signal } as const;
  await node.write([setRegister(own, node.id, Date.now() + CLAIM_MS)]);
  try {
    await node.quorum.pull({ start: CLAIMS, end: endOfPrefix(CLAIMS) }, all);
    const claims = Array.from(records.scan(CLAIMS, endOfPrefix(CLAIMS)), ([, entries]) =>
      registerValue(entries, Date.now()),
    );
    const isAlone = claims.every((claimant) => claimant === undefined || claimant === node.id);
    if (isAlone) await node.quorum.pull(EVERYTHING, all);
    if (isAlone && performance.now() < untilMs) return await work();
    throw new HearsayError(
      'Overloaded',
      'Another move into this space is running, or has just crashed. Retry in a minute.',
    );
  } finally {
    if (node.state === 'open') await node.write([removeRecord(own)]);
  }
}
