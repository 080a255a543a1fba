/**
 * Measures the data under the prefixes that a token may write, for the token's `quotaBytes`. Each value counts,
 * whoever wrote it (inspect/record-bytes.ts), and even if its write was exempt from the check (features.ts).
 *
 * A prefix is scanned when a token first writes under it. From then on its size follows the changes.
 */
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import { endOfPrefix, keysPrefix, type Path } from '../../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../../crdts/records/record.ts';
import { type Grant, writableOf } from '../../../cluster/grants.ts';
import { bytesOf } from '../../../inspect/record-bytes.ts';

/** Prefixes whose size is remembered. Beyond this, all are forgotten and scanned again when needed. */
const PREFIXES_MAX = 20_000;

/** Returns the prefixes that count against a token's quota. None lies within another. */
export function quotaPrefixesOf(token: Grant): Path[] {
  const prefixes = [...new Set(writableOf(token))].map(keysPrefix);
  return prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)));
}

export class Usage {
  readonly #engine: Engine;
  readonly #bytes = new Map<Path, number>();
  /** The lengths of those prefixes. */
  readonly #lengths = new Set<number>();

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Returns the bytes that count against the token's quota, or some number above `limit` if they exceed that. */
  of(token: Grant, limit: number): number {
    return quotaPrefixesOf(token).reduce(
      (sum, prefix) => sum + (this.#bytes.get(prefix) ?? this.#scan(prefix, limit)),
      0,
    );
  }

  #scan(prefix: Path, limit: number): number {
    let bytes = 0;
    for (const [path, { entries }] of this.#engine.records(prefix, endOfPrefix(prefix))) {
      bytes += bytesOf(path, entries);
      // Stop early, so that a small quota on a large prefix cannot cause long scans.
      if (bytes > 2 * limit) return bytes;
    }
    if (this.#bytes.size >= PREFIXES_MAX) {
      this.#bytes.clear();
      this.#lengths.clear();
    }
    this.#bytes.set(prefix, bytes);
    this.#lengths.add(prefix.length);
    return bytes;
  }

  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    if (this.#lengths.size === 0) return;
    for (const length of this.#lengths) {
      const prefix = path.slice(0, length);
      const bytes = prefix.length === length ? this.#bytes.get(prefix) : undefined;
      if (bytes !== undefined) this.#bytes.set(prefix, bytes + bytesOf(path, after) - bytesOf(path, before));
    }
  }
}
