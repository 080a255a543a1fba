/** When each warning appears, and how often it is logged. */
import { expect, test } from 'vitest';
import { diagnose } from '../../../../src/api/diagnosis/diagnosis.ts';
import { findWarnings, type WarningFacts } from '../../../../src/api/diagnosis/warnings.ts';
import { logWarnings } from '../../../../src/api/store/warning-log.ts';
import type { Status } from '../../../../src/api/types/responses.ts';
import type { Warning } from '../../../../src/api/types/warnings.ts';
import { FakeTimers } from '../../../support/fake-timers.ts';

const [DAY, GB] = [86_400_000, 1e9];
const bob = { addresses: [], node: 'b', name: 'bob', isCurrent: true, peer: null };
const STATUS = {
  node: 'a',
  name: 'ann',
  state: 'open',
  failure: null,
  listening: null,
  actors: 1,
  counts: {},
  members: [bob],
  links: [],
  peers: { targets: [], discovery: null },
} as unknown as Status;

type Facts = Partial<WarningFacts>;
const find = (facts: Facts): Warning[] => findWarnings({ nowMs: 0, status: STATUS, disk: null, ...facts });
const status = (change: object): Facts => ({ status: { ...STATUS, ...change } });
const tls = (from: number, to: number, issuer = 999, renewalFailure: string | null = null): Facts => ({
  port: {
    connectionsMax: 10,
    tls: { startsMs: from * DAY, expiresMs: to * DAY, issuersExpireMs: issuer * DAY, renewalFailure },
  },
});
const reported = (days: number, coversUrl = true): Facts => {
  const certificate = { expiresMs: days * DAY, coversUrl, coversAddress: true };
  return status({ appServers: [{ node: 'b', url: 'https://shop.local/', mdns: null, certificate }] });
};
const disk = (free: number, total: number): Facts => ({ disk: { freeBytes: free * GB, totalBytes: total * GB } });
const inodes = (freeInodes: number): Facts => ({ disk: { freeBytes: 50 * GB, totalBytes: 99 * GB, freeInodes } });
const away = (silenceS: number, voters: object[] = []): Facts =>
  status({ members: [{ ...bob, peer: { state: 'down', silenceS } }], agreement: { voters, bytes: 0 } });
const VOTERS = [{ node: 'b', state: 'absent' }];
const listed = (from: number, to: number): Facts => ({ tokens: [{ createdMs: from * DAY, expiresMs: to * DAY }] });
const leaves = (attached: number): Facts => ({ ...tls(0, 99), ...status({ spaceLeaves: { attached, relayed: 0 } }) });
const size = (bytes: number): Facts => ({ size: { bytes, bytesMax: 400 } });
const backups = (isOverdue: boolean): Facts => status({ backups: { isOverdue, ageMs: null } });
const provider = (error: string | null): Facts => status({ oidc: { provider: 'p', keyCount: 1, fetchedMs: 0, error } });

test.each<[string, Facts, Facts]>([
  ['certificate warning: The certificate of ann expires in 13 days', tls(-70, 20), tls(-77, 13)],
  ['certificate warning: The certificate of ann expires in 29 days', tls(-800, 31), tls(-800, 29)],
  ['certificate bad: The certificate of ann has expired', tls(0, 90), tls(-90, 0)],
  ['certificate bad: The certificate of ann is not valid yet', tls(0, 90), tls(1, 90)],
  ['certificate warning: An issuer of the certificate of ann expires in 3 days', tls(0, 90, 20), tls(0, 90, 3)],
  ['certificate warning: The certificate of bob expires in 3 days', reported(20), reported(3)],
  ['certificate bad: The certificate of bob has expired', reported(20), reported(0)],
  ['app bad: The certificate of bob is not valid for shop.local', reported(20), reported(20, false)],
  ['renewal warning: The certificate cannot be reloaded. No key', tls(0, 90), tls(0, 90, 99, 'No key.')],
  ['disk warning: The disk has 3.0 GB', disk(3, 16), disk(3, 32)],
  [
    'disk warning: The disk has 50 GB',
    disk(50, 999),
    { ...disk(50, 999), size: { bytes: 900 * GB, bytesMax: Infinity } },
  ],
  ['disk bad: The disk has 500 MB', disk(1, 4), disk(0.5, 4)],
  ['disk warning: The disk has free space, but only 3 free inodes', inodes(5_000), inodes(3)],
  ['size warning: The store takes 300 B', size(200), size(300)],
  ['backups bad: A backup is overdue', backups(false), backups(true)],
  ['member warning: bob has been away for 2 hours', away(600), away(7_200)],
  [
    'trash warning: The trash does not empty. A purge has waited 2 days',
    { purgesWaitingSinceMs: [-60_000] },
    { purgesWaitingSinceMs: [-60_000, -2 * DAY] },
  ],
  ['voter warning: The voter bob has long been away', away(600, VOTERS), away(7_200, VOTERS)],
  ["token warning: This node's token expires in 2 days", { tokenExpiresMs: 15 * DAY }, { tokenExpiresMs: 2 * DAY }],
  ['token warning: A token expires in 2 days', listed(-1, 2), listed(-300, 2)],
  ['connections warning: Leaves use 8 of 10', leaves(6), leaves(8)],
  ['actors warning: The clock has 300,000', status({ actors: 200_000 }), status({ actors: 300_000 })],
  ['provider warning: The node uses its saved 1 key', provider(null), provider('No answer.')],
])('%s', (expected, fine, threatened) => {
  expect(find(fine)).toEqual([]);
  const warnings = find(threatened);
  expect(warnings.map(({ kind, state, text }) => `${kind} ${state}: ${text}`).join('\n')).toContain(expected);
  const findings = diagnose({ status: { ...STATUS, warnings }, disk: null, openFilesMax: null });
  expect(findings.filter(({ todo }) => todo !== null).map(({ text }) => text)).toEqual(
    warnings.map(({ text }) => text),
  );
});

