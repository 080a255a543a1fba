/**
 * Records which events each purge has seen (src/api/store/features/trash-purge.ts). A purge may wait for days, and any member may
 * continue it. Without this, it would erase the work that has arrived meanwhile, and no device could hand that back.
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
 * A clock takes about 12 bytes per actor, until the last of its flags is gone.
 */
import { concat, Reader } from '../../../../crdts/bytes.ts';
import { Clock } from '../../../../crdts/clock.ts';
import { unlessMalformed } from '../../../../crdts/corruption.ts';
import { type Dot, formatDot } from '../../../../crdts/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../crdts/path.ts';
import { type Entry, ofKind } from '../../../../crdts/record.ts';
import { dotOfKey, keyOfDot, keyOfNumber } from '../../../../crdts/records.ts';
import { addValue, decodeValue, encodeValue, removeRecord, setRegister } from '../../../../crdts/types/register.ts';
import type { PathRange } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { encodeClock } from '../../sync/wire-clock.ts';
import type { Writing } from '../writing.ts';

const FLAGS: Path = `${SYSTEM}vpf`;
const CLOCKS: Path = `${SYSTEM}vpk`;
export const PURGE_CLOCKS: PathRange = { start: FLAGS, end: endOfPrefix(CLOCKS) };

/** A value has at most 1 MiB, and its encoding may double these bytes. */
const PIECE_BYTES = 256 * 1024;

/** What a purge has seen, and the names under which that is stored. */
export interface Seen {
  readonly events: Clock;
  readonly names: readonly string[];
}

export class PurgeClocks {
  readonly #engine: Engine;
  readonly #writing: Writing;
  /** The flags that the current write or message has added. */
  #added: Dot[] = [];
  /** Set during `within`. */
  #inherited: Seen | undefined;

  constructor(engine: Engine, writing: Writing) {
    this.#engine = engine;
    this.#writing = writing;
  }

  /** Call during each change that adds live dots to a `~purged`. */
  added(flags: readonly Dot[]): void {
    this.#added.push(...flags);
  }

  /** Call after each local write. */
  written(): void {
    if (this.#added.length > 0) this.assign(this.#added.splice(0), this.#inherited ?? this.store(this.#engine.clock));
  }

  /** Call after records from a link are joined. */
  joined(link: Link): void {
    if (this.#added.length === 0) return;
    const flags = this.#added.splice(0);
    if (link.info?.role === 'member') return;
    // The leaf has seen the rest of its upload too.
    const events = this.#engine.clock.clone();
    if (!link.peer.ahead.isLarge) events.addAll(link.peer.ahead);
    this.assign(flags, this.store(events));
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
    const bytes = encodeClock(events);
    const name = this.#nextName();
    const edits: Edit[] = [];
    for (let at = 0; at < bytes.length; at += PIECE_BYTES)
      edits.push(setRegister(`${CLOCKS}${name} ${keyOfNumber(at)}`, bytes.subarray(at, at + PIECE_BYTES), 0));
    this.#writing.applyWhole(edits);
    return { events, names: [name] };
  }

  assign(flags: readonly Dot[], { names }: Seen): void {
    const paths = flags.map(({ actor, n }) => FLAGS + keyOfDot(actor, n));
    // The flag is stored already, so a corrupt record must not throw.
    const sound = paths.filter((path) => this.#engine.storedRecord(path) !== null);
    this.#writing.applyWhole(sound.map((path) => addValue(path, encodeValue([...names]), 0)));
  }

  /**
   * Returns what the purge with these flags has seen. It is undefined if a member of an earlier release has accepted them.
   * A clock that is missing counts as empty. Throws `RecordDamaged`.
   */
  seenBy(flags: readonly Dot[]): Seen | undefined {
    const entries = flags.flatMap(({ actor, n }) => this.#engine.read(FLAGS + keyOfDot(actor, n)).entries);
    const names = [...new Set(namesIn(entries))];
    if (names.length === 0) return undefined;
    return { events: names.map((name) => this.#clockNamed(name)).reduce((a, b) => a.intersect(b)), names };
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

  #clockNamed(name: string): Clock {
    const pieces = this.#recordsUnder(`${CLOCKS}${name} `).map(([, [entry]]) => decodeValue(entry!.body));
    const bytes = concat(pieces.filter((piece) => piece instanceof Uint8Array));
    return unlessMalformed(() => Clock.read(new Reader(bytes))) ?? new Clock();
  }

  /** Returns the records that have live dots, with those dots. */
  #recordsUnder(prefix: Path): [Path, Entry[]][] {
    return [...this.#engine.records(prefix, endOfPrefix(prefix))]
      .map(([path, { entries }]): [Path, Entry[]] => [path, ofKind(entries, 'live')])
      .filter(([, entries]) => entries.length > 0);
  }
}

const namesIn = (entries: readonly Entry[]): string[] =>
  ofKind(entries, 'live')
    .flatMap(({ body }): unknown => decodeValue(body))
    .filter((name) => typeof name === 'string');
