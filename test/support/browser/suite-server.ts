/** Serves page-suites.ts to a browser, and collects the result of each test from the page. */
import { on } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { type WebSocket, WebSocketServer } from 'ws';
import type { Connection } from '../../../src/platform/transport/contract.ts';
import { listen, overWs } from '../network/sync-server.ts';

/** `error`: null for a test that has passed. */
export interface Result {
  readonly test: string;
  readonly error: string | null;
}

/** A message from the page. */
export type Told = Result | { readonly begun: string } | 'end';

/** Longer than any test may take. A page that is silent for this long hangs, and cannot report that itself. */
const SILENCE_MAX_MS = 120_000;

/** Replacements for the modules that suites import and a page lacks. */
const INSTEAD: Readonly<Record<string, string>> = {
  // The page has the real one.
  'fake-indexeddb/auto': '',
  // It is only a shortcut before `expect`, so false is safe.
  'node:util': 'export const isDeepStrictEqual = () => false;',
};
const instead: Plugin = {
  name: 'instead',
  setup(bundler) {
    const names = new RegExp(`^(${Object.keys(INSTEAD).join('|')})$`);
    bundler.onResolve({ filter: names }, ({ path }) => ({ path, namespace: 'instead' }));
    bundler.onLoad({ filter: names, namespace: 'instead' }, ({ path }) => ({ contents: INSTEAD[path] ?? '' }));
  },
};

async function bundled(): Promise<string> {
  const { outputFiles } = await build({
    absWorkingDir: fileURLToPath(new URL('../../..', import.meta.url)),
    entryPoints: ['test/support/browser/page-suites.ts'],
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'browser',
    target: 'es2023',
    // The default effort (effort.ts). Thorough runs happen only in Node.
    define: { 'process.env': '{}' },
    plugins: [instead],
    logLevel: 'warning',
  });
  return outputFiles[0]?.text ?? '';
}

/** An uncaught error ends the run. */
const PAGE = `<!doctype html><title>x</title><link rel=icon href=data:,><script>
const report = ({ message, reason }) => fetch('/broken?' + encodeURIComponent(message ?? reason?.stack ?? reason));
for (const type of ['error', 'unhandledrejection']) addEventListener(type, report);
</script><script type=module src=/suites.js></script>`;

/** Returns all results once the page has finished. `visit` opens it in a browser. */
export async function resultsOf(visit: (url: string) => Promise<unknown>): Promise<Result[]> {
  const script = await bundled();
  const server = createServer();
  const sockets = new WebSocketServer({ noServer: true });
  const heard = new Promise<Result[]>((resolve, reject) => {
    server.on('request', ({ url = '' }, response) => {
      const [path, what = ''] = url.split('?');
      if (path === '/broken') reject(new Error(`not caught in the page: ${decodeURIComponent(what)}`));
      const isScript = path === '/suites.js';
      response.setHeader('content-type', `text/${isScript ? 'javascript' : 'html'}; charset=utf-8`);
      response.end(isScript ? script : PAGE);
    });
    server.on('upgrade', (request, socket, head) => {
      const { url } = request;
      if (url !== '/results' && url !== '/far-end') return socket.destroy();
      sockets.handleUpgrade(request, socket, head, (page) => {
        if (url === '/results') hear(page).then(resolve, reject);
        else void serveFarEnd(page);
      });
    });
  });
  await listen(server);
  try {
    const { port } = server.address() as AddressInfo;
    const [results] = await Promise.all([heard, visit(`http://127.0.0.1:${port}/`)]);
    return results;
  } finally {
    server.closeAllConnections();
    server.close();
  }
}

/** Collects results until the page finishes. If it hangs or dies, its current test counts as failed. */
async function hear(page: WebSocket): Promise<Result[]> {
  const results: Result[] = [];
  let begun = 'the first test';
  const silence = setTimeout(() => page.terminate(), SILENCE_MAX_MS);
  for await (const [data] of on(page, 'message', { close: ['close'] })) {
    silence.refresh();
    const told = JSON.parse(String(data)) as Told;
    if (told === 'end') {
      clearTimeout(silence);
      return results;
    }
    if ('begun' in told) begun = told.begun;
    else results.push(told);
  }
  clearTimeout(silence);
  return [...results, { test: begun, error: 'the page was closed, or has said nothing for two minutes' }];
}

/**
 * Accepts connections, and gives the page control of the first. Text messages are control messages, and binary ones are
 * relayed.
 */
async function serveFarEnd(page: WebSocket): Promise<void> {
  let first: Connection | undefined;
  const transport = await overWs((connection) => {
    if (first !== undefined) return;
    first = connection;
    page.send('accepted');
    connection.onMessage = (bytes) => page.send(bytes);
    connection.onClose = (...end) => page.send(JSON.stringify(end));
  });
  page.on('message', (data: Buffer, isBinary) => {
    if (isBinary) first?.send(new Uint8Array(data));
    else if (String(data) === 'stall') transport.stall(first as Connection);
    else first?.close(...(JSON.parse(String(data)) as [string, string]));
  });
  page.on('close', () => void transport.close());
  page.send(transport.url);
}
