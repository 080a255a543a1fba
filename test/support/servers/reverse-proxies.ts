/**
 * Starts a real nginx or Caddy on a free loopback port, in front of whatever the test names in the configuration.
 *
 * Call these inside a test: the proxy is stopped and its files are removed when the test finishes. Each proxy is one
 * process that keeps all its files in a temporary directory, so it runs as any user and ignores the system's
 * configuration. `NGINX_BIN` and `CADDY` name the programs if they are not on the path.
 */
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { freePort } from '../network/ports.ts';

export interface ReverseProxy {
  /** The origin, without a trailing slash. */
  readonly url: string;
  readonly port: number;
  /** What the proxy has logged so far. */
  log(): string;
  /** Stops the proxy before the end of the test. */
  stop(): Promise<void>;
}

export interface ProxyOptions {
  /** Terminates TLS with a self-signed certificate, made by `openssl`. */
  readonly tls?: boolean;
  /** The host in `url` and in the certificate. The test must resolve it to loopback. Default: 127.0.0.1. */
  readonly host?: string;
}

/** Another process may take the port between choosing it and starting the proxy. */
const ATTEMPTS_MAX = 5;

/**
 * Starts nginx with its defaults and these directives in its one `server` block, such as `location / { ... }`. A function
 * returns whole blocks instead, given the directives that make one listen.
 */
export async function startNginx(
  directives: string | ((listen: string) => string),
  { tls = false, host = '127.0.0.1' }: ProxyOptions = {},
): Promise<ReverseProxy> {
  const directory = temporaryDirectory();
  if (tls) makeCertificate(directory, host);
  const ssl = tls ? ' ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem' : '';
  const temporaryPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((name) => `${name}_temp_path ${join(directory, name)};`)
    .join(' ');
  return start(directory, `${tls ? 'https' : 'http'}://${host}`, (port) => {
    const file = join(directory, 'nginx.conf');
    const listen = `listen 127.0.0.1:${port}${ssl};`;
    const blocks = typeof directives === 'string' ? `server { ${listen} ${directives} }` : directives(listen);
    writeFileSync(
      file,
      `daemon off; master_process off; pid ${join(directory, 'pid')}; error_log stderr notice; events {}
       http { access_log off; ${temporaryPaths} ${blocks} }`,
    );
    // nginx logs its version once it has opened its sockets.
    return {
      program: process.env.NGINX_BIN ?? 'nginx',
      args: ['-p', directory, '-e', 'stderr', '-c', file],
      ready: /nginx\/\d/,
    };
  });
}

/**
 * Starts Caddy with these directives in its one site block, such as `reverse_proxy 127.0.0.1:4000`. With `tls`,
 * `certificate` is the PEM text that a client must trust.
 */
export async function startCaddy(
  directives: string,
  { tls = false, host = '127.0.0.1' }: ProxyOptions = {},
): Promise<ReverseProxy & { readonly certificate: string | undefined }> {
  const directory = temporaryDirectory();
  const certificate = tls ? makeCertificate(directory, host) : undefined;
  const origin = `${tls ? 'https' : 'http'}://${host}`;
  const proxy = await start(directory, origin, (port) => {
    const global = ['admin off', 'auto_https off', 'servers {', 'protocols h1 h2', '}'];
    const site = ['bind 127.0.0.1', ...(tls ? ['tls cert.pem key.pem'] : []), directives];
    writeFileSync(
      join(directory, 'Caddyfile'),
      ['{', ...global, '}', `${origin}:${port} {`, ...site, '}', ''].join('\n'),
    );
    return { program: process.env.CADDY ?? 'caddy', args: ['run'], ready: /serving initial configuration/ };
  });
  return { ...proxy, certificate };
}

interface Command {
  readonly program: string;
  readonly args: readonly string[];
  /** What the program logs once it listens. A connection attempt could reach another owner of the port. */
  readonly ready: RegExp;
}

async function start(directory: string, origin: string, configure: (port: number) => Command): Promise<ReverseProxy> {
  for (let attempt = 1; ; attempt++) {
    const port = await freePort();
    const { program, args, ready } = configure(port);
    // Debian installs nginx in /usr/sbin, which is only on root's path.
    const env = { PATH: `${process.env.PATH}${delimiter}/usr/sbin`, HOME: directory };
    const child = spawn(program, args, { cwd: directory, env, stdio: ['ignore', 'ignore', 'pipe'] });
    const closed = new Promise<void>((resolve) => child.once('close', () => resolve()));
    const stop = async (): Promise<void> => {
      child.kill('SIGKILL');
      await closed;
    };
    onTestFinished(stop);
    let log = '';
    const isListening = await new Promise<boolean>((resolve, reject) => {
      child.once('error', reject);
      child.stderr.setEncoding('utf8').on('data', (text: string) => {
        log += text;
        if (ready.test(log)) resolve(true);
      });
      void closed.then(() => resolve(false));
    });
    if (isListening) return { url: `${origin}:${port}`, port, log: () => log, stop };
    if (attempt === ATTEMPTS_MAX || !/address already in use/i.test(log)) {
      throw new Error(`${program} did not start:\n${log}`);
    }
  }
}

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'hearsay-proxy-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

function makeCertificate(directory: string, host: string): string {
  const name = /^[\d.]+$/.test(host) ? `IP:${host}` : `DNS:${host}`;
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem -out cert.pem';
  execFileSync('openssl', [...request.split(' '), '-subj', `/CN=${host}`, '-addext', `subjectAltName=${name}`], {
    cwd: directory,
    stdio: 'ignore',
  });
  return readFileSync(join(directory, 'cert.pem'), 'utf8');
}
