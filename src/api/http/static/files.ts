/**
 * Serves a web app: the files of a directory, at every path outside the API.
 *
 *     /            ─▶ index.html
 *     /notes       ─▶ /notes/ ─▶ notes/index.html
 *     /hearsay/…   ─▶ the app's own file of that name, or else hearsay's browser build
 *
 * Unless the app has them, `/hearsay-sw.js` is a service worker for its files, and `/hearsay/offline.js` registers it.
 *
 * The directory is public to anyone who can reach the port, because a page must load before it can send a token.
 *
 * Invariants: no URL or symbolic link reveals anything outside the directory, any name that begins with a dot, or a
 * store, key, token or backup (secrets.ts). An edited file is served at the next page load.
 *
 * The `send` package handles media types, ranges and conditional requests. Text is compressed if the client accepts it
 * (gzipped.ts, brotli.ts).
 *
 * Known limit: there is no fallback page, so an app with client-side routes must put them after the `#`.
 */
import type { ReadStream, Stats } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import send from 'send';
import type { Build } from '../../../platform/builds.ts';
import { isOwnHost } from '../server/browsers.ts';
import { ended, STALL_MS } from '../streams/events.ts';
import { type AppFiles, REGISTER_SOURCE } from './app-files.ts';
import { BrotliCopies } from './brotli.ts';
import { type DiskFile, etagOf, findEntry, isHidden } from './disk.ts';
import { embeddedAt, type EmbeddedFile } from './embedded.ts';
import { Gzipped, isCached, textTypeOf, wants } from './gzipped.ts';
import { WORKER } from './service-worker.ts';

export interface FilesOptions {
  readonly dir: Build;
  /** The directory of hearsay's browser build. It need not exist. */
  readonly buildDir?: Build;
  /** Makes the service worker. Default: there is none. */
  readonly app?: AppFiles;
  /** Returns the text of a 404 response, or undefined for the default. */
  readonly notFound?: (path: string) => string | undefined;
  /** Accept any `Host` header. Any site can then read the files through DNS rebinding. */
  readonly isForAnyHost: boolean;
}

/** The URL path of the browser build. */
const BUILD_PATH = '/hearsay/';
const REGISTER_PATH = `${BUILD_PATH}offline.js`;

/**
 * The most concurrent file transfers. Further requests get `503`. Each transfer holds about 100 kB until the client has
 * read it, and needs no authentication.
 */
const FILES_MAX = 512;

const HEADERS = {
  // Browsers cache the file but revalidate it each time, which usually gives a 304.
  'cache-control': 'no-cache',
  'x-content-type-options': 'nosniff',
  // Stops pages of other sites from loading the file as a script or image.
  'cross-origin-resource-policy': 'same-origin',
};

/**
 * Matches the content-hashed names of the build (bundling/browser.ts), which never change. An app's files may match by
 * accident, so this applies only to hearsay's own build.
 */
const HASHED = /-[0-9a-f]{8}\.\w+$/;
const FOR_EVER = 'public, max-age=31536000, immutable';

type ResponseHeaders = Readonly<Record<string, string>>;

export class Files {
  readonly #options: FilesOptions;
  readonly #gzipped = new Gzipped();
  readonly #brotli = new BrotliCopies();
  #count = 0;

  constructor(options: FilesOptions) {
    this.#options = options;
  }

  /** The number of responses in progress. */
  get inProgress(): number {
    return this.#count;
  }

  /** Serves a GET or HEAD. `path` is decoded and begins with a slash. `responseHeaders` has extra response headers. */
  async answer(
    path: string,
    request: IncomingMessage,
    response: ServerResponse,
    responseHeaders: ResponseHeaders,
  ): Promise<void> {
    if (!this.#options.isForAnyHost && !isOwnHost(request)) {
      return sendText(
        response,
        403,
        'Host name not allowed. Connect to localhost or to the IP address of the node.',
        responseHeaders,
      );
    }
    if (this.#count >= FILES_MAX) {
      return sendText(response, 503, 'Too many concurrent requests. Try again shortly.', {
        ...responseHeaders,
        'retry-after': '1',
      });
    }
    this.#count++;
    try {
      const found = await this.#find(path);
      const { app } = this.#options;
      if (found === undefined && app !== undefined && (path === `/${WORKER}` || path === REGISTER_PATH))
        return await sendGenerated(path === REGISTER_PATH ? REGISTER_SOURCE : app.worker(), response, responseHeaders);
      if (found === undefined)
        return await sendText(response, 404, this.#options.notFound?.(path) ?? 'Page not found.', responseHeaders);
      if (found === FOLDER)
        return await sendText(response, 301, 'This is a directory. Add a trailing slash.', {
          ...responseHeaders,
          location: withSlash(request),
        });
      await this.#send(found, request, response, responseHeaders);
    } finally {
      this.#count--;
    }
  }

  async #send(
    found: Found,
    request: IncomingMessage,
    response: ServerResponse,
    responseHeaders: ResponseHeaders,
  ): Promise<void> {
    const type = textTypeOf(found.file);
    const more = { ...responseHeaders, ...(found.caching !== undefined && { 'cache-control': found.caching }) };
    const headers = {
      ...more,
      vary: responseHeaders.vary === undefined ? 'accept-encoding' : `accept-encoding, ${responseHeaders.vary}`,
    };
    if ('plain' in found) return sendEmbedded(found, request, response, headers);
    if (type === undefined) return transfer(found, request, response, more);
    const etag = etagOf(found.stats);
    const { file, stats } = found;
    const brotli = wants('br', request, etag) ? this.#brotli.of(file, stats, etag) : undefined;
    const bytes = brotli ?? (wants('gzip', request, etag) ? await this.#gzipped.of(file, stats, etag) : undefined);
    if (bytes === undefined) return transfer(found, request, response, headers);
    const encoding = brotli === undefined ? 'gzip' : 'br';
    const encoded = { 'content-type': type, 'content-encoding': encoding, 'content-length': bytes.length, etag };
    response.writeHead(200, { ...HEADERS, ...headers, ...encoded });
    await ended(response, request.method === 'HEAD' ? undefined : bytes);
  }

  async #find(path: string): Promise<Found | typeof FOLDER | undefined> {
    const { dir, buildDir } = this.#options;
    const own = await fileAt(dir, path);
    if (own !== undefined || buildDir === undefined || !path.startsWith(BUILD_PATH)) return own;
    const built = await fileAt(buildDir, path.slice(BUILD_PATH.length));
    return typeof built === 'object' && HASHED.test(built.file) ? { ...built, caching: FOR_EVER } : built;
  }
}

