/**
 * Limits the work that a leaf can cause by changing large records with small messages.
 *
 * A record is read, joined and stored whole, so a change costs as much as the record is large. An honest leaf normally
 * names all the dots of the record that it keeps, which makes its message as large as that work. But a leaf could also
 * add one concurrent value at a time to a record of thousands, and the total work would be quadratic.
 *
 * So each leaf has a balance, measured in dots. A change is charged for the part of the stored record that its own size
 * does not account for, and the balance refills with time. While it is negative, the member refuses the messages that
 * change a charged record again. Like any refused message, they are sent again later, so nothing is lost. The first
 * change of each record is always accepted, and so is any change of a small record.
 *
 * A leaf's full round also takes few bytes, and can make the member walk its whole dot index. That is charged too. A full
 * round that begins while the balance is negative fails, and the leaf retries it. Any other may run to its end.
 *
 * A leaf that is far ahead also pays for each copy of its clock that a record needs (crdts/engine/wide-context.ts). While the
 * balance is negative, those records are refused. The others are accepted and not sent again, so each retry gets further.
 *
 * An upload pays for the payloads that it sends as differences (upload/format.ts).
 *
 * A leaf pays a dot for each record that write rules read on its behalf, beyond a few. While that leaves the balance
 * negative, its batches are postponed (src/core/replica/rules/receiving/gate.ts).
 *
 * The balance belongs to the leaf's node id, so reconnecting does not refill it.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Entry, SentRecord } from '../../../../crdts/records/record.ts';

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
/** Reading this many dots from the index costs as much as storing one again. */
const WALKED_DOTS_A_DOT = 2;
/** Copying and storing this many intervals of causal context costs as much as a dot. */
const INTERVALS_A_DOT = 2;
/** Storing this many bytes of a value again costs as much as a dot. */
export const VALUE_BYTES_A_DOT = 256;
/** Leaves whose balance is remembered. */
const ACCOUNTS_MAX = 1_000;

export const payloadBytesOf = (entries: readonly Entry[]): number =>
  entries.reduce((sum, { body }) => sum + body.length, 0);

interface Account {
  balance: number;
  refilledMs: number;
  /** The records charged since the balance was last found not to be negative. */
  readonly charged: Set<Path>;
  /** Whether reads of rules were charged since then. */
  hasRead: boolean;
}

/** The accounts of a member's leaves by node id, least recently charged first. A leaf without one has the full balance. */
export type Accounts = Map<string, Account>;

const balanceOf = ({ balance, refilledMs }: Account, nowMs: number): number =>
  Math.min(BALANCE_MAX, balance + DOTS_A_MS * (nowMs - refilledMs));

export class RewriteBudget {
  readonly #accounts: Accounts;
  readonly #node: string;
  readonly #nowMs: () => number;

  constructor(accounts: Accounts, node: string, nowMs: () => number) {
    this.#accounts = accounts;
    this.#node = node;
    this.#nowMs = nowMs;
  }

  get isSpent(): boolean {
    const account = this.#accounts.get(this.#node);
    return account !== undefined && balanceOf(account, this.#nowMs()) < 0;
  }

  /** Call for each message, before its records are charged. Returns false if it must be refused. */
  allows(records: readonly SentRecord[]): boolean {
    const charged = this.#accounts.get(this.#node)?.charged;
    if (charged === undefined) return true;
    if (!this.isSpent) charged.clear();
    const isCharged = ({ path }: SentRecord): boolean => charged.has(path);
    return charged.size < PATHS_MAX && !records.some(isCharged);
  }

  /** Charges for a change of `path` that costs `dots`. `sent` is what the leaf sent for it. */
  charge(path: Path, dots: number, sent: readonly Entry[] = []): void {
    if (dots <= FREE_DOTS) return;
    const rest = dots - FREE_DOTS - DOTS_A_SENT_DOT * (sent.length + payloadBytesOf(sent) / SENT_BYTES_A_DOT);
    if (rest <= 0) return;
    const { charged } = this.#spend(rest);
    if (charged.size < PATHS_MAX) charged.add(path);
  }

  /** Charges for reading `count` dots from the index. */
  chargeWalk(count: number): void {
    if (count > 0) this.#spend(count / WALKED_DOTS_A_DOT);
  }

  /** Whether the rules may be asked about another batch. */
  allowsRules(): boolean {
    const account = this.#accounts.get(this.#node);
    if (account === undefined) return true;
    account.hasRead &&= this.isSpent;
    return !account.hasRead;
  }

  chargeReads(count: number): void {
    if (count > 0) this.#spend(count).hasRead = true;
  }

  /** Charges for one copy of a causal context. Returns false, and charges nothing, if the copy must be refused. */
  chargeForCopy(intervalCount: number): boolean {
    return this.#charge(intervalCount / INTERVALS_A_DOT);
  }

  /** Like `chargeForCopy`, for storing payloads that the leaf did not send. */
  chargeForPayloads(bytes: number): boolean {
    return this.#charge(bytes / VALUE_BYTES_A_DOT);
  }

  #charge(dots: number): boolean {
    if (dots <= FREE_DOTS) return true;
    if (this.isSpent) return false;
    this.#spend(dots);
    return true;
  }

  #spend(dots: number): Account {
    const accounts = this.#accounts;
    const nowMs = this.#nowMs();
    const before = accounts.get(this.#node);
    accounts.delete(this.#node);
    for (const [node, oldest] of accounts) {
      if (accounts.size < ACCOUNTS_MAX && balanceOf(oldest, nowMs) < BALANCE_MAX) break;
      accounts.delete(node);
    }
    const balance = (before === undefined ? BALANCE_MAX : balanceOf(before, nowMs)) - dots;
    const account = {
      balance,
      refilledMs: nowMs,
      charged: before?.charged ?? new Set<Path>(),
      hasRead: before?.hasRead ?? false,
    };
    accounts.set(this.#node, account);
    return account;
  }
}
