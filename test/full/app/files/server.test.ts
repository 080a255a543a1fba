/** The checks that a member makes on file connections, with requests that `hearsay/files` itself would not send. */
import { expect, test } from 'vitest';
import { FileConnection } from '../../../../src/app/files/connection.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type Store, type TokenOptions } from '../../../../src/index.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { encodeFileMessage } from '../../../../src/core/protocol/file-messages.ts';
import { FILES_QUERY, type FileRequest, OFFERED_REQUESTS_MAX } from '../../../../src/core/protocol/files.ts';
import { sealedDial } from '../../../../src/platform/transport/seal.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, fileRecordsIn, openMember } from '../../../support/features/files.ts';
import { afterEachTidy, codeOf, later, QUICK } from '../../../support/stores.ts';

afterEachTidy();

const chunk = contentsOf(100);
const hashes = Buffer.from(digestOf(chunk), 'hex');
const id = { key: 'ann/a', file: 'a'.repeat(32), hash: digestOf(hashes) };
const description = { file: id.file, hash: id.hash, name: 'a', type: '', size: 100, storedMs: 1 };
const commit = { ...id, type: 'commit', description } as const;

/** Returns a function that sends a request, and resolves with the error's code or 'ok'. */
async function connect(member: Store, options?: Omit<TokenOptions, 'name'>) {
  const token = options && parseToken(await member.createToken({ name: 'test', ...options }));
  const self = () => ({ node: new Uint8Array(16).fill(1), cluster: new Uint8Array(0) });
  const connection = new FileConnection({
    node: member.status().node,
    url: syncUrl(member.address as string),
    dial: Promise.resolve(
      token ? sealedDial(dialWebSocket, { credentials: { kind: 'leaf', token }, self }) : dialWebSocket,
    ),
    isLinked: () => true,
    closed: () => {},
  });
  later(() => connection.close('The test is over.'));
  return (request: object, bytes?: Uint8Array) =>
    connection.ask(request as FileRequest, bytes).then(() => 'ok', codeOf);
}

test('each request is checked against the mode, prefixes and revocation of the token', async () => {
  const member = await openMember({ key: generateKey(), pace: QUICK });
  const writer = await connect(member, { mode: 'write', prefixes: ['ann/'] });
  const writes = [[{ ...id, type: 'begin' }, hashes], [{ ...id, type: 'write', index: 0 }, chunk], [commit]] as const;
  for (const [request, bytes] of writes) expect(await writer(request, bytes)).toBe('ok');
  const reads = [
    { ...id, type: 'hashes' },
    { ...id, type: 'read', index: 0 },
    { ...id, type: 'current' },
  ];
  const changes = [
    ...writes.map(([request]) => request),
    { ...id, type: 'cancel', deletes: [id.file] },
    { ...id, type: 'keep' },
    { ...commit, type: 'restore' },
  ];
  const reader = await connect(member, { mode: 'read', prefixes: ['ann/'] });
  const other = await connect(member, { mode: 'write', prefixes: ['bob/'] });
  for (const request of reads) expect([await reader(request), await other(request)]).toEqual(['ok', 'NotPermitted']);
  for (const request of changes)
    expect([await reader(request), await other(request)]).toEqual(['NotPermitted', 'NotPermitted']);
  expect(await (await connect(member))({ ...id, type: 'hashes' })).toBe('FileUnavailable');

  for (const token of member.tokens()) await member.revokeToken(token.id);
  expect(await writer({ ...id, type: 'hashes' })).toBe('TokenRevoked');
  expect(member.register(id.key).get()).toEqual(description);
});

test('only a complete upload with matching hashes and size is committed', async () => {
  const member = await openMember({ pace: QUICK });
  const ask = await connect(member);
  const write = { ...id, type: 'write', index: 0 };
  expect([
    await ask(write, chunk),
    await ask({ ...id, type: 'begin' }, contentsOf(32)),
    await ask({ ...id, type: 'begin', key: 'k'.repeat(2_000) }, hashes),
    await ask({ ...id, type: 'rename' }),
    await ask({ ...write, index: -1 }, chunk),
  ]).toEqual(['FileUnavailable', 'InvalidRequest', 'PathTooLong', 'InvalidRequest', 'InvalidRequest']);
  expect(fileRecordsIn(member)).toEqual([]);
  expect([
    await ask({ ...id, type: 'begin' }, hashes),
    await ask(commit),
    await ask(write, contentsOf(100, 2)),
    await ask({ ...write, index: 1 }, chunk),
    await ask(write, chunk),
    await ask({ ...commit, description: { ...description, size: 99 } }),
    await ask({ ...commit, description: { ...description, name: 5 } }),
  ]).toEqual(['ok', 'FileUnavailable', 'FileCorrupt', 'FileCorrupt', 'ok', 'InvalidRequest', 'InvalidRequest']);
  expect([...member.keys()]).toEqual([]);
  expect(await ask(commit)).toBe('ok');
  expect([...member.keys()]).toEqual([id.key]);
});

