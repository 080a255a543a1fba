/**
 * Keeps a device that was behind from reviving what another device knew to be replaced or deleted.
 *
 *     1. After the backup, the server inserts a row. Ann and Bob get it, and Bob goes offline.
 *     2. The server deletes the row. Ann gets the delete, and drops its tombstone.
 *     3. After the restore, Ann returns first. She has nothing to send about the row.
 *     4. Bob returns the row.
 *
 * The member cannot add Ann's clock to its own in step 3. That clock is valid only for her prefixes, and other devices may hold
 * the rest. So the member writes a *note*, a system record: "under these prefixes, these events are dead". They are the events
 * that Ann had seen, and that the member still lacks after she has returned all that she holds there.
 *
 * ⚑ dead-noted: every member removes a value that a note names, in the commit in which the later of the two arrives.
 *
 * A note names only values that are older than itself. A modified client can therefore not remove future writes with it.
 * Notes do not expire, because a device may be away for any time. Each leaves out what earlier notes say.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { AHEAD_MAX_MS, wallMsOf } from '../../../../crdts/causality/timestamp.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { ofKind, type SentRecord } from '../../../../crdts/records/record.ts';
import { addValue, encodeValue } from '../../../../crdts/types/register.ts';
import { holdsAll } from '../../cluster/prefixes.ts';
import { itemsOf, RECOVERY } from '../../cluster/recovery-window.ts';
import { decodeSeen, encodeSeen, type SeenUnder } from '../../sync/seen-lists.ts';

/** Followed by the device's node id. Each return adds a value. */
const NOTES: Path = `${RECOVERY}d`;
/** Values per device. An honest one adds one for each restore. */
const VALUES_MAX = 16;

export interface DeadUnder extends SeenUnder {
  readonly atMs: number;
}

interface Notes {
  readonly items: readonly DeadUnder[];
  /** The dots of all items. */
  readonly dots: Clock;
}

export class DeadDots {
  readonly #engine: Engine;
  /** Undefined if a note has changed. */
  #cached: Notes | undefined;
  /** Whether the held values have been compared with the current notes. */
  #isChecked = false;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Call for every change to a system record. Returns whether it is a note. */
  changed(path: Path): boolean {
    if (!path.startsWith(NOTES)) return false;
    this.#cached = undefined;
    this.#isChecked = false;
    return true;
  }

  get #notes(): Notes {
    if (this.#cached !== undefined) return this.#cached;
    const items: DeadUnder[] = [];
    for (const [, row] of this.#engine.storedRows(NOTES, endOfPrefix(NOTES)))
      for (const { body } of ofKind(row?.entries ?? [], 'live')) items.push(...itemsIn(body));
    const dots = new Clock();
    for (const item of items) dots.addAll(item.dots);
    return (this.#cached = { items, dots });
  }

  /** Returns what the notes say about these dots. */
  among(dots: Clock): DeadUnder[] {
    if (!this.#notes.dots.overlaps(dots)) return [];
    const items = this.#notes.items.map((item) => ({ ...item, dots: item.dots.intersect(dots) }));
    return items.filter((item) => !item.dots.isEmpty);
  }

  /** Returns the note for a completed return, or null if it has nothing new. `seen` is limited to what the device may write. */
  noteOf(node: string, seen: readonly SeenUnder[], nowMs: number): Edit | null {
    const items = seen.flatMap(({ prefixes, dots: all }) => {
      const dots = all.minus(this.#engine.clock);
      for (const known of this.#notes.items) if (holdsAll(known.prefixes, prefixes)) dots.removeAll(known.dots);
      return dots.isEmpty || prefixes.length === 0 ? [] : { prefixes, dots };
    });
    if (items.length === 0 || this.#engine.read(NOTES + node).entries.length >= VALUES_MAX) return null;
    return addValue(NOTES + node, encodeValue([Math.floor(nowMs), encodeSeen(items)]), 0);
  }

  /** ⚑ dead-noted: call after these records were joined. Returns whether it has removed a value. */
  remove(joined: readonly SentRecord[]): boolean {
    const engine = this.#engine;
    const { items, dots } = this.#notes;
    if (dots.isEmpty) return false;
    const suspects = this.#isChecked ? new Clock() : dots.intersect(engine.clock);
    this.#isChecked = true;
    for (const { entries } of joined)
      for (const { kind, actor, n } of entries) if (kind === 'live' && dots.has(actor, n)) suspects.add(actor, n);
    const dead = new Clock();
    for (const { actor, n, path } of engine.walk(suspects, Infinity)) {
      const noting = items.filter((item) => item.dots.has(actor, n) && isUnder(item.prefixes, path));
      const entry = noting.length > 0 && path[0] !== SYSTEM ? engine.storedEntry(path, { actor, n }) : null;
      if (entry?.kind === 'live' && noting.some(({ atMs }) => wallMsOf(entry.time) <= atMs + AHEAD_MAX_MS))
        dead.add(actor, n);
    }
    engine.removeDead(dead, new Clock());
    return !dead.isEmpty;
  }
}

const isUnder = (prefixes: readonly Path[], path: Path): boolean => prefixes.some((prefix) => path.startsWith(prefix));

function itemsIn(body: Uint8Array): DeadUnder[] {
  const [atMs, seen] = itemsOf(body);
  if (typeof atMs !== 'number' || !(seen instanceof Uint8Array)) return [];
  try {
    return decodeSeen(seen).map((item) => ({ ...item, atMs }));
  } catch (error) {
    if (hasCode(error, ['Malformed'])) return [];
    throw error;
  }
}
