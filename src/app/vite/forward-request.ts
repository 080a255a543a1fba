/** Passes the few plain HTTP requests that a page makes to the development node. The rest of the API needs an encrypted connection. */
import { type IncomingMessage, request as send, type ServerResponse } from 'node:http';
import { pipeline } from 'node:stream';

const PATHS = ['/v1/call', '/v1/sign-in'];

export const isForNode = ({ method, url = '' }: IncomingMessage): boolean => method === 'POST' && PATHS.includes(url);

/** `port` is undefined if the node is not running. */
export function forwardRequest(request: IncomingMessage, response: ServerResponse, port: number | undefined): void {
  const fail = (): void => void (response.headersSent ? response.destroy() : response.writeHead(502).end());
  if (port === undefined) return fail();
  // HTTP/2 has headers such as `:path`, which HTTP/1.1 does not allow.
  const own = Object.entries(request.headers).filter(([name]) => !name.startsWith(':'));
  // Without this header, a node without a key would take the caller for a local program.
  const headers = { ...Object.fromEntries(own), 'x-forwarded-for': request.socket.remoteAddress ?? 'unknown' };
  const upstream = send({ host: '127.0.0.1', port, method: 'POST', path: request.url, headers }, (answer) => {
    const { connection: _, 'keep-alive': __, ...passed } = answer.headers;
    pipeline(answer, response.writeHead(answer.statusCode ?? 502, passed), () => {});
  });
  upstream.on('error', fail);
  response.on('close', () => upstream.destroy());
  request.pipe(upstream);
}
