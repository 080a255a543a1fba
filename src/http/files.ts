/**
 * The web app that a node serves: the files of a directory, at every path that is not the API's.
 *
 *     /            ─▶ index.html
 *     /notes       ─▶ /notes/ ─▶ notes/index.html
 *     /hearsay/…   ─▶ the app's own file of that name, or else hearsay's build for browsers
 *
 * The directory is for everybody who reaches the port: a page has to be there before it can show a token.
 *
 * Always true: nothing is told of what is outside of the directory, whatever the URL says and wherever links lead, nor of
 * what has a dot at the beginning of its name. Who edits the app gets the new one at the next load.
 *
 * Types, ranges and conditions are the work of the package send; text comes as gzip where the client takes it (gzipped.ts).
 * Known limit: an app whose pages have no files of their own (routes that only its script knows) keeps them behind the `#`.
 */
import type { ReadStream, Stats } from 'node:fs';
import { realpath, stat } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isAbsolute, join, relative } from 'node:path';
import send from 'send';
import { isOwnHost } from './browsers.ts';
import { ended, STALL_MS } from './events.ts';
import { Gzipped, textTypeOf, wantsGzip } from './gzipped.ts';

export interface FilesOptions {
  readonly dir: string;
  /** Hearsay's own build for browsers; it need not be there. */
  readonly buildDir: string;
  /** Also by names that a stranger's DNS may point here: then pages of anybody may read the files. */
  readonly isForAnyHost: boolean;
}

/** Where the build is found. */
const BUILD_PATH = '/hearsay/';

/**
 * Files on their way at once; more are `503`. Each costs some 100 kB until its client has taken it, and strangers may ask
 * for them.
 */
const FILES_MAX = 512;

const HEADERS = {
  // Kept, and asked for anew each time: mostly that is a 304.
  'cache-control': 'no-cache',
  'x-content-type-options': 'nosniff',
  // Another site's page shall not load it as its script or image.
  'cross-origin-resource-policy': 'same-origin',
};

/** What the build names by its content (rolldown.config.ts): it never changes. Only of our own build is it certain who chose the name. */
const HASHED = /-[0-9a-f]{8}\.\w+$/;
const FOR_EVER = 'public, max-age=31536000, immutable';

type Told = Readonly<Record<string, string>>;

export class Files {
  readonly #options: FilesOptions;
  readonly #gzipped = new Gzipped();
  #count = 0;

  constructor(options: FilesOptions) {
    this.#options = options;
  }

  /** Answers that are not over. */
  get underWay(): number {
    return this.#count;
  }

  /** Answers a GET or HEAD. `path`: decoded, begins with a slash. `told`: headers of the answer beside its own. */
  async answer(path: string, request: IncomingMessage, response: ServerResponse, told: Told): Promise<void> {
    if (!this.#options.isForAnyHost && !isOwnHost(request)) {
      return say(response, 403, 'Reach this node as localhost or by its address, not by another name.', told);
    }
    if (this.#count >= FILES_MAX) {
      return say(response, 503, 'Too many at once: try again a little later.', { ...told, 'retry-after': '1' });
    }
    this.#count++;
    try {
      const found = await this.#find(path);
      if (found === undefined) return await say(response, 404, 'There is no such page here.', told);
      if (found === FOLDER)
        return await say(response, 301, 'It is a folder.', { ...told, location: withSlash(request) });
      await this.#send(found, request, response, told);
    } finally {
      this.#count--;
    }
  }

  async #send(found: Found, request: IncomingMessage, response: ServerResponse, told: Told): Promise<void> {
    const type = textTypeOf(found.file);
    const more = { ...told, ...(found.caching !== undefined && { 'cache-control': found.caching }) };
    if (type === undefined) return transfer(found, request, response, more);
    const headers = { ...more, vary: told.vary === undefined ? 'accept-encoding' : `accept-encoding, ${told.vary}` };
    const etag = etagOf(found.stats);
    const bytes = wantsGzip(request, etag) ? await this.#gzipped.of(found.file, found.stats, etag) : undefined;
    if (bytes === undefined) return transfer(found, request, response, headers);
    const encoded = { 'content-type': type, 'content-encoding': 'gzip', 'content-length': bytes.length, etag };
    response.writeHead(200, { ...HEADERS, ...headers, ...encoded });
    await ended(response, request.method === 'HEAD' ? undefined : bytes);
  }

  async #find(path: string): Promise<Found | typeof FOLDER | undefined> {
    const { dir, buildDir } = this.#options;
    const own = await fileAt(dir, path);
    if (own !== undefined || !path.startsWith(BUILD_PATH)) return own;
    const built = await fileAt(buildDir, path.slice(BUILD_PATH.length));
    return typeof built === 'object' && HASHED.test(built.file) ? { ...built, caching: FOR_EVER } : built;
  }
}

