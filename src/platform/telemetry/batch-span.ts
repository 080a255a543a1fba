import type { Span } from './spans.ts';

/**
 * The tracing span of a batch of writes. The batch's commit is a child span, and so is each wait added with `alsoFor`.
 * The span ends when all of these have finished.
 */
export class BatchSpan {
  readonly span: Span;
  #commit: Span | undefined;
  #openCount = 1;
  #error: unknown;

  constructor(span: Span) {
    this.span = span;
  }

  /** Call this when the batch is closed and its commit starts. */
  batchClosed(): void {
    this.#commit = this.span.child('hearsay.commit');
  }

  /** Call this when the batch is durable or has failed. */
  settled(error?: unknown): void {
    this.#commit?.end(error);
    this.#over(error);
  }

  /** Keeps the span open until `outcome` settles, and then ends `child`. */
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
