/** Sends the rows of a table to a node, one request at a time, so that a failure leaves no gap in the imported rows. */
import { setImmediate } from 'node:timers/promises';
import type { ImportResult } from '../../src/index.ts';
import { Failure, failureOf } from '../output/failure.ts';
import { note } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import type { Source } from '../access/source.ts';
import { type Part, requestsOf } from './requests.ts';
import { Skipped } from './skipped.ts';
import type { StockImport } from './stocks.ts';
import { count, type Table } from './table.ts';

export class Upload {
  written = 0;
  unchanged = 0;
  readonly skipped = new Skipped();
  readonly #stocks: StockImport;
  readonly #source: Source;
  readonly #table: Table;
  readonly #prefix: string;
  /**
   * The request's field `keep`: what the file cannot express, so that the stored data keeps it. A CSV file of `hearsay
   * export` has types, but no expiry times.
   */
  readonly #keep: 'types' | 'expiry';
  #doneCount = 0;

  constructor(source: Source, table: Table, prefix: string, stocks: StockImport) {
    this.#stocks = stocks;
    this.#source = source;
    this.#table = table;
    this.#prefix = prefix;
    this.#keep = table.detected.format === 'csv export' ? 'expiry' : 'types';
  }

  async run(rowCount: number): Promise<void> {
    using progress = new Progress('import', 'rows');
    const requests = requestsOf(this.#table.rows(), this.#prefix);
    try {
      for (let next = requests.next(); next.done !== true; ) {
        // The next request is built while the node works. This one needs a turn to reach the socket first.
        [, next] = await Promise.all([this.#send(next.value), setImmediate().then(() => requests.next())]);
        progress.show(this.#doneCount, rowCount);
      }
    } catch (error) {
      progress.end();
      this.#stocks.reportFailure();
      if (this.#doneCount > 0)
        note(`At least the first ${count(this.#doneCount)} rows were imported. It is safe to repeat the import.`);
      throw error;
    }
  }

  async #send(parts: readonly Part[]): Promise<void> {
    try {
      const result = await this.#post(parts);
      this.skipped.add(result);
      this.written += result.written;
      this.unchanged += result.unchanged;
      this.#doneCount += parts.filter(({ endsRow }) => endsRow).length;
    } catch (error) {
      // Only the node knows that a cell fills a set or list, which takes an operation per element.
      if (parts.length === 1 || failureOf(error).code !== 'BatchTooLarge') throw this.#withLine(error, parts);
      await this.#send(parts.slice(0, parts.length >> 1));
      await this.#send(parts.slice(parts.length >> 1));
    }
  }

  /** Adds the line of the key that the error is about. */
  #withLine(cause: unknown, parts: readonly Part[]): unknown {
    const { facts } = cause as { facts?: { key?: unknown } };
    const part = parts.find(({ row }) => this.#prefix + row.key === facts?.key);
    if (part === undefined) return cause;
    const { exitCode, code, message, hint } = failureOf(cause);
    return new Failure(exitCode, code, `Line ${part.row.line}: ${message}`, {
      cause,
      ...(hint !== undefined && { hint }),
    });
  }

  #post(parts: readonly Part[]): Promise<ImportResult> {
    const items = parts.flatMap((part) => part.items);
    return this.#stocks.send((fields) =>
      this.#source.ask<ImportResult>('POST', '/v1/import', {}, { items, keep: this.#keep, ...fields }),
    );
  }
}
