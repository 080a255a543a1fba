/** Keeping the contents of many deleted files for an undo. undo.test.ts covers single files. */
import { afterEach, expect, test, vi } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { FileContents } from '../../../../src/runtime/files/contents.ts';
import { keptPath } from '../../../../src/runtime/files/records.ts';
import { Members } from '../../../../src/app/files/members.ts';
import { idOf } from '../../../../src/app/files/upload.ts';
import { type FileRequest, requestIn } from '../../../../src/core/protocol/files.ts';
import type { FilesFeature } from '../../../../src/api/store/features/feature.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, fileRecordsIn, openLeaf, openMember } from '../../../support/features/files.ts';
import { afterEachTidy, later, QUICK } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const key = generateKey();
const pace = { ...QUICK, expiryGraceMs: 60_000 };
// oxlint-disable-next-line typescript/unbound-method -- it is called with its instance
const { ask } = FileContents.prototype;

function keptCountIn(member: Store): number {
  const paths = new Set(fileRecordsIn(member));
  return [...paths].filter((path) => paths.has(keptPath(path)) && keptPath(path) !== path).length;
}

/** Deletes files in one step, and waits until all are kept. Returns the number of requests that took. */
async function deleteMany(count: number, device: string, received = (request: FileRequest) => request) {
  const member = await openMember({ key, pace });
  const keys = Array.from({ length: count }, (_, index) => `a/${'é'.repeat(100)}/${index}`);
  await Promise.all(keys.map((each) => filesOf(member).put(each, contentsOf(1))));
  const token = issueToken(key, { user: 'ann', write: ['a/'] });
  const store = device === 'member' ? member : await openLeaf(member.address, { token });
  const [files, history] = [filesOf(store), undoHistory(store)];
  const asked = vi.spyOn(FileContents.prototype, 'ask').mockImplementation(function (
    this: FileContents,
    request,
    ...rest
  ) {
    return ask.call(this, request.type === 'addLoser' ? request : received(request), ...rest);
  });
  await store.batch(() => keys.map((each) => store.delete(each)));
  await eventually(() => expect(keptCountIn(member)).toBe(count));
  const requestCount = asked.mock.calls.length;
  await history.undo();
  expect(await files.list()).toHaveLength(count);
  return requestCount;
}

test.each(['member', 'leaf'])('a large delete on a %s is kept with few requests', async (device) => {
  expect(await deleteMany(300, device)).toBeLessThan(6);
});

test('a member that ignores `others` is asked about each file', async () => {
  const withoutOthers = (request: FileRequest) => ({ ...request, others: undefined }) as unknown as FileRequest;
  expect(await deleteMany(10, 'leaf', withoutOthers)).toBeGreaterThanOrEqual(10);
});

test('each file of a request is validated, checked against the token, and answered', async () => {
  const member = await openMember({ key, pace });
  const put = async (name: string) => idOf(name, await filesOf(member).put(name, contentsOf(1)));
  const [first, second, foreign] = [await put('a/1'), await put('a/2'), await put('b/1')];
  for (const others of [{}, [null], [{ ...second, file: 'x' }]])
    expect(requestIn({ ...first, type: 'keep', others })).toBeUndefined();

  const leaf = await openLeaf(member.address, { token: issueToken(key, { user: 'ann', write: ['a/'] }) });
  const members = new Members(leaf, hostOf(leaf).context?.features.files as FilesFeature);
  later(() => members.close());
  const wait = { timeoutMs: 30_000, signal: new AbortController().signal };
  const keep = (...others: (typeof first)[]) =>
    members.attempt('', wait, (send) => send({ ...first, type: 'keep', others }));
  await expect(keep(foreign)).rejects.toMatchObject({ code: 'NotPermitted' });
  expect(keptCountIn(member)).toBe(0);
  expect((await keep({ ...second, key: 'a/3' }, second)).kept).toEqual([true, false, true]);
  expect(keptCountIn(member)).toBe(2);
});
