/**
 * Chromium with a new profile, the screen of a phone and a quarter of the processor's speed.
 *
 * It speaks the DevTools protocol itself. Playwright turns on the `Runtime` domain, for which V8 parses a page's whole script
 * a second time. That would add a sixth to a later visit, and users do not pay it.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { BrowserProcess, chromiumFlags, DEVTOOLS } from '../../../test/support/browser/browser.ts';

/** Times count from the start of the navigation, which `startMs` gives by the wall clock. */
export interface Visit {
  readonly startMs: number;
  readonly paintMs: number;
  /** The end of the first frame that has all rows. */
  readonly listMs: number;
}

interface Answer {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

const SCREEN = { width: 390, height: 844, deviceScaleFactor: 1, mobile: true };
const SLOWDOWN = 4;
const LOOK_MS = 250;
const LOOKS_MAX = 240;

const watchRows = (count: number): string => `
  new MutationObserver((_, observer) => {
    if (document.querySelectorAll('li').length < ${count}) return;
    observer.disconnect();
    requestAnimationFrame(() => scheduler.postTask(() => (self.listMs = performance.now()), { priority: 'user-blocking' }));
  }).observe(document, { childList: true, subtree: true });`;

const READ_VISIT = `({
  startMs: performance.timeOrigin,
  paintMs: performance.getEntriesByName('first-contentful-paint')[0]?.startTime,
  listMs: self.listMs,
})`;

const WORKER_IS_READY = `document.querySelector('[src*=hearsay-offline]') && navigator.serviceWorker.ready.then(() => {})`;

/** Runs `work` with a new phone. `command` starts Chromium. */
export async function withPhone<Result>(command: string, work: (phone: Phone) => Promise<Result>): Promise<Result> {
  const browser = new BrowserProcess(command);
  try {
    const socket = new WebSocket(await browser.launch(chromiumFlags(browser.folder), DEVTOOLS));
    await once(socket, 'open');
    // The socket breaks when the browser is killed.
    return await work(new Phone(socket.on('error', () => {})));
  } finally {
    await browser.end();
  }
}

export class Phone {
  readonly #socket: WebSocket;
  readonly #waiting = new Map<number | undefined, (answer: Answer) => void>();
  #lastId = 0;

  constructor(socket: WebSocket) {
    this.#socket = socket.on('message', (data: Buffer) => {
      const answer = JSON.parse(data.toString()) as Answer;
      this.#waiting.get(answer.id)?.(answer);
      this.#waiting.delete(answer.id);
    });
  }

  /** Opens `url` in a new tab until it shows `rowCount` rows and has cached its files. `prepare` is a script that runs first. */
  async visit(url: string, rowCount: number, prepare = ''): Promise<Visit> {
    const { targetId } = await this.#call<{ targetId: string }>('Target.createTarget', { url: 'about:blank' });
    const { sessionId } = await this.#call<{ sessionId: string }>('Target.attachToTarget', { targetId, flatten: true });
    const inTab = <Result>(method: string, params = {}): Promise<Result> => this.#call(method, params, sessionId);
    const evaluate = async <Value>(expression: string): Promise<Value> => {
      const params = { expression, returnByValue: true, awaitPromise: true };
      return (await inTab<{ result: { value: Value } }>('Runtime.evaluate', params)).result.value;
    };
    await inTab('Page.enable');
    await inTab('Page.addScriptToEvaluateOnNewDocument', { source: `${prepare};${watchRows(rowCount)}` });
    await inTab('Emulation.setDeviceMetricsOverride', SCREEN);
    await inTab('Emulation.setCPUThrottlingRate', { rate: SLOWDOWN });
    // The new tab's process is still starting.
    await sleep(1_000);
    await inTab('Page.navigate', { url });
    for (let look = 0; look < LOOKS_MAX; look++) {
      await sleep(LOOK_MS);
      const seen = await evaluate<Partial<Visit>>(READ_VISIT);
      if (seen.listMs === undefined || seen.paintMs === undefined) continue;
      await inTab('Emulation.setCPUThrottlingRate', { rate: 1 });
      await evaluate(WORKER_IS_READY);
      // Let the page store what it has received.
      await sleep(1_000);
      await this.#call('Target.closeTarget', { targetId });
      return seen as Visit;
    }
    throw new Error(
      `${url.split('#')[0]} did not show ${rowCount} rows: ${await evaluate<string>('document.body.innerText')}`,
    );
  }

  #call<Result>(method: string, params: object, sessionId?: string): Promise<Result> {
    const id = ++this.#lastId;
    this.#socket.send(JSON.stringify({ id, method, params, sessionId }));
    return new Promise((resolve, reject) =>
      this.#waiting.set(id, ({ result, error }) =>
        error ? reject(new Error(`${method}: ${error.message}`)) : resolve(result as Result),
      ),
    );
  }
}
