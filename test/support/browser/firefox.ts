/**
 * Starts Firefox for tests, if it is installed. `FIREFOX` names the program, or it is found by its usual names. It is
 * driven by WebDriver BiDi, of which a tab needs four commands.
 *
 * The browser contacts only this machine. DNS lookups and features that call external servers are off.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { kill } from 'node:process';
import { WebSocket } from 'ws';
import { BrowserProcess, type Tab } from './browser.ts';
import { findTool } from '../tools.ts';

export const findFirefox = (): string | undefined => findTool(process.env['FIREFOX'], 'firefox', 'firefox-esr');

const PREFERENCES: Readonly<Record<string, string | number | boolean>> = {
  // Start normally after a kill, without restoring the session.
  'browser.sessionstore.resume_from_crash': false,
  'toolkit.startup.max_resumed_crashes': -1,
  // Most spare processes would never get a tab.
  'dom.ipc.processPrelaunch.enabled': false,
  'network.dns.disabled': true,
  'network.dns.disablePrefetch': true,
  'network.prefetch-next': false,
  'network.http.speculative-parallel-limit': 0,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  'network.trr.mode': 5,
  'app.update.disabledForTesting': true,
  'app.normandy.enabled': false,
  'app.shield.optoutstudies.enabled': false,
  'browser.aboutwelcome.enabled': false,
  'browser.newtabpage.enabled': false,
  'browser.region.network.url': '',
  'browser.region.update.enabled': false,
  'browser.safebrowsing.blockedURIs.enabled': false,
  'browser.safebrowsing.downloads.enabled': false,
  'browser.safebrowsing.malware.enabled': false,
  'browser.safebrowsing.phishing.enabled': false,
  'browser.safebrowsing.update.enabled': false,
  'browser.search.update': false,
  'browser.startup.homepage_override.mstone': 'ignore',
  'browser.startup.page': 0,
  'datareporting.healthreport.uploadEnabled': false,
  'datareporting.policy.dataSubmissionEnabled': false,
  'datareporting.usage.uploadEnabled': false,
  'dom.push.connection.enabled': false,
  'extensions.blocklist.enabled': false,
  'extensions.getAddons.cache.enabled': false,
  'extensions.systemAddon.update.enabled': false,
  'extensions.update.enabled': false,
  'media.gmp-manager.updateEnabled': false,
  'security.OCSP.enabled': 0,
  'security.certerrors.mitm.priming.enabled': false,
  'security.remote_settings.crlite_filters.enabled': false,
  'security.remote_settings.intermediates.enabled': false,
  'services.settings.server': 'data:,#remote-settings-dummy/v1',
  'toolkit.telemetry.enabled': false,
  'toolkit.telemetry.server': '',
  'toolkit.telemetry.unified': false,
};

export class Firefox extends BrowserProcess {
  #socket: WebSocket | undefined;
  #count = 0;
  readonly #waiting = new Map<number, { resolve: (result: never) => void; reject: (error: Error) => void }>();

  async start(): Promise<void> {
    const lines = Object.entries(PREFERENCES).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});`);
    writeFileSync(join(this.folder, 'user.js'), lines.join('\n'));
    // System access is needed to find the process of a tab.
    const remote = ['--remote-debugging-port=0', '--remote-allow-system-access'];
    const flags = ['--headless', ...remote, '--profile', this.folder, 'about:blank'];
    const url = await this.launch(flags, /WebDriver BiDi listening on (ws:\S+)/);
    const socket = new WebSocket(`${url}/session`);
    this.#socket = socket;
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
    socket.on('message', (data: Buffer) => this.#hear(JSON.parse(data.toString()) as Answer));
    socket.on('close', () => {
      for (const { reject } of this.#waiting.values()) reject(new Error('Firefox has ended'));
    });
    await this.#ask('session.new', { capabilities: {} });
  }

  #ask<Result>(method: string, params: object): Promise<Result> {
    const id = ++this.#count;
    this.#socket?.send(JSON.stringify({ id, method, params }));
    return new Promise<Result>((resolve, reject) => this.#waiting.set(id, { resolve, reject }));
  }

  #hear({ id, type, result, message }: Answer): void {
    const asked = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (type === 'success') asked?.resolve(result as never);
    else asked?.reject(new Error(message));
  }

  async newTab(): Promise<Tab> {
    const { context } = await this.#ask<{ context: string }>('browsingContext.create', { type: 'tab' });
    return {
      goto: (url) => this.#ask('browsingContext.navigate', { context, url, wait: 'complete' }),
      back: () => this.#ask('browsingContext.traverseHistory', { context, delta: -1 }),
      reload: () => this.#ask('browsingContext.reload', { context, wait: 'complete' }),
      close: () => this.#ask('browsingContext.close', { context }),
      evaluate: (act, given) => this.#evaluate(context, `(${String(act)})(${JSON.stringify(given)})`),
      // Firefox then loads the page again by itself.
      crash: async () => {
        await this.#ask('browsingContext.activate', { context });
        const { contexts } = await this.#ask<Tree>('browsingContext.getTree', { 'moz:scope': 'chrome' });
        const window = contexts.find(({ url }) => url.endsWith('/browser.xhtml'));
        // Firefox 140 ESR does not expose its window, so the tab's process is unknown. Close the tab instead, as in WebKit.
        if (window === undefined) return await this.#ask('browsingContext.close', { context });
        const osPid = 'gBrowser.selectedBrowser.browsingContext.currentWindowGlobal.osPid';
        const pid = await this.#evaluate<number>(window.context, osPid);
        // -1 stands for the browser's own process, but `kill` would take it to mean all processes.
        if (!Number.isInteger(pid) || pid <= 1) throw new Error(`this tab has no process of its own: ${pid}`);
        kill(pid, 'SIGKILL');
      },
    };
  }

  async #evaluate<Result>(context: string, expression: string): Promise<Result> {
    const { result, exceptionDetails } = await this.#ask<Evaluated>('script.evaluate', {
      expression: `(async () => JSON.stringify(await ${expression}))()`,
      awaitPromise: true,
      target: { context },
    });
    if (exceptionDetails !== undefined) throw new Error(exceptionDetails.text);
    return (result.value === undefined ? undefined : JSON.parse(result.value)) as Result;
  }
}

interface Answer {
  readonly id: number;
  readonly type: string;
  readonly result: unknown;
  readonly message?: string;
}

interface Tree {
  readonly contexts: readonly { readonly context: string; readonly url: string }[];
}

interface Evaluated {
  readonly result: { readonly value?: string };
  readonly exceptionDetails?: { readonly text: string };
}
