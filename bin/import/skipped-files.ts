/** Reports the files that an import has skipped, because it has only their descriptions. */
import { jsonText } from '../controls.ts';
import { EXIT } from '../failure.ts';
import { note } from '../output.ts';
import { counted } from '../spaces-text.ts';

const KEYS_NAMED = 20;

export class SkippedFiles {
  readonly #keys: string[] = [];
  #count = 0;

  add(keys: readonly string[] = []): void {
    this.#count += keys.length;
    this.#keys.push(...keys.slice(0, KEYS_NAMED - this.#keys.length));
  }

  json(): object {
    return this.#count === 0 ? {} : { skippedFiles: this.#keys, skippedFileCount: this.#count };
  }

  /** Makes the command fail, if there are any. */
  report(isJson: boolean | undefined): void {
    if (this.#count === 0) return;
    process.exitCode = EXIT.failed;
    if (isJson) return;
    const more = this.#keys.length < this.#count ? ', …' : '';
    note(
      `Skipped ${counted(this.#count, 'file')} without contents: ${this.#keys.map(jsonText).join(', ')}${more}`,
      'Only a JSON Lines export from a member of release 0.2.0 or later has the contents. Everything else was imported.',
    );
  }
}
