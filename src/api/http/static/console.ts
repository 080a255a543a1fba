/**
 * Serves the files of the web console (src/console) at /ui/. They are public, and the API checks the caller.
 *
 * The console keeps a token, so it never shares an origin with a served app (src/api/store/serving.ts). No header could
 * separate the two: a page can read its origin's storage, script its windows and put a service worker in front of it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Build } from '../../../platform/builds.ts';
import { ended } from '../streams/events.ts';
import { Files } from './files.ts';

/** The console loads only its own files, calls only its own origin, parses no markup, and cannot be framed. */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

const HEADERS = {
  'content-security-policy': POLICY,
  'cross-origin-opener-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
};

const NOT_BUILT = "The console's files are missing. In a checkout, run: npm run build";

type ResponseHeaders = Readonly<Record<string, string>>;

export class ConsoleFiles {
  readonly #files: Files;

  /** `dir` holds the console's build. */
  constructor(dir: Build, isForAnyHost: boolean) {
    this.#files = new Files({ dir, isForAnyHost, notFound: (path) => (path === '/' ? NOT_BUILT : undefined) });
  }

  /** Serves a GET or HEAD of `/`, `/ui` or a path below it. The redirect is relative, so it works behind a proxy. */
  async answer(
    path: string,
    request: IncomingMessage,
    response: ServerResponse,
    responseHeaders: ResponseHeaders,
  ): Promise<void> {
    if (path.startsWith('/ui/'))
      return this.#files.answer(path.slice(3), request, response, { ...responseHeaders, ...HEADERS });
    response.writeHead(302, { ...responseHeaders, location: 'ui/', 'cache-control': 'no-store', 'content-length': 0 });
    await ended(response);
  }
}
