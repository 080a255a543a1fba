/** A running node loads a renewed certificate, however its files are replaced, and never an invalid one. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type TLSSocket } from 'node:tls';
import { describe, expect, test, vi } from 'vitest';
import { readCertificate } from '../../../../src/api/http/server/certificate.ts';
import { followRenewals } from '../../../../src/api/http/server/certificate-renewal.ts';
import { type Logger, silent } from '../../../../src/runtime/node/logger.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { hasTool } from '../../../support/tools.ts';

afterEachTidy();

const PARTS = ['cert', 'key'] as const;
const DAY_MS = 86_400_000;
const pairIn = (dir: string) => ({ dir, cert: join(dir, 'cert'), key: join(dir, 'key') });
type Pair = ReturnType<typeof pairIn>;
const textOf = (file: string): string => readFileSync(file, 'utf8');

function issue(name: string, days = 9): Pair {
  const pair = pairIn(temporaryDir());
  const kind = ['-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', `${days}`];
  execFileSync('openssl', ['req', ...kind, '-subj', `/CN=${name}`, '-keyout', pair.key, '-out', pair.cert], {
    stdio: 'pipe',
  });
  return pair;
}

function overwrite(from: Pair, to: Pair): void {
  for (const part of PARTS) writeFileSync(to[part], textOf(from[part]));
}

function relink(target: string, path: string): void {
  symlinkSync(target, `${path}.new`);
  renameSync(`${path}.new`, path);
}

/** Follows the files, with checks that the test runs itself. */
function follow(files: Pair) {
  const used: string[] = [];
  const warnings: unknown[] = [];
  let next: (() => unknown) | undefined;
  const timers = {
    now: () => 0,
    setTimeout: (run: () => void) => (next = run),
    clearTimeout: () => (next = undefined),
  };
  const logger: Logger = { ...silent, warn: ({ reason }) => void warnings.push(reason) };
  const certificate = readCertificate(files.cert, files.key);
  const stop = followRenewals({ files, certificate, use: ({ cert }) => used.push(cert), logger, timers });
  const check = async (count = 1): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const run = next;
      next = undefined;
      run?.();
      await until(() => next !== undefined);
    }
  };
  return { used, warnings, check, stop, isScheduled: () => next !== undefined };
}

const INSTALLS: Record<string, (from: Pair, to: Pair) => void> = {
  'writing in place': (from, to) => {
    mkdirSync(to.dir, { recursive: true });
    overwrite(from, to);
  },
  'renaming files': (from, to) => {
    mkdirSync(to.dir, { recursive: true });
    for (const part of PARTS) renameSync(from[part], to[part]);
  },
  'replacing links to files': (from, to) => {
    mkdirSync(to.dir, { recursive: true });
    for (const part of PARTS) relink(from[part], to[part]);
  },
  'replacing a link to the directory': (from, to) => relink(from.dir, to.dir),
};

describe.skipIf(!hasTool('openssl'))('a renewal', () => {
  test.each(Object.entries(INSTALLS))('by %s is loaded once, each time', async (_, install) => {
    const live = pairIn(join(temporaryDir(), 'live'));
    install(issue('first'), live);
    const { used, warnings, check } = follow(live);
    for (const name of ['second', 'third']) {
      install(issue(name), live);
      await check(3);
      expect([used.splice(0), warnings]).toEqual([[textOf(live.cert)], []]);
    }
  });

  test.each(PARTS)('that writes the %s first is loaded when it is whole, without a warning', async (first) => {
    const [live, renewed] = [issue('old'), issue('new')];
    const { used, warnings, check } = follow(live);
    writeFileSync(live[first], textOf(renewed[first]));
    await check();
    expect(used).toEqual([]);
    overwrite(renewed, live);
    await check();
    expect([used, warnings]).toEqual([[textOf(renewed.cert)], []]);
  });

  test.each<[string, (live: Pair) => void]>([
    ['cannot be read', ({ key }) => rmSync(key)],
    ['no certificate', ({ cert }) => writeFileSync(cert, '')],
    ['does not match', ({ key }) => writeFileSync(key, textOf(issue('other').key))],
    ['TLS library rejects', ({ cert }) => writeFileSync(cert, textOf(cert) + textOf(cert).slice(0, 200))],
    [
      'has expired',
      (live) => {
        overwrite(issue('brief', 1), live);
        vi.setSystemTime(Date.now() + 2 * DAY_MS);
        later(() => vi.useRealTimers());
      },
    ],
  ])('that is invalid (%s) is logged once, and the next one is loaded', async (reason, spoil) => {
    const live = issue('old');
    const { used, warnings, check } = follow(live);
    spoil(live);
    await check(5);
    expect([used, warnings]).toEqual([[], [expect.stringContaining(reason)]]);
    overwrite(issue('new'), live);
    await check();
    expect(used).toEqual([textOf(live.cert)]);
  });

  test('is no longer looked for after a stop', async () => {
    const { check, stop, isScheduled } = follow(issue('old'));
    await check();
    stop();
    expect(isScheduled()).toBe(false);
  });

  test("reaches the node's port and the console's, and leaves open connections alone", async () => {
    const [live, renewed] = [issue('old'), issue('new')];
    const ca = [textOf(live.cert), textOf(renewed.cert)];
    const tls = { cert: live.cert, key: live.key };
    const store = await openStore({ storage: 'memory', listen: { port: 0, console: { port: 0 }, tls } });
    const connectTo = async (port: unknown, servername: string): Promise<TLSSocket> => {
      const socket = connect({ host: '127.0.0.1', port: Number(port), ca, servername });
      later(() => socket.destroy());
      await once(socket, 'secureConnect');
      return socket;
    };
    const watch = await connectTo(store.port, 'old');
    let received = '';
    watch.on('data', (data) => (received += data)).write('GET /v1/watch HTTP/1.1\r\nhost: localhost\r\n\r\n');
    await once(watch, 'data');
    overwrite(renewed, live);
    for (const port of [store.port, store.consolePort])
      expect((await eventually(() => connectTo(port, 'new'))).getPeerCertificate().subject.CN).toBe('new');
    await store.register('after-renewal').set(1);
    await eventually(() => expect(received).toContain('after-renewal'));
  });
});
