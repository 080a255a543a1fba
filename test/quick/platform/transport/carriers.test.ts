/** Which dials of a device's spaces share a connection, and when it ends. */
import { expect, test } from 'vitest';
import { Carriers } from '../../../../src/platform/transport/carriers.ts';
import { Channels } from '../../../../src/platform/transport/channels.ts';
import { memoryNetwork } from '../../../support/network/memory-transport.ts';
import { Probe } from '../../../support/network/transport.contract.ts';

/** `accepted` has the member's end of each connection. Its channels echo. */
function site() {
  const network = memoryNetwork();
  const accepted: Probe[] = [];
  const { url } = network.listen((connection) => {
    accepted.push(new Probe(connection));
    void new Channels(connection, { accept: (channel) => void (channel.onMessage = (bytes) => channel.send(bytes)) });
  });
  const carriers = new Carriers();
  const open = async (tokenId = 'one', query = 'files'): Promise<Probe> => {
    const dial = carriers.share((_, ...callbacks) => network.dial(url, ...callbacks), tokenId, new Uint8Array(16));
    return new Promise((resolve, reject) => dial(`${url}?${query}`, (channel) => resolve(new Probe(channel)), reject));
  };
  return { network, accepted, open };
}

test('there is one carrier per feature and token, and it closes with its last channel', async () => {
  const { accepted, open } = site();
  const [a, b] = await Promise.all([open(), open(), open('two'), open('one', 'agreement')]);
  a.close();
  const c = await open();
  b.close();
  c.send('echo');
  await c.received(1);
  expect(accepted.map(({ closes }) => closes.length)).toEqual([0, 0, 0]);
  c.close();
  await accepted[0]?.until(({ closes }) => closes.length === 1);
});

test('a carrier that one space has found silent is replaced for all', async () => {
  const { accepted, open } = site();
  const [a, b] = await Promise.all([open(), open()]);
  a.close('Silence');
  const c = await open();
  await b.until(({ closes }) => closes[0]?.code === 'Lost');
  c.send('echo');
  await c.received(1);
  expect(accepted.length).toBe(2);
});

test('a failure reaches every space, and the next dial opens a new carrier', async () => {
  const { network, accepted, open } = site();
  network.isDown = true;
  const failed = { reason: { code: 'DialFailed' } };
  expect(await Promise.allSettled([open(), open()])).toMatchObject([failed, failed]);
  network.isDown = false;
  const lost = await Promise.all([open(), open()]);
  network.cut();
  for (const channel of lost) await channel.until(({ closes }) => closes[0]?.code === 'Lost');
  const channel = await open();
  // A carrier has no messages of its own.
  accepted[1]?.send('hello');
  await channel.until(({ closes }) => closes[0]?.code === 'Lost');
});
