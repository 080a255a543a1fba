/**
 * Backups: a store at one instant, as a stream of bytes (src/backup/format.ts), while it goes on.
 *
 * All of it is read from one snapshot, so it is as consistent as after a crash at that moment, and nobody waits for it. It is
 * read in steps as its reader takes them: memory does not grow with the store, and the event loop gets its turns.
 *
 *     full          every record
 *     incremental   the records with an event that the earlier backup's clock lacks, and *alive*: which of the dots of that
 *                   clock are still held, so that what was deleted meanwhile is deleted at the restore too
 *
 * Its work follows the difference, but for *alive*, which is a walk over the dot index. While some record has residue, those
 * records are sought in all of them: residue has no index, and a record without its own would take back what was removed.
 */
import { hex } from '../protocol/terms.ts';
import { randomBytes } from 'node:crypto';
import { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import { Engine, PATHS_END } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import type { Path } from '../../crdts/path.ts';
import type { Row, SentRecord } from '../../crdts/record.ts';
import { dotOfKey, keyOfDot } from '../../crdts/records.ts';
import { type Alive, type BackupPiece, type BackupSince, BackupWriter, HOLDING_KEYS } from './format.ts';
import type { OrderedStore } from '../../crdts/store.ts';
import type { Snapshot } from '../storage/contract.ts';
import { sha256 } from '../system/hash.ts';
import { Fingerprint } from '../repair/fingerprint.ts';
import { pathOfNode, readRecord, savedIdentity } from '../cluster/identity.ts';
import { encodeNote, RemovalNotes } from '../replica/removal-notes.ts';

/** A piece of records: what is read in one step, about 2 ms. */
const PIECE_RECORDS = 500;
const PIECE_BYTES = 128 * 1024;
/** Dots of the index in a step, and runs of them in a piece of *alive*, which is a hundred kilobytes at most. */
const STEP_DOTS = 2_000;
const PIECE_RUNS = 20_000;

export interface BackupOptions {
  /** What an earlier backup of this store ended with (`backupSince`): only what has changed since. Default: everything. */
  readonly since?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * The bytes of a backup of `snapshot`, which stays open. Throws `RecordDamaged` when a record
 * cannot be read, or all together are not what was written (a backup of that would be no backup), `BackupAhead` when the store has not seen all that the earlier
 * backup has, and the signal's reason.
 */
export async function* backupOf(
  snapshot: Snapshot,
  since: BackupSince | null,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const writer = new BackupWriter();
  for (const piece of piecesOf(snapshot, since, sha256)) {
    signal?.throwIfAborted();
    if (piece !== null) yield writer.bytesOf(piece);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** The pieces of a backup of `store`, which nobody changes meanwhile; null: a step in which there was nothing to write. */
export function* piecesOf(
  store: OrderedStore,
  since: BackupSince | null,
  hash: (bytes: Uint8Array) => Uint8Array,
): Generator<BackupPiece | null> {
  const engine = new Engine(store);
  yield headerOf(store, engine, since);
  const tally = { records: 0, dots: 0, sum: new Fingerprint(hash) };
  if (since === null) {
    yield* allRecords(engine, tally);
  } else {
    yield* changedRecords(engine, engine.clock.minus(since.clock), tally);
    if (!engine.causalContext.isEmpty) yield* recordsWithCausalContext(engine, tally);
    yield* alive(engine, since.clock, tally);
  }
  const { records, dots, sum } = tally;
  // It was summed up as the store was written; an incremental backup reads too little to do that again.
  const kept = store.get(FINGERPRINT_KEY) ?? new Uint8Array(16);
  if (store.get(OWED_KEY) !== undefined || (since === null && !sum.equals(kept))) throw changedUnseen();
  yield { type: 'end', end: { records, dots, fingerprint: hex(kept) } };
}

const FINGERPRINT_KEY = 'k\0\0';
/** There while the records are known not to be what was written (repair/record-repair.ts). */
const OWED_KEY = 'k\0\0o';

/** ⚑ backup-true: no backup passes on as good what the disk has made of a value. */
function changedUnseen(): HearsayError {
  const text =
    'the disk has changed a value into another, or lost a record, and no single copy can tell which: "hearsay verify --repair" has members ' +
    'send it again, with one connected; "hearsay export" takes all that can be read, as it is';
  return new HearsayError('RecordDamaged', text);
}

function headerOf(store: OrderedStore, engine: Engine, since: BackupSince | null): BackupPiece {
  const saved = savedIdentity(store);
  if (saved === null) throw new HearsayError('StorageMissing', 'the store is empty: nobody has used it yet');
  if (since !== null && (since.node !== saved.node || !engine.clock.contains(since.clock))) {
    const text =
      since.node === saved.node
        ? 'this store has not seen all that the earlier backup has: it went back in time. Make a full backup'
        : 'the earlier backup is one of another node: name one of this node, or make a full backup';
    throw new HearsayError('BackupAhead', text, { node: saved.node, backup: since.node });
  }
  const holding = HOLDING_KEYS.map((key) => Buffer.from(store.get(key) ?? []).toString('base64url'));
  const hasMoved = holding.some((value) => value !== '');
  if (since !== null && hasMoved) {
    // The earlier backup's clock says nothing of keys that were not held then.
    const text = 'this leaf holds other keys than it was made with: make a full backup';
    throw new HearsayError('BackupAhead', text, { node: saved.node, backup: since.node });
  }
  const [entry] = engine.read(pathOfNode(saved.node)).entries;
  const removals = new RemovalNotes(engine);
  return {
    type: 'header',
    header: {
      id: hex(randomBytes(16)),
      ...saved,
      name: (entry && readRecord(saved.node, entry.body)?.entry.name) ?? '',
      createdMs: Date.now(),
      clock: engine.clock,
      floors: engine.watermarks,
      since: since?.id ?? null,
      ...(hasMoved && { holding }),
      ...(removals.size > 0 && {
        removals: removals.all.map((note) => Buffer.from(encodeNote(note)).toString('base64url')),
      }),
    },
  };
}

interface Tally {
  records: number;
  /** Held by the store. */
  dots: number;
  /** Of the records that were written. */
  readonly sum: Fingerprint;
}

function* allRecords(engine: Engine, tally: Tally): Generator<BackupPiece | null> {
  const piece = new RecordsPiece(engine, tally);
  for (const [path, row] of engine.rows('', PATHS_END)) {
    tally.dots += row.entries.length;
    if (piece.add(path, row)) yield piece.take();
  }
  yield piece.take();
}

/** A record with several events that are new comes once for each step that meets it. */
function* changedRecords(engine: Engine, ahead: Clock, tally: Tally): Generator<BackupPiece | null> {
  while (!ahead.isEmpty) {
    const piece = new RecordsPiece(engine, tally);
    const held = engine.walk(ahead, PIECE_RECORDS);
    tally.dots += held.length;
    for (const [path, dot] of new Map(held.map((each) => [each.path, each])))
      if (piece.add(path, engine.rowOf(dot))) yield piece.take();
    yield piece.take();
  }
}

function* recordsWithCausalContext(engine: Engine, tally: Tally): Generator<BackupPiece | null> {
  const piece = new RecordsPiece(engine, tally);
  let count = 0;
  for (const [path, row] of engine.rows('', PATHS_END)) {
    if (engine.ownCausalContextOf(row) !== null && piece.add(path, row)) yield piece.take();
    else if (++count % STEP_DOTS === 0) yield null;
  }
  yield piece.take();
}

/** Gathers records until they are enough for a piece. */
class RecordsPiece {
  readonly #engine: Engine;
  readonly #tally: Tally;
  #records: SentRecord[] = [];
  #bytes = 0;

  constructor(engine: Engine, tally: Tally) {
    this.#engine = engine;
    this.#tally = tally;
  }

  /** True when it is full. */
  add(path: Path, row: Row): boolean {
    this.#records.push({ path, entries: row.entries, causalContext: this.#engine.ownCausalContextOf(row) });
    this.#tally.records++;
    this.#tally.sum.addRow(path, row);
    this.#bytes += row.entries.reduce((sum, { body }) => sum + body.length + 32, path.length);
    return this.#records.length >= PIECE_RECORDS || this.#bytes >= PIECE_BYTES;
  }

  take(): BackupPiece | null {
    const records = this.#records;
    this.#records = [];
    this.#bytes = 0;
    return records.length === 0 ? null : { type: 'records', records };
  }
}

/** Over the whole dot index, in its order: what of `clock` is held, in pieces with the range that each is about. */
function* alive(engine: Engine, clock: Clock, tally: Tally): Generator<BackupPiece | null> {
  let from = '';
  let held = new Clock();
  let runs = 0;
  let last: { actor: Actor; n: number } | undefined;
  for (;;) {
    const page = engine.indexed(STEP_DOTS, last);
    for (const { actor, n } of page) {
      if (!clock.has(actor, n)) continue;
      tally.dots++;
      if (!held.has(actor, n - 1)) runs++;
      held.add(actor, n);
    }
    last = page.at(-1);
    const isLast = page.length < STEP_DOTS;
    const to = isLast || last === undefined ? null : keyOfDot(last.actor, last.n + 1);
    if (!isLast && runs < PIECE_RUNS) {
      yield null;
      continue;
    }
    yield { type: 'alive', alive: { from, to, held } };
    if (to === null) return;
    from = to;
    held = new Clock();
    runs = 0;
  }
}

/** The part of `clock` that a piece of *alive* speaks of. */
export function scopeOf({ from, to }: Alive, clock: Clock): Clock {
  const scope = new Clock();
  const begin = from === '' ? null : dotOfKey(from);
  const end = to === null ? null : dotOfKey(to);
  clock.forEach((actor, first, last) => {
    if ((begin !== null && actor < begin.actor) || (end !== null && actor > end.actor)) return;
    const low = actor === begin?.actor ? Math.max(first, begin.n) : first;
    const high = actor === end?.actor ? Math.min(last, end.n - 1) : last;
    if (low <= high) scope.add(actor, low, high);
  });
  return scope;
}
