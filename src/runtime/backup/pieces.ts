/**
 * Reads the pieces of a backup (format.ts) from one key space, in steps of about 2 ms.
 *
 * A *full* backup has every record. An *incremental* backup has the records with an event that the previous backup's
 * clock lacks. It also has a list called `alive`: the dots of that clock that the store still holds. A restore removes
 * the clock's other dots, and so applies the deletes made since.
 *
 * The cost of an incremental backup is proportional to the changes, with two exceptions. Building `alive` scans the
 * whole dot index. And the backup must include every record that has its own causal context, because restoring it
 * without that context could bring back removed values. Such records have no index, so if there are any, all records
 * are scanned.
 */
import { hex } from '../../core/protocol/terms.ts';
import { randomBytes } from 'node:crypto';
import { packBases } from '../../core/replica/members/base-maker.ts';
import { ClockBases } from '../../core/sync/clocks/clock-bases.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { Engine, PATHS_END } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { StoredRecord, SentRecord } from '../../../crdts/records/record.ts';
import { dotOfKey, isWide, keyOfDot } from '../../../crdts/records/records.ts';
import { listedIn } from '../leaves/space-list.ts';
import { packView } from './agreement-view.ts';
import {
  type Alive,
  type BackupClocks,
  type BackupPiece,
  type BackupSince,
  type HeaderSpaces,
  HOLDING_KEYS,
  isSameScope,
} from './format.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { Fingerprint, versionOf } from '../../core/repair/fingerprint.ts';
import { savedIdentity } from '../../core/cluster/identity.ts';
import { pathOfNode, readRecord } from '../../core/cluster/node-record.ts';
import { encodeRemoval, PendingRemovals } from '../../core/replica/data/pending-removals.ts';
import { DEFICIT_KEY, FINGERPRINT_KEY } from '../../../crdts/engine/key-layout.ts';

/** Limits for one piece of records, which is read in one step of about 2 ms. */
const PIECE_RECORDS = 500;
const PIECE_BYTES = 128 * 1024;
/** Dots read from the index per step, and ranges of dots per `alive` piece (at most 100 kB). */
const STEP_DOTS = 2_000;
const PIECE_RANGES = 20_000;

/**
 * Yields the pieces of the default space of `store`, which must not change meanwhile. Yields null for a step that produced no
 * piece.
 */
export function* piecesOf(
  store: OrderedStore,
  since: BackupSince | null,
  hash: (bytes: Uint8Array) => Uint8Array,
  spaces?: HeaderSpaces,
): Generator<BackupPiece | null> {
  const engine = new Engine(store);
  yield headerOf(store, engine, since, spaces);
  yield* contentsOf(engine, since, hash);
}

/** Yields the records of a key space, and their end. */
export function* contentsOf(
  engine: Engine,
  since: BackupSince | null,
  hash: (bytes: Uint8Array) => Uint8Array,
): Generator<BackupPiece | null> {
  const { store } = engine;
  // Use the running fingerprint. An incremental backup does not read enough to recompute it.
  const running = Fingerprint.from(hash, store.get(FINGERPRINT_KEY));
  const tally = { records: 0, dots: 0, sum: running.zero() };
  if (since === null) {
    yield* allRecords(engine, tally);
  } else {
    yield* changedRecords(engine, engine.clock.minus(since.clock), tally);
    if (!engine.causalContext.isEmpty) yield* recordsWithCausalContext(engine, tally);
    yield* alive(engine, since.clock, tally);
  }
  const { records, dots, sum } = tally;
  const kept = running.bytes();
  if (store.get(DEFICIT_KEY) !== undefined || (since === null && !sum.equals(kept))) throw changedUnseen();
  yield { type: 'end', end: { records, dots, fingerprint: hex(kept) } };
}

/** ⚑ backup-true: a backup never presents a corrupt value as valid. */
function changedUnseen(): HearsayError {
  const text =
    'The records do not match the fingerprint: a value is corrupt or a record is lost, and one replica cannot tell which. With a member connected, ' +
    'run "hearsay verify --repair" to fetch it again. "hearsay export" saves all readable data as it is.';
  return new HearsayError('RecordDamaged', text);
}

