/** The contract of what an app knows and decides about its connection. */
import { expect } from 'vitest';
import { filesOf } from '../../src/app/files/index.ts';
import { liveCatchUp } from '../../src/app/live/index.ts';
import type { Store } from '../../src/index.ts';
import { eventually } from '../support/eventually.ts';
import { type Feature, NEEDS_REPLICA } from './feature.ts';
import { upload } from './files.ts';
import { SPACE } from './places.ts';

export const CONNECTION: readonly Feature[] = [
  {
    name: '[Catching up](../apps/COLLECTIONS.md#loading)',
    gaps: [NEEDS_REPLICA],
    async check({ openWith, witness, holder, p }) {
      await witness.with({ w: 'all' }).register(p).set(1);
      const { here } = await openWith({ write: [''] });
      const catchUp = liveCatchUp(here);
      await eventually(() => expect(catchUp.get()).toEqual({ state: 'caught up', asOfMs: null }));
      expect([here.register(p).get(), holder.register(p).get()]).toEqual([1, 1]);
    },
  },
  {
    name: '[Pausing sync](../apps/BROWSER.md#pause-sync)',
    gaps: [
      {
        where: ({ kind }) => kind === 'member',
        reason: 'Other members and devices depend on a member. Stop it instead.',
        instead: 'NotPermitted',
      },
      { ...NEEDS_REPLICA, instead: async ({ here }) => expect(here).not.toHaveProperty('pauseSync') },
    ],
    async check({ openWith, witness, p }) {
      const { here, store } = await openWith({ write: [''] });
      await upload(witness, `${p}file`, 'menu');
      await eventually(() => expect(here.has(`${p}file`)).toBe(true));
      await (store as Store).pauseSync();
      await eventually(() =>
        expect(here.status()).toMatchObject({ links: [], peers: { isPaused: true }, catchUp: { state: 'offline' } }),
      );
      await here.register(p).set(1);
      await expect(filesOf(here).get(`${p}file`, { timeoutMs: 50 })).rejects.toMatchObject({ code: 'FileUnavailable' });
      expect(witness.register(p).get()).toBeUndefined();
      await (store as Store).resumeSync();
      await eventually(() => expect(witness.register(p).get()).toBe(1));
      expect(here.status().peers.isPaused).toBeUndefined();
    },
  },
  {
    name: '[Keeping closed spaces up to date](../apps/SPACES.md#keep-spaces-up-to-date)',
    gaps: [
      {
        where: ({ kind, name }) => kind === 'member' || name === 'leaf of a space',
        reason: 'Only a leaf that opens spaces with `store.space` has closed ones.',
        instead: 'InvalidOption',
      },
      { ...NEEDS_REPLICA, instead: async ({ here }) => expect(here).not.toHaveProperty('device') },
    ],
    async check({ openWith, holderStore, p }) {
      const name = `${SPACE} ${p}`;
      const store = (await openWith({ write: [''], alsoRead: name })).store as Store;
      await using there = await holderStore.space(name);
      await there.with({ w: 'all' }).register('k').set(1);
      await store.device.keepUpToDate([name]);
      await eventually(async () => expect(await store.device.list()).toContainEqual(expect.objectContaining({ name })));
      await eventually(async () => {
        await store.pauseSync();
        try {
          await using space = await store.space(name);
          expect(space.register('k').get()).toBe(1);
        } finally {
          await store.resumeSync();
        }
      });
    },
  },
];
