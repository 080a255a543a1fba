/**
 * A progress bar on standard error. It is drawn only on a terminal, so it never appears in pipes or logs.
 *
 *     using progress = new Progress('verify', 'records');
 *     progress.show(done, total);                       // redraws are rate-limited
 *
 *     verify  ███████████▌░░░░░░░░  58 %  580,000 of 1,000,000 records
 */
import { paint } from './output.ts';

/** The output stream: process.stderr, or a test double. */
export interface Screen {
  readonly isTTY?: boolean;
  readonly columns?: number;
  write(text: string): unknown;
}

/** Redrawing more often flickers and slows down the work. */
const REDRAW_MS = 100;
const BAR_WIDTH = 20;
const PARTS = ['', '▏', '▎', '▍', '▌', '▋', '▊', '▉'];

export class Progress implements Disposable {
  readonly #label: string;
  readonly #textOf: (count: number) => string;
  readonly #unit: string;
  readonly #screen: Screen;
  readonly #now: () => number;
  #shownMs = Number.NEGATIVE_INFINITY;
  #isDrawn = false;

  /** `unit` names what is counted. `textOf` formats a count. */
  constructor(
    label: string,
    unit: string,
    {
      textOf = (count) => count.toLocaleString('en-US'),
      screen = process.stderr,
      now = () => performance.now(),
    }: { textOf?: (count: number) => string; screen?: Screen; now?: () => number } = {},
  ) {
    this.#label = label;
    this.#unit = unit;
    this.#textOf = textOf;
    this.#screen = screen;
    this.#now = now;
  }

  /** If `total` is undefined or null, shows the count without a bar. */
  show(done: number, total?: number | null): void {
    if (this.#screen.isTTY !== true || this.#now() - this.#shownMs < REDRAW_MS) return;
    this.#shownMs = this.#now();
    this.#isDrawn = true;
    // Stay within the width, because a wrapped line cannot be overwritten.
    const line = this.#line(done, total ?? undefined).slice(0, (this.#screen.columns || 80) - 1);
    this.#screen.write(`\r${paint(line, 'dim', this.#screen)}\u001b[K`);
  }

  #line(done: number, total: number | undefined): string {
    const unit = this.#unit === '' ? '' : ` ${this.#unit}`;
    if (total === undefined) return `${this.#label}  ${this.#textOf(done)}${unit}`;
    const share = total <= 0 ? 1 : Math.min(1, Math.max(0, done / total));
    const percent = `${String(Math.floor(share * 100)).padStart(3)} %`;
    return `${this.#label}  ${bar(share)} ${percent}  ${this.#textOf(done)} of ${this.#textOf(total)}${unit}`;
  }

  /** Erases the bar. Idempotent. */
  end(): void {
    if (this.#isDrawn) this.#screen.write('\r\u001b[K');
    this.#isDrawn = false;
  }

  [Symbol.dispose](): void {
    this.end();
  }
}

function bar(share: number): string {
  const eighths = Math.round(share * BAR_WIDTH * 8);
  const filled = '█'.repeat(eighths >> 3) + (PARTS[eighths & 7] ?? '');
  return filled + '░'.repeat(BAR_WIDTH - filled.length);
}
