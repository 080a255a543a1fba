/** Members store and replicate the notes about their reissues of overridden values, so other releases read those fields. */
import { expect, test } from 'vitest';
import { endOfPrefix, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { engineOf } from '../../../../src/testing/app/ledger.ts';
import { afterEachTidy, openStore, QUICK } from '../../../support/stores.ts';

afterEachTidy();

test("the note about a counter's copy has the fields that release 0.1.0c reads", async () => {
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
  const prefix = `${SYSTEM}e`;
  const notes = Array.from(engineOf(member).records(prefix, endOfPrefix(prefix)), ([, row]) =>
    registerValue(row.entries, 0),
  );
  const dot = { actor: expect.any(String), n: expect.any(Number) };
  const stretch = { from: { plus: 0, minus: 0 }, to: { plus: 5, minus: 0 } };
  expect(notes).toEqual([{ path: expect.any(String), original: dot, generation: 1, refused: dot, stretch }]);
});
