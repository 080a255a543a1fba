/**
 * Keeps the chunks of one editor clear of the refusals of another editor on the same leaf. A part of keeper.ts.
 *
 * A member refuses a chunk if its name has an earlier timestamp than the leaf's latest refused chunk of the document
 * (src/core/replica/rules/validation/document-barriers.ts). An editor that writes while the log has a chunk that it does not hold
 * therefore *skips* that chunk: it names the chunk's timestamp from then on. The barrier then no longer covers the
 * earlier chunks that the editor does hold, so the write names those in `Edit.dependsOn`.
 *
 *     editor A   10: "a", names 0                                                   refused by a rule
 *     editor B    8: "b", names 0    12: "c", names 10, depends on 8                accepted, unless 8 was refused
 *     editor B   (applies "a")       14: "d", names 10, depends on 10               refused
 *
 * A refusal of "c" puts the barrier at 12, which covers the writes after it. So one durable write has to name each
 * dependency, and only that one waits for a round trip.
 *
 * A follower tab cannot skip a chunk that the leader has not confirmed to it yet (F59). A leaf that sends records instead
 * of batches loses the dependencies (F147).
 *
 * F59 and F147 are known faults (docs/reference/KNOWN-FAULTS.md). A *draft* is a chunk that the store has not accepted
 * yet, and may reject (`Chunk.isDraft`).
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Chunk, DocumentLog } from '../../../crdts/documents/document-log.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { Write } from '../../runtime/node/write.ts';
import { dotOf, type KeeperRefusals } from './keeper-refusals.ts';
import type { DocumentStore } from './library.ts';
import { sharedOf } from './refused-edits.ts';

interface ChainParts {
  readonly store: DocumentStore;
  readonly key: string;
  readonly log: DocumentLog<Write>;
  readonly refusals: KeeperRefusals;
  readonly isFollowing: () => boolean;
}

/** By space, and the key of an open document: the chain that has written it last in this tab or process. */
const lastWriters = new WeakMap<object, Map<string, object>>();

export class KeeperChain {
  readonly #parts: ChainParts;
  /** Stands for this chain in `lastWriters`, which must not keep the document in memory. */
  readonly #id = {};
  /**
   * By chunk field: the latest part that the library has read. If an earlier chunk of its writer is refused, so is the
   * latest.
   */
  readonly #read = new Map<Path, string>();
  /** The latest durable write, followed by those that are on their way. */
  #writes: Write[] = [];
  /** The latest timestamp among the skipped chunks, and the names of those that the library still lacks. */
  #skippedTime = 0;
  #skipped = new Set<string>();
  /** The dependencies that no durable write has named yet. Each change makes a new array. */
  #due: readonly Dot[] = [];

  constructor(parts: ChainParts) {
    this.#parts = parts;
  }

  /** Call for each chunk that the library gets from the log. */
  read({ parts }: Chunk): void {
    if (this.#parts.refusals.time === undefined) return;
    for (const { path, name } of parts) {
      this.#read.set(path, name);
      if (this.#skipped.delete(name)) this.#due = [...this.#due, dotNamed(name)];
    }
  }

  /** Call before a write. Tells the log which timestamp to name, and what the write depends on. */
  prepare(): void {
    const { store, key, log, refusals, isFollowing } = this.#parts;
    const [shared, { time }] = [sharedOf(store), refusals];
    if (time === undefined) return;
    const writers = lastWriters.get(shared) ?? new Map<string, object>();
    // The whole log is too much to read for each keystroke.
    if (!isFollowing() || writers.get(key) !== this.#id) this.#skip(time);
    lastWriters.set(shared, writers.set(key, this.#id));
    log.refusalTime = Math.max(time, this.#skippedTime);
    log.dependsOn = this.#due;
  }

  /** Call with each write. Returns a function to call with whether it has become durable. */
  written(write: Write): (isDurable: boolean) => void {
    const named = this.#parts.log.dependsOn;
    this.#writes.push(write);
    return (isDurable) => {
      const at = this.#writes.indexOf(write);
      if (at >= 0) this.#writes = isDurable ? this.#writes.slice(at) : this.#writes.toSpliced(at, 1);
      if (isDurable && this.#due === named) this.#due = [];
    };
  }

  /** Call after the editor's last write. */
  close(): void {
    lastWriters.get(sharedOf(this.#parts.store))?.delete(this.#parts.key);
  }

  #skip(refusalTime: number): void {
    const { log, refusals } = this.#parts;
    const unheld = [...log.eventsOfOthers()].filter(
      (event) => !refusals.holds(event.actor + event.n) && this.#maySkip(event),
    );
    const time = unheld.reduce((latest, each) => Math.max(latest, each.time), 0);
    if (time <= Math.max(refusalTime, this.#skippedTime)) return;
    this.#skippedTime = time;
    this.#skipped = new Set(unheld.map(({ actor, n }) => actor + n));
    this.#due = [
      ...Array.from(this.#read.values(), dotNamed),
      ...this.#writes.flatMap(({ currentDots }) => currentDots),
    ];
  }

  /**
   * The named timestamp must be earlier than that of the next write. A follower tab cannot tell this leaf's chunks from
   * those of a device whose clock is ahead, so it goes by the time. That also leaves out its drafts.
   */
  #maySkip({ actor, time }: Entry): boolean {
    const { replica } = sharedOf(this.#parts.store);
    return replica?.isMirror === true ? time < 1_000 * Date.now() : replica?.isOwnActor(actor) === true;
  }
}

function dotNamed(name: string): Dot {
  const [actor, n] = dotOf(name);
  return { actor, n };
}
