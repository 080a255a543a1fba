/**
 * Writes that may have to wait for shares of stock.
 *
 *     attempt ──a share is too small──▶ fetch the shares ──▶ attempt again, in the turn in which they are here
 *
 * In a follower tab, the leader decides each attempt (src/browser/forwarded-writes/applier.ts), so its answer can
 * start another one.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { ReserveOptions, StockManager } from '../../../../crdts/handles/host.ts';
import { type Path, typed } from '../../../../crdts/encoding/path.ts';
import { Ledger, type LedgerSource } from '../../../../crdts/stocks/stock-ledger.ts';
import { prefixOf } from '../../../core/inspect/names.ts';
import type { Need, RequestOptions } from '../../../core/replica/stock/escrow-requests.ts';
import type { WaitOptions } from '../../../platform/system/waiters.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import { type Receipt, Write } from '../../../runtime/node/write.ts';
import { isComposing } from './drafting.ts';
import { nextTurn } from '../../../runtime/node/turns.ts';
import { isShortage } from '../../../../crdts/stocks/stock-records.ts';
import type { Scope } from '../../../runtime/node/scope.ts';
import { digestOfTake } from '../../writes/write-digest.ts';

export interface FetchOptions extends Omit<RequestOptions, 'timeoutMs'>, WaitOptions {
  readonly operationId?: string | undefined;
}

/** The manager of a space's stocks, wherever that is open. */
export interface SpaceStocks extends StockManager {
  reserve(map: Path, amount: number, options?: ReserveOptions): Promise<void>;
  release(map: Path): Promise<void>;
  /** True in a follower tab. */
  readonly isRemote?: boolean;
  /**
   * Resolves when this replica has the shares, and keeps them for the caller `id` until `done`. Resolves with true, and
   * fetches nothing, if the operation id is known. Rejects with `SoldOut` or `ShareUnreachable`.
   */
  fetch(id: string, needs: readonly Need[], options: FetchOptions): Promise<boolean>;
  done(id: string): void;
}

/** The parts of `ResolvedWriteOptions` and `WritingHost` (store-host.ts) that a take needs. */
type TakeOptions = Pick<FetchOptions, 'timeoutMs' | 'signal' | 'operationId'> & { readonly scope?: Scope | undefined };

interface WritingHost extends LedgerSource {
  readonly stocks?: SpaceStocks | undefined;
  write(edits: [], writeOptions?: TakeOptions): Write;
}

/** The stocks that a write adds to, and whether a leaf keeps those amounts in its own share. */
interface Additions {
  readonly maps: Set<Path>;
  areKept: boolean;
}

/** Set during an attempt. */
let additions: Additions | undefined;

/** Call for each addition. A leaf adds to a member's share, unless the same write has run short of a stock that it adds to. */
export function keepsAddition(map: Path): boolean {
  additions?.maps.add(map);
  return additions?.areKept === true;
}

/** Runs `write`, and again if it has given away an addition that it needs. */
function withAdditions(added: Additions, write: () => Write): Write {
  additions = added;
  try {
    return write();
  } catch (error) {
    if (added.areKept || !isShortage(error) || !added.maps.has(stockOf(error))) throw error;
    added.areKept = true;
    return write();
  } finally {
    additions = undefined;
  }
}

const stockOf = ({ facts }: HearsayError): Path =>
  typed(prefixOf(facts['key'] as string, facts['fields'] as string[]), 'map');

/** Returns the options for a write without edits that stands for one with a known operation id and this shortage. */
export function asRepeatedTake(writeOptions: TakeOptions | undefined, shortage: HearsayError): TakeOptions {
  const request = writeOptions?.scope?.request ?? digestOfTake(stockOf(shortage), shortage.facts['wanted'] as number);
  return { ...writeOptions, scope: { ...writeOptions?.scope, request } };
}

/** Makes the write, after fetching the shares that it lacks. Inside a batch it cannot wait, and only calls `write`. */
export function withShares(host: WritingHost, writeOptions: TakeOptions | undefined, write: () => Write): Write {
  if (isComposing) return write();
  const added: Additions = { maps: new Set(), areKept: false };
  const attempt = (): Write => withAdditions(added, write);
  let first: Write | HearsayError;
  try {
    first = attempt();
    if (host.stocks?.isRemote !== true) return first;
  } catch (error) {
    if (!isShortage(error)) throw error;
    first = error;
  }
  return new WaitingWrite(first, (made) => retry(host, writeOptions, first, () => made(attempt())));
}

/**
 * Makes a batch that does not wait for shares. If it is repeated, its first attempt may have taken the last items. Only the
 * leader knows the operation ids, so a follower tab asks it before it reports a shortage.
 */
