/**
 * Reads the stocks in an export by an earlier release, which lists their flags and counters (crdts/stocks/stock-path.ts). Those
 * name the replicas of another cluster, so only the amounts are imported. An amount is known once all lines are read.
 */

/** A parsed line and its line number. */
export interface Item {
  readonly at: number;
  readonly json: object;
}

interface Stock {
  readonly at: number;
  readonly key: string;
  readonly fields: readonly string[];
  /** The generations that are open. */
  readonly open: Set<string>;
  /** The additions and takes by field name, so that a repeated line counts once. A take is negative. */
  readonly lines: Map<string, { readonly generation: string; readonly amount: number }>;
}

const RECORD = /^~stock:(\d+)(?::[0-9a-f]+([-+<>!])[0-9a-f]*)?$/;

/** A quick test of a line that is not parsed yet. */
export const mayBeOfStock = (line: string): boolean => line.includes('"~stock:');

export class Ledgers {
  readonly #stocks = new Map<string, Stock>();

  /** Returns false if the item is no valid record of a stock. */
  collect({ at, json }: Item): boolean {
    const { key, fields: path, type, value } = json as Record<string, unknown>;
    if (typeof key !== 'string' || !Array.isArray(path)) return false;
    const [name, generation, sign] = RECORD.exec(String(path.at(-1))) ?? [];
    const isValid = sign === undefined ? type === 'flag' : type === 'counter' && Number.isSafeInteger(value);
    if (name === undefined || generation === undefined || !isValid) return false;
    const fields = path.slice(0, -1) as string[];
    const place = JSON.stringify([key, fields]);
    const stock: Stock = this.#stocks.get(place) ?? { at, key, fields, open: new Set(), lines: new Map() };
    this.#stocks.set(place, stock);
    if (sign === undefined) stock.open.add(generation);
    // The other signs only move an amount between shares.
    if (sign === '+' || sign === '-')
      stock.lines.set(name, { generation, amount: Number(value) * (sign === '+' ? 1 : -1) });
    return true;
  }

  /** Yields an item for each stock that is not deleted. Its `at` is the place of the stock's first record in the file. */
  *items(): Generator<Item> {
    for (const { at, key, fields, open, lines } of this.#stocks.values()) {
      let value = 0;
      for (const each of open) {
        const own = [...lines.values()].filter(({ generation }) => generation === each);
        // An overdrawn generation has nothing left.
        value += Math.max(
          0,
          own.reduce((sum, { amount }) => sum + amount, 0),
        );
      }
      if (open.size > 0) yield { at, json: { key, ...(fields.length > 0 && { fields }), type: 'stock', value } };
    }
  }
}
