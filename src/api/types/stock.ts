/** The options and the result of `reclaimStock`. */

export interface ReclaimOptions {
  /** Reclaims only under the keys that start with this. Default: all keys. */
  readonly prefix?: string | undefined;
  /** Reports what this member would move, and neither asks other members nor writes. Default: false. */
  readonly dryRun?: boolean | undefined;
  /** Maximum wait for the other members in milliseconds, at least 1. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface Reclaimed {
  readonly holder: string;
  /** The sum over all stocks. */
  readonly amount: number;
  readonly stockCount: number;
  /** The first 1,000 stocks in which the holder had a share. */
  readonly stocks: readonly { readonly key: string; readonly fields: readonly string[]; readonly amount: number }[];
  readonly isDryRun: boolean;
}
