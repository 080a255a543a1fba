import type { Span } from './spans.ts';

/** Follows a batch that a span waits for: a part of it is the commit, and with the last of what it waits for it ends. */
export class BatchSpan {
  readonly span: Span;
  #commit: Span | undefined;
  #openCount = 1;
  #error: unknown;

  constructor(span: Span) {
    this.span = span;
  }

  /** The batch was closed, and is on its way to the disk. */
  batchClosed(): void {
    this.#commit = this.span.child('hearsay.commit');
  }

  /** It is durable, or never will be. */
  settled(error?: unknown): void {
    this.#commit?.end(error);
    this.#over(error);
  }

  /** Waits for this as well; `child`: the part of it. */
  alsoFor(child: Span, outcome: Promise<unknown>): void {
    this.#openCount++;
    outcome.then(
      () => {
        child.end();
        this.#over();
      },
      (error: unknown) => {
        child.end(error);
        this.#over(error);
      },
    );
  }

  #over(error?: unknown): void {
    this.#error ??= error;
    if (--this.#openCount === 0) this.span.end(this.#error);
  }
}
