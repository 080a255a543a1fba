/** Reports what an import has skipped: files of which it has only the descriptions, and stocks that exist. */
import type { ImportResult } from '../../src/index.ts';
import { jsonText } from '../controls.ts';
import { note } from '../output.ts';
import { counted } from '../spaces-text.ts';

const KEYS_NAMED = 20;

export function noteKeptStocks(count: number): void {
  if (count === 0) return;
  note(
    `Left alone: ${counted(count, 'stock')} with another amount than in the file. An import only creates stocks. To change one, add to it or take from it.`,
  );
}

export class Skipped {
  readonly #keys: string[] = [];
  #count = 0;
  #keptStocks = 0;

  add({ skippedFiles: keys = [], keptStocks = 0 }: ImportResult): void {
    this.#keptStocks += keptStocks;
    this.#count += keys.length;
    this.#keys.push(...keys.slice(0, KEYS_NAMED - this.#keys.length));
  }

  json(): object {
    return {
      ...(this.#count > 0 && { skippedFiles: this.#keys, skippedFileCount: this.#count }),
      ...(this.#keptStocks > 0 && { keptStocks: this.#keptStocks }),
    };
  }

  /** Only a warning, because the exports of earlier releases never have contents. */
  report(): void {
    noteKeptStocks(this.#keptStocks);
    if (this.#count === 0) return;
    const more = this.#keys.length < this.#count ? ', …' : '';
    note(
      `Skipped ${counted(this.#count, 'file')} without contents: ${this.#keys.map(jsonText).join(', ')}${more}`,
      'Only a JSON Lines export from a member of release 0.2.0 or later has the contents, and only a member imports them. Everything else was imported.',
    );
  }
}
