/**
 * Drives Chromium directly through the DevTools protocol. Playwright keeps every page in the foreground, so it cannot
 * test frozen pages.
 */
import { WebSocket } from 'ws';
import { BrowserProcess, chromiumFlags, DEVTOOLS, type Tab } from './browser.ts';

export interface RawTab extends Pick<Tab, 'goto' | 'evaluate'> {
  /** Sends one command to this tab, and resolves with its result. */
  readonly command: <Result>(method: string, params?: object) => Promise<Result>;
}

export class RawChromium extends BrowserProcess {
  #socket: WebSocket | undefined;
  #count = 0;
  readonly #waiting = new Map<number, { resolve: (result: never) => void; reject: (error: Error) => void }>();
  /** Called when the page of this session has loaded. */
  readonly #loads = new Map<string, () => void>();

  async start(): Promise<void> {
    const socket = new WebSocket(await this.launch(chromiumFlags(this.folder), DEVTOOLS));
    this.#socket = socket;
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
    socket.on('message', (data: Buffer) => this.#hear(JSON.parse(data.toString()) as Heard));
    socket.on('close', () => {
      for (const { reject } of this.#waiting.values()) reject(new Error('Chromium has ended'));
    });
  }

  #ask<Result>(method: string, params: object = {}, sessionId?: string): Promise<Result> {
    const id = ++this.#count;
    this.#socket?.send(JSON.stringify({ id, method, params, sessionId }));
    return new Promise<Result>((resolve, reject) => this.#waiting.set(id, { resolve, reject }));
  }

  #hear({ id, method, sessionId = '', result, error }: Heard): void {
    if (method === 'Page.loadEventFired') this.#loads.get(sessionId)?.();
    if (id === undefined) return;
    const asked = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (error === undefined) asked?.resolve(result as never);
    else asked?.reject(new Error(error.message));
  }

  async newTab(): Promise<RawTab> {
    const { targetId } = await this.#ask<{ targetId: string }>('Target.createTarget', { url: 'about:blank' });
    const attached = await this.#ask<{ sessionId: string }>('Target.attachToTarget', { targetId, flatten: true });
    const { sessionId } = attached;
    const command: RawTab['command'] = (method, params) => this.#ask(method, params, sessionId);
    await command('Page.enable');
    return {
      command,
      goto: async (url) => {
        const loaded = new Promise<void>((resolve) => this.#loads.set(sessionId, resolve));
        await command('Page.navigate', { url });
        await loaded;
      },
      evaluate: async (act, given) => {
        const expression = `(${String(act)})(${JSON.stringify(given)})`;
        const asked = { expression, awaitPromise: true, returnByValue: true };
        const { result, exceptionDetails } = await command<Evaluated>('Runtime.evaluate', asked);
        if (exceptionDetails !== undefined) throw new Error(exceptionDetails.exception?.description);
        return result.value as never;
      },
    };
  }
}

interface Heard {
  /** Set in a response. */
  readonly id?: number;
  /** Set in an event. */
  readonly method?: string;
  readonly sessionId?: string;
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

interface Evaluated {
  readonly result: { readonly value?: unknown };
  readonly exceptionDetails?: { readonly exception?: { readonly description?: string } };
}
