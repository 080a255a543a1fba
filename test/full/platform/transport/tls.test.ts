/** https and wss: certificate problems are reported at startup, and nodes connect over TLS. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:http';
import { createServer as createSecureServer, request } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { createApi } from '../../../../src/api/http/api.ts';
import { readAuthority, readCertificate } from '../../../../src/api/http/server/certificate.ts';
import { closeHttpServer, createHttpServer, listen } from '../../../../src/api/http/server/server.ts';
import { CertificateHosts } from '../../../../src/platform/transport/certificate-hosts.ts';
import type { Connection } from '../../../../src/platform/transport/contract.ts';
import { sealedDial, SealListener } from '../../../../src/platform/transport/seal.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { attachSyncServer, dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { generateKey } from '../../../../src/platform/auth/key.ts';
import { FakeStore } from '../../../support/api/http-fake.ts';
import { Probe } from '../../../support/network/transport.contract.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { hasTool } from '../../../support/tools.ts';

const dir = mkdtempSync(join(tmpdir(), 'hearsay-tls-'));
const file = (name: string): string => join(dir, name);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

/** A certificate for `host`, signed by itself, and its key. */
function makeCertificate(name: string, host = 'IP:127.0.0.1'): void {
  const subject = ['-subj', `/CN=${name}`, '-addext', `subjectAltName=${host}`];
  const kind = ['-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'];
  const files = ['-keyout', file(`${name}.key`), '-out', file(`${name}.pem`)];
  execFileSync('openssl', ['req', ...kind, ...subject, ...files], { stdio: 'pipe' });
}

