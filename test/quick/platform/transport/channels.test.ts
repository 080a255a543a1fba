/** Channels inside one connection: the transport contract, sharing of the window, limits and invalid frames. */
import { expect, test } from 'vitest';
import { FRAME_BYTES_MAX, WINDOW_BYTES_MAX } from '../../../../src/core/protocol/messages.ts';
import { Channels, CHANNELS_BYTE, CHANNELS_MAX } from '../../../../src/platform/transport/channels.ts';
import { type Connection, type DialOnce } from '../../../../src/platform/transport/contract.ts';
import { memoryNetwork } from '../../../support/network/memory-transport.ts';
import { pair, Probe, transportContract } from '../../../support/network/transport.contract.ts';

const NODE = new Uint8Array(16);

transportContract('a channel', async (accept) => {
  const network = memoryNetwork();
  const { url } = network.listen((connection) => void new Channels(connection, { accept }));
  const dial: DialOnce = (to, opened, failed) =>
    network.dial(to, (connection) => opened(new Channels(connection).open(NODE, '')), failed);
  const messageBytesMax = FRAME_BYTES_MAX + 512;
  return { dial, url, deadUrl: 'memory://nobody', stall: () => {}, close: async () => {}, messageBytesMax };
});

/** `here` and `there` own the connection. `accepted` has the member's end of each channel, by query. */
async function connect() {
  const network = memoryNetwork();
  const { here, there } = await pair(async (accept) => ({
    dial: network.dial,
    url: network.listen(accept).url,
    deadUrl: '',
    stall: () => {},
    close: async () => {},
  }));
  const accepted = new Map<string, Probe>();
  const arrivals: string[] = [];
  const accept = (channel: Connection, query: string): void => {
    accepted.set(query, new Probe(channel));
    const { onMessage } = channel;
    channel.onMessage = (bytes) => {
      arrivals.push(query);
      onMessage(bytes);
    };
  };
  void new Channels(there.connection, { accept });
  const channels = new Channels(here.connection);
  const open = async (...queries: string[]): Promise<Probe[]> => {
    const probes = queries.map((query) => new Probe(channels.open(NODE, query)));
    const count = there.messages.length;
    here.send('opened');
    await there.received(count + 1);
    return probes;
  };
  return { here, there, accepted, arrivals, open };
}

test('busy channels share the window, so that together they never overflow the connection', async () => {
  const { here, accepted, arrivals, open } = await connect();
  const names = Array.from({ length: 20 }, (_, i) => `bulk ${i}`);
  const [small, ...bulk] = await open('small', ...names);
  for (const channel of bulk) for (let i = 0; i < 8; i++) channel.send(new Uint8Array(FRAME_BYTES_MAX));
  small?.send('urgent');
  expect(here.connection.bufferedBytes).toBeLessThan(WINDOW_BYTES_MAX + 2 * FRAME_BYTES_MAX);
  for (const name of names) await accepted.get(name)?.received(8);
  expect(here.closes).toEqual([]);
  // The first window, and then one message of each other channel.
  expect(arrivals.indexOf('small')).toBe(4 + 20);
});

test("the owner's messages pass through, and a closed connection closes every channel with its code", async () => {
  const { here, there, accepted, open } = await connect();
  const [one, two] = (await open('one', 'two')) as [Probe, Probe];
  one.close('Closing', 'done');
  two.send('still open');
  await accepted.get('two')?.received(1);
  there.close('TokenExpired', 'sign in');
  await Promise.all([two.closed(), here.closed()]);
  expect([there.texts, here.texts]).toEqual([['opened'], []]);
  expect([one, two].map(({ closes }) => closes.map(({ code }) => code))).toEqual([['Closing'], ['TokenExpired']]);
});

test("a refusal of the connection's owner is not taken for a refusal of a channel", async () => {
  const { there, open } = await connect();
  const [channel] = (await open('space')) as [Probe];
  there.close('NotPermitted', 'a key of the default space');
  expect((await channel.closed()).closes).toEqual([
    { code: 'Lost', reason: 'NotPermitted: a key of the default space' },
  ]);
});

test('a channel beyond the limit is refused, and closing one makes room', async () => {
  const { accepted, open } = await connect();
  const probes = await open(...Array.from({ length: CHANNELS_MAX + 1 }, (_, i) => `${i}`));
  expect((await probes.at(-1)?.closed())?.closes[0]?.code).toBe('Overloaded');
  probes[0]?.close();
  await open('next');
  expect([accepted.size, accepted.has('next')]).toEqual([CHANNELS_MAX + 1, true]);
});

test.each([
  ['a truncated frame', []],
  ['an unknown kind', [9, 1]],
  ['credit for bytes that were never sent', [3, 1]],
  ['an id that was used before', [0, 1, ...NODE]],
])('%s closes the connection', async (_, rest) => {
  const { here, open } = await connect();
  await open('first');
  here.send(Uint8Array.of(CHANNELS_BYTE, ...rest));
  expect((await here.closed()).closes[0]?.code).toBe('Malformed');
});
