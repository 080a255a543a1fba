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
 * A note names no value that is more than `AHEAD_MAX_MS` newer than itself, so a modified client cannot remove later writes.
 * Notes do not expire, because a device may be away for any time. Each leaves out what earlier notes say.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { AHEAD_MAX_MS, wallMsOf } from '../../../../crdts/causality/timestamp.ts';
import { encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { ofKind, type SentRecord } from '../../../../crdts/records/record.ts';
import { addValue, encodeValue } from '../../../../crdts/types/register.ts';
import { holdsAll } from '../../cluster/prefixes.ts';
import { itemsOf, RECOVERY } from '../../cluster/recovery-window.ts';
import { decodeSeen, encodeSeen, SEEN_ITEMS_MAX, type SeenUnder } from '../../sync/clocks/seen-lists.ts';

/**
 * Followed by a hash of the owner: a user, a token without a user, or a node without a token. Each return (returns.ts)
 * adds a value: `[time, items]`. Paths and values are stored and replicated, so their format must not change.
 */
const NOTES: Path = `${RECOVERY}d`;
/** Every member keeps the notes in memory, at about eight times their stored size. */
const OWNER_BYTES_MAX = 2 ** 20;
const BYTES_MAX = 16 * 2 ** 20;
/** What a value counts at least, which limits their number. */
const VALUE_BYTES_MIN = 512;

export interface DeadUnder extends SeenUnder {
  readonly atMs: number;
}

export class DeadDots {
  readonly #engine: Engine;
  /** The notes that have changed since they were read. Null until the first reading. */
  #changed: Set<Path> | null = null;
  /** The values that were read, by their dots. */
  readonly #known = new Set<string>();
  readonly #items: DeadUnder[] = [];
  readonly #byPrefix = new Map<Path, DeadUnder[]>();
  readonly #prefixLengths = new Set<number>();
  /** The dots of all items. */
  readonly #dots = new Clock();
  /** The dots of the items that have not been compared with the held values yet. */
  #unchecked = new Clock();
  readonly #bytesByPath = new Map<Path, number>();
  #bytes = 0;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Call for every change to a system record. Returns whether it is a note. */
  changed(path: Path): boolean {
    if (!path.startsWith(NOTES)) return false;
    this.#changed?.add(path);
    return true;
  }

  /** Reads the new values. None is ever removed. */
  #refresh(): void {
    if (this.#changed?.size === 0) return;
    const paths = this.#changed ?? Array.from(this.#engine.storedRows(NOTES, endOfPrefix(NOTES)), ([path]) => path);
    this.#changed = new Set();
    for (const path of paths)
      for (const { actor, n, body } of ofKind(this.#engine.read(path).entries, 'live')) {
        if (this.#known.has(actor + n)) continue;
        this.#known.add(actor + n);
        this.#bytes += costOf(body);
        this.#bytesByPath.set(path, (this.#bytesByPath.get(path) ?? 0) + costOf(body));
        for (const item of itemsIn(body)) this.#add(item);
      }
  }

  #add(item: DeadUnder): void {
    this.#items.push(item);
    this.#dots.addAll(item.dots);
    this.#unchecked.addAll(item.dots);
    for (const prefix of item.prefixes) {
      addToGroup(this.#byPrefix, prefix, item);
      this.#prefixLengths.add(prefix.length);
    }
  }

  /** Returns the items with a prefix of this path. */
  #over(path: Path): DeadUnder[] {
    const lengths = [...this.#prefixLengths].filter((length) => length <= path.length);
    return lengths.flatMap((length) => this.#byPrefix.get(path.slice(0, length)) ?? []);
  }

  /** Returns what the notes say about these dots. */
  among(dots: Clock): DeadUnder[] {
    this.#refresh();
    if (!this.#dots.overlaps(dots)) return [];
    const items = this.#items.map((item) => ({ ...item, dots: item.dots.intersect(dots) }));
    return items.filter((item) => !item.dots.isEmpty);
  }

  /**
   * Returns the note of these dead events, or null if it has nothing new. Their prefixes must be limited to what the device may
   * write. Returns 'full' if the owner's notes, or all notes, have reached their limit.
   */
  noteOf(owner: string, dead: readonly SeenUnder[], nowMs: number): Edit | 'full' | null {
    this.#refresh();
    const items = dead.flatMap(({ prefixes, dots: all }) => {
      if (prefixes[0] === undefined) return [];
      const dots = all.clone();
      for (const known of this.#over(prefixes[0])) if (holdsAll(known.prefixes, prefixes)) dots.removeAll(known.dots);
      return dots.isEmpty ? [] : { prefixes, dots };
    });
    if (items.length === 0) return null;
    const path = NOTES + crc32(encodeUtf8(owner)).toString(16);
    const body = encodeValue([Math.floor(nowMs), encodeSeen(items.slice(-SEEN_ITEMS_MAX))]);
    const room = Math.min(OWNER_BYTES_MAX - (this.#bytesByPath.get(path) ?? 0), BYTES_MAX - this.#bytes);
    return costOf(body) > room ? 'full' : addValue(path, body, 0);
  }

  /** ⚑ dead-noted: call after these records were joined, or a note was written. Returns whether it has removed a value. */
  remove(joined: readonly SentRecord[]): boolean {
    this.#refresh();
    if (this.#dots.isEmpty) return false;
    const engine = this.#engine;
    const suspects = this.#unchecked.intersect(engine.clock);
    this.#unchecked = new Clock();
    for (const { entries } of joined)
      for (const { kind, actor, n } of entries) if (kind === 'live' && this.#dots.has(actor, n)) suspects.add(actor, n);
    const dead = new Clock();
    for (const { actor, n, path } of engine.walk(suspects, Infinity)) {
      const noting = path[0] === SYSTEM ? [] : this.#over(path).filter((item) => item.dots.has(actor, n));
      const entry = noting.length > 0 ? engine.storedEntry(path, { actor, n }) : null;
      if (entry?.kind === 'live' && noting.some(({ atMs }) => wallMsOf(entry.time) <= atMs + AHEAD_MAX_MS))
        dead.add(actor, n);
    }
    engine.removeDead(dead, new Clock());
    return !dead.isEmpty;
  }
}

const costOf = (body: Uint8Array): number => Math.max(body.length, VALUE_BYTES_MIN);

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
