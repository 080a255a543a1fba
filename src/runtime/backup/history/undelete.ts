/**
 * Brings back what a backup has under a prefix and a space lacks now. missing.ts decides what that is. A row that is
 * still in the trash returns from there (trashed-rows.ts).
 *
 * A key is examined and written in one turn and one batch, so it is whole or still missing after an interruption. A key
 * that is too large for that, or has a file, gets a *mark* until it is complete. It counts as missing while it has the
 * mark.
 *
 * A `LastUndelete` remembers the backup that was last used for a prefix. Without it, repeating the command would find
 * the delete before the mistake, and undo that too. That record and the marks are system records, so other members
 * see them.
 */
import { DeadlineHost } from '../../../../crdts/deadlines/deadline-host.ts';
import { copyFilter, deadlineOf } from '../../../../crdts/deadlines/deadline.ts';
import { deadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import type { Host } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, keyPrefixOf, nameAt, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { type Entry, expiryOf } from '../../../../crdts/records/record.ts';
import { restoreRival, restoreValue } from '../../../../crdts/records/restore.ts';
import { decodeValue, registerValue, removeRecord, rivals, setRegister } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import { descriptionIn, type FileDescription } from '../../../core/protocol/files.ts';
import { MOVE_NOTES } from '../../../core/replica/data/expiry.ts';
import { isFileItem } from '../../../core/replica/data/exported-item.ts';
import type { Catalog } from '../../../core/schema/catalog.ts';
import { slicesOf } from '../../../core/schema/deleting.ts';
import { hashOf } from '../../files/records.ts';
import { type RecordReader, storedContents } from '../../files/stored-contents.ts';
import { recordsOf } from '../../node/records-of.ts';
import { nextTurn } from '../../node/turns.ts';
import type { FileTransfer } from '../file-transfer.ts';
import type { KeptBackup, Undeleted } from './contract.ts';
import { type Delete, deletesIn, isLost, type Search } from './deletes.ts';
import {
  editsFor,
  isCountedAgain,
  hasData,
  idPathOf,
  isRetyped,
  isSummed,
  kindOf,
  mayCountTwice,
  wasDeleted,
} from './missing.ts';
import { MissingParents } from './missing-parents.ts';
import { unmarkingsOf } from './trashed-rows.ts';
import type { BackupDirectory } from './backup-directory.ts';

/** A batch ends with the record that reaches one of these. A restored value takes two events. */
const BATCH_RECORDS = 1_000;
const BATCH_BYTES = 2 ** 20;
const KEYS_LISTED = 20;
const EARLIER_LISTED = 10;
const RECORD_TTL_MS = 365 * 86_400_000;

// These paths and the fields of `LastUndelete` are stored, and members of other releases read them.
const systemPath = (kind: string, name: Path): Path => `${MOVE_NOTES}${kind}${hashOf(name).toString('hex', 0, 16)}`;
const markOf = (key: Path): Path => systemPath('bk', key);
const lastUndeletePathOf = (start: Path): Path => systemPath('bp', start);

type LastUndelete = { readonly id: string; readonly createdMs: number; readonly isDone: boolean };

/** A key that has expired counts as missing, also before a member has deleted it. Use the result within one turn. */
function liveOf({ node }: FileTransfer): RecordReader {
  const { engine, seen } = node.subject();
  return recordsOf(engine, { seen });
}

/** Whether the key has a deadline that is still to come. */
const hasDeadline = (records: RecordReader, key: Path): boolean =>
  (deadlineOf((each) => records.entries(each), key)?.atMs ?? 0) > Date.now();

/**
 * A mark's value is the time at which it was written. It counts only for earlier backups, because a later one has only
 * a part of the key, and cannot complete it.
 */
const isMarked = (live: RecordReader, key: Path, { createdMs }: KeptBackup): boolean =>
  Number(registerValue(live.entries(markOf(key)), Date.now()) ?? -1) > createdMs;

/**
 * Finds the backup before the latest delete whose data is still missing, and those before the largest earlier ones. If no key
 * is missing, it takes the last backup with a stock that a row has lost, so that the plan lists that row.
 */
export async function chooseBackup(
  directory: BackupDirectory,
  target: FileTransfer,
  search: Search,
): Promise<Pick<Undeleted, 'backup' | 'earlier'>> {
  const lastUndelete = registerValue(liveOf(target).entries(lastUndeletePathOf(search.start)), Date.now()) as
    | LastUndelete
    | undefined;
  const unfinished = directory.chains
    .flat()
    .find(({ backup }) => lastUndelete?.isDone === false && backup.id === lastUndelete.id);
  const afterMs =
    lastUndelete !== undefined && lastUndelete.createdMs <= Date.now() ? lastUndelete.createdMs : -Infinity;
  let chosen: KeptBackup | null = null;
  let withStock: KeptBackup | null = null;
  const earlier: Undeleted['earlier'][number][] = [];
  for await (const deletes of deletesIn(directory, search)) {
    for (const { backup, untilMs, lost, lostStocks } of deletes) {
      if (chosen === null && withStock === null && untilMs > afterMs)
        withStock = (await countMissing(target, { backup, lost: lostStocks }, false)) > 0 ? backup : null;
      const count = await countMissing(target, { backup, lost }, search.withParts);
      if (count === 0) continue;
      if (chosen === null && earlier.length === 0 && untilMs > afterMs) chosen = backup;
      else earlier.push({ backup, count });
    }
  }
  const largest = new Set(earlier.toSorted((a, b) => b.count - a.count).slice(0, EARLIER_LISTED));
  return { backup: chosen ?? unfinished?.backup ?? withStock, earlier: earlier.filter((each) => largest.has(each)) };
}

async function countMissing(
  target: FileTransfer,
  { backup, lost: keys }: Pick<Delete, 'backup' | 'lost'>,
  withParts: boolean,
): Promise<number> {
  let count = 0;
  for (let at = 0; at < keys.length; at += BATCH_RECORDS) {
    const live = liveOf(target);
    for (const key of keys.slice(at, at + BATCH_RECORDS)) {
      const [path] = key[0] as Row;
      const isMissing = isLost(key, (each) => live.entries(each), withParts) && (withParts || !isRetyped(live, path));
      if (isMissing || isMarked(live, keyPrefixOf(path), backup)) count++;
    }
    await nextTurn();
  }
  return count;
}

export class KeyTally {
  count = 0;
  readonly keys: string[] = [];
  #last: Path | undefined;

  /** Keys are added in order. */
  add(key: Path): void {
    if (key !== this.#last && ++this.count <= KEYS_LISTED) this.keys.push(nameAt(key, 0));
    this.#last = key;
  }
}

export interface UndeleteParts {
  readonly backup: KeptBackup;
  /** The space in that backup. */
  readonly source: Engine;
  /** Its records that have expired since, and stay away. */
  readonly expired: ReadonlySet<Path>;
  readonly target: FileTransfer;
  readonly catalog: Catalog | undefined;
  /** The prefix of the paths. */
  readonly start: Path;
  readonly withParts: boolean;
  readonly addsAmounts: boolean;
  readonly addsCounters: boolean;
  readonly isDryRun: boolean;
  readonly signal: AbortSignal;
}

type Row = readonly [Path, readonly Entry[]];

/** A key that is being restored. */
interface Current {
  readonly key: Path;
  readonly state: 'missing' | 'exists' | 'skipped' | 'expiring';
  isMarked: boolean;
}

export class Undelete {
  readonly #parts: UndeleteParts;
  readonly #source: RecordReader;
  readonly #restored = new KeyTally();
  readonly #summed = new KeyTally();
  readonly #recounted = new KeyTally();
  readonly #expiring = new KeyTally();
  readonly #kept = new KeyTally();
  readonly #withoutContents = new KeyTally();
  readonly #withoutParent = new KeyTally();
  readonly #missingParents: MissingParents;
  /** The keys that have returned from the trash. They are counted already. */
  readonly #returned = new Set<Path>();
  #files = 0;
  #current: Current | undefined;

  constructor(parts: UndeleteParts) {
    this.#parts = parts;
    this.#source = recordsOf(parts.source);
    this.#missingParents = new MissingParents(this.#source, parts.start, parts.catalog);
  }

  /** Throws the errors of a write, or the signal's reason. It is safe to repeat. */
  async run(): Promise<Omit<Undeleted, 'earlier'>> {
    const { backup, target, start, isDryRun, signal } = this.#parts;
    const remember = (isDone: boolean): Edit =>
      setRegister(
        lastUndeletePathOf(start),
        { id: backup.id, createdMs: backup.createdMs, isDone },
        Date.now() + RECORD_TTL_MS,
      );
    await this.#write([remember(false)]);
    for (let from: Path | undefined = start; from !== undefined; await nextTurn()) {
      signal.throwIfAborted();
      const [rows, next] = this.#read(from, endOfPrefix(start));
      await this.#restore(rows, next);
      from = next;
    }
    await this.#write([remember(true)]);
    if (!isDryRun && target.w !== undefined) await target.replicated({ copies: target.w, signal });
    const [restored, kept, withoutContents] = [this.#restored, this.#kept, this.#withoutContents];
    const { found } = this.#missingParents;
    return {
      backup,
      restored,
      files: this.#files,
      summed: this.#summed,
      recounted: this.#recounted,
      expiring: this.#expiring,
      kept,
      withoutContents,
      withoutParent: this.#withoutParent,
      missingParents: { count: found.size, keys: [...found].slice(0, KEYS_LISTED) },
    };
  }

  /** Returns the present records of one batch, and the path of the next record. */
  #read(from: Path, end: Path): [Row[], Path | undefined] {
    const rows: Row[] = [];
    let [count, bytes] = [0, 0];
    const { expired } = this.#parts;
    const isCopied = copyFilter((path) => this.#source.entries(path), Date.now());
    for (const [path, entries] of this.#source.scan(from, end)) {
      if (count >= BATCH_RECORDS || bytes >= BATCH_BYTES) return [rows, path];
      count += Math.max(1, entries.length);
      if (!isCopied(path, entries) || expired.has(path) || expired.has(deadlinePath(keyPrefixOf(path)))) continue;
      // A store may reuse the memory of what it has returned.
      rows.push([path, entries.map((entry) => ({ ...entry, body: Uint8Array.from(entry.body) }))]);
      for (const { body } of entries) bytes += path.length + body.length;
    }
    return [rows, undefined];
  }

  /** A deadline that has passed would hide the restored values too. */
  #removeExpired(rows: readonly Row[]): void {
    const { node } = this.#parts.target;
    const { engine } = node.subject();
    if (!engine.mayHaveDeadlines) return;
    const host: Host<unknown> = {
      ...recordsOf(engine),
      nowMs: () => Date.now(),
      write: (edits) => node.write(edits),
    };
    for (const key of new Set(rows.map(([path]) => keyPrefixOf(path)))) new DeadlineHost(host, key).removeExpired();
  }

  async #restore(rows: readonly Row[], next: Path | undefined): Promise<void> {
    const { target, withParts } = this.#parts;
    if (!this.#parts.isDryRun) this.#removeExpired(rows);
    let live = liveOf(target);
    const edits: Edit[] = [];
    const mark = (current: Current): void => {
      if (current.state !== 'missing' || current.isMarked) return;
      current.isMarked = true;
      const markMs = Math.max(Date.now(), this.#parts.backup.createdMs + 1);
      edits.push(setRegister(markOf(current.key), markMs, Date.now() + RECORD_TTL_MS));
    };
    const finish = (): void => {
      if (this.#current?.isMarked) edits.push(removeRecord(markOf(this.#current.key)));
      this.#current = undefined;
    };
    for (const [path, entries] of rows) {
      const key = keyPrefixOf(path);
      if (this.#current?.key !== key) {
        finish();
        if (!this.#returned.has(key) && this.#missingParents.hide(key, live)) {
          this.#withoutParent.add(key);
          this.#current = { key, state: 'skipped', isMarked: false };
        } else this.#takeFromTrash(key);
      }
      const current = (this.#current ??= this.#examine(path, live));
      const own = current.state === 'skipped' ? [] : editsFor(path, entries, live, current.state === 'missing');
      if (own.length === 0) continue;
      if (current.state === 'expiring' || (current.state === 'exists' && !withParts)) this.#kept.add(key);
      else if (this.#keepsNewAmount(path, current, live)) this.#recounted.add(key);
      else if (rivals(entries, 0).some((entry) => fileIn(path, entry) !== undefined)) {
        mark(current);
        await this.#write(edits.splice(0));
        await this.#restoreFile(path, entries);
        live = liveOf(target);
      } else {
        edits.push(...own);
        if (isSummed(path, this.#source, live)) this.#summed.add(key);
        if (hasDeadline(live, key) && !hasDeadline(this.#source, key)) this.#expiring.add(key);
        if (!this.#returned.has(key)) this.#restored.add(key);
      }
    }
    if (this.#current !== undefined && next?.startsWith(this.#current.key)) mark(this.#current);
    else finish();
    await this.#write(edits);
  }

  #takeFromTrash(key: Path): void {
    const { target, isDryRun } = this.#parts;
    if (this.#returned.has(key)) return;
    const edits = unmarkingsOf(target.node.subject().engine, key, this.#source.entries(idPathOf(key)));
    for (const each of edits.map(({ path }) => keyPrefixOf(path))) {
      if (!this.#returned.has(each)) this.#restored.add(each);
      this.#returned.add(each);
    }
    // The write that ends the undelete is durable only after these.
    if (edits.length > 0 && !isDryRun) for (const slice of slicesOf(edits)) void target.node.write(slice);
  }

  #keepsNewAmount(path: Path, { key, state }: Current, live: RecordReader): boolean {
    const { addsAmounts, addsCounters } = this.#parts;
    if (addsAmounts) return false;
    if (isCountedAgain(path, live)) return true;
    if (addsCounters || !mayCountTwice(path, this.#source, live)) return false;
    // Nobody enters a total into a row that is still deleted. Such additions come from devices that missed the delete.
    return state !== 'missing' || kindOf(key, (each) => this.#source.entries(each)) !== 'row';
  }

  #examine(path: Path, live: RecordReader): Current {
    const key = keyPrefixOf(path);
    const { withParts, isDryRun } = this.#parts;
    if (this.#returned.has(key) && (isDryRun || !withParts)) return { key, state: 'skipped', isMarked: false };
    if (isMarked(live, key, this.#parts.backup)) return { key, state: 'missing', isMarked: true };
    if (kindOf(key, (each) => this.#source.entries(each)) === 'leftover')
      return { key, state: 'skipped', isMarked: false };
    // With its deadline, the old data would end what the key has now. Without it, the old data would stay for ever.
    if (hasDeadline(this.#source, key) && hasData(live, key)) return { key, state: 'expiring', isMarked: false };
    return { key, state: wasDeleted(path, this.#source, live) ? 'missing' : 'exists', isMarked: false };
  }

  /** Restores a register that has a file among its values. */
  async #restoreFile(path: Path, entries: readonly Entry[]): Promise<void> {
    const { target, isDryRun, signal } = this.#parts;
    const key = nameAt(path, 0);
    const [winner, ...losers] = rivals(entries, 0) as [Entry, ...Entry[]];
    const file = fileIn(path, winner);
    const expires = expiryOf(entries);
    // The key may have expired while earlier files were sent.
    if (!copyFilter((each) => this.#source.entries(each), Date.now())(path, entries)) return;
    // Describing the file replaces its key's deadline, so that is written again.
    const deadlineMs = deadlineOf((each) => this.#source.entries(each), keyPrefixOf(path))?.atMs ?? 0;
    const deadline = deadlineMs > Date.now() ? [turnOn(deadlinePath(keyPrefixOf(path)), deadlineMs)] : [];
    const send = async (each: FileDescription): Promise<boolean> => {
      const contents = storedContents(this.#source, key, each);
      if (contents === undefined) this.#withoutContents.add(keyPrefixOf(path));
      else if (!isDryRun) await target.send(key, each, contents, { signal });
      return contents !== undefined;
    };
    if (file !== undefined && !(await send(file))) return;
    if (!isDryRun) {
      // The key may have been written meanwhile. The sweeper then frees the contents.
      if (hasData(liveOf(target), path)) return;
      if (file !== undefined && !((await target.describe(key, file)) && target.has(key, file)))
        return this.#withoutContents.add(keyPrefixOf(path));
      // This sets the expiry time and the exact description, and lets a concurrent upload win.
      await this.#write([restoreValue(path, { ...winner, expires }), ...deadline]);
    }
    this.#restored.add(keyPrefixOf(path));
    if (file !== undefined) this.#files++;
    for (const entry of losers) {
      const loser = fileIn(path, entry);
      if (loser === undefined) await this.#write([restoreRival(path, entry)]);
      else if ((await send(loser)) && !isDryRun) await target.addLoser(key, loser, expires);
    }
  }

  async #write(edits: readonly Edit[]): Promise<void> {
    if (edits.length > 0 && !this.#parts.isDryRun) await this.#parts.target.node.write(edits);
  }
}

function fileIn(path: Path, { body }: Entry): FileDescription | undefined {
  if (path !== keyPrefixOf(path) + TYPE_BYTES.register) return undefined;
  const value = decodeValue(body);
  return isFileItem({ key: nameAt(path, 0), type: 'register', value }) ? descriptionIn(value) : undefined;
}
