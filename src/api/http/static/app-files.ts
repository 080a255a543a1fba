/**
 * Lists the files of a served app with their hashes. The list has two uses: the service worker of an app without a
 * bundler caches it, and members compare its digest to find out whether they serve the same app.
 *
 * The list has what files.ts would serve, except source maps. A file is read again only when it has changed, and one
 * scan runs at a time, because anyone may request the worker.
 */
import { createHash } from 'node:crypto';
import { opendir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Build } from '../../../platform/builds.ts';
import { isOfApi } from '../routes.ts';
import { etagOf, findEntry } from './disk.ts';
import { embeddedAt } from './embedded.ts';
import { type CachedFile, FILE_BYTES_MAX, serviceWorker, UPDATE_ON_RETURN, WORKER } from './service-worker.ts';

/** The most files and directories. It also ends a cycle of symbolic links. */
const ENTRIES_MAX = 5_000;

/** What a page imports as `/hearsay/offline.js`. Without TLS, a browser has no `serviceWorker`. */
export const REGISTER_SOURCE = `if (navigator.serviceWorker) {
  navigator.serviceWorker.register(new URL('../${WORKER}', import.meta.url)).catch((error) => console.warn('hearsay:', error));
} else console.warn('hearsay: this page cannot reload offline, because it was not loaded over HTTPS.');
${UPDATE_ON_RETURN}`;

const CODE = /\.(html?|m?js)$/;
const MENTIONS_WORKER = /serviceWorker|hearsay\/offline\.js/;

export interface AppSummary {
  /** Digests of the app and of the browser build. Null if the files cannot be listed. */
  readonly files: string | null;
  readonly library: string | null;
  readonly hasWorker: boolean;
}

interface Listed {
  readonly path: string;
  /** Of the size, if the file is too large to cache. */
  readonly hash: string;
  readonly isLarge: boolean;
  readonly mentionsWorker: boolean;
  readonly etag: string;
}

export class AppFiles {
  readonly #app: Listing;
  readonly #library: Listing;

  constructor(dir: Build, buildDir: Build) {
    this.#app = new Listing(dir);
    this.#library = new Listing(buildDir);
  }

  /** Never rejects. */
  async summarise(): Promise<AppSummary> {
    const [app, library] = await Promise.all([this.#app, this.#library].map((each) => each.scan().catch(() => {})));
    return {
      files: app ? digestOf(app) : null,
      library: library ? digestOf(library) : null,
      hasWorker: app?.some(({ mentionsWorker }) => mentionsWorker) ?? false,
    };
  }

  /** Returns the source of the service worker. Members with the same files return the same text. */
  async worker(): Promise<string> {
    const [app, library] = await Promise.all([this.#app.scan(), this.#library.scan()]);
    const all = [
      { path: 'hearsay/offline.js', hash: sha256(REGISTER_SOURCE), isLarge: false },
      ...library.map((file) => ({ ...file, path: `hearsay/${file.path}` })),
      ...app,
    ];
    // An app's own file takes the place of the library's. One at a path of the API never loads, and would block updates.
    const files = [...new Map(all.map((file) => [file.path, file])).values()]
      .filter(({ path, isLarge }) => !isLarge && !isOfApi(path.split('/')))
      .map(
        ({ path, hash }): CachedFile => ({
          url: `./${path.replace(/[%#?]/g, encodeURIComponent)}`,
          hash,
          isNeeded: true,
        }),
      );
    return serviceWorker(sha256(serviceWorker('', files, 'cache')).slice(0, 16), files, 'cache');
  }
}

class Listing {
  readonly #dir: Build;
  #known = new Map<string, Listed>();
  #scanning: Promise<Listed[]> | undefined;

  constructor(dir: Build) {
    this.#dir = dir;
  }

  /** Sorted by path. Rejects if there are more than `ENTRIES_MAX` entries. */
  scan(): Promise<Listed[]> {
    return (this.#scanning ??= this.#scan().finally(() => (this.#scanning = undefined)));
  }

  async #scan(): Promise<Listed[]> {
    const dir = this.#dir;
    const files =
      typeof dir === 'string'
        ? await this.#walk(dir)
        : Object.keys(dir).map((path) => this.#known.get(path) ?? listed(path, embeddedAt(dir, path)?.plain ?? '', ''));
    this.#known = new Map(files.map((file) => [file.path, file]));
    return files.toSorted((a, b) => (a.path < b.path ? -1 : 1));
  }

  async #walk(dir: string): Promise<Listed[]> {
    const files: Listed[] = [];
    const paths = [''];
    for (const path of paths) {
      const found = await findEntry(dir, path);
      if (found === undefined) continue;
      if (found.stats.isDirectory()) {
        for await (const { name } of await opendir(join(dir, path))) {
          if (!/^\.|\.map$/.test(name)) paths.push(path === '' ? name : `${path}/${name}`);
          if (paths.length > ENTRIES_MAX) throw new RangeError(`The app has more than ${ENTRIES_MAX} files.`);
        }
        continue;
      }
      const etag = etagOf(found.stats);
      const known = this.#known.get(path);
      if (known?.etag === etag) files.push(known);
      else if (found.stats.size > FILE_BYTES_MAX)
        files.push({ ...listed(path, String(found.stats.size), etag), isLarge: true });
      else files.push(listed(path, await readFile(found.file), etag));
    }
    return files;
  }
}

const listed = (path: string, content: Buffer | string, etag: string): Listed => ({
  path,
  hash: sha256(content),
  isLarge: false,
  mentionsWorker: CODE.test(path) && MENTIONS_WORKER.test(content.toString()),
  etag,
});

/** Members of different releases compare these digests, so the digest of the same files must not change. */
const digestOf = (files: readonly Listed[]): string =>
  sha256(JSON.stringify(files.map(({ path, hash }) => [path, hash]))).slice(0, 16);

const sha256 = (content: string | Uint8Array): string => createHash('sha256').update(content).digest('hex');
