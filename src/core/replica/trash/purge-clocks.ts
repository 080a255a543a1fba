/**
 * Records which events each purge has seen (src/api/store/features/trash-purge.ts). A purge may wait for days, and any member may
 * continue it. Without this, it would erase the work that has arrived meanwhile, and no device could list that as unsaved.
 *
 * The member at which a flag `~purged` enters the cluster stores its clock in the same batch. These are system records, so all
 * holders have them and no leaf does.
 *
 *     vpf <dot of a flag>        the names of the clocks that apply to the flag
 *     vpk <name> <piece>         a clock. The flags of one batch share it, and so do the flags of their children
 *
 * A member that gets a flag from another member stores nothing, because later work may have overtaken the flag. A leaf may deliver
 * one flag to several members. The purge has then seen only what all their clocks contain.
 *
 * A leaf may repeat a purge that is over, and work may have arrived in between. So a leaf's flag gets the member's clock only if that
 * leaf has just removed the row's `id` here. Otherwise it gets the leaf's own events, and those that only the leaf has. The leaf's
 * whole clock would not do, because it may download the late work before it uploads the flag. Such a *repeat's clock* is ignored
 * while the row has any other, or it would cut short a purge that is still waiting.
 *
 * A clock takes about 12 bytes per actor, until the last of its flags is gone. A leaf pays for that
 * (rewrite-budget.ts).
 */
import { concat, Reader } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { isCorruptionError, unlessMalformed } from '../../../../crdts/errors/corruption.ts';
import { type Dot, formatDot } from '../../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import { dotOfKey, keyOfDot, keyOfNumber } from '../../../../crdts/records/records.ts';
import { hasOutlivedDelete } from '../../../../crdts/rows/seed-marker.ts';
import { addValue, decodeValue, encodeValue, removeRecord, setRegister } from '../../../../crdts/types/register.ts';
import type { PathRange } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { encodeClock } from '../../sync/clocks/wire-clock.ts';
import type { Writing } from '../writing.ts';

/** An actor follows, which may begin with 0xff. So `endOfPrefix(FLAGS)` would miss some of these paths. */
const FLAGS: Path = `${SYSTEM}vpf`;
const CLOCKS: Path = `${SYSTEM}vpk`;
export const PURGE_CLOCKS: PathRange = { start: FLAGS, end: endOfPrefix(CLOCKS) };

/** A value has at most 1 MiB, and its encoding may double these bytes. */
const PIECE_BYTES = 256 * 1024;

/** Ends the name of a repeat's clock. Like the two prefixes, it is stored and must not change. */
const REPEAT = '~';

/** What a purge has seen, and the names under which that is stored. */
export interface Seen {
  readonly events: Clock;
  readonly names: readonly string[];
  /** True if a clock is missing or malformed. `events` is then empty. */
  readonly isLost?: boolean;
}

interface Flag extends Dot {
  /** The path of the row's map. */
  readonly map: Path;
}

export class PurgeClocks {
  readonly #engine: Engine;
  readonly #writing: Writing;
  /** The flags that the current write or message has added. */
  #added: Flag[] = [];
  /** The rows whose `id` it has removed. */
  #erased: Path[] = [];
  /** The last row that each leaf has erased. Its flag may be in the next message. */
  readonly #lastErased = new WeakMap<Link, Path>();
  /** Set during `within`. */
  #inherited: Seen | undefined;

  constructor(engine: Engine, writing: Writing) {
    this.#engine = engine;
    this.#writing = writing;
  }

  /** Call during each change that adds live dots to a `~purged`. */
  added(map: Path, flags: readonly Dot[]): void {
    for (const { actor, n } of flags) this.#added.push({ map, actor, n });
  }

  /** Call during each change that removes the last live dot of an `id`. */
  erased(map: Path): void {
    this.#erased.push(map);
  }

