/**
 * Joins the records of a peer's message into an engine (engine.ts).
 *
 * A message has only some of the peer's records, so the local clock gains only their dots. Whatever else the peer had
 * seen is stored with those records, as their causal context (record-contexts.ts). The fields of one row are written
 * together.
 */
import { Clock, type DotSet } from '../causality/clock.ts';
import type { Actor } from '../causality/dot.ts';
import type { Path } from '../encoding/path.ts';
import {
  type CausalContext,
  EMPTY_RECORD,
  join,
  pushed,
  type SentRecord,
  type StoredRecord,
} from '../records/record.ts';
import type { RecordChange, Records, RowChange } from '../records/records.ts';
import { receivedRowAt } from '../rows/received-rows.ts';
import type { RowMap } from '../rows/row-map.ts';
import { type RecordContexts, sumOf, union } from './record-contexts.ts';
import type { WideContext } from './wide-context.ts';

/** Minimum number of records that share a causal context. Fewer records store it inline, which saves a key. */
const SHARED_CAUSAL_CONTEXT_RECORDS_MIN = 4;

/** The public members of the engine that a receiver uses. */
interface ReceivingEngine extends Records {
  readonly wholeRows: RowMap | undefined;
  coverage(record: StoredRecord, path: Path): DotSet;
  leaveRow(map: Path, next: Path | undefined): void;
}

/** The operations that the engine hides from other callers. */
interface ReceiverParts {
  /** Reads the record at `path`, which is `map` followed by `suffix`. */
  readIn(map: Path, suffix: Path, path: Path): StoredRecord;
  writeRow(row: RowChange): void;
  write(path: Path, before: StoredRecord, after: StoredRecord): void;
  /** Adds the dots to the clock. */
  learn(actor: Actor, from: number, to: number): void;
}

export class Receiver {
  readonly #engine: ReceivingEngine;
  readonly #contexts: RecordContexts;
  readonly #parts: ReceiverParts;

  constructor(engine: ReceivingEngine, contexts: RecordContexts, parts: ReceiverParts) {
    this.#engine = engine;
    this.#contexts = contexts;
    this.#parts = parts;
  }

