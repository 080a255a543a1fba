/** Members store and replicate the notes about their compensating values of overridden values, so other releases read those fields. */
import { beforeAll, describe, expect, test } from 'vitest';
import { endOfPrefix, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import { generateKey, issueToken, open, type Store } from '../../../../src/index.ts';
import { engineOf } from '../../../../src/testing/app/ledger.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const dot = { actor: expect.any(String), n: expect.any(Number) };
const stretch = { from: { plus: 0, minus: 0 }, to: { plus: 5, minus: 0 } };

function notesOf(member: Store): unknown[] {
  const prefix = `${SYSTEM}e`;
  const records = engineOf(member).records(prefix, endOfPrefix(prefix));
  return Array.from(records, ([, row]) => registerValue(row.entries, 0)).filter((note) => note !== undefined);
}

test("the note about a counter's copy has the fields that other releases read", async () => {
  const key = generateKey();
  const validate = ({ newValue }: { newValue?: unknown }): boolean => newValue !== undefined;
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, key, validate, pace: QUICK });
  const token = issueToken(key, { user: 'ann', write: [''] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address!], token, pace: QUICK });
  await member.counter('n').add(5);
  await member.synced();
  await leaf.synced();
  await leaf.counter('n').reset();
  await leaf.synced();
  expect(notesOf(member)).toEqual([{ path: expect.any(String), original: dot, generation: 1, refused: dot, stretch }]);

  // A second copy also names the first. Later releases must read this field too.
  await leaf.counter('n').reset();
  await leaf.synced();
  const forerunners = [{ ...dot, stretch }];
  expect(notesOf(member)).toEqual([
    { path: expect.any(String), original: dot, generation: 2, refused: dot, stretch, forerunners },
  ]);
});

describe.skipIf(!hasRelease(PREVIOUS))('a reset that has seen only the first of two copies', () => {
  const opens = { current: open } as Record<'current' | 'released', typeof open>;
  beforeAll(async () => {
    opens.released = (await buildRelease(PREVIOUS).load<{ open: typeof open }>('hearsay')).open;
  }, 180_000);

  test.each([
    ['current', 'current'],
    ['released', 'current'],
  ] as const)('with the notes of a %s member, read by a %s one, leaves nothing', async (writer, reader) => {
    const [key, dir] = [generateKey(), temporaryDir()];
    const [toAnn, toBob] = [await startProxy(0), await startProxy(0)];
    later(() => Promise.all([toAnn.close(), toBob.close()]));
    const startMember = async (build: keyof typeof opens): Promise<Store> => {
      const member = await opens[build]({
        dir,
        key: key.text(),
        discovery: 'none',
        listen: { port: 0, host: '127.0.0.1' },
        // Otherwise bob would learn the direct address, and bypass the cut.
        addresses: [toBob.url],
        validate: ({ token, newValue }) => token?.user === 'bob' || newValue !== undefined,
      });
      later(() => member.close());
      for (const proxy of [toAnn, toBob]) proxy.targetPort = member.port as number;
      return member;
    };
    const openLeaf = (user: string, url: string): Promise<Store> =>
      openStore({ storage: 'memory', role: 'leaf', join: [url], token: issueToken(key, { user, write: [''] }) });
    const reset = async (leaf: Store): Promise<void> => {
      await leaf.counter('n').reset();
      await leaf.synced();
    };

    const first = await startMember(writer);
    const [ann, bob] = [await openLeaf('ann', toAnn.url), await openLeaf('bob', toBob.url)];
    await ann.counter('n').add(5);
    await ann.synced();
    await reset(ann);
    await first.register('after the copy').set(true);
    await until(() => bob.has('after the copy'));
    await bob.synced();
    expect(bob.counter('n').get()).toBe(5);
    toBob.cut();
    await bob.counter('n').reset();
    await reset(ann);
    expect(first.counter('n').get()).toBe(5);
    await first.close();

    const second = await startMember(reader);
    toBob.mend();
    let readingCount = 0;
    const amounts = async (): Promise<unknown[]> => {
      for (const leaf of [bob, ann]) await leaf.synced();
      // A leaf's `synced()` covers only what its member has advertised, so ann may still lack bob's reset.
      const marker = `after the uploads ${++readingCount}`;
      await second.register(marker).set(true);
      await until(() => ann.has(marker) && bob.has(marker));
      return [second, ann, bob].map((store) => store.counter('n').get());
    };
    expect(await amounts()).toEqual([0, 0, 0]);
    await reset(bob);
    expect(await amounts()).toEqual([0, 0, 0]);
  });
});
