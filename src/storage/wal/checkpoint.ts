/**
 * From the log into the tree: in slices, so that everybody else has a turn in between, and in several transactions.
 *
 * A slice is a range of keys. So each page of the tree is rewritten for one of them; with slices of whatever came one after the other, it was ten times
 * as many.
 *
 * ⚑ half-moved: before the tree has a part of them it says so, and it says that it has all only once they are on its disk.
 */
import { soon } from '../../system/timers.ts';
import type { LogNote } from './log-frames.ts';
import { type Entry, overlaid } from './overlay.ts';
import type { Pending } from './pending.ts';
import type { Tree } from './tree.ts';

/** Entries handed to the tree at once: a quarter of a millisecond. */
export const SLICE_ENTRIES = 125;
/** Slices that the tree may be behind. Those that wait share its next transaction. */
const SLICES_AHEAD = 512;

/** Of a turn of the event loop, ms. Others may wait for more than one such piece of work. */
export const TURN_MS = 1.5;

const nextTurn = (): Promise<void> => new Promise((resolve) => soon(resolve));

/** Tells whether others are to have a turn now. */
class Turns {
  readonly #turnMs: () => number;
  #beganMs = performance.now();

  constructor(turnMs: () => number) {
    this.#turnMs = turnMs;
  }

  get isOver(): boolean {
    return performance.now() - this.#beganMs >= this.#turnMs();
  }

  async next(): Promise<void> {
    await nextTurn();
    this.#beganMs = performance.now();
  }
}

/**
 * `layers`: the newest last. `begun`, `done`: what the tree has of the log with the first of them, and with the last. `turnMs`: what this may take
 * of a turn of the event loop, in ms; asked now and then. Rejects as the tree does.
 */
export async function moveInto(
  tree: Tree,
  layers: readonly Pending[],
  begun: LogNote,
  done: LogNote | null,
  sliceEntries = SLICE_ENTRIES,
  turnMs: () => number = () => TURN_MS,
): Promise<void> {
  const turns = new Turns(turnMs);
  const writes: Promise<void>[] = [];
  const entries = inOrder(layers)[Symbol.iterator]();
  let slice = sliceOf(entries, sliceEntries);
  for (; slice.length === sliceEntries; slice = sliceOf(entries, sliceEntries)) {
    const written = tree.write(slice, writes.length === 0 ? begun : undefined);
    // What it rejects with is told below.
    written.catch(() => {});
    writes.push(written);
    await writes[writes.length - SLICES_AHEAD];
    if (turns.isOver) await turns.next();
  }
  await Promise.all(writes);
  await tree.write(slice, done);
}

/** Under each key the newest entry. */
function inOrder([oldest, ...newer]: readonly Pending[]): Iterable<Entry> {
  return newer.reduce((older, layer) => overlaid(layer.lent(), older, false), oldest?.lent() ?? []);
}

function sliceOf(entries: Iterator<Entry>, count: number): Entry[] {
  const slice: Entry[] = [];
  while (slice.length < count) {
    const next = entries.next();
    if (next.done === true) break;
    slice.push(next.value);
  }
  return slice;
}