type Found = (DiskFile | EmbeddedFile) & { readonly caching?: string };

/** A directory requested without a trailing slash. It needs a redirect, or its page's relative links would break. */
const FOLDER = Symbol('folder');

/** Returns undefined if the file does not exist or must not be served. */
async function fileAt(dir: Build, path: string): Promise<Found | typeof FOLDER | undefined> {
  if (typeof dir !== 'string') return embeddedAt(dir, path);
  if (isHidden(path) || path.includes('\0')) return undefined;
  const there = await findEntry(dir, path);
  if (there === undefined || there.stats.isFile()) return there;
  const index = await findEntry(dir, join(path, 'index.html'));
  if (index?.stats.isFile() !== true) return undefined;
  return path === '' || path.endsWith('/') ? index : FOLDER;
}

/** Returns the URL with a trailing slash on its path. It is relative, so it also works behind a proxy. */
function withSlash({ url = '' }: IncomingMessage): string {
  const mark = url.indexOf('?');
  const path = mark < 0 ? url : url.slice(0, mark);
  return `./${path.slice(path.lastIndexOf('/') + 1)}/${url.slice(path.length)}`;
}

/** Ignores `Range`, as RFC 9110 allows. */
async function sendEmbedded(
  { file, plain, gzipped, etag }: EmbeddedFile,
  request: IncomingMessage,
  response: ServerResponse,
  responseHeaders: ResponseHeaders,
): Promise<void> {
  const headers = { ...HEADERS, ...responseHeaders, etag };
  if (isCached(request, etag)) return ended(response.writeHead(304, headers));
  const bytes = wants('gzip', request, etag) ? gzipped : plain;
  response.writeHead(200, {
    ...headers,
    'content-type': textTypeOf(file) ?? 'application/octet-stream',
    'content-length': bytes.length,
    ...(bytes === gzipped && { 'content-encoding': 'gzip' }),
  });
  await ended(response, request.method === 'HEAD' ? undefined : bytes);
}

async function transfer(
  { file }: DiskFile,
  request: IncomingMessage,
  response: ServerResponse,
  responseHeaders: ResponseHeaders,
) {
  // If the client disconnected during the lookup, `close` will not fire again.
  if (response.destroyed) return;
  response.setHeaders(new Map(Object.entries({ ...HEADERS, ...responseHeaders })));
  // Disconnect a stalled client. It can request the rest again.
  response.setTimeout(STALL_MS, () => response.destroy());
  const closed = new Promise<void>((resolve) => void response.once('close', resolve));
  const failed = new Promise<number>((resolve) => {
    send(request, encodeURIComponent(file), { index: false, dotfiles: 'allow', lastModified: false })
      .on('headers', (_: ServerResponse, _path: string, stats: Stats) => response.setHeader('etag', etagOf(stats)))
      // If the file shrank meanwhile, the promised content length will never be reached.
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
  await sendText(response, status, TEXTS[status] ?? 'The file cannot be read.', {
    ...responseHeaders,
    ...more,
  });
}

const TEXTS: Readonly<Record<number, string>> = {
  403: 'The node has no permission to read the file.',
  404: 'Page not found.',
  412: 'The file has changed.',
  416: 'The requested range is outside the file.',
};

async function sendGenerated(
  script: string | Promise<string>,
  response: ServerResponse,
  responseHeaders: ResponseHeaders,
): Promise<void> {
  let source: string;
  try {
    source = await script;
  } catch (error) {
    // A system error would reveal a path.
    const why = error instanceof RangeError ? error.message : 'A file of the app cannot be read.';
    return sendText(response, 500, `There is no service worker. ${why}`, responseHeaders);
  }
  await sendText(response, 200, source.trimEnd(), {
    ...responseHeaders,
    'content-type': 'text/javascript; charset=utf-8',
  });
}

/** Sends a plain-text response. */
async function sendText(
  response: ServerResponse,
  status: number,
  text: string,
  responseHeaders: ResponseHeaders,
): Promise<void> {
  const body = Buffer.from(`${text}\n`);
  response.writeHead(status, {
    ...HEADERS,
    'content-type': 'text/plain; charset=utf-8',
    'content-length': body.length,
    ...responseHeaders,
  });
  await ended(response, body);
}
