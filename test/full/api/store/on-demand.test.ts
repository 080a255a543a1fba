/** A store that is opened without peers starts agreement and loads its sockets on first use. That must not show. */
import { expect, test } from 'vitest';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const LISTENING = { storage: 'memory', listen: { port: 0 } } as const;

test('agreement has the same status before it starts as after', async () => {
  const [alone, listening] = [await openStore(), await openStore(LISTENING)];
  expect(alone.agreement.status()).toEqual(listening.agreement.status());
  await expect(alone.agreed('k').get()).rejects.toMatchObject({ code: 'AgreementOff' });
  expect(alone.agreement.status()).toMatchObject({ state: 'off' });
});

test('a member without peers turns agreement on, and has it from the moment that it opens again', async () => {
  const dir = temporaryDir();
  const store = await openStore({ dir });
  await store.agreement.init();
  await store.agreed('k').set(1);
  await store.close();
  const again = await openStore({ dir });
  expect(again.agreement.status()).toMatchObject({ keyCount: 1, voters: [{ node: again.status().node }] });
});

test('a member that joins after it has opened takes part in agreement', async () => {
  const [late, first] = [await openStore(), await openStore(LISTENING)];
  await first.register('x').set(1);
  late.join(first.address as string);
  await eventually(() => expect(first.status().members.map(({ status }) => status)).toEqual(['up', 'up']));
  await first.agreement.init();
  await first.agreed('k').set(1);
  await eventually(() => expect(late.agreement.status().state).toBe('available'));
  expect(await late.agreed('k').get()).toMatchObject({ value: 1 });
});

test('a store that closes while agreement is loading does not start it', async () => {
  const store = await openStore({ dir: temporaryDir() });
  const refused = expect(store.agreement.init()).rejects.toMatchObject({ code: 'StorageClosed' });
  await store.close();
  await refused;
  await expect(store.agreement.init()).rejects.toMatchObject({ code: 'StorageClosed' });
});
