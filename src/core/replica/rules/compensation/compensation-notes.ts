/**
 * The notes that members keep about their compensating writes. They are system records, so all members have them and no leaf
 * does. A note is written before the event that it describes, and expires after `NOTE_MS`.
 *
 *     e <dot>            this dot is a *compensating value*: a copy of a value that a refused write had replaced (values.ts, counters.ts)
 *     E <chain> <from>   this stretch of a counter's chain was refused (counters.ts)
 *     Ew <leaf>          the paths at which this leaf was refused *blindly*
 *
 * A refusal is blind if the leaf had events of other leaves that all members have lost. The member then cannot know
 * which values the refused write has replaced. See `validateRemovals` in held-records.ts.
 *
 * Members of different releases read each other's notes. So the paths above and the field names of all notes are part
 * of the stored format.
 */
import { type Actor, type Dot, formatActor } from '../../../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../../../crdts/engine/engine.ts';
import { fromByteString } from '../../../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../../../crdts/encoding/crc32.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../../crdts/records/record.ts';
import type { Totals } from '../../../../../crdts/types/counter.ts';
import { registerValue, removeRecord, setRegister } from '../../../../../crdts/types/register.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';

const COMPENSATING_VALUES: Path = `${SYSTEM}e`;
const SEGMENTS: Path = `${SYSTEM}E`;
/** Inside `SEGMENTS`, where members remove the expired ones. */
const BLIND_REFUSALS: Path = `${SEGMENTS}w`;

/** A delete that is concurrent with a refusal is recognised if it reaches a member within this time. */
export const NOTE_MS = 90 * 86_400_000;

const NOTES_A_SWEEP = 200;

/** A leaf's note of blind refusals has this many paths, the latest. */
const BLIND_PATHS_MAX = 256;

/** Writes events of this member. Without `time`, an event gets the next timestamp. */
export type Write = (edit: Edit, time?: number) => void;

/** A *stretch*: the part of a chain between two totals. Notes store it as it is, so its field names must not change. */
export interface ChainSegment {
  readonly from: Totals;
  readonly to: Totals;
}

/** A note stores this object as it is, so its field names are part of the stored format. */
export interface CompensatingValue {
  readonly path: Path;
  /** The dot that first held the value. For a counter, the first dot of the chain. */
  readonly original: Dot;
  /** 1 for a copy of the original, 2 for a copy of that copy, and so on. */
  readonly generation: number;
  /** The refused tombstone, if the refused write was a delete. A member with other rules may hold it. */
  readonly refused: Dot | null;
  /** For a value: the refused events that caused this compensating value and those before it. Absent in the notes of earlier releases. */
  readonly causes?: readonly Dot[];
  /** For a value: the compensating values before this one, which a delete may have seen instead. Absent in the notes of earlier releases. */
  readonly copies?: readonly Dot[];
  /** For a counter: the compensating values before this one, each with its `stretch`. Absent in the notes of earlier releases. */
  readonly forerunners?: readonly (Dot & { readonly stretch: ChainSegment })[];
  /** For a counter: the part of the original chain that the compensating value stands for. */
  readonly stretch: ChainSegment | null;
}

export const isNote = (path: Path): boolean => path.startsWith(COMPENSATING_VALUES) || path.startsWith(SEGMENTS);

export const isSameDot = (a: Dot, b: Dot | null): boolean => a.actor === b?.actor && a.n === b.n;

const nameOf = (actor: Actor, n: number): string => `${formatActor(actor)}.${n}.`;

export const hashOf = (path: Path): number => crc32(fromByteString(path));

/** Returns the note about the dot, if that is a compensating value. Throws `RecordDamaged`. */
export const compensatingValueAt = (engine: Engine, dot: Dot): CompensatingValue | undefined =>
  compensatingValueIn((path) => engine.read(path).entries, dot);

/** Like `compensatingValueAt`, for any reader of records. */
export const compensatingValueIn = (
  read: (path: Path) => readonly Entry[],
  { actor, n }: Dot,
): CompensatingValue | undefined =>
  registerValue(read(COMPENSATING_VALUES + nameOf(actor, n)), 0) as CompensatingValue | undefined;

export const hasCompensatingValues = (engine: Engine): boolean =>
  engine.hasRecords(COMPENSATING_VALUES, endOfPrefix(COMPENSATING_VALUES));

export class Notes {
  readonly #engine: Engine;
  readonly #write: Write;
  readonly #wallMs: () => number;
  /** The expiry time at which the next sweep resumes. */
  #sweptMs = 0;
  /** Caches `mayExist`. Undefined until that is first read, or a note changes. */
  #mayExist: boolean | undefined;