export function unlessRepeated(host: WritingHost, writeOptions: TakeOptions, attempt: () => Write): Write {
  try {
    return attempt();
  } catch (error) {
    const { operationId, signal } = writeOptions;
    if (!isShortage(error) || isComposing || operationId === undefined || host.stocks?.isRemote !== true) throw error;
    const { stocks } = host;
    return new WaitingWrite(error, async (made) => {
      const id = Math.random().toString(36);
      const options = { sinceMs: Date.now(), isReserving: false, operationId, signal };
      // The writes of this turn go to the leader first.
      await nextTurn();
      if (!(await stocks.fetch(id, [], options).finally(() => stocks.done(id)))) throw error;
      return made(host.write([], asRepeatedTake(writeOptions, error)));
    });
  }
}

async function retry(
  host: WritingHost,
  writeOptions: TakeOptions | undefined,
  first: Write | HearsayError,
  attempt: () => Write,
): Promise<Receipt> {
  const { timeoutMs = QUORUM_TIMEOUT_MS, signal, operationId } = writeOptions ?? {};
  const [sinceMs, endMs] = [Date.now(), performance.now() + timeoutMs];
  const id = Math.random().toString(36);
  const needs = new Map<Path, number>();
  const stocks = host.stocks as SpaceStocks;
  for (let outcome = first; ; ) {
    const isRejected = outcome instanceof Write;
    let shortage = outcome as HearsayError;
    try {
      if (outcome instanceof Write) return await outcome;
    } catch (error) {
      if (!isShortage(error)) throw error;
      shortage = error;
    }
    const { map, amount } = needOf(host, shortage, isRejected);
    const wasFetched = amount <= (needs.get(map) ?? 0);
    needs.set(map, amount);
    const leftMs = Math.ceil(endMs - performance.now());
    try {
      // Other takes have used each share that arrived.
      const isSoldOut = wasFetched && shortage.code === 'SoldOut' && operationId === undefined;
      if (isSoldOut) throw shortage;
      if (leftMs <= 0 && outcome !== first) throw asTimedOut(shortage);
      if (wasFetched) await nextTurn();
      const options = { sinceMs, timeoutMs: Math.max(1, leftMs), signal, operationId, isReserving: false };
      const all = Array.from(needs, ([each, needed]) => ({ map: each, amount: needed }));
      const isKnown = await stocks.fetch(id, all, options);
      outcome = isKnown ? host.write([], asRepeatedTake(writeOptions, shortage)) : attempted(attempt);
    } catch (error) {
      stocks.done(id);
      throw error;
    }
    if (outcome instanceof Write) stocks.done(id);
  }
}

/** `ShareTooSmall` is for a take that cannot wait. */
const asTimedOut = (shortage: HearsayError): HearsayError =>
  shortage.code === 'ShareTooSmall' ? new HearsayError('ShareUnreachable', shortage.message, shortage.facts) : shortage;

function attempted(attempt: () => Write): Write | HearsayError {
  try {
    return attempt();
  } catch (error) {
    if (isShortage(error)) return error;
    throw error;
  }
}

/** The leader's error is about the whole batch. That of a handle counts the earlier takes of its batch as made. */
function needOf(host: WritingHost, shortage: HearsayError, isOfLeader: boolean): Need {
  const { wanted, share } = shortage.facts as { wanted: number; share: number };
  const map = stockOf(shortage);
  const stocks = host.stocks as SpaceStocks;
  if (isOfLeader || stocks.isFenced?.(map) === true) return { map, amount: wanted };
  const before = Number((stocks.ledgerOf?.(map) ?? new Ledger(host, map)).shareOf(stocks.holder));
  return { map, amount: Math.max(1, before - share + wanted) };
}

/** A `Write` that stands for the attempt that succeeds. */
class WaitingWrite extends Write {
  #latest: Write | undefined;
  #isAwaited = false;
  readonly #receipt: Promise<Receipt>;

  constructor(first: Write | HearsayError, run: (made: (write: Write) => Write) => Promise<Receipt>) {
    super(async (_, options) => (await this.#receipt).replicated(options));
    if (first instanceof Write) this.#latest = first;
    this.#receipt = run((write) => (this.#latest = write));
    // Nothing was taken, and a caller that does not await the write would never know.
    this.#receipt.catch((error: unknown) => this.#isAwaited || console.warn('A take was rejected:', error));
  }

  override get dots(): readonly Dot[] {
    return this.#latest?.dots ?? [];
  }

  // oxlint-disable-next-line unicorn/no-thenable -- being awaited is what it is for
  override then<Kept = Receipt, Lost = never>(
    onDurable?: ((receipt: Receipt) => Kept | PromiseLike<Kept>) | null,
    onFailed?: ((error: HearsayError) => Lost | PromiseLike<Lost>) | null,
  ): Promise<Kept | Lost> {
    this.#isAwaited = true;
    return this.#receipt.then(onDurable, onFailed);
  }
}
