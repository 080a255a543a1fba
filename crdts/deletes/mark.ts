/**
 * The delete of a row erases nothing. It adds a *mark*, which lists the dots that its author saw, and readers leave those
 * out (cover.ts). Removing the mark undoes the delete. docs/internals/decisions/0037-trash.md gives the reasons.
 *
 * A delete marks each key that it hides: the row, its documents and files, and its children. The row's own mark is the
 * *root*. Every other mark names its *parent*, and all have the id of the delete:
 *
 *     projects/1          id x                          the root
 *     tasks/7             id x, parent projects/1       only while the task still has the reference that the delete saw
 *     tasks/7/body        id x, parent tasks/7
 *     notes/3             id x, parent projects/1       lists only the dot of a clearing reference
 *
 * So a reader needs no schema and no other key. Members remove a mark whose parent has lost its own
 * (src/core/replica/trash/purger.ts).
 *
 * The marks of a key are concurrent values of one register. Those with the same id and parent form a `Deletion`. The
 * register's path and the form of its values are stored and replicated, so they must not change.
 */
import { Clock } from '../causality/clock.ts';
import type { Dot } from '../causality/dot.ts';
import { Reader, Writer } from '../encoding/bytes.ts';
import { endOfName, PATH_BYTES_MAX, type Path } from '../encoding/path.ts';
import type { Value } from '../encoding/value.ts';
import { unlessMalformed } from '../errors/corruption.ts';
import { type Entry, namesOf } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { type Chain, greatest, markOf, readMark } from '../types/chains.ts';
import { replaceChunks } from '../types/chunks.ts';
import { decodeValue, encodeValue } from '../types/register.ts';
import { MARK_SUFFIX, mayBeMarked } from './mark-path.ts';

/**
 * The index of a kind is stored.
 *
 *     open        the delete can be undone
 *     final       `purge` has erased the row. Its children wait for the grace period
 *     erasing     members are erasing the row and its children
 *     addition    lists further dots, such as dismissed work
 *     closure     a member has found that the retention is over
 *
 * A final or erasing mark replaces the open one, and so survives a concurrent restore. The last two kinds count only
 * beside one of the first three, and so do not.
 */
const KINDS = ['open', 'final', 'erasing', 'addition', 'closure'] as const;
export type MarkKind = (typeof KINDS)[number];
export type DeleteState = Exclude<MarkKind, 'addition' | 'closure'>;

export interface Mark {
  readonly kind: MarkKind;
  readonly id: string;
  /** The wall clock time of the delete, on the device that made it. For a closure, its own time. */
  readonly atMs: number;
  /** That of the deleter's schema. A member prefers its own. */
  readonly retentionMs: number;
  readonly seen: Clock;
  /** How far each chain of the key's counters and ledgers had got. A later addition replaces the dot that was seen. */
  readonly totals: readonly Chain[];
  /** The prefix of the parent's key. Absent in the root. */
  readonly parent?: Path | undefined;
  /** The cascading reference to the parent: its path after the key, and its dots. */
  readonly reference?: { readonly suffix: Path; readonly dots: Clock } | undefined;
}

/** What one delete hides of one key. */
export interface Deletion extends Mark {
  readonly kind: DeleteState;
  readonly closure: (Dot & { readonly atMs: number }) | undefined;
  /** The dots of its marks. */
  readonly entries: readonly Entry[];
}

const ID = /^[\w-]{1,32}$/;
const writer = new Writer();

/** The value is one byte array. Throws `ValueTooLarge`. */
export function encodeMark({ kind, id, atMs, retentionMs, seen, totals, parent, reference }: Mark): Uint8Array {
  const chains = markOf(totals);
  writer.reset().byte(KINDS.indexOf(kind));
  writer.byteStringBlob(id);
  writer.varint(atMs);
  writer.varint(retentionMs);
  writer.blob(chains);
  seen.write(writer);
  if (parent !== undefined) writer.byteStringBlob(parent.slice(0, -1));
  if (reference !== undefined) writer.byteStringBlob(reference.suffix);
  reference?.dots.write(writer);
  return encodeValue(writer.finish());
}

