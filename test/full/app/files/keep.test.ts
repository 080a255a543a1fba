/** The record that keeps contents for an undo, when it is written while their owner frees them. */
import { afterEach, expect, test, vi } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { FileContents } from '../../../../src/runtime/files/contents.ts';
import { Node } from '../../../../src/runtime/node/node.ts';
import { type ContentsId, KEEP_MS } from '../../../../src/core/protocol/files.ts';
import { eventually } from '../../../support/eventually.ts';
import { fileRecordsIn, NO_GRACE, openMember } from '../../../support/features/files.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

test('a keep record that outlives its copy expires', async () => {
  const member = await openMember({ pace: { ...NO_GRACE, expiryGraceMs: 100 } });
  const ask = vi.spyOn(FileContents.prototype, 'ask');
  await filesOf(member).put('f', new Uint8Array(1));
  const [contents, id] = [ask.mock.contexts[0] as FileContents, ask.mock.calls[0]?.[0] as ContentsId];

  // The write is held back, as if it came from another member.
  const write = vi.spyOn(Node.prototype, 'write').mockReturnValueOnce(undefined as never);
  await contents.ask({ ...id, type: 'keep' });
  const [node, edits] = [write.mock.contexts[0] as Node, write.mock.calls[0]?.[0] ?? []];
  await filesOf(member).delete('f');
  await eventually(() => expect(fileRecordsIn(member)).toEqual([]));
  await node.write(edits);
  expect(fileRecordsIn(member)).toHaveLength(1);

  const realNow = Date.now.bind(Date);
  vi.spyOn(Date, 'now').mockImplementation(() => realNow() + KEEP_MS + 60_000);
  await eventually(() => expect(fileRecordsIn(member)).toEqual([]));
});
