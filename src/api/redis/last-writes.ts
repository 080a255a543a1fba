/**
 * Remembers this member's exclusive writes to each bucket, so that a permit can name them (permits.ts).
 *
 * "All my events up to n" would do. But an event that was overwritten before it was sent, as most increments of a busy counter are,
 * reaches the peer's clock only with an anti-entropy round. Each turn would then take 150 ms. So the latest writes are named by their
 * records, which arrive with the push, and only the older ones by a number.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { fromByteString, type Reader, toByteString, type Writer } from '../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { SpaceCopy } from './contract.ts';

/** The records that a permit names. With the longest paths, they fill half of a tunnel's message. */
const BUCKET_PATHS_MAX = 32;
/** Beyond this many paths in all, numbers take their place. */
const PATHS_MAX = 32_768;
/** Beyond this, all is forgotten. A write matters only until it has replicated. */
const SPACES_MAX = 4_096;

/** The events of one member that a command must see. */
export interface Writes {
  readonly older: Clock;
  readonly latest: readonly { readonly path: Path; readonly dot: Clock }[];
}

/** A `floor` stands for all events up to that number. */
interface SpaceWrites {
  readonly actor: Actor;
  floor: number;
  last: number;
  /** Each path has the number of its event. The oldest is first. */
  readonly buckets: Map<number, { floor: number; readonly paths: Map<Path, number> }>;
}

export class LastWrites {
  readonly #spaces = new Map<string, SpaceWrites>();
  #pathCount = 0;

  /** Call right after a write to `paths`. Without `buckets`, it counts for all of them. */
  note(space: string, copy: SpaceCopy, buckets: ReadonlySet<number> | undefined, paths: () => readonly Path[]): void {
    const { actor } = copy;
    if (actor === null) return;
    const writes = this.#of(space, actor);
    writes.last = copy.lastEventOf(actor);
    if (buckets === undefined) return void (writes.floor = writes.last);
    const all = paths();
    const latest =
      all.length > BUCKET_PATHS_MAX ? [] : all.map((path) => [path, copy.lastEventOf(actor, path)] as const);
    for (const index of buckets) {
      const bucket = writes.buckets.get(index) ?? { floor: 0, paths: new Map<Path, number>() };
      writes.buckets.set(index, bucket);
      if (latest.length === 0) bucket.floor = writes.last;
      this.#pathCount -= bucket.paths.size;
      for (const [path, n] of latest) {
        bucket.paths.delete(path);
        bucket.paths.set(path, n);
      }
      for (const [path, n] of bucket.paths) {
        if (bucket.paths.size <= BUCKET_PATHS_MAX) break;
        bucket.paths.delete(path);
        bucket.floor = Math.max(bucket.floor, n);
      }
      this.#pathCount += bucket.paths.size;
    }
    if (this.#pathCount > PATHS_MAX) this.#forgetPaths();
  }

  #of(space: string, actor: Actor): SpaceWrites {
    const known = this.#spaces.get(space);
    if (known?.actor === actor) return known;
    if (this.#spaces.size >= SPACES_MAX) this.#spaces.clear();
    const writes: SpaceWrites = { actor, floor: 0, last: 0, buckets: new Map() };
    this.#spaces.set(space, writes);
    return writes;
  }

  #forgetPaths(): void {
    this.#pathCount = 0;
    for (const writes of this.#spaces.values()) {
      writes.floor = writes.last;
      writes.buckets.clear();
    }
  }

  /** Members of other releases read this format. */
  write(writer: Writer, space: string, index: number): void {
    const writes = this.#spaces.get(space);
    const bucket = writes?.buckets.get(index);
    const events = (from: number, to: number): void => {
      const clock = new Clock();
      if (to > 0) clock.add(writes!.actor, from, to);
      clock.write(writer);
    };
    events(1, Math.max(writes?.floor ?? 0, bucket?.floor ?? 0));
    for (const [path, n] of bucket?.paths ?? []) {
      writer.blob(fromByteString(path));
      events(n, n);
    }
  }
}

/** Reads the rest of the message. Throws `Malformed`. */
export function readWrites(reader: Reader): Writes {
  const older = Clock.read(reader);
  const latest: { path: Path; dot: Clock }[] = [];
  while (!reader.done) latest.push({ path: toByteString(reader.blob()), dot: Clock.read(reader) });
  return { older, latest };
}

/** An event has also arrived if a record that has replaced it has. */
export const haveArrived = ({ older, latest }: Writes, copy: SpaceCopy): boolean =>
  copy.hasEvents(older) && latest.every(({ path, dot }) => copy.hasEvents(dot, path));
