/**
 * Limits the work that a leaf can cause by changing large records with small messages.
 *
 * A record is read, joined and stored whole, so a change costs as much as the record is large. An honest leaf normally
 * names all the dots of the record that it keeps, which makes its message as large as that work. But a leaf could also
 * add one concurrent value at a time to a record of thousands, and the total work would be quadratic.
 *
 * So each link has a balance, measured in dots. A change is charged for the part of the stored record that its own size
 * does not account for, and the balance refills with time. While it is negative, the member refuses the messages that
 * change a charged record again. Like any refused message, they are sent again later, so nothing is lost. The first
 * change of each record is always accepted, and so is any change of a small record.
 */
import type { Path } from '../../crdts/path.ts';
import type { Entry, SentRecord } from '../../crdts/record.ts';

/** The initial and the greatest balance: about half a second of work. */
const BALANCE_MAX = 200_000;
/** The refill, which bounds a leaf's lasting share of a core to about a tenth. */
const DOTS_A_MS = 40;
/** A change that costs no more than this is free. */
const FREE_DOTS = 256;
/** Each dot that is sent accounts for this many stored ones, and so does each `SENT_BYTES_A_DOT` of its payload. */
const DOTS_A_SENT_DOT = 4;
const SENT_BYTES_A_DOT = 16;
/** Charged records that are told apart. With more, every message waits for the balance. */
const PATHS_MAX = 1_000;

export const payloadBytesOf = (entries: readonly Entry[]): number =>
  entries.reduce((sum, { body }) => sum + body.length, 0);

export class RewriteBudget {
  #balance = BALANCE_MAX;
  #refilledMs = 0;
  /** The records charged since the balance was last found not to be negative. */
  readonly #charged = new Set<Path>();

  /** Call for each message, before its records are charged. Returns false if it must be refused. */
  allows(records: readonly SentRecord[], nowMs: number): boolean {
    this.#balance = Math.min(BALANCE_MAX, this.#balance + DOTS_A_MS * (nowMs - this.#refilledMs));
    this.#refilledMs = nowMs;
    if (this.#balance >= 0) this.#charged.clear();
    return this.#charged.size < PATHS_MAX && !records.some(({ path }) => this.#charged.has(path));
  }

  /** Charges for a change of `path` that costs `dots`. `sent` is what the leaf sent for it. */
  charge(path: Path, dots: number, sent: readonly Entry[] = []): void {
    if (dots <= FREE_DOTS) return;
    const rest = dots - FREE_DOTS - DOTS_A_SENT_DOT * (sent.length + payloadBytesOf(sent) / SENT_BYTES_A_DOT);
    if (rest <= 0) return;
    this.#balance -= rest;
    if (this.#charged.size < PATHS_MAX) this.#charged.add(path);
  }
}
