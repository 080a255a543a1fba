/**
 * A leaf's encryption code as a web page loads it. The bundle is small, and runs with only the APIs of an insecure
 * context.
 */
import { createContext, runInContext } from 'node:vm';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { beforeAll, describe, expect, test } from 'vitest';
import { AS_SHIPPED } from '../../../bench/apps/bundle.ts';
import type { Connection } from '../../../src/platform/transport/contract.ts';
import { memoryNetwork } from '../../support/network/memory-transport.ts';
import { SealListener } from '../../../src/platform/transport/seal.ts';
import type * as pageSeal from '../../../src/browser/sign-in/seal.ts';
import { createToken } from '../../../src/platform/auth/issuer.ts';
import { generateKey } from '../../../src/platform/auth/key.ts';
import type * as pageToken from '../../../src/platform/auth/token.ts';
import { Probe } from '../../support/network/transport.contract.ts';

/** Raising it is a decision: each kilobyte is waited for. */
const gzipBytesMax = 30_000;

const LEAF = `export { sealedDial } from './src/browser/sign-in/seal.ts'; export { parseToken } from './src/platform/auth/token.ts';`;

let bundle: Uint8Array;

beforeAll(async () => {
  const resolveDir = fileURLToPath(new URL('../../..', import.meta.url));
  const options = { ...AS_SHIPPED, format: 'iife', globalName: 'leaf' } as const;
  const { outputFiles } = await build({ ...options, stdin: { contents: LEAF, resolveDir, loader: 'ts' } });
  bundle = outputFiles[0]?.contents ?? new Uint8Array(0);
});

describe('the code for token authentication and encryption in a page', () => {
  test(`is at most ${gzipBytesMax} bytes when minified and gzipped`, () => {
    const gzipBytes = gzipSync(bundle, { level: 9 }).length;
    console.log(`the seal in a page: ${bundle.length} bytes minified, ${gzipBytes} gzipped (at most ${gzipBytesMax})`);
    expect(bundle.length).toBeGreaterThan(0);
    expect(gzipBytes).toBeLessThanOrEqual(gzipBytesMax);
  });

  test('works without Buffer, process and crypto.subtle', async () => {
    const getRandomValues = crypto.getRandomValues.bind(crypto);
    // `Uint8Array` is ours: in this test it is not a WebSocket that hands over the bytes.
    const page = createContext({
      Uint8Array,
      crypto: { getRandomValues },
      ...{ TextEncoder, TextDecoder, atob, btoa, setTimeout, clearTimeout, queueMicrotask },
    });
    const { sealedDial, parseToken } = runInContext(`${Buffer.from(bundle).toString()}; leaf`, page) as Pick<
      typeof pageSeal & typeof pageToken,
      'sealedDial' | 'parseToken'
    >;
    const [key, network] = [generateKey(), memoryNetwork()];
    const self = (index: number) => () => ({ node: new Uint8Array(16).fill(index), cluster: new Uint8Array(16) });
    const accepted = new Promise<Connection>((opened, refused) => {
      const listener = new SealListener({
        key,
        self: self(2),
        isRevoked: () => false,
        nowMs: Date.now,
        opened,
        refused,
      });
      network.listen((connection) => listener.accept(connection));
    });
    const token = createToken(key, { mode: 'read', prefixes: ['a'], expiresMs: null });
    const dial = sealedDial(network.dial, parseToken(token.text()), self(1));
    const here = await new Promise<Probe>((opened, failed) =>
      dial('memory://1', (connection) => opened(new Probe(connection)), failed),
    );
    const there = new Probe(await accepted);
    here.send('from the page');
    there.send('to the page');
    expect([(await there.received(1)).texts, (await here.received(1)).texts]).toEqual([
      ['from the page'],
      ['to the page'],
    ]);
  });
});
