/** The notes about undos that release 0.2.0 has stored. */
import { expect, test } from 'vitest';
import { encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { endOfPrefix, keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { keyOfNumber } from '../../../../crdts/records/records.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { generateKey, issueToken, type Write } from '../../../../src/index.ts';
import { openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, openStore, QUICK, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const NOTES = 'h\0\0n';

const rangesOf = ({ dots }: Write) => dots.map(({ actor, n }) => [actor, n, n]);

test('an undo with a stored note is refused with the addition that it takes back', async () => {
  const key = generateKey();
  const { member, proxy } = await openProxied({ key, validate: ({ newValue }) => newValue !== 12, pace: QUICK });
  const token = issueToken(key, { user: 'ann', write: [''] });
  const options = { dir: temporaryDir(), role: 'leaf' as const, join: [proxy.url], token };
  const first = await openStore(options);
  await first.counter('n').add(7);
  await first.synced();
  proxy.cut();
  const [addition, undo] = [first.counter('n').add(5), first.counter('n').add(-5)];
  const additions = [[typed(keyPrefix('n'), 'counter'), -5] as const];
  const note = { runs: rangesOf(undo), reverted: [rangesOf(addition)], additions, resets: [] };
  const { context } = hostOf(first);
  for (const [n, text] of ['{"runs":', '{"runs":7}', JSON.stringify(note)].entries())
    context?.observed?.engine.store.put(NOTES + keyOfNumber(n + 1), encodeUtf8(text));
  await first.register('last').set(1);
  await first.close();

  const leaf = await openStore(options);
  proxy.mend();
  await leaf.synced();
  expect([leaf.counter('n').get(), member.counter('n').get()]).toEqual([7, 7]);
  expect([...(hostOf(leaf).context?.observed?.engine.store.range(NOTES, endOfPrefix(NOTES)) ?? [])]).toEqual([]);
});
