/** Enabling spaces while a member is slow, reconnects, or is down. */
import { afterEach, expect, test, vi } from 'vitest';
import { decodeSpacesMessage } from '../../../../src/core/protocol/spaces.ts';
import type { Store } from '../../../../src/index.ts';
import { Lanes } from '../../../../src/runtime/mesh/lanes.ts';
import { allSettled, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

async function threeMembers(): Promise<[Store, Store, Store]> {
  const stores: Store[] = [];
  for (const name of ['a', 'b', 'c']) stores.push(await openMember({ name, limits: { stallMs: 500 } }, stores));
  await Promise.all(stores.map((store) => store.ready()));
  await Promise.all(stores.map((store) => store.synced()));
  return stores as [Store, Store, Store];
}

/** Calls `instead` in place of sending the first proposal. Returns whether that has happened. */
function onFirstProposal(instead: (lanes: Lanes, link: Parameters<Lanes['send']>[0]) => void): () => boolean {
  // oxlint-disable-next-line typescript/unbound-method -- it is called with `call`
  const { send } = Lanes.prototype;
  let hasHappened = false;
  vi.spyOn(Lanes.prototype, 'send').mockImplementation(function (this: Lanes, link, bytes) {
    if (hasHappened || decodeSpacesMessage(bytes)?.type !== 'propose') return send.call(this, link, bytes);
    hasHappened = true;
    queueMicrotask(() => instead(this, link));
  });
  return () => hasHappened;
}

test.each<[string, Parameters<typeof onFirstProposal>[0]]>([
  ['does not answer in time', () => {}],
  ['loses its link before it answers', (lanes, link) => lanes.close(link, 'TooSlow', 'The test closes this link.')],
])('enable waits for a member that %s', async (_, fault) => {
  const stores = await threeMembers();
  const hasHappened = onFirstProposal(fault);
  await stores[0].spaces.enable({ copies: 3 });
  await allSettled(stores);
  expect([hasHappened(), ...stores.map(({ spaces }) => spaces.copies)]).toEqual([true, 3, 3, 3]);
});

test('enable names a member that is still down at its timeout, and changes nothing', async () => {
  const [a, b, c] = await threeMembers();
  const missing = [c.status().node];
  await c.close();
  await expect(a.spaces.enable({ timeoutMs: 300 })).rejects.toMatchObject({
    code: 'SpacesRefused',
    message: expect.stringContaining('did not answer'),
    facts: { missing },
  });
  expect([a.spaces.copies, b.spaces.copies]).toEqual([null, null]);
});

test('enable does not wait for a member that cannot have spaces', async () => {
  // oxlint-disable-next-line typescript/unbound-method -- it is called with `call`
  const { identified } = Lanes.prototype;
  vi.spyOn(Lanes.prototype, 'identified').mockImplementation(function (this: Lanes, link, greeting) {
    // As after a failure to start spaces.
    this.stop();
    identified.call(this, link, greeting);
  });
  const [a] = await threeMembers();
  await expect(a.spaces.enable({ timeoutMs: 600_000 })).rejects.toMatchObject({
    code: 'SpacesRefused',
    message: expect.stringContaining('failed to start spaces'),
  });
});
