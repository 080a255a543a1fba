/**
 * The commands' way to a running node: `hearsay/client`, on node:http. The platform's own `fetch` costs every command 30 ms
 * at its start, refuses some ports, and knows no exception for the certificate of a node on this machine.
 */
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { Client, ClientError, type Fetch, nodeUrl } from '../src/client/index.ts';
import { usageFailure } from './failure.ts';
import { oneLine, paint } from './output.ts';
import { isLoopbackHost } from './platform.ts';
import { readText } from './text-file.ts';

export interface NodeAddress {
  readonly url: string;
  /** The file of a token; default: HEARSAY_TOKEN, if it is set. */
  readonly tokenFile?: string;
}

export function connect({ url, tokenFile }: NodeAddress): Client {
  return new Client(parseNodeUrl(url), { fetch: overNodeHttp, token: tokenOf(tokenFile) });
}

/** `localhost:7717`, `localhost` and `http://localhost:7717/` alike. Throws a usage failure. */
export function parseNodeUrl(text: string): URL {
  try {
    return nodeUrl(text);
  } catch (error) {
    if (error instanceof ClientError) throw usageFailure(`'${text}' is not the URL of a node`, URL_HINT);
    throw error;
  }
}

const URL_HINT = 'It looks like http://127.0.0.1:7717';

function tokenOf(file: string | undefined, env = process.env): string | undefined {
  const text = file === undefined ? env['HEARSAY_TOKEN'] : readText(file);
  return text === undefined || text.trim() === '' ? undefined : text.trim();
}

const overNodeHttp: Fetch = (target, { method, headers, body, signal }) => {
  const url = new URL(target);
  const isTls = url.protocol === 'https:';
  const bytes = body === undefined ? undefined : Buffer.from(body);
  return new Promise((resolve, reject) => {
    const request = (isTls ? httpsRequest : httpRequest)({
      // Brackets around an IPv6 address belong to URLs only.
      host: url.hostname.replace(/^\[|\]$/g, ''),
      port: url.port === '' ? (isTls ? 443 : 80) : Number(url.port),
      // A certificate names the machine as others know it; here nobody is in between.
      ...(isTls && isLoopbackHost(url.hostname) && { rejectUnauthorized: false }),
      method,
      path: url.pathname + url.search,
      headers: { ...headers, ...(bytes && { 'content-length': bytes.length }) },
      signal,
    });
    request.once('response', (response: IncomingMessage) => {
      warnOnce(headerText(response.headers['hearsay-warning']));
      resolve({
        status: response.statusCode ?? 0,
        headers: { get: (name) => headerText(response.headers[name]) },
        body: response as AsyncIterable<Uint8Array>,
      });
    });
    request.once('error', reject);
    request.end(bytes);
  });
};

let lastWarning: string | null = null;

/** A command may send thousands of requests that all get the same warning. */
function warnOnce(text: string | null): void {
  if (text === null || text === lastWarning) return;
  lastWarning = text;
  process.stderr.write(`${paint('warning:', 'yellow', process.stderr)} ${oneLine(text)}\n`);
}

const headerText = (value: string | readonly string[] | undefined): string | null =>
  typeof value === 'string' ? value : (value?.join(', ') ?? null);
