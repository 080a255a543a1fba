/**
 * Starts WebKitGTK for tests, if its driver and a virtual display are installed (Debian's `webkit2gtk-driver` and
 * `xvfb`). It is the closest substitute for Safari without a Mac, and is driven by WebDriver.
 *
 * Limits: under WebDriver it persists nothing after it exits, and a tab cannot be crashed, only closed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BrowserProcess, type Tab } from './browser.ts';
import { freePort } from '../network/ports.ts';
import { findTool, hasTool } from '../tools.ts';

export const findWebKit = (): string | undefined => (hasTool('Xvfb') ? findTool('WebKitWebDriver') : undefined);

export class WebKit extends BrowserProcess {
  readonly #screen = new BrowserProcess('Xvfb');
  #driver = '';
  #session = '';
  /** Stays open: a tab can only be opened from another one. */
  #first = '';
  /** Commands are for one tab at a time. */
  #last: Promise<unknown> = Promise.resolve();

  async start(): Promise<void> {
    const display = await this.#screen.launch(['-displayfd', '2', '-nolisten', 'tcp'], /^(\d+)\n/m);
    // The driver does not report its port, so the test has to choose one.
    const port = await freePort();
    const env = { ...process.env, DISPLAY: `:${display}`, HOME: this.folder, XDG_RUNTIME_DIR: this.folder };
    const child = this.run([`--port=${port}`], env);
    this.#driver = `http://127.0.0.1:${port}`;
    // Unread output would eventually block it.
    child.stderr.resume();
    for (let answer: unknown; answer === undefined; await sleep(20)) {
      answer = await fetch(`${this.#driver}/status`).catch(() => undefined);
      // Another process may have taken the port first, and answered instead.
      if (child.exitCode !== null) throw new Error('the driver of WebKit has ended');
    }
    const { sessionId } = await this.#ask<{ sessionId: string }>('POST', '/session', { capabilities: {} });
    this.#session = `/session/${sessionId}`;
    await this.#ask('POST', `${this.#session}/timeouts`, { script: 600_000 });
    this.#first = await this.#ask('GET', `${this.#session}/window`);
  }

  async #ask<Result>(method: string, path: string, body?: object): Promise<Result> {
    const response = await fetch(this.#driver + path, {
      method,
      body: body === undefined ? null : JSON.stringify(body),
    });
    const { value } = (await response.json()) as { value: Result & { error?: string; message?: string } };
    if (!response.ok) throw new Error(`${path}: ${value.error} ${value.message}`);
    return value;
  }

  #askIn<Result>(tab: string, method: string, path: string, body?: object): Promise<Result> {
    const asked = this.#last.then(async () => {
      await this.#ask('POST', `${this.#session}/window`, { handle: tab });
      return this.#ask<Result>(method, this.#session + path, body);
    });
    this.#last = asked.catch(() => {});
    return asked;
  }

  async newTab(): Promise<Tab> {
    const { handle } = await this.#askIn<{ handle: string }>(this.#first, 'POST', '/window/new', { type: 'tab' });
    const evaluate: Tab['evaluate'] = async (act, given) => {
      const script = `
        const done = arguments[1];
        Promise.resolve(arguments[0]).then(${String(act)}).then(
          (value) => done({ json: JSON.stringify(value) }), (error) => done({ error: String(error) }));`;
      const body = { script, args: [given ?? null] };
      const { json, error } = await this.#askIn<Evaluated>(handle, 'POST', '/execute/async', body);
      if (error !== undefined) throw new Error(error);
      return json === undefined ? undefined : JSON.parse(json);
    };
    const load = async (path: string, body: object): Promise<void> => {
      await this.#askIn(handle, 'POST', path, body);
      // The driver does not wait for scripts.
      await evaluate(async () => {
        if (document.readyState !== 'complete') await new Promise((resolve) => addEventListener('load', resolve));
      });
    };
    const close = (): Promise<unknown> => this.#askIn(handle, 'DELETE', '/window');
    return {
      goto: (url) => load('/url', { url }),
      // The driver waits until the page has changed. A script that runs in one that is being left never ends.
      back: () => load('/back', {}),
      reload: () => load('/refresh', {}),
      close,
      crash: close,
      evaluate,
    };
  }

  override async kill(): Promise<void> {
    await super.kill();
    // Use SIGTERM, because it otherwise leaves files outside the temporary folder.
    await this.#screen.kill('SIGTERM');
  }

  override async end(): Promise<void> {
    await super.end();
    await this.#screen.end();
  }
}

interface Evaluated {
  readonly json?: string;
  readonly error?: string;
}
