/**
 * The leader tab's own writes. The leader applies them to the store immediately, but another tab may take over the
 * store before they are durable. So each write is numbered and kept until it is durable. If the store is taken before
 * then, the write is sent to the next leader, and the caller notices nothing.
 *
 *     write ─▶ the local store ─▶ durable, and its number recorded as applied (applier.ts) ─▶ no longer kept
 *                    └─ the store is taken ─▶ sent to the next leader under the same number (following.ts)
 *
 * Invariant: no write is rejected because the leader changed, and none is applied twice.
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { Commit } from '../../runtime/node/group-commit.ts';
import { type Receipt, Write } from '../../runtime/node/write.ts';
import type { ResolvedWriteOptions } from '../../api/types/hosts.ts';
import type { WritingHost } from '../../api/store/space/store-host.ts';
import { LISTED_REMOVALS_MAX, shownAt, shownUnder } from '../forwarded-writes/shown.ts';
import { isOfRole, type Shown } from '../tabs/tabs.ts';
import { Skipped } from '../../api/store/space/relied-on.ts';
import type { TabWriter } from '../store/moving-host.ts';

/** A write that another tab may have to apply. */
export interface Kept {
  readonly number: number;
  readonly what: readonly Edit[] | { readonly removeUnder: Path };
  writeOptions: ResolvedWriteOptions;
  /** What the store had before the write. Missing if it could not be read. */
  shown?: Shown | undefined;
  /** What the caller has got. */
  write?: Write;
}

/** Forwards to the new leader the writes that did not become durable here. */
export interface Successor {
  /** Takes over the writes, in order. Returns a replacement `Write` for each. */
  adopt(kept: readonly Kept[]): ReadonlyMap<Kept, Write>;
  /** Returns a replacement for a write that is durable but whose replication is not confirmed yet. */
  standIn(kept: Kept): Write;
}

export class OwnWrites implements TabWriter {
  readonly #host: WritingHost;
  readonly #writeOptions: ResolvedWriteOptions;
  readonly #nextNumber: () => number;
  /**
   * What the tab's handles have skipped (relied-on.ts). The host has another context with its own `Skipped`, so this
   * class passes the prefixes on as `reliesOn`.
   */
  readonly #skipped: Skipped;
  /** Oldest first. */
  #kept: Kept[] = [];
  /** Frames being committed, each with the number of its last write. */
  readonly #inFlight: { readonly frame: number; readonly number: number }[] = [];
  #composing: { readonly edits: Edit[]; write: Write | undefined } | null = null;
  #end: (successor: ((kept: Kept) => Write) | null) => void = () => {};
  /** Resolves to null if the tab is closed, in which case the remaining writes are not forwarded. */
  readonly #successor = new Promise<((kept: Kept) => Write) | null>((resolve) => (this.#end = resolve));

  /** `writeOptions` is the default for writes that specify none. It must match the host's default. */
  constructor(
    host: WritingHost,
    writeOptions: ResolvedWriteOptions,
    nextNumber: () => number,
    skipped = new Skipped(),
  ) {
    this.#skipped = skipped;
    this.#writeOptions = writeOptions;
    this.#host = host;
    this.#nextNumber = nextNumber;
  }

  get records(): TabWriter['records'] {
    return this.#host;
  }

  // ---------------------------------------------------------------- writing

  write(edits: readonly Edit[], writeOptions?: ResolvedWriteOptions): Write {
    const composing = this.#composing;
    if (composing === null)
      return this.#keep(edits, this.#skipped.takeInto(writeOptions ?? this.#writeOptions), (kept) =>
        this.#host.write(edits, kept.writeOptions),
      );
    composing.edits.push(...edits);
    return (composing.write = this.#host.write(edits, writeOptions));
  }