  constructor(engine: Engine, write: Write, wallMs: () => number) {
    this.#engine = engine;
    this.#write = write;
    this.#wallMs = wallMs;
  }

  /** Whether any member has made a compensating write that a concurrent write could affect. Once true, it stays so in this run. */
  get mayExist(): boolean {
    this.#mayExist ??= [COMPENSATING_VALUES, SEGMENTS].some((prefix) =>
      this.#engine.hasRecords(prefix, endOfPrefix(prefix)),
    );
    return this.#mayExist;
  }

  /** Call when a note has changed. */
  changed(): void {
    this.#mayExist = true;
  }

  /** Removes some expired notes. */
  sweep(): void {
    if (this.#mayExist !== true) return;
    const page = this.#engine.expiring(this.#sweptMs, Math.floor(this.#wallMs()), NOTES_A_SWEEP);
    this.#sweptMs = page.length < NOTES_A_SWEEP ? 0 : (page.at(-1)?.expires ?? 0);
    for (const { path } of page) if (isNote(path)) this.#write(removeRecord(path));
  }

  /** Returns the path of the record that the note at `path` is about. */
  subjectOf(path: Path): Path | undefined {
    return (this.#read(path) as { path?: Path } | undefined)?.path;
  }

  compensatingValueAt(dot: Dot): CompensatingValue | undefined {
    return compensatingValueAt(this.#engine, dot);
  }

  /** Returns the dot that first held the value. Undefined unless `dot` is a compensating value. */
  originalOf(dot: Dot): Dot | undefined {
    return this.compensatingValueAt(dot)?.original;
  }

  /**
   * Writes a note for each compensating value. The caller must write the compensating values next, in this order, because a note's path has
   * the dot that its compensating value will get. If the member's last event is 10, two notes are 11 and 12, and describe 13 and
   * 14.
   */
  describeNextEvents(compensatingValues: readonly CompensatingValue[]): void {
    const actor = this.#engine.actor as Actor;
    const first = this.#engine.clock.max(actor) + compensatingValues.length + 1;
    for (const [i, compensatingValue] of compensatingValues.entries())
      this.#put(COMPENSATING_VALUES + nameOf(actor, first + i), compensatingValue);
  }

  forget({ actor, n }: Dot): void {
    this.#write(removeRecord(COMPENSATING_VALUES + nameOf(actor, n)));
  }

  /** Returns the refused stretches of the chain that begins with this dot. */
  segmentsOf({ actor, n }: Dot): ChainSegment[] {
    const prefix = SEGMENTS + nameOf(actor, n);
    return [...this.#engine.records(prefix, endOfPrefix(prefix))].flatMap(([, { entries }]) =>
      entries.flatMap((entry) => (registerValue([entry], 0) as ChainSegment | undefined) ?? []),
    );
  }

  /**
   * Notes a refused addition. If it continues a refused stretch, it extends that note, so a series of refusals needs
   * only one.
   */
  addRefusedStretch(path: Path, chain: Dot, stretch: ChainSegment): void {
    const isBefore = ({ to }: ChainSegment): boolean =>
      to.plus === stretch.from.plus && to.minus === stretch.from.minus;
    const { from } = this.segmentsOf(chain).find(isBefore) ?? stretch;
    this.#put(`${SEGMENTS}${nameOf(chain.actor, chain.n)}${from.plus}.${from.minus}`, { path, from, to: stretch.to });
  }

  /** Notes a blind refusal: the leaf's write may have replaced values at `paths` that this member gets only later. */
  refuseBlindly(leaf: string, paths: readonly Path[]): void {
    const latest = new Set(paths.map(hashOf));
    const earlier = [...this.#blindHashesOf(leaf)].filter((hash) => !latest.has(hash));
    this.#put(BLIND_REFUSALS + leaf, { hashes: [...earlier, ...latest].slice(-BLIND_PATHS_MAX) });
  }

  /** Returns a test for the paths of `refuseBlindly`. */
  blindRefusalsOf(leaf: string): (path: Path) => boolean {
    const hashes = this.#blindHashesOf(leaf);
    return (path) => hashes.has(hashOf(path));
  }

  /** Two members may have written the note concurrently. */
  #blindHashesOf(leaf: string): Set<number> {
    const { entries } = this.#engine.read(BLIND_REFUSALS + leaf);
    return new Set(
      entries.flatMap((entry) => (registerValue([entry], 0) as { hashes?: number[] } | undefined)?.hashes ?? []),
    );
  }

  #read(path: Path): unknown {
    return registerValue(this.#engine.read(path).entries, 0);
  }

  #put(path: Path, note: object): void {
    this.#write(setRegister(path, note as Value, this.#wallMs() + NOTE_MS));
  }
}