  /** Call after each local write. */
  written(): void {
    if (this.#erased.length > 0) this.#erased = [];
    if (this.#added.length > 0) this.assign(this.#added.splice(0), this.#inherited ?? this.store(this.#engine.clock));
  }

  /** Call after records from a link are joined. */
  joined(link: Link): void {
    if (this.#added.length + this.#erased.length === 0) return;
    const [flags, maps] = [this.#added.splice(0), this.#erased.splice(0)];
    if (link.info?.role === 'member') return;
    const erased = new Set([this.#lastErased.get(link), ...maps]);
    if (maps.length > 0) this.#lastErased.set(link, maps.at(-1)!);
    // A purge leaves the id of a seeded row (crdts/rows/seed-marker.ts) that it has not seen, and has erased the row
    // all the same.
    const records = { entries: (path: Path): readonly Entry[] => this.#engine.storedRecord(path)?.entries ?? [] };
    for (const { map } of flags) if (hasOutlivedDelete(records, map)) erased.add(map);
    const first = flags.filter(({ map }) => erased.has(map));
    const repeated = flags.filter(({ map }) => !erased.has(map));
    const { clock } = this.#engine;
    if (first.length > 0) this.#assignForLeaf(link, first, clock.clone());
    if (repeated.length > 0) this.#assignForLeaf(link, repeated, link.rights?.ownOf(clock) ?? new Clock(), REPEAT);
    // A flag ends the leaf's purge of its row, so a further one repeats it.
    if (first.some(({ map }) => map === this.#lastErased.get(link))) this.#lastErased.delete(link);
  }

  #assignForLeaf({ peer, rewrites }: Link, flags: readonly Dot[], events: Clock, suffix = ''): void {
    // The leaf has seen the rest of its upload too.
    if (!peer.ahead.isLarge) events.addAll(peer.ahead);
    // An empty clock would have no piece, and so count as missing.
    for (const { actor, n } of flags) events.add(actor, n);
    const bytes = encodeClock(events);
    rewrites?.chargeForPurge(bytes.length);
    this.assign(flags, { events, names: [this.#storeBytes(bytes, suffix)] });
  }

  /** Runs `write`. The flags that it sets belong to a purge that has seen `seen`. */
  within(seen: Seen, write: () => void): void {
    this.#inherited = seen;
    try {
      write();
    } finally {
      this.#inherited = undefined;
    }
  }

  /** Stores a clock. Unless a flag gets it, it is unused. */
  store(events: Clock): Seen {
    return { events, names: [this.#storeBytes(encodeClock(events))] };
  }

  /** Returns the clock's name. */
  #storeBytes(bytes: Uint8Array, suffix = ''): string {
    const name = this.#nextName() + suffix;
    const edits: Edit[] = [];
    for (let at = 0; at < bytes.length; at += PIECE_BYTES)
      edits.push(setRegister(`${CLOCKS}${name} ${keyOfNumber(at)}`, bytes.subarray(at, at + PIECE_BYTES), 0));
    this.#writing.applyWhole(edits);
    return name;
  }

  assign(flags: readonly Dot[], { names }: Seen): void {
    const paths = flags.map(({ actor, n }) => FLAGS + keyOfDot(actor, n));
    // The flag is stored already, so a corrupt record must not throw.
    const sound = paths.filter((path) => this.#engine.storedRecord(path) !== null);
    this.#writing.applyWhole(sound.map((path) => addValue(path, encodeValue([...names]), 0)));
  }

  /**
   * Returns what the purge with these flags has seen. It is undefined if a member of an earlier release has accepted them.
   * Throws `RecordDamaged`.
   */
  seenBy(flags: readonly Dot[]): Seen | undefined {
    const entries = flags.flatMap(({ actor, n }) => this.#engine.read(FLAGS + keyOfDot(actor, n)).entries);
    const all = [...new Set(namesIn(entries))];
    const first = all.filter((name) => !name.endsWith(REPEAT));
    const names = first.length > 0 ? first : all;
    if (names.length === 0) return undefined;
    const clocks = names.flatMap((name) => this.#clockNamed(name) ?? []);
    if (clocks.length < names.length) return { events: new Clock(), names, isLost: true };
    return { events: clocks.reduce((a, b) => a.intersect(b)), names };
  }

  /** True if any record is stored here, whether or not a flag needs it. */
  get hasRecords(): boolean {
    try {
      for (const prefix of [FLAGS, CLOCKS])
        for (const [, { entries }] of this.#engine.records(prefix, endOfKeys(prefix)))
          if (ofKind(entries, 'live').length > 0) return true;
      return false;
    } catch (error) {
      if (isCorruptionError(error)) return true;
      throw error;
    }
  }

  /** Returns the records that no flag here needs. A flag may yet arrive, so read from all holders before removing them. */
  unused(): Path[] {
    const paths: Path[] = [];
    const used = new Set<string>();
    for (const [path, entries] of this.#recordsUnder(FLAGS)) {
      const { actor, n } = dotOfKey(path.slice(FLAGS.length));
      if (this.#engine.pathOf(actor, n) === null) paths.push(path);
      else for (const name of namesIn(entries)) used.add(name);
    }
    for (const [path] of this.#recordsUnder(CLOCKS))
      if (!used.has(path.slice(CLOCKS.length, path.indexOf(' ')))) paths.push(path);
    return paths;
  }

  remove(paths: readonly Path[]): void {
    this.#writing.applyWhole(paths.map(removeRecord));
  }

  /** A clock is named after the dot of its first piece. */
  #nextName(): string {
    this.#writing.ensureActor();
    const { actor, clock } = this.#engine;
    return formatDot(actor!, clock.max(actor!) + 1);
  }

  /** Returns null if it is missing or malformed. */
  #clockNamed(name: string): Clock | null {
    const pieces = this.#recordsUnder(`${CLOCKS}${name} `).map(([, [entry]]) => valueOf(entry!));
    const bytes = concat(pieces.filter((piece) => piece instanceof Uint8Array));
    return unlessMalformed(() => Clock.read(new Reader(bytes)));
  }

  /** Returns the records that have live dots, with those dots. */
  #recordsUnder(prefix: Path): [Path, Entry[]][] {
    return [...this.#engine.records(prefix, endOfKeys(prefix))]
      .map(([path, { entries }]): [Path, Entry[]] => [path, ofKind(entries, 'live')])
      .filter(([, entries]) => entries.length > 0);
  }
}

const valueOf = ({ body }: Entry): unknown => unlessMalformed(() => decodeValue(body));

/**
 * A malformed value gives the name '', which no clock has. If it gave no name, the purge would count as having no
 * clock, and would erase all children of the row.
 */
const namesIn = (entries: readonly Entry[]): string[] =>
  ofKind(entries, 'live')
    .flatMap(valueOf)
    .map((name) => (typeof name === 'string' ? name : ''));