/** Each write of a mark reads it several times. */
const decoded = new WeakMap<Uint8Array, Mark | null>();

/** Returns null for a value that is no mark. Any writer of the key can store one, and it hides nothing. The result must not be changed. */
export function decodeMark(body: Uint8Array): Mark | null {
  let mark = decoded.get(body);
  if (mark === undefined) decoded.set(body, (mark = unlessMalformed(() => readValueAsMark(decodeValue(body)))));
  return mark;
}

function readValueAsMark(value: Value): Mark | null {
  if (!(value instanceof Uint8Array)) return null;
  const reader = new Reader(value);
  const kind = KINDS[reader.byte()];
  const [id, atMs, retentionMs] = [reader.byteStringBlob(), reader.varint(), reader.varint()];
  const totals = readMark(reader.blob());
  const seen = Clock.read(reader);
  const parent = reader.done ? undefined : `${reader.byteStringBlob()}\0`;
  const reference = reader.done ? undefined : { suffix: reader.byteStringBlob(), dots: Clock.read(reader) };
  const isKey = parent === undefined || (mayBeMarked(parent) && endOfName(parent, 0) === parent.length);
  const fits = Math.max(parent?.length ?? 0, reference?.suffix.length ?? 0) <= PATH_BYTES_MAX;
  if (kind === undefined || !ID.test(id) || !isKey || !fits || !reader.done) return null;
  return { kind, id, atMs, retentionMs, seen, totals, parent, reference };
}

export const isSameDeletion = (a: Mark, b: Mark): boolean => a.id === b.id && a.parent === b.parent;

/** Returns the deletions among the dots of a mark's register, the earliest first. */
export function deletionsIn(entries: readonly Entry[]): Deletion[] {
  const only = entries.length === 1 && entries[0]!.kind === 'live' ? decodeMark(entries[0]!.body) : null;
  if (only !== null) return isState(only.kind) ? [deletionWith(only, only, undefined, entries)] : [];
  if (!entries.some(({ kind }) => kind === 'live')) return [];
  const groups = new Map<string, (readonly [Mark, Entry])[]>();
  for (const entry of entries) {
    const mark = entry.kind === 'live' ? decodeMark(entry.body) : null;
    if (mark === null) continue;
    const name = `${mark.id} ${mark.parent}`;
    if (groups.get(name)?.push([mark, entry]) === undefined) groups.set(name, [[mark, entry]]);
  }
  return [...groups.values()].flatMap(deletionOf).sort((a, b) => a.atMs - b.atMs || (a.id < b.id ? -1 : 1));
}

function deletionOf(marks: readonly (readonly [Mark, Entry])[]): Deletion[] {
  // Replicas hold the dots in any order, and must pick the same one.
  const [main] = marks
    .filter(([{ kind }]) => isState(kind))
    .sort(
      ([a, x], [b, y]) => KINDS.indexOf(b.kind) - KINDS.indexOf(a.kind) || x.n - y.n || (x.actor < y.actor ? -1 : 1),
    )
    .map(([mark]) => mark);
  if (main === undefined) return [];
  let closure: Deletion['closure'];
  const [seen, dots] = [new Clock(), new Clock()];
  for (const [mark, { actor, n }] of marks) {
    if (mark.kind === 'closure' && mark.atMs < (closure?.atMs ?? Infinity)) closure = { actor, n, atMs: mark.atMs };
    seen.addAll(mark.seen);
    if (mark.reference !== undefined) dots.addAll(mark.reference.dots);
  }
  const totals = [...greatest(marks.flatMap(([mark]) => mark.totals)).values()];
  const reference = main.reference && { suffix: main.reference.suffix, dots };
  return [
    deletionWith(
      main,
      { seen, totals, reference },
      closure,
      marks.map(([, entry]) => entry),
    ),
  ];
}

