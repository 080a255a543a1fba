/**
 * In the store's leader: counts the files of one space that no member has, and uploads them. The tab that stored them may
 * be gone, and the app may not have loaded `hearsay/files`.
 */
import type { FilesFeature } from '../../api/store/features/feature.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { filesOf, uploadCountOf } from '../stored.ts';

export class Uploads {
  /** Not 0 until the outbox has been read. */
  count = 1;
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

  /** Resolves when `count` includes all earlier changes. It stays as it is if the outbox cannot be read. */
  recount(): Promise<void> {
    return (this.#counted = this.#counted.then(async () => {
      if (this.#closed.signal.aborted) return;
      this.count = await uploadCountOf(this.#name).catch(() => this.count);
      this.#changed();
      if (this.count > 0 && !this.#isUploading) void this.#upload();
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