const duplicates = (count: number): Facts => ({
  duplicates: Array.from({ length: count }, (_, at) => ({
    reason: 'stock-addition',
    key: `k${at}`,
    amount: 1,
    atMs: 0,
  })),
});

test('of more than 10 warnings of a kind, the last says how many are not shown', () => {
  expect(find(duplicates(10)).at(-1)?.text).toContain('"k9"');
  const warnings = find(duplicates(25));
  expect(warnings).toHaveLength(10);
  expect(warnings.at(-1)).toMatchObject({
    kind: 'duplicate',
    text: '16 more warnings of the kind "duplicate" are not shown.',
    todo: expect.stringContaining('logs'),
  });
});

test('the first warning about duplicates says if their reports were too many to read', () => {
  const [first] = find({ ...duplicates(25), mayLackDuplicates: true });
  expect(first).toMatchObject({ kind: 'duplicate', text: expect.stringContaining('amounts may be too low') });
});

test('an expired certificate is shown although ten others expire soon', () => {
  const appServers = [...Array<number>(10).fill(3), 0].map((days, at) => ({
    node: `n${at}`,
    url: 'https://shop.local/',
    mdns: null,
    certificate: { expiresMs: days * DAY, coversUrl: true, coversAddress: true },
  }));
  expect(find(status({ appServers }))[0]?.text).toBe('The certificate of n10 has expired.');
});

test('a warning is logged when it appears, daily, when it gets worse and when it ends', () => {
  const timers = new FakeTimers();
  const lines: string[] = [];
  const log = (fields: object, message: string): void => void lines.push(`${message}: ${(fields as Warning).text}`);
  let facts = disk(3, 32);
  const stop = logWarnings(() => find(facts), { debug: log, info: log, warn: log, error: log }, timers);
  for (const [free, ms] of [
    [2, DAY],
    [0.5, 120_000],
    [9, 120_000],
  ] as const) {
    facts = disk(free, 32);
    timers.advance(ms);
  }
  stop();
  facts = disk(0, 32);
  timers.advance(DAY);
  expect(lines).toEqual([
    'needs attention: The disk has 3.0 GB free of 32 GB.',
    'needs attention: The disk has 2.0 GB free of 32 GB.',
    'needs attention: The disk has 500 MB free of 32 GB.',
    'a warning has ended: The disk has 500 MB free of 32 GB.',
  ]);
});

test('a node that has closed its links for a full disk does not call the other members down', () => {
  const members = [{ ...bob, addresses: [], peer: { state: 'down', reason: null } }];
  const adviceOf = (failure: object | null): string =>
    JSON.stringify(
      diagnose({ status: { ...STATUS, members, failure } as unknown as Status, disk: null, openFilesMax: null }),
    );
  expect(adviceOf(null)).toContain('bob does not answer');
  expect(adviceOf({ code: 'StorageFull', message: 'The disk is full.', isRetrying: true })).not.toContain('bob');
});