test('an upload cannot exceed the size that it announced', async () => {
  const ask = await connect(await openMember({ pace: QUICK }));
  const begin = (size: number) => ask({ ...id, type: 'begin', description: { ...description, size } }, hashes);
  expect([
    await begin(0),
    await begin(-1),
    await begin(99),
    await ask({ ...id, type: 'write', index: 0 }, chunk),
  ]).toEqual(['InvalidRequest', 'InvalidRequest', 'ok', 'InvalidRequest']);
});

test('a repeated commit does not bring back a deleted file, and a cancel deletes only the named files', async () => {
  const member = await openMember({ pace: QUICK });
  const ask = await connect(member);
  await ask({ ...id, type: 'begin' }, hashes);
  await ask({ ...id, type: 'write', index: 0 }, chunk);
  await ask(commit);
  await ask({ ...id, type: 'cancel', deletes: ['b'.repeat(32)] });
  expect(member.register(id.key).get()).toEqual(description);
  await ask({ ...id, type: 'cancel', deletes: [id.file] });
  expect([await ask(commit), member.register(id.key).get()]).toEqual(['ok', undefined]);
});

test.each([
  ['Malformed', [Uint8Array.of(0x46, 0, 9, 1)]],
  ['Malformed', [encodeFileMessage({ id: [] })]],
  [
    'TooManyRequests',
    Array.from({ length: 4 * OFFERED_REQUESTS_MAX }, (_, i) => encodeFileMessage({ ...id, id: i, type: 'hashes' })),
  ],
])('a connection that breaks the protocol is closed with %s', async (expected, messages) => {
  const member = await openMember();
  let code: string | undefined;
  dialWebSocket(
    `${syncUrl(member.address as string)}?${FILES_QUERY}`,
    (connection) => {
      connection.onClose = (given) => (code = given);
      for (const message of messages) connection.send(message);
    },
    (error) => (code = error.code),
  );
  await eventually(() => expect(code).toBe(expected));
  expect(member.status().state).toBe('open');
});

test.each([
  ['an earlier release', {}],
  ['a restore', { replaces: [], isLoser: true }],
])('the late upload of %s stays as a conflict, and its retry revives nothing', async (_, succession) => {
  const member = await openMember({ pace: QUICK });
  const ask = await connect(member);
  const { file } = await filesOf(member).put(id.key, chunk);
  await ask({ ...id, type: 'begin', description }, hashes);
  await ask({ ...id, type: 'write', index: 0 }, chunk);
  await ask({ ...commit, ...succession });
  expect(member.register(id.key).conflicts()).toMatchObject([{ file }, description]);
  await member.delete(id.key);
  expect([await ask({ ...commit, ...succession }), member.register(id.key).get()]).toEqual(['ok', undefined]);
});

test('of any three concurrent puts and choices, in any order, every put stays, and otherwise the latest choice', async () => {
  const member = await openMember({ pace: QUICK });
  const ask = await connect(member);
  const kinds = ['put', 'a', 'b'];
  const stories = kinds.flatMap((x) => kinds.flatMap((y) => kinds.map((z) => [x, y, z])));
  for (const story of stories)
    for (const order of ['012', '021', '102', '120', '201', '210']) {
      const key = `${story.join()} ${order}`;
      const send = async (type: string, name: string, storedMs: number, seen: string): Promise<void> => {
        const [file, ...replaces] = [name, ...seen.split('')].map((digit) => digit.repeat(32));
        const request = { ...id, key, file, replaces, description: { ...description, file, name, storedMs } };
        if (type === 'commit') {
          await ask({ ...request, type: 'begin' }, hashes);
          await ask({ ...request, type: 'write', index: 0 }, chunk);
        }
        expect(await ask({ ...request, type, isLoser: type === 'restore' })).toBe('ok');
      };
      await send('commit', 'a', 1, '');
      await send('commit', 'b', 2, '');
      // The position in the story is the time.
      for (const at of Array.from(order, Number))
        await (story[at] === 'put' ? send('commit', `${at}`, 3 + at, 'ab') : send('restore', story[at]!, 3 + at, 'ab'));
      const names = member
        .register(key)
        .conflicts()
        .map((value) => (value as typeof description).name);
      const puts = story.flatMap((kind, at) => (kind === 'put' ? `${at}` : []));
      expect(names[0], key).toBe(puts.at(-1) ?? story[2]);
      const chosen = names.filter((name) => !puts.includes(name));
      expect(names, key).toEqual(expect.arrayContaining(puts));
      // A put replaces a choice that arrives before it. One that arrives after it may stay as a conflict.
      expect(['', ...story], key).toContain(chosen.join());
    }
});
