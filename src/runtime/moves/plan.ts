/**
 * Decides what a move (move.ts) writes to the target for one record of the source.
 *
 * A *receipt* is a system record in the target, written in the same batch as the copy. It makes the move repeatable:
 *
 *     a counter's    the chains and totals that were added, in the form of a reset tombstone. Only the rest is added later
 *     any other      the source's dots, and what was written. The same dots are not copied again, so a later write or
 *                    delete in the target stays. Newer dots replace the target's value only if that is still the copy
 *
 * A counter's receipt stays. Any other stays while the source has the record, because an interrupted move may be resumed at any
 * time. It expires `RECEIPT_MS` after the record has left the source, and any difference is then a conflict.
 *
 * A later release may resume a move, so a receipt's path, its value and the digests in both must not change.
 * crdts/types/counter.ts explains a counter's chains.
 *
 * A copy keeps its rank (crdts/causality/timestamp.ts). A default gives way to any value on the other side, without a
 * conflict.
 */
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../crdts/documents/chunk-path.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { type Path, typeOf } from '../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, ofKind, TOMBSTONE } from '../../../crdts/records/record.ts';
import { isUndoTombstone } from '../../../crdts/types/counter-undo.ts';
import { chainKey, greatest } from '../../../crdts/types/chains.ts';
import {
  addToCounter,
  type Chain,
  chainOf,
  counterValue,
  isCounterPresent,
  markOf,
  readMark,
  valueIgnoringSpans,
} from '../../../crdts/types/counter.ts';
import { additionsOf } from '../../../crdts/types/counter-additions.ts';
import { registerConflicts, registerValue, removeRecord, rivals, setRegister } from '../../../crdts/types/register.ts';
import { DEFAULT, isEntered, rankOf, wallMsOf } from '../../../crdts/causality/timestamp.ts';
import type { FileDescription } from '../../core/protocol/files.ts';
import { MOVE_NOTES } from '../../core/replica/data/expiry.ts';
import { fileIn, hashOf } from '../files/records.ts';
import { isOfMove, RECEIPT_MS } from './delete-notes.ts';

export interface SourceRecord {
  readonly path: Path;
  readonly targetPath: Path;
  readonly entries: readonly Entry[];
  /** Set if the record describes a file. */
  readonly file: FileDescription | undefined;
  /** The files among its losing values. */
  readonly losers: readonly FileDescription[];
}

export interface ConflictOptions {
  /** Which value stays if the target has another. By default both stay, each in its space. */
  readonly prefer?: 'source' | 'target' | undefined;
  /** Adds a counter to one that the target has of its own. */
  readonly addsCounters?: boolean | undefined;
}

export interface Plan {
  /** After these, the source's record may be deleted. */
  readonly edits: readonly Edit[];
  /** Whether the target then has the source's value. */
  readonly isCopied: boolean;
  /** The plan is safe only if it has seen the writes of all holders, and no other holder carries out a move. */
  readonly needsAllHolders: boolean;
}

export type Read = (path: Path) => readonly Entry[];

export const receiptPathOf = (path: Path, targetPath: Path): Path => `${MOVE_NOTES}r${digestOf([path, targetPath])}`;

/** Beside a counter's receipt: the part of its totals that the target does not count, because the source has reset it. */
export const resetsPathOf = (receiptPath: Path): Path => `${receiptPath}z`;

/** Beside a counter's receipt, from its first copy until the move has deleted it from the source. */
export const unfinishedPathOf = (receiptPath: Path): Path => `${receiptPath}u`;

export const chainsAt = (read: Read, path: Path): Chain[] =>
  (registerConflicts(read(path), 0) as Uint8Array[]).flatMap(readMark);

/** `read` reads the target. Returns null for a conflict. */
export function planOf(record: SourceRecord, read: Read, options: ConflictOptions, nowMs: number): Plan | null {
  const { path, targetPath } = record;
  const receiptPath = receiptPathOf(path, targetPath);
  return typeOf(path) === 'counter'
    ? counterPlan(record, read, receiptPath, options)
    : valuePlan(record, read, receiptPath, options, nowMs);
}

function counterPlan(record: SourceRecord, read: Read, receiptPath: Path, options: ConflictOptions): Plan | null {
  const { entries, targetPath } = record;
  const receipts = registerConflicts(read(receiptPath), 0) as Uint8Array[];
  const asResets = receipts.map((body): Entry => ({ ...(entries[0] as Entry), kind: TOMBSTONE, body }));
  const target = read(targetPath);
  // A late undo counts in full. A receipt looks like a reset of what it undoes, but the target still has that.
  let amount = receipts.length === 0 ? counterValue(entries) : valueIgnoringSpans([...entries, ...asResets]);
  const isContested = receipts.length === 0 && isCounterPresent(target) && options.addsCounters !== true;
  if (isContested) {
    if (options.prefer === undefined) return null;
    amount = options.prefer === 'source' ? amount - counterValue(target) : 0n;
  }
  const additions = amount === 0n && receipts.length > 0 ? [] : additionsOf(amount);
  const [moved, chains] = [receipts.flatMap(readMark), ofKind(entries, 'live').map(chainOf)];
  const edits = [
    ...additions.map((each) => addToCounter(targetPath, each)),
    setChains(receiptPath, [...moved, ...chains]),
  ];
  const marks = ofKind(entries, TOMBSTONE).flatMap((entry) =>
    isOfMove(entry) || isUndoTombstone(entry) ? [] : readMark(entry.body),
  );
  const known = greatest(moved);
  const uncounted =
    isContested && options.prefer === 'target' ? chains : marks.filter((each) => !known.has(chainKey(each)));
  const resetsPath = resetsPathOf(receiptPath);
  if (uncounted.length > 0) edits.push(setChains(resetsPath, [...chainsAt(read, resetsPath), ...uncounted]));
  if (receipts.length === 0) edits.push(setRegister(unfinishedPathOf(receiptPath), true, 0));
  return { edits, isCopied: true, needsAllHolders: true };
}

