/** A static host for the tests of `offline()`, on which a test deploys one build after another. */
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, extname, join } from 'node:path';
import { later } from '../stores.ts';

const TYPES: Record<string, string> = { '.js': 'text/javascript', '.html': 'text/html', '.css': 'text/css' };

export function writeFiles(root: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

export interface Host {
  /** Without a trailing slash. It includes the base path. */
  url: string;
  /** The deployed directory. Without one, the host drops every request. */
  dir: string | undefined;
  /** The host drops requests for these paths. */
  dropped?: RegExp | undefined;
  /** The host answers these paths with 404. */
  hidden?: RegExp;
  cacheControl: string;
}

/** Serves `about.html` also as `/about`, and has no fallback page. It stops when the test ends. */
export async function startHost(dir: string, base = ''): Promise<Host> {
  const host: Host = { url: '', dir, cacheControl: 'no-store' };
  const server = createServer(({ url = '' }, response) => {
    const path = (url.split('?')[0] as string).slice(base.length);
    if (host.dir === undefined || host.dropped?.test(path)) return void response.destroy();
    const file = [path, `${path}.html`, `${path}/index.html`]
      .map((each) => join(host.dir as string, each))
      .find((each) => existsSync(each) && statSync(each).isFile());
    if (file === undefined || host.hidden?.test(path) || !url.startsWith(base))
      return void response.writeHead(404).end();
    const headers = { 'content-type': TYPES[extname(file)] ?? 'text/plain', 'cache-control': host.cacheControl };
    response.writeHead(200, headers).end(readFileSync(file));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  later(() => {
    server.closeAllConnections();
    server.close();
  });
  host.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${base}`;
  return host;
}