  removeUnder(prefix: Path, writeOptions?: ResolvedWriteOptions): Write {
    if (this.#composing !== null) return this.write(this.#skipped.removalsUnder(this.#host, prefix), writeOptions);
    return this.#keep({ removeUnder: prefix }, writeOptions, () => this.#host.removeUnder(prefix, writeOptions));
  }

  batch(compose: () => unknown, writeOptions?: ResolvedWriteOptions): Write {
    if (this.#composing !== null) return this.#host.batch(compose, writeOptions);
    const composing = { edits: [], write: undefined };
    this.#composing = composing;
    try {
      const carryOut = (kept: Kept): Write =>
        this.#host.batch(() => {
          const result = compose();
          kept.shown = this.#shown(composing.edits);
          kept.writeOptions = this.#skipped.takeInto(kept.writeOptions);
          for (const prefix of kept.writeOptions.reliesOn ?? []) this.#host.context?.skipped.add(prefix);
          return result;
        }, writeOptions);
      return this.#keep(composing.edits, writeOptions, carryOut, () => composing.write);
    } finally {
      this.#composing = null;
      this.#skipped.clear();
    }
  }

  /** `begun` returns the `Write` that a batch handed out before it was rejected. */
  #keep(
    what: Kept['what'],
    writeOptions: ResolvedWriteOptions = this.#writeOptions,
    carryOut: (kept: Kept) => Write,
    begun?: () => Write | undefined,
  ): Write {
    const kept: Kept = { number: this.#nextNumber(), what, writeOptions, shown: this.#shown(what) };
    // Keep the write first, because it may be committed immediately.
    this.#kept.push(kept);
    let write: Write;
    try {
      write = carryOut(kept);
    } catch (error) {
      if (!isOfRole(error)) {
        this.#kept.pop();
        throw error;
      }
      // The store was taken, and this tab is about to follow.
      write = begun?.() ?? refused(error);
    }
    kept.write = write;
    write.successor = (error) => this.#inherited(kept, error);
    return write;
  }

  #shown(what: Kept['what']): Shown | undefined {
    const engine = this.#host.context?.observed?.engine as Engine;
    try {
      return 'removeUnder' in what ? shownUnder(engine, what.removeUnder, LISTED_REMOVALS_MAX) : shownAt(engine, what);
    } catch (error) {
      if (isOfRole(error)) return undefined;
      throw error;
    }
  }

  async #inherited(kept: Kept, error: HearsayError): Promise<Receipt> {
    const successorOf = isOfRole(error) ? await this.#successor : null;
    if (successorOf === null) throw error;
    return successorOf(kept);
  }

  // ---------------------------------------------------------------- commit and handover

  /** Returns the number of the last write in this frame, or undefined if the frame has no new write. */
  committing(frame: number): number | undefined {
    const number = this.#kept.at(-1)?.number;
    if (number === undefined || number === this.#inFlight.at(-1)?.number) return undefined;
    this.#inFlight.push({ frame, number });
    return number;
  }

  /** Called when this frame and all earlier ones are durable. */
  durable(frame: number): void {
    let done = 0;
    while ((this.#inFlight[0]?.frame ?? Number.POSITIVE_INFINITY) <= frame) done = this.#inFlight.shift()?.number ?? 0;
    const next = this.#kept.findIndex(({ number }) => number > done);
    this.#kept.splice(0, next < 0 ? this.#kept.length : next);
  }

  /** The writes that are not durable yet, oldest first. */
  get kept(): readonly Kept[] {
    return this.#kept;
  }

  /** Discards the kept writes after the disk has rejected them, so that no other tab applies them. */
  giveUp(): void {
    this.#kept = [];
  }

  /** Hands the writes that are not durable to the new leader. */
  handOn(successor: Successor): void {
    const adopted = successor.adopt(this.#kept.splice(0));
    this.#end((kept) => adopted.get(kept) ?? successor.standIn(kept));
  }

  /** Called when the tab closes the store. */
  end(): void {
    this.#end(null);
  }
}

function refused(error: HearsayError): Write {
  const never = new Commit();
  never.fail(error);
  return new Write(() => Promise.reject(error)).settle(never, []);
}
