/** The correction of an undo on a leaf that is overloaded. */
import { afterEach, expect, test, vi } from 'vitest';
import { HearsayError } from '../../../../crdts/error.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { Node } from '../../../../src/runtime/node/node.ts';
import { UndoLog } from '../../../../src/api/store/space/undo-log.ts';
import { openProxied } from '../../../support/files.ts';
import { afterEachTidy, openStore, QUICK, until } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

test('an overloaded leaf retries the correction without a call of synced()', async () => {
  // The undo is not marked, so the member accepts it and the leaf must correct it.
  vi.spyOn(UndoLog.prototype, 'startsAt').mockReturnValue(false);
  const key = generateKey();
  const { member, proxy } = await openProxied({ key, validate: ({ newValue }) => newValue !== 12, pace: QUICK });
  const token = issueToken(key, { user: 'ann', write: [''] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [proxy.url], token });
  await leaf.counter('n').add(7);
  await leaf.synced();
  const history = undoHistory(leaf);
  proxy.cut();
  await leaf.counter('n').add(5);
  await history.undo();
  await leaf.flush();

  const write = vi.spyOn(Node.prototype, 'write');
  for (const _ of [1, 2, 3])
    write.mockImplementationOnce(() => {
      throw new HearsayError('Overloaded', 'Too many writes are not durable yet.');
    });
  proxy.mend();
  await until(() => write.mock.calls.length > 3);
  await leaf.synced();
  expect([leaf.counter('n').get(), member.counter('n').get()]).toEqual([7, 7]);
});