function headerOf(store: OrderedStore, engine: Engine, since: BackupSince | null, spaces?: HeaderSpaces): BackupPiece {
  const saved = savedIdentity(store);
  if (saved === null) throw new HearsayError('StorageMissing', 'The store is empty because it has never been used.');
  if (since !== null && !isSameScope(since.spaces, spaces)) {
    const text = 'The earlier backup covers other spaces than this one, or the whole cluster. Make a full backup.';
    throw new HearsayError('BackupAhead', text, { node: saved.node, backup: since.node });
  }
  if (since !== null && (since.node !== saved.node || !engine.clock.contains(since.clock))) {
    const text =
      since.node === saved.node
        ? 'This store lacks events that the earlier backup has, so it was rolled back. Make a full backup.'
        : 'The earlier backup is from a different node. Use a backup of this node, or make a full backup.';
    throw new HearsayError('BackupAhead', text, { node: saved.node, backup: since.node });
  }
  const holding = HOLDING_KEYS.map((key) => Buffer.from(store.get(key) ?? []).toString('base64url'));
  const hasMoved = holding.some((value) => value !== '');
  if (since !== null && hasMoved) {
    // The earlier backup's clock does not cover keys that the leaf did not hold then.
    const text = 'The interests of this leaf have changed since it was created. Make a full backup.';
    throw new HearsayError('BackupAhead', text, { node: saved.node, backup: since.node });
  }
  const [entry] = engine.read(pathOfNode(saved.node)).entries;
  const { clock, floors, fingerprintVersion, bases, removals } = clocksOf(engine);
  const agreement = packView(store);
  const spacesLeftOut = saved.role === 'leaf' ? [...listedIn(store)].length : 0;
  return {
    type: 'header',
    header: {
      id: hex(randomBytes(16)),
      ...saved,
      name: (entry && readRecord(saved.node, entry.body)?.entry.name) ?? '',
      createdMs: Date.now(),
      clock,
      floors,
      fingerprintVersion,
      since: since?.id ?? null,
      ...(bases !== undefined && { bases }),
      ...(hasMoved && { holding }),
      ...(agreement !== '' && { agreement }),
      ...(removals && { removals }),
      ...(spaces && { spaces }),
      ...(spacesLeftOut > 0 && { spacesLeftOut }),
    },
  };
}

export function clocksOf(engine: Engine): BackupClocks {
  const removals = new PendingRemovals(engine).all.map((removal) =>
    Buffer.from(encodeRemoval(removal)).toString('base64url'),
  );
  const bases = packBases(new ClockBases(engine).recent(() => true));
  return {
    clock: engine.clock,
    floors: engine.watermarks,
    fingerprintVersion: versionOf(engine.store.get(FINGERPRINT_KEY)),
    ...(bases && { bases: Buffer.from(bases).toString('base64url') }),
    ...(removals.length > 0 && { removals }),
  };
}

interface Tally {
  records: number;
  /** The number of dots in the store. */
  dots: number;
  /** The fingerprint of the records in the backup. */
  readonly sum: Fingerprint;
}

function* allRecords(engine: Engine, tally: Tally): Generator<BackupPiece | null> {
  const piece = new RecordsPiece(engine, tally);
  for (const [path, row] of engine.records('', PATHS_END)) {
    tally.dots += row.entries.length;
    if (piece.add(path, row)) yield piece.take();
  }
  yield piece.take();
}

/**
 * A record with several new events is written once for each step that finds one of them. A *wide* record, which has
 * many dots (`isWide`), is written only once, because repeating it would cost too much.
 */
function* changedRecords(engine: Engine, ahead: Clock, tally: Tally): Generator<BackupPiece | null> {
  const wide = new Set<Path>();
  while (!ahead.isEmpty) {
    const piece = new RecordsPiece(engine, tally);
    const held = engine.walk(ahead, PIECE_RECORDS);
    tally.dots += held.length;
    for (const [path, dot] of new Map(held.map((each) => [each.path, each]))) {
      if (wide.has(path)) continue;
      const row = engine.recordOf(dot);
      if (isWide(row)) wide.add(path);
      if (piece.add(path, row)) yield piece.take();
    }
    yield piece.take();
  }
}

function* recordsWithCausalContext(engine: Engine, tally: Tally): Generator<BackupPiece | null> {
  const piece = new RecordsPiece(engine, tally);
  let count = 0;
  for (const [path, row] of engine.records('', PATHS_END)) {
    if (engine.ownCausalContextOf(row) !== null && piece.add(path, row)) yield piece.take();
    else if (++count % STEP_DOTS === 0) yield null;
  }
  yield piece.take();
}

/** Collects records until they fill a piece. */
class RecordsPiece {
  readonly #engine: Engine;
  readonly #tally: Tally;
  #records: SentRecord[] = [];
  #bytes = 0;

  constructor(engine: Engine, tally: Tally) {
    this.#engine = engine;
    this.#tally = tally;
  }

  /** Returns true if the piece is full. */
  add(path: Path, row: StoredRecord): boolean {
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

/**
 * Scans the dot index in order and yields the dots of `clock` that the store holds. Each piece names the range that it
 * covers.
 */
function* alive(engine: Engine, clock: Clock, tally: Tally): Generator<BackupPiece | null> {
  let from = '';
  let held = new Clock();
  let ranges = 0;
  let last: { actor: Actor; n: number } | undefined;
  for (;;) {
    const page = engine.indexed(STEP_DOTS, last);
    for (const { actor, n } of page) {
      if (!clock.has(actor, n)) continue;
      tally.dots++;
      if (!held.has(actor, n - 1)) ranges++;
      held.add(actor, n);
    }
    last = page.at(-1);
    const isLast = page.length < STEP_DOTS;
    const to = isLast || last === undefined ? null : keyOfDot(last.actor, last.n + 1);
    if (!isLast && ranges < PIECE_RANGES) {
      yield null;
      continue;
    }
    yield { type: 'alive', alive: { from, to, held } };
    if (to === null) return;
    from = to;
    held = new Clock();
    ranges = 0;
  }
}

/** Returns the part of `clock` in the range of an `alive` piece. */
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