const isState = (kind: MarkKind): kind is DeleteState => kind !== 'addition' && kind !== 'closure';

/** It lists all fields, because V8 builds `{ ...mark, … }` through slow transitions. */
const deletionWith = (
  { kind, id, atMs, retentionMs, parent }: Mark,
  { seen, totals, reference }: Pick<Mark, 'seen' | 'totals' | 'reference'>,
  closure: Deletion['closure'],
  entries: readonly Entry[],
): Deletion => ({
  kind: kind as DeleteState,
  id,
  atMs,
  retentionMs,
  seen,
  totals,
  parent,
  reference,
  closure,
  entries,
});

/** Whether a user may still undo the delete. */
export const isRestorable = ({ kind, closure }: Deletion): boolean => kind === 'open' && closure === undefined;

// ---------------------------------------------------------------- edits

/** The intervals and chains of one mark. Each takes at most 40 bytes, and a value has at most 1 MiB. */
const ITEMS_MAX = 10_000;

/** Returns the edits that add a mark to the key with this prefix, in place of `replaced`. A large mark takes several. */
export function addMark(key: Path, mark: Mark, replaced: readonly Entry[] = []): Edit[] {
  if (mark.seen.intervalCount + mark.totals.length < ITEMS_MAX)
    return [replaceChunks(key + MARK_SUFFIX, namesOf(replaced), encodeMark(mark))];
  const parts = [{ ...mark, seen: new Clock(), totals: [] as Chain[] }];
  let count = 0;
  const next = (): (typeof parts)[number] => {
    if (++count % ITEMS_MAX === 0) parts.push({ ...mark, seen: new Clock(), totals: [] });
    return parts.at(-1)!;
  };
  mark.seen.forEach((actor, from, to) => next().seen.add(actor, from, to));
  for (const chain of mark.totals) next().totals.push(chain);
  return parts.map((part) => replaceChunks(key + MARK_SUFFIX, namesOf(replaced), encodeMark(part)));
}

/** Returns the edits that hide further dots of a key with one of its deletions. They return with a restore, and go with the purge. */
export const editsOfAddition = (
  key: Path,
  deletion: Deletion,
  more: Pick<Mark, 'seen' | 'totals'>,
  referenceDots = new Clock(),
): Edit[] =>
  addMark(key, {
    ...deletion,
    ...more,
    kind: 'addition',
    reference: deletion.reference && { suffix: deletion.reference.suffix, dots: referenceDots },
  });

/** Returns the edits that give a deletion another state. */
export const changeState = (key: Path, deletion: Deletion, kind: DeleteState): Edit[] =>
  addMark(key, { ...deletion, kind }, deletion.entries);

export const removeMarks = (key: Path, deletions: readonly Pick<Deletion, 'entries'>[]): Edit =>
  replaceChunks(key + MARK_SUFFIX, namesOf(deletions.flatMap(({ entries }) => entries)));

/**
 * Returns the body of a mark with other dots. A delete may have seen writes that have only placeholders for dots yet: earlier
 * ones of its batch, or a follower tab's. `rename` changes the clock that it is given.
 */
export function withRenamedDots(
  body: Uint8Array,
  rename: (dots: Clock) => void,
  keeps?: (chain: Chain) => boolean,
): Uint8Array {
  const mark = decodeMark(body);
  if (mark === null) return body;
  const seen = mark.seen.clone();
  const reference = mark.reference && { suffix: mark.reference.suffix, dots: mark.reference.dots.clone() };
  rename(seen);
  if (reference !== undefined) rename(reference.dots);
  if (
    seen.equals(mark.seen) &&
    reference?.dots.equals(mark.reference!.dots) !== false &&
    (keeps === undefined || mark.totals.every(keeps))
  )
    return body;
  return encodeMark({
    ...mark,
    seen,
    reference,
    totals: keeps === undefined ? mark.totals : mark.totals.filter(keeps),
  });
}
