/** This build and the previous release sync over a distant line, as leaf and as member. */
import { describe, expect, test } from 'vitest';
import * as current from '../../../src/index.ts';
import { startProxy } from '../../support/network/proxy.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../support/releases/released.ts';
import { afterEachTidy, later, until } from '../../support/stores.ts';

afterEachTidy();

const LINE = { bytesPerS: 5_000_000, delayMs: 20 };

describe.skipIf(!hasRelease(PREVIOUS))(PREVIOUS, () => {
  test.each([
    ['member', 'leaf'],
    ['leaf', 'leaf'],
    ['member', 'member'],
  ] as const)('as the %s, with a %s at the other end of the line', { timeout: 180_000 }, async (released, role) => {
    const old = await buildRelease(PREVIOUS).load<typeof current>('hearsay');
    const [near, far] = released === 'member' ? [old, current] : [current, old];
    const key = current.generateKey().text();
    const hub = await near.open({
      storage: 'memory',
      key,
      listen: { port: 0, host: '127.0.0.1' },
      discovery: 'none',
    });
    later(() => hub.close());
    const proxy = await startProxy(Number(new URL(hub.address as string).port), LINE);
    later(() => proxy.close());
    const access = role === 'leaf' ? { token: await hub.createToken({ name: 'far', mode: 'write' }) } : { key };
    const peer = await far.open({ storage: 'memory', role, discovery: 'none', join: [proxy.url], ...access });
    later(() => peer.close());
    await hub.register('ready').set(true);
    await until(() => peer.register('ready').get() === true);

    const stores = Object.entries({ hub, peer });
    const isAt = (count: number) => () => stores.every(([, store]) => store.counter('n').get() === count);
    proxy.cut();
    for (const [name, store] of stores)
      for (let i = 0; i < 500; i++) void store.register(`${name}/${i}`).set(`Written offline, as number ${i}.`);
    proxy.mend();
    await until(() => stores.every(([, store]) => [...store.keys('')].length === 1_001));
    // Each addition waits for the one before it to be stored, but not to be sent.
    for (let i = 0; i < 200; i++) await Promise.all(stores.map(([, store]) => store.counter('n').add(1)));
    await until(isAt(400));
    expect(hub.register('peer/499').get()).toBe('Written offline, as number 499.');
    expect(peer.register('hub/499').get()).toBe('Written offline, as number 499.');
    const { counts } = (released === 'member' ? hub : peer).status();
    expect(counts['ignored: unknown type of message']).toBeUndefined();
  });
});
