/**
 * The demo's server. It publishes each member under a path prefix, and has the routes that the demo panel
 * (src/console/demo) calls. No node has these routes.
 *
 *     /alpha/…                             the member's HTTP API and console
 *     GET  /demo                           the members and links
 *     POST /demo/stop/alpha                also: start
 *     POST /demo/cut/alpha/beta            also: restore
 *
 * Requests keep their `Host` and `Origin` headers, so each member applies its own checks. The demo's routes apply the
 * same ones: no other host name, and no page from another origin.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request as ask, type ServerResponse, STATUS_CODES } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';
import { DEMO_IDS, DemoCluster, type DemoClusterOptions, type DemoId } from './demo-cluster.ts';
import { splice } from './demo-link.ts';

export interface Demo {
  readonly origin: string;
  /** The console of the first member. */
  readonly url: string;
  readonly cluster: DemoCluster;
  close(): Promise<void>;
}

/** The console loads the demo panel if its page has this tag. */
const DEMO_TAG = '<meta name="hearsay-demo">';

const OWN_HOST = /^(localhost|127\.0\.0\.1)(:\d{1,5})?$/i;

export async function startDemo(options: Omit<DemoClusterOptions, 'origin'>): Promise<Demo> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const cluster = new DemoCluster({ ...options, origin });
  server.on('request', (request, response) => {
    answer(cluster, request, response).catch((error: unknown) => refuse(response, 500, 'Internal', String(error)));
  });
  server.on('upgrade', (request, socket, head) => upgrade(cluster, request, socket as Socket, head));
  const close = async (): Promise<void> => {
    server.close().closeAllConnections();
    await cluster.close();
  };
  try {
    await cluster.begin();
  } catch (error) {
    await close();
    throw error;
  }
  return { origin, url: `${origin}/${DEMO_IDS[0]}/ui/`, cluster, close };
}

const idOf = (segment: string | undefined): DemoId | undefined => DEMO_IDS.find((id) => id === segment);

/** Splits `/alpha/v1/status?a` into `alpha` and `/v1/status?a`. */
function targetOf({ url = '' }: IncomingMessage): { first: string; rest: string } {
  const [, first = '', rest = ''] = /^\/([^/?]*)(.*)$/s.exec(url) ?? [];
  return { first, rest };
}

async function answer(cluster: DemoCluster, request: IncomingMessage, response: ServerResponse): Promise<void> {
  if (!OWN_HOST.test(request.headers.host ?? ''))
    return refuse(response, 403, 'ForeignHost', 'Host name not allowed. Connect to localhost or to 127.0.0.1.');
  const { first, rest } = targetOf(request);
  if (first === 'demo') return control(cluster, rest, request, response);
  const id = idOf(first);
  if (id === undefined && first !== '') return refuse(response, 404, 'RouteUnknown', 'No route matches this path.');
  if (id === undefined || !rest.startsWith('/'))
    return void response.writeHead(302, { location: `/${id ?? DEMO_IDS[0]}/ui/` }).end();
  // The console's files are the same on all members, so those of a stopped member come from another one.
  const candidates = rest.startsWith('/ui/') ? [id, ...DEMO_IDS] : [id];
  const port = candidates.map((each) => cluster.portOf(each)).find((each) => each !== null);
  // A stopped member gives no response.
  if (port === undefined) response.destroy();
  else forward(request, response, port, rest);
}

async function control(
  cluster: DemoCluster,
  path: string,
  { method, headers }: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { host, origin = `http://${host}`, 'sec-fetch-site': site = 'none' } = headers;
  if (origin !== `http://${host}` || (site !== 'same-origin' && site !== 'none'))
    return refuse(response, 403, 'ForeignPage', 'The demo rejects web pages from other sites.');
  if (method !== (path === '' ? 'GET' : 'POST'))
    return refuse(response, 405, 'MethodNotAllowed', 'Method not allowed.');
  const [, action, ...names] = path.split('/');
  const [one, other] = names.map(idOf);
  if ((action === 'stop' || action === 'start') && one !== undefined && names.length === 1) {
    if (!(await cluster.setRunning(one, action === 'start')))
      return refuse(
        response,
        400,
        'InvalidRequest',
        'The last running member serves the console and cannot be stopped.',
      );
  } else if ((action === 'cut' || action === 'restore') && one !== undefined && other !== undefined) {
    cluster.setCut(one, other, action === 'cut');
  } else if (path !== '') return refuse(response, 404, 'RouteUnknown', 'No route matches this path.');
  reply(response, 200, cluster.state());
}

function forward(request: IncomingMessage, response: ServerResponse, port: number, path: string): void {
  const isPage = request.method === 'GET' && /^\/ui\/(index\.html)?(\?|$)/.test(path);
  // The page is changed below, so it must arrive whole and uncompressed.
  const headers = { ...(isPage ? { host: request.headers.host } : request.headers), connection: 'close' };
  const asked = ask({ host: '127.0.0.1', port, path, method: request.method, headers, agent: false }, (answered) => {
    const { connection: _, 'transfer-encoding': __, ...kept } = answered.headers;
    const status = answered.statusCode ?? 502;
    if (isPage) {
      const { 'content-length': _length, etag: _etag, 'last-modified': _modified, ...pageHeaders } = kept;
      text(answered).then(
        (page) => response.writeHead(status, pageHeaders).end(page.replace('<head>', `<head>${DEMO_TAG}`)),
        () => response.destroy(),
      );
    } else {
      // An event stream may send nothing for a while.
      response.writeHead(status, kept).flushHeaders();
      pipeline(answered, response, () => {});
    }
  });
  asked.on('error', () => response.headersSent || response.destroy());
  response.on('close', () => asked.destroy());
  request.pipe(asked);
}

/** Passes on watches only. A peer connection through here would bypass a cut. */
function upgrade(cluster: DemoCluster, request: IncomingMessage, socket: Socket, head: Buffer): void {
  const { first, rest } = targetOf(request);
  const id = idOf(first);
  const port = id === undefined ? null : cluster.portOf(id);
  if (port === null || !/^\/v1\/watch(\?|$)/.test(rest)) return void socket.destroy();
  const lines = Object.entries(request.headers).map(([name, value]) => `${name}: ${String(value)}\r\n`);
  splice(socket, port, Buffer.concat([Buffer.from(`GET ${rest} HTTP/1.1\r\n${lines.join('')}\r\n`, 'latin1'), head]));
}

function reply(response: ServerResponse, status: number, body: object): void {
  const type = status === 200 ? 'application/json' : 'application/problem+json';
  const headers = { 'content-type': type, 'cache-control': 'no-store' };
  response.writeHead(status, headers).end(`${JSON.stringify(body)}\n`);
}

const refuse = (response: ServerResponse, status: number, code: string, detail: string): void =>
  reply(response, status, { title: STATUS_CODES[status], status, code, detail });