const setChains = (path: Path, chains: readonly Chain[]): Edit =>
  setRegister(path, markOf(greatest(chains).values()), 0);

export type Receipt = readonly [dots: string, state: string, time: number];

function valuePlan(
  record: SourceRecord,
  read: Read,
  receiptPath: Path,
  options: ConflictOptions,
  nowMs: number,
): Plan | null {
  const { entries, targetPath, file, losers } = record;
  const versions = rivals(entries, 0);
  const first = versions[0] as Entry;
  const [dots, state] = [dotsOf(entries), stateOf(versions)];
  const target = read(targetPath);
  const current = rivals(target, nowMs);
  const receipt = registerValue(read(receiptPath), nowMs) as Receipt | undefined;
  const isUntouched = receipt?.[1] === stateOf(current);
  // A receipt may have arrived before the copy, from a holder that is now down.
  if (receipt?.[0] === dots) return { edits: [], isCopied: isUntouched, needsAllHolders: !isUntouched };

  const expires = expiryOf(versions);
  const copy = (added: readonly Entry[], keepsCurrent: boolean): Plan => {
    // The winner is written last, and so wins again.
    const edits = added.toReversed().map((entry, i) => versionEdit(targetPath, entry, keepsCurrent || i > 0));
    edits.push(setRegister(receiptPath, [dots, state, first.time], expires));
    return { edits, isCopied: true, needsAllHolders: false };
  };
  // The target's value does not become the copy of these dots, or a later move could replace it with an older one.
  const skip = (): Plan => ({
    edits: [setRegister(receiptPath, [dots, receipt?.[1] ?? '', receipt?.[2] ?? 0], expires)],
    isCopied: false,
    needsAllHolders: false,
  });
  if (documentsAt(targetPath) !== null) {
    const known = new Set(current.map(({ body }) => toByteString(body)));
    return copy(
      versions.filter(({ body }) => !known.has(toByteString(body))),
      true,
    );
  }
  const written = isEntered(first) ? first.time : 1000 * wallMsOf(first.time);
  const isFree =
    receipt === undefined &&
    current.length === 0 &&
    ofKind(target, TOMBSTONE).every((tombstone) => tombstone.time < written);
  if (isDefault(first) && current.length > 0) return skip();
  if (isFree || isDefault(current[0])) return copy(versions, false);
  if (stateOf(current) === state) {
    const isOlder =
      receipt !== undefined && isUntouched ? first.time < receipt[2] : !isEntered(first) && current.some(isEntered);
    return isOlder ? skip() : copy([], true);
  }
  const files = file === undefined ? losers : [file, ...losers];
  const isSameFile = current.length > 0 && current.every((entry) => files.some((each) => each.file === fileIn(entry)));
  const isReplaceable = receipt !== undefined && isUntouched && first.time >= receipt[2];
  if (isSameFile || isReplaceable || options.prefer === 'source') return copy(versions, false);
  return options.prefer === 'target' ? { edits: [], isCopied: false, needsAllHolders: false } : null;
}

/** Returns the edits that let the receipt expire. Call it once a quorum of the source has the record's delete. */
export function expireReceipt({ path, targetPath, entries }: SourceRecord, read: Read, nowMs: number): Edit[] {
  const receiptPath = receiptPathOf(path, targetPath);
  if (typeOf(path) === 'counter') return [removeRecord(unfinishedPathOf(receiptPath))];
  const stored = read(receiptPath);
  const receipt = registerValue(stored, nowMs) as Receipt | undefined;
  // A receipt of other dots may belong to another holder's move, which has yet to delete them.
  if (receipt?.[0] !== dotsOf(entries)) return [];
  const [expires, latestMs] = [expiryOf(stored), nowMs + RECEIPT_MS];
  return expires === 0 || expires > latestMs ? [setRegister(receiptPath, [...receipt], latestMs)] : [];
}

const isDefault = (entry: Entry | undefined): boolean => entry !== undefined && rankOf(entry.time) === DEFAULT;

function versionEdit(path: Path, entry: Entry, keepsOthers: boolean): Edit {
  const { body, expires, time } = entry;
  return {
    path,
    decide: (seen) => ({ keep: keepsOthers ? ofKind(seen, 'live') : [], kind: 'live', body: body.slice(), expires }),
    ...(!isEntered(entry) && { origin: isDefault(entry) ? 'default' : { time } }),
  };
}

const digestOf = (parts: readonly string[]): string => hashOf(JSON.stringify(parts)).toString('base64url', 0, 15);

/** Identifies the writes that a record holds. */
export const dotsOf = (entries: readonly Entry[]): string =>
  digestOf(
    ofKind(entries, 'live')
      .map(({ actor, n }) => actor + n)
      .toSorted(),
  );

/** Identifies values and their expiry times, whoever wrote them. */
export const stateOf = (versions: readonly Entry[]): string =>
  digestOf(
    [...new Set(versions.map(({ body, expires }) => `${hashOf(body).toString('base64')}${expires}`))].toSorted(),
  );
