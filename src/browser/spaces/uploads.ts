/**
 * In the store's leader, and with `open({ space })`: counts the files of one space that no member has, and uploads them.
 * The tab that stored them may be gone, and the app may not have loaded `hearsay/files`.
 *
 * Those files are in the space's *outbox* (src/app/files/outbox.ts). A *tally* counts the user's work in a space that
 * is on no member (device-spaces.ts).
 */
import type { FilesFeature } from '../../api/store/features/feature.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { Tally } from '../../api/types/device.ts';
import { countUploads, type UploadState } from '../../app/files/withheld.ts';
import { filesOf } from '../storage/file-entries.ts';
import { uploadsOf } from '../storage/stored.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';

/** An outbox that has not been read counts as one unsent file. */
const UNKNOWN: readonly UploadState[] = [{ state: 'waiting', error: null }];
const RETRY_MS = 1_000;

export class Uploads {
  #entries = UNKNOWN;
  #retry: Timer | undefined;
  readonly #name: string;
  readonly #space: SpaceApi;
  readonly #files: FilesFeature | undefined;
  readonly #changed: () => void;
  /** Tabs announce their changes to the outbox here (src/app/files/uploader.ts). */
  readonly #channel: BroadcastChannel;
  readonly #closed = new AbortController();
  #isUploading = false;
  #counted: Promise<void> = Promise.resolve();

  /** `name` is that of the space's database. Call `recount` next. */
  constructor(name: string, space: SpaceApi, files: FilesFeature | undefined, changed: () => void) {
    this.#name = name;
    this.#space = space;
    this.#files = files;
    this.#changed = changed;
    this.#channel = new BroadcastChannel(filesOf(name));
    this.#channel.onmessage = () => void this.recount();
  }

  /** Returns `tally` with the files added. */
  addedTo(tally: Tally): Tally {
    const { unsent, withheld } = countUploads(this.#entries, tally.state !== 'held');
    return { ...tally, unsent: tally.unsent + unsent, withheld: tally.withheld + withheld };
  }

  /** Resolves when the count includes all earlier changes. An outbox that cannot be read is tried again. */
  recount(): Promise<void> {
    return (this.#counted = this.#counted.then(async () => {
      if (this.#closed.signal.aborted) return;
      this.#entries = await uploadsOf(this.#name).catch(() => UNKNOWN);
      this.#changed();
      clearTimeout(this.#retry);
      if (this.#entries === UNKNOWN) return void (this.#retry = idle(setTimeout(() => void this.recount(), RETRY_MS)));
      const { unsent, withheld } = countUploads(this.#entries, false);
      if (unsent + withheld > 0 && this.#files !== undefined && !this.#isUploading) void this.#upload();
    }));
  }

  async #upload(): Promise<void> {
    const closed = this.#closed.signal;
    this.#isUploading = true;
    try {
      const { emptyOutbox } = await import('./outbox-upload.ts');
      if (this.#files !== undefined && !closed.aborted) await emptyOutbox(this.#name, this.#space, this.#files, closed);
    } catch (error) {
      this.#isUploading = false;
      if (!closed.aborted) console.warn('hearsay: cannot resume the uploads of files:', error);
    }
  }

  close(): void {
    this.#closed.abort();
    this.#channel.close();
  }
}
