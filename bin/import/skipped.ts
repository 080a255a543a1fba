/**
 * Reports the stored files that an import has skipped, because the export has their metadata but not their contents.
 * `--json` prints the fields of `json()`, so their names are public.
 */
import type { ImportResult } from '../../src/index.ts';
import { jsonText } from '../output/controls.ts';
import { note } from '../output/output.ts';
import { counted } from '../formats/spaces-text.ts';

const KEYS_NAMED = 20;

export class Skipped {
  readonly #keys: string[] = [];
  #count = 0;

  add({ skippedFiles: keys = [] }: ImportResult): void {
    this.#count += keys.length;
    this.#keys.push(...keys.slice(0, KEYS_NAMED - this.#keys.length));
  }

  json(): object {
    return this.#count > 0 ? { skippedFiles: this.#keys, skippedFileCount: this.#count } : {};
  }

  /** Only a warning, because the exports of earlier releases never have contents. */
  report(): void {
    if (this.#count === 0) return;
    const more = this.#keys.length < this.#count ? ', …' : '';
    note(
      `Skipped ${counted(this.#count, 'file')} without contents: ${this.#keys.map(jsonText).join(', ')}${more}`,
      'Only a JSON Lines export from a member of release 0.2.0 or later has the contents, and only a member imports them. Everything else was imported.',
    );
  }
}
