/**
 * Starts Chromium for tests, if it is installed. `CHROMIUM` names the program, or it is found by its usual names. See
 * also firefox.ts.
 */
import { type ChildProcess, type ChildProcessByStdio, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type BrowserContext, chromium } from 'playwright-core';
import { findProgram, findTool } from '../tools.ts';

/** For tests of what the browser does to a page, such as freezing it, caching it or trusting a certificate. */
export const findWholeBrowser = (): string | undefined =>
  findTool(process.env['CHROMIUM'], 'chromium', 'google-chrome');

/** Prefers the headless shell, which has the same engine and takes a third less processor time. */
export const findBrowser = (): string | undefined =>
  findProgram(process.env['CHROMIUM'], 'chromium-headless-shell') ?? findWholeBrowser();

/** Resolves once the folder is removed. Killed processes may still write into it for a moment. */
export async function removed(folder: string): Promise<void> {
  for (;;) {
    try {
      return rmSync(folder, { recursive: true, force: true });
    } catch {
      await nextTurn();
    }
  }
}

const FLAGS = [
  '--headless',
  '--disable-gpu',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  // Even without a screen, each window would render the popups of its address bar, which takes about a second of CPU time.
  '--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,InitialWebUI,PreloadTopChromeWebUI',
  '--remote-debugging-port=0',
];

export const chromiumFlags = (folder: string): string[] => {
  const asRoot = process.getuid?.() === 0 ? ['--no-sandbox'] : [];
  return [...FLAGS, ...asRoot, `--user-data-dir=${folder}`, 'about:blank'];
};

/** Matches the DevTools address in Chromium's output. */
export const DEVTOOLS = /DevTools listening on (ws:\S+)/;

/** The process of a browser, and its profile, which outlives it. */
export class BrowserProcess {
  readonly folder = mkdtempSync(join(tmpdir(), 'hearsay-browser-'));
  readonly #command: string;
  #child: ChildProcess | undefined;

  constructor(command: string) {
    this.#command = command;
  }

  run(flags: readonly string[], env = process.env): ChildProcessByStdio<null, null, Readable> {
    // Its own process group, because a browser has many processes.
    const child = spawn(this.#command, flags, { stdio: ['ignore', 'ignore', 'pipe'], detached: true, env });
    this.#child = child;
    return child;
  }

  /** Resolves with its address, which `told` extracts from its startup output. */
  async launch(flags: readonly string[], told: RegExp): Promise<string> {
    const child = this.run(flags);
    return new Promise<string>((resolve, reject) => {
      let said = '';
      child.stderr.on('data', (data: Buffer) => {
        said += data.toString();
        const [, found] = told.exec(said) ?? [];
        if (found !== undefined) resolve(found);
      });
      child.on('exit', () => reject(new Error(`the browser has ended: ${said}`)));
    });
  }

  /** Kills it at once, without a graceful shutdown. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#child;
    if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = new Promise((resolve) => child.once('exit', resolve));
    process.kill(-child.pid, signal);
    await ended;
  }

  async end(): Promise<void> {
    await this.kill();
    await removed(this.folder);
  }
}

/** Chromium with a profile, so that it can be killed and started again. */
export class Profile extends BrowserProcess {
  #context: BrowserContext | undefined;

  async start(flags: readonly string[] = []): Promise<BrowserContext> {
    const url = await this.launch([...flags, ...chromiumFlags(this.folder)], DEVTOOLS);
    const browser = await chromium.connectOverCDP(url);
    this.#context = browser.contexts()[0] as BrowserContext;
    return this.#context;
  }

  async newTab(): Promise<Tab> {
    const page = await (this.#context as BrowserContext).newPage();
    return {
      goto: (url) => page.goto(url),
      // Playwright's `goBack` waits for a load event, which a cached page does not fire. The page answers before it
      // navigates.
      back: () => page.evaluate(() => void setTimeout(() => history.back())),
      reload: () => page.reload(),
      close: () => page.close(),
      evaluate: (act, given) => page.evaluate(act as never, given),
      // The call never returns, so it is not awaited.
      crash: async () => void page.goto('chrome://crash').catch(() => {}),
    };
  }

  override async kill(): Promise<void> {
    await super.kill();
    await this.#context
      ?.browser()
      ?.close()
      .catch(() => {});
  }
}

/** The operations on a tab, in any browser. */
export interface Tab {
  readonly goto: (url: string) => Promise<unknown>;
  /** Starts navigating back, and does not wait for it. */
  readonly back: () => Promise<unknown>;
  readonly reload: () => Promise<unknown>;
  readonly close: () => Promise<unknown>;
  /** Kills the tab's process without warning. */
  readonly crash: () => Promise<unknown>;
  /** Runs a function in the page. It cannot use its closure, and its argument and result are JSON. */
  readonly evaluate: <Result, Given = undefined>(
    act: (given: Given) => Result | Promise<Result>,
    given?: Given,
  ) => Promise<Result>;
}

export interface Site {
  readonly origin: string;
  readonly close: () => void;
}

const BUILD = fileURLToPath(new URL('../../../dist/browser/', import.meta.url));

/**
 * Serves an empty page that loads `hearsay`, under a strict content security policy. `hear` is called for each request
 * below `/told/`, which is answered once it resolves. `app` replaces the script that only loads `hearsay`.
 */
export async function serveSite(
  hear: (what: string) => unknown = () => {},
  app = "import * as all from '/hearsay/index.js'; window.hearsay = all;",
): Promise<Site> {
  const server = createServer((request: IncomingMessage, response: ServerResponse) => {
    const { url = '' } = request;
    if (url.split('?')[0] === '/') {
      response.setHeader('content-security-policy', "default-src 'self'; connect-src *; style-src 'none'");
      response.setHeader('content-type', 'text/html; charset=utf-8');
      return response.end(
        `<!doctype html><title>x</title><link rel=icon href=data:,><script type=module src=/app.js${url.slice(1)}></script>`,
      );
    }
    response.setHeader('content-type', 'text/javascript; charset=utf-8');
    if (url === `/app.js${NEXT}`) return response.end(app.replace('/hearsay/', '/next/'));
    if (url.startsWith('/app.js')) return response.end(app);
    if (url.startsWith('/told/')) {
      return void Promise.resolve(hear(url.slice('/told/'.length))).then(() => response.end());
    }
    try {
      const [, version = '', file = ''] = /^\/(hearsay|next)\/(.*)$/.exec(url) ?? [];
      const text = readFileSync(join(BUILD, file), 'utf8');
      return response.end(version === 'next' ? withNextFormat(text) : text);
    } catch {
      return response.writeHead(404).end();
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    origin,
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}

/** Append it to a site's origin to get its page with a later version, which has another store format. */
export const NEXT = '?next';

const withNextFormat = (text: string): string =>
  text.replace(/(?<=indexedDB\.open\(`hearsay: \$\{[^}]*\}`,)[^)]+/, '99');

/** A tab with `hearsay` in it. */
export async function openTab(browser: { newTab(): Promise<Tab> }, { origin }: Pick<Site, 'origin'>): Promise<Tab> {
  const tab = await browser.newTab();
  await tab.goto(origin);
  return tab;
}
