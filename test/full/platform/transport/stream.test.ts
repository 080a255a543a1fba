/** Connections over byte streams: the contract over Node's streams, and invalid input. */
import { Duplex, duplexPair } from 'node:stream';
import fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { type DialOnce, MESSAGE_BYTES_MAX } from '../../../../src/platform/transport/contract.ts';
import { streamConnection } from '../../../../src/platform/transport/stream.ts';
import { type OpenTransport, pair, Probe, transportContract } from '../../../support/network/transport.contract.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

/** As `duplexPair`, but what is written arrives in a later turn, as on every network. */
function latePair(): [Duplex, Duplex] {
  const [near, nearBehind] = duplexPair();
  const [far, farBehind] = duplexPair();
  const carry = (from: Duplex, to: Duplex): void => {
    from.on('data', (chunk: Buffer) => {
      from.pause();
      setImmediate(() => to.write(chunk, () => from.resume()));
    });
    // Behind what was read before.
    from.on('end', () => setImmediate(() => to.end()));
  };
  carry(nearBehind, farBehind);
  carry(farBehind, nearBehind);
  return [near, far];
}

const overPair: OpenTransport = async (accept) => {
  const farEnds: Duplex[] = [];
  const dial: DialOnce = (url, opened, failed) => {
    const attempt = setImmediate(() => {
      if (url !== 'pair:') return failed(Object.assign(new Error('nobody'), { code: 'DialFailed' }));
      const [near, far] = latePair();
      farEnds.push(far);
      accept(streamConnection(far, { remote: 'near' }));
      opened(streamConnection(near, { remote: 'far' }));
    });
    return { cancel: () => clearImmediate(attempt) };
  };
  const stall = (): void => {
    for (const stream of farEnds) stream.pause();
  };
  return { dial, url: 'pair:', deadUrl: 'nowhere:', stall, close: async () => {} };
};

transportContract('a pair of streams', overPair);

/** A connection, and the bare other end of its stream. */
function withStranger(): { probe: Probe; stranger: Duplex; heard: () => Buffer } {
  const [near, stranger] = duplexPair();
  const chunks: Buffer[] = [];
  stranger.on('data', (chunk: Buffer) => chunks.push(chunk));
  stranger.on('error', () => {});
  stranger.on('end', () => stranger.end());
  undo.push(() => stranger.destroy());
  return {
    probe: new Probe(streamConnection(near, { remote: 'stranger' })),
    stranger,
    heard: () => Buffer.concat(chunks),
  };
}

const frame = (bytes: Uint8Array, flag = 0): Buffer => {
  const head = Buffer.alloc(4);
  head.writeUInt32BE(bytes.length + flag);
  return Buffer.concat([head, bytes]);
};
const CLOSE = 0x8000_0000;

describe('over a stream', () => {
  test('[property] frames arrive however their bytes are split', async () => {
    const messages = fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 20 });
    const property = fc.asyncProperty(
      messages,
      fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 }),
      async (all, cuts) => {
        const { probe, stranger } = withStranger();
        const bytes = Buffer.concat([...all.map((each) => frame(each)), frame(Buffer.from('Bye: enough'), CLOSE)]);
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const count = cuts[i % cuts.length] as number;
          stranger.write(bytes.subarray(at, at + count));
          at += count;
        }
        await probe.closed();
        expect(probe.messages.map((each) => Buffer.from(each))).toEqual(all.map((each) => Buffer.from(each)));
        expect(probe.closes).toEqual([{ code: 'Bye', reason: 'enough' }]);
      },
    );
    await fc.assert(property, { numRuns: 100 });
  });

  test.each([
    ['a message that is too long', frame(Buffer.alloc(MESSAGE_BYTES_MAX + 1)).subarray(0, 10)],
    ['the largest encodable length', Buffer.from([0x7f, 0xff, 0xff, 0xff])],
    ['a close that is too long', Buffer.from([0x80, 0x01, 0, 0])],
    ['text', Buffer.from('GET / HTTP/1.1\r\n\r\n')],
  ])('%s ends the connection before it is read', async (_, bytes) => {
    const { probe, stranger, heard } = withStranger();
    stranger.write(bytes);
    await probe.closed();
    expect([probe.closes[0]?.code, probe.messages]).toEqual(['BadMessage', []]);
    expect(heard().toString()).toContain('BadMessage: ');
  });

  test('an abrupt end, a broken stream and a close without a reason count as lost connections', async () => {
    const ended = withStranger();
    ended.stranger.write(frame(Buffer.from('half')).subarray(0, 6));
    ended.stranger.end();
    const broken = withStranger();
    broken.stranger.destroy();
    const wordless = withStranger();
    wordless.stranger.write(frame(Buffer.from('no code at all'), CLOSE));
    const failing = new Duplex({
      read() {},
      write(_chunk, _encoding, done) {
        done(new Error('cable out'));
      },
    });
    const failed = new Probe(streamConnection(failing, { remote: 'x' }));
    failed.send('x');
    for (const { probe } of [ended, wordless]) {
      await probe.closed();
      expect([probe.closes[0]?.code, probe.messages]).toEqual(['Lost', []]);
    }
    await failed.closed();
    expect(failed.closes).toEqual([{ code: 'Lost', reason: 'cable out' }]);
    // Before Node 24 a duplexPair does not pass a destroyed end on: then this side ends by itself.
    broken.probe.close('Bye', 'x');
    await broken.probe.closed();
    expect(['Bye', 'Lost']).toContain(broken.probe.closes[0]?.code);
  });

  test('a connection whose peer never answers a close is destroyed after a timeout', async () => {
    const { probe, stranger } = withStranger();
    stranger.pause();
    probe.close('Bye', 'enough');
    await probe.closed();
    expect(probe.closes).toEqual([{ code: 'Bye', reason: 'enough' }]);
  });

  test('each part of a message counts as progress', async () => {
    const { probe, stranger } = withStranger();
    const progressed = new Promise<void>((resolve) => (probe.connection.onProgress = resolve));
    const bytes = frame(Buffer.from('slow'));
    stranger.write(bytes.subarray(0, 6));
    await progressed;
    stranger.write(bytes.subarray(6));
    expect((await probe.received(1)).texts).toEqual(['slow']);
  });

  test('a reason that is too long is truncated at a character boundary', async () => {
    const { here, there } = await pair(overPair);
    here.close('Long', '☕'.repeat(1_000));
    await there.closed();
    const { reason } = there.closes[0] as { reason: string };
    expect([reason.length, /^☕+$/.test(reason)]).toEqual([Math.floor((1_022 - 'Long: '.length) / 3), true]);
  });
});
