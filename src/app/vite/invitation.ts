/**
 * Decides which devices may use the development node. With `vite --host` or a tunnel, strangers reach Vite's port, and a
 * node without a key or with `devSignIn` cannot tell them from the developer.
 *
 *     a request over loopback, without a proxy ─▶ admitted
 *     GET /v1/dev/CODE, the link in the terminal ─▶ sets a cookie, and redirects to the app
 *     any other request                          ─▶ admitted with that cookie
 *
 * A browser sends the cookie by itself, so the app needs no code for it.
 *
 * Known limit: without HTTPS, whoever can read the network's traffic can read the cookie.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { join } from 'node:path';
import type { Connect, Logger } from 'vite';
import { isProxied } from '../../api/http/server/browsers.ts';
import { isLoopbackHost } from '../../platform/discovery/addresses.ts';

/** Service workers leave the paths under /v1/ to the network. */
const PATH = '/v1/dev/';
/** Short enough to type on a phone, and 50 bits are too many to guess over a network. */
const CODE_CHARS = 10;
const ALPHABET = 'abcdefghijkmnpqrstuvwxyz23456789';
const YEAR_S = 365 * 86_400;

export const NOT_INVITED = "This device may not use the development node. Open the link in Vite's terminal once.";

const newCode = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(CODE_CHARS)), (byte) => ALPHABET[byte % ALPHABET.length]).join('');

/** The code of nodes without a directory. It outlasts a restart of Vite within the process. */
let processCode: string | undefined;

export class Invitation {
  readonly #logger: Logger;
  /** Undefined until the node has started. */
  #code: string | undefined;
  #hasWarned = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * Prints the link for each of Vite's addresses on the network, and on a terminal a QR code of the first. Only the first
   * call does anything. The code is kept in the node's directory, which Vite does not serve, so that a phone stays admitted.
   */
  async announce(dir: string | null, addresses: readonly string[]): Promise<void> {
    if (this.#code !== undefined) return;
    const file = dir === null ? undefined : join(dir, 'invitation');
    const saved = file !== undefined && existsSync(file) ? readFileSync(file, 'utf8') : '';
    if (saved.length === CODE_CHARS) this.#code = saved;
    else if (file === undefined) this.#code = processCode ??= newCode();
    else writeFileSync(file, (this.#code = newCode()), { mode: 0o600 });
    const links = addresses.map((address) => new URL(PATH + this.#code, address).href);
    for (const link of links) this.#logger.info(`  ➜  hearsay on another device: ${link}`);
    if (links[0] === undefined || !process.stdout.isTTY) return;
    const { renderUnicodeCompact } = await import('uqr');
    // Many phones cannot read an inverted code, so it is white on black in any theme.
    this.#logger.info(renderUnicodeCompact(links[0], { border: 2 }).replace(/^.+$/gm, '\u001b[97;40m$&\u001b[0m'));
  }

  /** Logs the first refusal, because Vite does not know the address of a tunnel or a container's host. */
  admits(request: IncomingMessage): boolean {
    if (isLoopbackHost(request.socket.remoteAddress ?? '') && !isProxied(request)) return true;
    if (this.#code === undefined) return false;
    if (request.headers.cookie?.split(/; */).includes(this.#cookie) === true) return true;
    if (!this.#hasWarned)
      this.#logger.warn(
        `hearsay: refused another device. If it is yours, open ${PATH}${this.#code} there, at the app's address.`,
      );
    this.#hasWarned = true;
    return false;
  }

  /** Browsers share cookies between the ports of a host. With the code in the name, projects do not replace each other's. */
  get #cookie(): string {
    return `hearsay-dev-${this.#code}=1`;
  }

  /** Serves the link. `started` resolves once the node has started or has failed to. */
  route(base: string, started: () => Promise<unknown>): Connect.NextHandleFunction {
    return (request, response, next) => {
      if (request.url?.startsWith(PATH) !== true) return next();
      void started().then(() => {
        if (this.#code === undefined || request.url !== PATH + this.#code)
          return response.writeHead(404).end("This link is not valid. Use the one in Vite's terminal.");
        const cookie = `${this.#cookie}; Path=/; Max-Age=${YEAR_S}; HttpOnly; SameSite=Lax`;
        const location = base.startsWith('/') ? base : '/';
        return response.writeHead(302, { location, 'set-cookie': cookie, 'cache-control': 'no-store' }).end();
      });
    };
  }
}
