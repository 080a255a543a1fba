/** Virtual time for code that mixes synchronous state machines with promises. */
import { failure } from './failure.ts';

interface Event {
  readonly atMs: number;
  readonly order: number;
  readonly action: () => void;
}

const isBefore = (a: Event, b: Event): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

/** A run with more events than this is in a loop. An ordinary one has some ten thousands. */
const EVENTS_MAX = 3_000_000;

export class Timeline {
  nowMs = 0;
  /** What happened, for the report of a failure. */
  readonly trace: string[] = [];
  readonly counts = new Map<string, number>();
  readonly #heap: Event[] = [];
  #order = 0;
  #hasWoken = true;
  #ending: { readonly error: unknown } | 'done' | null = null;

  note(text: string): void {
    this.trace.push(`${(this.nowMs / 1_000).toFixed(3).padStart(8)} s  ${text}`);
  }

  count(name: string, amount = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + amount);
  }

  /** A number that grows with every call. It orders things that happen at the same virtual time. */
  nextSequence(): number {
    return ++this.#order;
  }

  after(ms: number, action: () => void): void {
    const heap = this.#heap;
    const event = { atMs: this.nowMs + Math.max(0, ms), order: this.nextSequence(), action };
    let i = heap.length;
    for (; i > 0 && isBefore(event, heap[(i - 1) >> 1] as Event); i = (i - 1) >> 1)
      heap[i] = heap[(i - 1) >> 1] as Event;
    heap[i] = event;
  }

  /** An event that may have settled a promise must call this, so that its continuations run before time goes on. */
  woke(): void {
    this.#hasWoken = true;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) =>
      this.after(ms, () => {
        this.woke();
        resolve();
      }),
    );
  }

  /** Ends the run with this error, unless it has ended. */
  fail(error: unknown): void {
    this.#ending ??= { error };
  }

  /** Runs `task` in the background. If it rejects, the run fails. */
  spawn(task: () => Promise<unknown>): void {
    this.woke();
    task().catch((error: unknown) => this.fail(error));
  }

  /** Runs events until `main` has ended. Tasks that are still waiting then never continue. */
  async run(main: () => Promise<void>): Promise<void> {
    this.spawn(() => main().then(() => (this.#ending ??= 'done')));
    // From here on this function runs as a microtask, so a tick comes after all other microtasks.
    await Promise.resolve();
    for (let events = 0; ; events++) {
      if (this.#hasWoken) await new Promise((resolve) => process.nextTick(resolve));
      this.#hasWoken = false;
      if (this.#ending === 'done') return;
      if (this.#ending !== null) throw this.#ending.error;
      if (events > EVENTS_MAX || this.#heap.length === 0) failure('Stuck', 'The run does not end.');
      const event = this.#pop();
      this.nowMs = event.atMs;
      event.action();
    }
  }

  #pop(): Event {
    const heap = this.#heap;
    const first = heap[0] as Event;
    const last = heap.pop() as Event;
    if (heap.length === 0) return first;
    let i = 0;
    for (let child = 1; child < heap.length; child = 2 * i + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Event, heap[child] as Event)) child++;
      if (!isBefore(heap[child] as Event, last)) break;
      heap[i] = heap[child] as Event;
      i = child;
    }
    heap[i] = last;
    return first;
  }
}
