/**
 * Adds the options for stocks to the requests of one import, and reports what has happened to the stocks.
 *
 * An import creates the stocks that are absent, which by default needs a quorum. It *keeps* the amount of an existing
 * stock, unless `--stocktake` *recounts* it to the amount in the file. It *loosens* a stock by letting it allow a
 * shortfall. It *restarts* a deleted stock by creating it again while a device still has a share of it.
 *
 * src/api/http/data/stock-import.ts is the member's side. The fields of `StockCounts` come from its answers, and
 * `--json` prints them, so their names are public.
 */
import { EXIT, Failure, failureOf } from '../output/failure.ts';
import { note } from '../output/output.ts';
import { counted } from '../formats/spaces-text.ts';

export interface StockOptions {
  readonly stocktake?: boolean;
  readonly allowShortfall?: boolean;
  readonly withoutQuorum?: boolean;
  readonly restartStocks?: boolean;
}

interface StockCounts {
  readonly keptStocks?: number;
  readonly skippedStocks?: number;
  readonly recountedStocks?: number;
  readonly loosenedStocks?: number;
}

export class StockImport {
  readonly #counts = { keptStocks: 0, skippedStocks: 0, recountedStocks: 0, loosenedStocks: 0 };
  readonly #isStocktake: true | undefined;
  readonly #allowsShortfall: true | undefined;
  /** Always sent, because the default of a 0.6.0 node is true. */
  readonly #restartsStocks: boolean;
  /** Undefined is the default, which needs a quorum. */
  #newStocks: 'skip' | 'alone' | undefined;
  /** A member recounts last, so it has written the rest of the request that failed. */
  #hasFailedRecount = false;

  constructor({ stocktake, allowShortfall, withoutQuorum, restartStocks }: StockOptions) {
    this.#restartsStocks = restartStocks === true;
    this.#allowsShortfall = allowShortfall === true || undefined;
    this.#isStocktake = stocktake === true || undefined;
    this.#newStocks = withoutQuorum === true ? 'alone' : undefined;
  }

  /** As `send`, for a dry run. It needs no quorum, and adds nothing to the counts. */
  async check<Answer extends object>(post: (fields: object) => Promise<Answer>): Promise<Answer> {
    const fields = { isStocktake: this.#isStocktake, restartsStocks: this.#restartsStocks };
    return post(fields).catch((error: unknown) => Promise.reject(withRestartHint(error)));
  }

  /** `post` sends one request with these further fields. Once a quorum has failed, all but the amounts of stocks is imported. */
  async send<Answer extends object>(post: (fields: object) => Promise<Answer>): Promise<Answer> {
    const attempt = (): Promise<Answer> =>
      post({
        newStocks: this.#newStocks,
        isStocktake: this.#isStocktake,
        allowsShortfall: this.#allowsShortfall,
        restartsStocks: this.#restartsStocks,
      }).catch((error: unknown) => {
        this.#hasFailedRecount = isFailedRecount(error);
        throw withRestartHint(error);
      });
    const answer = await attempt().catch(async (error: unknown) => {
      // An error with `facts.holder` comes from waiting for the turn (stock-turns.ts), so the members are connected.
      const isTurn = (error as { facts?: { holder?: unknown } }).facts?.holder !== undefined;
      if (this.#newStocks !== undefined || isTurn || failureOf(error).code !== 'QuorumNotReached') throw error;
      this.#newStocks = 'skip';
      return attempt();
    });
    for (const name of ['keptStocks', 'skippedStocks', 'recountedStocks', 'loosenedStocks'] as const)
      this.#counts[name] += (answer as StockCounts)[name] ?? 0;
    if (this.#counts.skippedStocks > 0) process.exitCode = EXIT.failed;
    return answer;
  }

  /** Omits the counts that are 0. */
  json(): StockCounts {
    return Object.fromEntries(Object.entries(this.#counts).filter(([, count]) => count > 0));
  }

  /** Call after the import has failed. */
  reportFailure(): void {
    if (this.#hasFailedRecount) note('Part of the file was imported, but at least one stock was not recounted.');
  }

  report(): void {
    const { keptStocks, skippedStocks, recountedStocks, loosenedStocks } = this.#counts;
    noteKeptStocks(keptStocks);
    if (loosenedStocks > 0)
      note(
        `Now allowing a shortfall: ${counted(loosenedStocks, 'stock')} that did not. That lasts until a stock is deleted.`,
      );
    if (this.#isStocktake) note(`Recounted ${counted(recountedStocks, 'stock')} with another amount than in the file.`);
    if (skippedStocks > 0)
      note(
        `Not created${this.#isStocktake ? ' or recounted' : ''}: ${counted(skippedStocks, 'stock')}, because too few members are connected. Everything else was imported.`,
        'Import the file again when they are back. If no other member can have imported it, add --without-quorum.',
      );
  }
}

const isOfDeletedStock = (error: unknown): boolean =>
  (error as { facts?: { isDeleted?: unknown } }).facts?.isDeleted === true;

const isFailedRecount = (error: unknown): boolean =>
  ['ShareUnreachable', 'SoldOut'].includes(failureOf(error).code) && !isOfDeletedStock(error);

/** The usual hint is to reclaim the share, which a deleted stock does not allow. */
function withRestartHint(error: unknown): unknown {
  const { code, message, exitCode } = failureOf(error);
  if (code !== 'ShareUnreachable' || !isOfDeletedStock(error)) return error;
  const hint = 'If the file accounts for all sales of the devices, add --restart-stocks.';
  return new Failure(exitCode, code, message, { hint, cause: error });
}

export function noteKeptStocks(count: number): void {
  if (count === 0) return;
  note(
    `Left alone: ${counted(count, 'stock')} with another amount than in the file. An import only creates stocks. If the file has what is on the shelf now, add --stocktake.`,
  );
}