interface Found {
  /** Where it is, without links on the way. */
  readonly file: string;
  readonly stats: Stats;
  readonly caching?: string;
}

/** One that is asked for without the slash behind it: what its page links to would be looked for beside it. */
const FOLDER = Symbol('folder');

/** undefined: there is none that may be told of. */
async function fileAt(dir: string, path: string): Promise<Found | typeof FOLDER | undefined> {
  if (isHidden(path) || path.includes('\0')) return undefined;
  const there = await lookAt(dir, path);
  if (there === undefined || there.stats.isFile()) return there;
  const index = await lookAt(dir, join(path, 'index.html'));
  if (index?.stats.isFile() !== true) return undefined;
  return path === '' || path.endsWith('/') ? index : FOLDER;
}

/** On some systems a backslash leads into folders as well. It is so for what leads upwards, too. */
const isHidden = (path: string): boolean => /(^|[/\\])\./.test(path);

/** The file or folder; undefined where there is neither, where it is elsewhere or hidden, and where it may not be seen. */
async function lookAt(dir: string, path: string): Promise<Found | undefined> {
  try {
    const [root, file] = await Promise.all([realpath(dir), realpath(join(dir, path))]);
    const way = relative(root, file);
    if (isAbsolute(way) || isHidden(way)) return undefined;
    const stats = await stat(file);
    // Whoever opened a pipe or a device would wait for it.
    return stats.isFile() || stats.isDirectory() ? { file, stats } : undefined;
  } catch (error) {
    if (ABSENT.has((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

const ABSENT = new Set(['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP', 'EACCES', 'EPERM', 'EINVAL']);

/** The same URL with a slash behind its path, told from where it is: so it also holds behind a proxy. */
function withSlash({ url = '' }: IncomingMessage): string {
  const mark = url.indexOf('?');
  const path = mark < 0 ? url : url.slice(0, mark);
  return `./${path.slice(path.lastIndexOf('/') + 1)}/${url.slice(path.length)}`;
}

async function transfer({ file }: Found, request: IncomingMessage, response: ServerResponse, told: Told) {
  // Who went while the file was looked for is not told of again.
  if (response.destroyed) return;
  response.setHeaders(new Map(Object.entries({ ...HEADERS, ...told })));
  // One that takes nothing for so long is gone, or asks again for what it has not got.
  response.setTimeout(STALL_MS, () => response.destroy());
  const closed = new Promise<void>((resolve) => void response.once('close', resolve));
  const failed = new Promise<number>((resolve) => {
    send(request, encodeURIComponent(file), { index: false, dotfiles: 'allow', lastModified: false })
      .on('headers', (_: ServerResponse, _path: string, stats: Stats) => response.setHeader('etag', etagOf(stats)))
      // It was made shorter meanwhile: what it was said to have will not come.
      .on('stream', (stream: ReadStream) =>
        stream.once('end', () => {
          if (stream.bytesRead < Number(response.getHeader('content-length'))) response.destroy();
        }),
      )
      .on('error', ({ status, code }: { status: number; code?: string }) => resolve(code === 'EACCES' ? 403 : status))
      .pipe(response);
  });
  const status = await Promise.race([closed, failed]);
  if (status === undefined) return;
  if (response.headersSent) return void response.destroy();
  const range = response.getHeader('content-range');
  for (const name of response.getHeaderNames()) response.removeHeader(name);
  const more = status === 416 && typeof range === 'string' ? { 'content-range': range } : {};
  await say(response, status, TEXTS[status] ?? 'The file cannot be read.', {
    ...told,
    ...more,
  });
}

const TEXTS: Readonly<Record<number, string>> = {
  403: 'The node may not read the file.',
  404: 'There is no such page here.',
  412: 'It has changed.',
  416: 'It has no such part.',
};

/**
 * Not of the time of the last change alone: some tools give every file the same. When the file was put there is known to the
 * system, and cannot be chosen.
 */
const etagOf = ({ size, mtimeMs, ctimeMs }: Stats): string =>
  `W/"${[size, mtimeMs, ctimeMs].map((each) => Math.floor(each).toString(36)).join('-')}"`;

/** For people. */
async function say(response: ServerResponse, status: number, text: string, told: Told): Promise<void> {
  const body = Buffer.from(`${text}\n`);
  response.writeHead(status, {
    ...HEADERS,
    'content-type': 'text/plain; charset=utf-8',
    'content-length': body.length,
    ...told,
  });
  await ended(response, body);
}