  /**
   * Joins records that a peer read at one instant. `advertised` is the peer's clock at that instant. `ahead` is a
   * subset of it that includes every dot the local clock lacks. ⚑ exact-push, residue: the local clock gains only the
   * dots received. All other newly covered dots go into the causal context of these records. If `wide` is
   * given, it takes the place of `ahead`.
   */
  receive(all: readonly SentRecord[], advertised: DotSet, ahead: Clock, wide: WideContext | null): void {
    if (all.length === 0) return;
    if (wide !== null) return this.#receiveWide(all, advertised, wide);
    const unsent = ahead.clone();
    // Exclude omitted dots too. If the sender is wrong to assume that the clock has one, this replica must not claim to
    // have seen it.
    for (const { entries } of all)
      for (const { kind, actor, n } of entries)
        if (!ahead.isLarge || (kind === 'omitted' && !this.#engine.clock.has(actor, n))) unsent.remove(actor, n);
    // A large context may keep dots that the clock has. It then stays a cheap copy of the previous one.
    const beyond = ahead.isLarge ? unsent : this.#contexts.lacking(unsent);
    for (const record of all) if (record.isPartial) this.#receivePartial(record, beyond);
    const records = all.filter(({ isPartial }) => !isPartial);
    const isMany = ahead.isLarge || records.length >= SHARED_CAUSAL_CONTEXT_RECORDS_MIN;
    // Maps an old shared context to its extension, so records keep sharing. Several members may send the same records
    // at once.
    const shared = new Map<CausalContext, CausalContext>();
    // A peer that is itself catching up sends hundreds of consecutive records with the same causal context.
    let last: { readonly causalContext: Clock; readonly more: Clock | null } | undefined;
    const beyondWith = (causalContext: Clock | null): Clock | null => {
      if (causalContext === null) return beyond;
      if (last?.causalContext.equals(causalContext) !== true)
        last = { causalContext, more: sumOf(beyond, this.#contexts.lacking(causalContext)) };
      return last.more;
    };
    const joined = ({ path, entries, causalContext }: SentRecord, before: StoredRecord): StoredRecord => {
      const after = join(
        before.entries,
        entries,
        this.#engine.clock,
        this.#engine.coverage(before, path),
        causalContext === null ? advertised : union(advertised, causalContext),
      );
      let kept: CausalContext | undefined;
      if (isMany && causalContext === null && !(before.causalContext instanceof Clock)) {
        kept = shared.get(before.causalContext);
        if (kept === undefined) {
          kept = this.#contexts.extended(before.causalContext, beyond);
          if (kept instanceof Clock) kept = this.#contexts.share(kept);
          shared.set(before.causalContext, kept);
        }
      } else kept = this.#contexts.extended(before.causalContext, beyondWith(causalContext));
      return after === before.entries && kept === before.causalContext
        ? before
        : { entries: after, causalContext: kept };
    };
    let row = '';
    for (let at = 0; at < records.length; ) {
      const { entries } = records[at]!;
      const { map, suffixes } = receivedRowAt(records, at);
      const isNew = suffixes.length > 1 && this.#engine.wholeRows?.isNew(map) === true;
      let changes: RecordChange[] = [];
      for (const suffix of suffixes) {
        const record = records[at++]!;
        const before = isNew ? EMPTY_RECORD : this.#parts.readIn(map, suffix, record.path);
        const after = joined(record, before);
        if (after !== before) changes = pushed(changes, { path: record.path, suffix, before, after });
      }
      if (changes.length > 0) this.#parts.writeRow({ map, records: changes });
      for (const { kind, actor, n } of entries)
        if (kind !== 'omitted') this.#parts.learn(actor, n, n + suffixes.length - 1);
      if (suffixes[0] !== '') row = map;
      this.#engine.leaveRow(row, records[at]?.path);
    }
  }

  /**
   * ⚑ partial-record: only the record's own causal context removes dots. What else the sender had seen is stored as for
   * a whole record, so that it travels on with the addition. That hides no live dot, because the record has all that
   * the clock lacks.
   */
  #receivePartial({ path, entries, causalContext, causes }: SentRecord, beyond: Clock): void {
    const covered = causalContext ?? new Clock();
    const before = this.#engine.readOf(path, new Set(entries.map(({ actor }) => actor)));
    const after = join(before.entries, entries, this.#engine.clock, this.#engine.coverage(before, path), covered);
    const more = sumOf(beyond, sumOf(this.#contexts.lacking(covered), causes ? this.#contexts.lacking(causes) : null));
    const kept = this.#contexts.extended(before.causalContext, more);
    if (after !== before.entries || kept !== before.causalContext)
      this.#parts.write(path, before, { entries: after, causalContext: kept });
    for (const entry of entries) if (entry.kind === 'live') this.#parts.learn(entry.actor, entry.n, entry.n);
  }

  #receiveWide(records: readonly SentRecord[], advertised: DotSet, wide: WideContext): void {
    for (const record of records) {
      const { path, entries, isPartial } = record;
      const own = record.causalContext ?? new Clock();
      const before = isPartial
        ? this.#engine.readOf(path, new Set(entries.map(({ actor }) => actor)))
        : this.#engine.read(path);
      const covered = isPartial ? own : union(advertised, own);
      const after = join(before.entries, entries, this.#engine.clock, this.#engine.coverage(before, path), covered);
      const kept = this.#contexts.extendedWide(before.causalContext, record, wide);
      if (after !== before.entries || kept !== before.causalContext)
        this.#parts.write(path, before, { entries: after, causalContext: kept });
      for (const { kind, actor, n } of entries)
        if (isPartial ? kind === 'live' : kind !== 'omitted') this.#parts.learn(actor, n, n);
    }
  }
}