describe.skipIf(!hasTool('openssl'))('a certificate', () => {
  beforeAll(() => {
    for (const name of ['one', 'two']) makeCertificate(name);
    makeCertificate('shop', 'DNS:shop.local');
    makeCertificate('dev', 'DNS:localhost');
    execFileSync(
      'openssl',
      ['ec', '-in', file('one.key'), '-aes256', '-passout', 'pass:x', '-out', file('locked.key')],
      {
        stdio: 'pipe',
      },
    );
    writeFileSync(file('garbage'), '-----BEGIN CERTIFICATE-----\nnonsense\n-----END CERTIFICATE-----\n');
  });

  test.each([
    ['that is missing', 'none.pem', 'one.key', 'none.pem', 'cannot be read'],
    ['whose key is missing', 'one.pem', 'none.key', 'none.key', 'cannot be read'],
    ['that is a directory', '.', 'one.key', '', 'cannot be read'],
    ['that is garbage', 'garbage', 'one.key', 'garbage', 'no certificate'],
    ['that is a key', 'one.key', 'one.key', 'one.key', 'no certificate'],
    ['whose key is a certificate', 'one.pem', 'one.pem', 'one.pem', 'no private key'],
    ['whose key is locked', 'one.pem', 'locked.key', 'locked.key', 'encrypted'],
    ["whose key is another's", 'one.pem', 'two.key', 'two.key', 'does not match the certificate'],
  ])('%s is refused, and the error names the file', (_, cert, key, named, why) => {
    const refusal = expect.objectContaining({ code: 'InvalidCertificate', message: expect.stringContaining(why) });
    let thrown: unknown;
    try {
      readCertificate(file(cert), file(key));
    } catch (error) {
      thrown = error;
    }
    expect(thrown).toEqual(refusal);
    expect((thrown as { facts: { file: string } }).facts.file).toBe(file(named));
  });

  test('reports its expiry date', () => {
    const { expiresMs } = readCertificate(file('one.pem'), file('one.key'));
    expect(expiresMs - Date.now()).toBeGreaterThan(86_400_000);
    expect(expiresMs - Date.now()).toBeLessThan(3 * 86_400_000);
  });

  async function start(
    accept: (connection: Connection) => void,
    name = 'one',
  ): Promise<{ server: Server; port: number }> {
    const api = createApi(new FakeStore(), {});
    const server = createHttpServer(api, readCertificate(file(`${name}.pem`), file(`${name}.key`)));
    const sync = attachSyncServer(server, { accept });
    undo.push(async () => {
      sync.close();
      await closeHttpServer(server, api);
    });
    return { server, port: (await listen(server, { host: '127.0.0.1', port: 0 })).port };
  }

  test('makes the API use https, and plain http is refused', async () => {
    const { port } = await start(() => {});
    const status = await new Promise<number | undefined>((resolve, reject) => {
      const ca = readFileSync(file('one.pem'));
      const sent = request({ host: '127.0.0.1', port, path: '/v1/status', ca }, (response) => {
        response.resume();
        resolve(response.statusCode);
      });
      sent.on('error', reject);
      sent.end();
    });
    expect(status).toBe(200);
    await expect(fetch(`http://127.0.0.1:${port}/v1/status`)).rejects.toThrow();
  });

  test('enables wss with the seal inside it, and a node that does not trust it cannot connect', async () => {
    const key = generateKey();
    const self = () => ({ node: new Uint8Array(16), cluster: new Uint8Array(0) });
    let accepted!: (probe: Probe) => void;
    const there = new Promise<Probe>((resolve) => (accepted = resolve));
    const listener = new SealListener({
      key,
      self,
      isRevoked: () => false,
      nowMs: Date.now,
      opened: (connection) => accepted(new Probe(connection)),
      refused: (error) => expect.fail(error.message),
    });
    undo.push(() => listener.close());
    const { port } = await start((connection) => listener.accept(connection));
    const url = syncUrl(`https://127.0.0.1:${port}`);
    expect(url).toMatch(/^wss:/);
    const failure = (ca?: string): Promise<Error> =>
      new Promise((resolve, reject) => {
        dialWebSocket(url, () => reject(new Error('opened')), resolve, { ca });
      });
    expect(await failure()).toMatchObject({ code: 'DialFailed', message: expect.stringContaining('self-signed') });
    expect(await failure(readAuthority(file('two.pem')))).toMatchObject({ code: 'DialFailed' });
    const ca = readAuthority(file('one.pem'));
    const dial = sealedDial((to, opened, failed) => dialWebSocket(to, opened, failed, { ca }), {
      credentials: { kind: 'member', key },
      self,
    });
    const here = await new Promise<Probe>((resolve, reject) => dial(url, (each) => resolve(new Probe(each)), reject));
    here.send('behind two locks');
    expect((await (await there).received(1)).texts).toEqual(['behind two locks']);
    here.close();
    await here.closed();
  });

  const [OPEN, WRONG_HOST] = ['was opened', 'does not match'];
  test.each<[string, string, { hasKey?: true; join?: string; host?: string; served?: string; trusted?: string }]>([
    ['a member accepts it', OPEN, { hasKey: true }],
    ['a member refuses an unknown authority', 'self-signed', { hasKey: true, trusted: 'two' }],
    ['a member refuses it under another name', WRONG_HOST, { hasKey: true, host: 'localhost' }],
    ['a leaf accepts the name that it joins', OPEN, { join: 'https://shop.local:7717' }],
    ['a leaf refuses another name', WRONG_HOST, { join: 'https://bar.local' }],
    ['a leaf refuses a name that it joins without TLS', WRONG_HOST, { join: 'http://shop.local' }],
    ['a leaf refuses localhost', WRONG_HOST, { join: 'https://localhost', served: 'dev' }],
  ])('that lacks the dialled address: %s', async (_, outcome, options) => {
    const { hasKey = false, host = '127.0.0.1', served = 'shop', trusted = served } = options;
    const { port } = await start(() => {}, served);
    const hosts = new CertificateHosts(hasKey);
    if (options.join !== undefined) hosts.joined(options.join);
    const ca = readAuthority(file(`${trusted}.pem`));
    const result = await new Promise<string>((resolve) => {
      hosts.wrap(dialWebSocket)(
        syncUrl(`https://${host}:${port}`),
        () => resolve(OPEN),
        ({ message }) => resolve(message),
        { ca },
      );
    });
    expect(result).toContain(outcome);
  });

  // Commands check no certificate on loopback. 0.0.0.0 does not count as that, but reaches this machine except on Windows.
  test.skipIf(process.platform === 'win32').each([
    ['is not trusted', 'two.pem', 'NODE_EXTRA_CA_CERTS'],
    ['is for another host', 'one.pem', 'for another host'],
  ])('doctor names a certificate that %s', async (_, trusted, advice) => {
    const server = createSecureServer({ cert: readFileSync(file('one.pem')), key: readFileSync(file('one.key')) });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    undo.push(() => server.close());
    const url = `https://0.0.0.0:${(server.address() as AddressInfo).port}`;
    const env = { NODE_EXTRA_CA_CERTS: file(trusted) };
    const { code, out } = await run(['doctor', '--url', url, '--dir', dir], { env });
    expect([code, out]).toEqual([1, expect.stringContaining(advice)]);
    expect(out).not.toMatch(/No node (responds|is running)/);
  });

  test('on the command line: commands reach the node by https, and a member that trusts it joins', async () => {
    const tls = ['--tls-cert', file('one.pem'), '--tls-key', file('one.key')];
    const ann = await startNode(['--dir', file('ann'), '--new', ...tls]);
    undo.push(() => ann.stop());
    expect(ann.url).toMatch(/^https:/);
    expect(await run(['set', 'x', '1', '--url', ann.url])).toMatchObject({ code: 0, err: '' });
    expect(await run(['get', 'x', '--url', ann.url.replace('https', 'http')])).toMatchObject({ code: 3 });
    const { key } = JSON.parse((await run(['invite', '--json', '--url', ann.url])).out) as { key: string };
    const env = { HEARSAY_KEY: key, NODE_EXTRA_CA_CERTS: file('one.pem') };
    const bob = await startNode(['--dir', file('bob'), '--join', ann.url], { env });
    undo.push(() => bob.stop());
    expect(await bob.line()).toContain('"ready"');
    expect((await run(['get', 'x', '--r', 'all', '--url', bob.url])).out).toBe('1\n');
  });
});
