/** The contract of agreed keys, locks and queues. */
import { expect } from 'vitest';
import { eventually } from '../support/eventually.ts';
import { type Feature, failureOf } from './feature.ts';

export const AGREEMENT: readonly Feature[] = [
  {
    name: '[Agreed keys](../guides/AGREEMENT.md#agreed-keys)',
    async check({ here, witness, p }) {
      const [mine, theirs] = [here.agreed<number>(p), witness.agreed<number>(p)];
      expect((await Promise.all([mine.create(0), theirs.create(0)])).filter(Boolean)).toHaveLength(1);
      await Promise.all([mine, theirs, mine].map((each) => each.update((count = 0) => count + 1)));
      const { value, version } = await mine.get();
      expect([value, await mine.compareAndSet(version - 1, 9)]).toEqual([3, null]);
      await theirs.set(4);
      for await (const seen of mine.watch()) if (seen.value === 4) break;
      expect((await mine.get({ isLocal: true })).value).toBe(4);
      expect([await mine.delete(), (await theirs.get()).version]).toEqual([true, 0]);
    },
  },
  {
    name: '[Locks and leases](../guides/AGREEMENT.md#locks-and-leases)',
    async check({ here, witness, p }) {
      const lease = await witness.lease(p).acquire({ owner: 'witness', ttlMs: 600_000 });
      expect(await here.lease(p).holder()).toMatchObject({ owner: 'witness' });
      expect(await failureOf(() => here.lock(p, () => {}, { ifAvailable: true }))).toBe('LockHeld');
      const waiting = here.lock(p, async ({ token }) => [token > lease.token, await witness.lease(p).tryAcquire()]);
      await lease.release();
      expect(await waiting).toEqual([true, null]);
      expect(await witness.lease(p).holder()).toBeNull();
    },
  },
  {
    name: '[Queues](../guides/QUEUES.md)',
    async check({ here, witness, p }) {
      const queue = here.queue<string>(p);
      await queue.add('fails', { id: 'first', attempts: 1 });
      const handle = async ({ value }: { value: string }): Promise<void> => {
        if (value === 'fails') throw new Error('No tea.');
        await here.counter(p).add(1);
      };
      const worker = queue.work(handle, { onError: () => {} });
      await witness.queue(p).add('counts');
      await eventually(async () => expect(await queue.counts()).toEqual({ delayed: 0, ready: 0, claimed: 0, dead: 1 }));
      await eventually(() => expect(witness.counter(p).get()).toBe(1));
      await worker.stop();
      expect(await queue.deadLetters()).toMatchObject([{ id: 'first', error: expect.stringContaining('No tea.') }]);
      expect(await queue.discard('first')).toBe(true);
    },
  },
];
