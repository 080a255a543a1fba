/** The format of user tokens (version 2), and the options for issuing them. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  createToken,
  type IssueOptions,
  issueToken,
  issueUserToken,
  verifyToken,
} from '../../../../src/platform/auth/issuer.ts';
import { ClusterKey, generateKey } from '../../../../src/platform/auth/key.ts';
import { decodeClaims, parseToken } from '../../../../src/platform/auth/token.ts';
import { grantIn } from '../../../../src/core/cluster/space-grants.ts';
import { codeThrown } from '../../../support/stores.ts';

const key = new ClusterKey(new Uint8Array(32).fill(7));
const valid = { isRevoked: () => false, nowMs: 0 };
const ANN = { user: 'ann', write: ['user:ann/'], read: ['team:7/'] };

const FIXTURE =
  'ht1_AgEjRWeJq83vASNFZwGQwKfaBgIHdGVhbTo3Lwl1c2VyOmFubi8AAQNhbm6AoPHCsTTBhD0ACWnSOT6b-QBRDDhs2SEnSnT_tAMenZJYLv2R646fjaM';
const FIXTURE_CLAIMS = {
  id: '0123456789abcdef01234567',
  mode: 'write',
  expiresMs: 1_800_003_600_000,
  prefixes: ['team:7/', 'user:ann/'],
  writable: ['user:ann/'],
  user: 'ann',
  issuedMs: 1_800_000_000_000,
  quotaBytes: 1_000_000,
} as const;

test('a stored version 2 token keeps its meaning and its bytes', () => {
  expect(verifyToken(FIXTURE, key, valid)).toEqual(FIXTURE_CLAIMS);
  expect(createToken(key, FIXTURE_CLAIMS, FIXTURE_CLAIMS.id).text()).toBe(FIXTURE);
});

test('a token has the rights, user, issue time and quota that it was issued with', () => {
  const prefixes = fc.array(fc.string({ unit: 'grapheme', maxLength: 5 }), { maxLength: 8 });
  const options = fc.record({
    user: fc.constantFrom('ann', 'zoë@example.org', '../x y'),
    read: prefixes,
    write: prefixes,
    quotaBytes: fc.option(fc.constantFrom(0, 1, 2 ** 52), { nil: undefined }),
  });
  const sorted = (texts: string[]): string[] => [...new Set(texts)].toSorted();
  fc.assert(
    fc.property(options, ({ user, read, write, quotaBytes }) => {
      fc.pre(read.length + write.length > 0);
      const text = issueUserToken(key, { user, read, write, quotaBytes }, 5_001).text();
      expect(verifyToken(text, key, valid)).toEqual({
        id: expect.stringMatching(/^[0-9a-f]{24}$/),
        mode: write.length > 0 ? 'write' : 'read',
        expiresMs: 3_606_000,
        prefixes: sorted([...read, ...write]),
        writable: sorted(write),
        user,
        issuedMs: 5_001,
        quotaBytes,
      });
    }),
    { seed: 1 },
  );
});

test('the cluster key is enough to issue a token, also as text', () => {
  expect(verifyToken(issueToken(key.text(), ANN), key, valid).user).toBe('ann');
  expect(codeThrown(() => verifyToken(issueToken(generateKey(), ANN), key, valid))).toBe('InvalidToken');
  expect(codeThrown(() => issueToken(undefined as unknown as string, ANN))).toBe('InvalidKey');
});

test('a token is dated after the cutoff of its user, and keeps its lifetime', () => {
  expect(issueUserToken(key, ANN, 1_000, 9_000).claims).toMatchObject({ issuedMs: 9_001, expiresMs: 3_601_000 });
  expect(issueUserToken(key, ANN, 10_000, 9_000).claims.issuedMs).toBe(10_000);
});

test('changing any bit makes a token invalid', () => {
  const bytes = Buffer.from(FIXTURE.slice(4), 'base64url');
  for (let bit = 0; bit < bytes.length * 8; bit++) {
    const changed = Buffer.from(bytes);
    changed[bit >> 3]! ^= 1 << (bit & 7);
    expect(codeThrown(() => verifyToken(`ht1_${changed.toString('base64url')}`, key, valid))).toBe('InvalidToken');
  }
});

const SPACES = [
  { name: 'team:7', mode: 'read' },
  { prefix: 'ann/', mode: 'write' },
  { name: 'ann/old', mode: 'read' },
] as const;

test('the rights to spaces follow the other claims, and unknown flags are refused', () => {
  const start = parseToken(FIXTURE).claimBytes.slice(0, -1);
  const claims = decodeClaims(Uint8Array.of(...start, 2, 1, 1, 97, 2, 1, 98, 5));
  const spaces = [
    { name: 'a', mode: 'write' },
    { prefix: 'b', mode: 'read' },
  ];
  expect(claims).toEqual({ ...FIXTURE_CLAIMS, spaces, spacesMax: 5 });
  expect(codeThrown(() => decodeClaims(Uint8Array.of(...start, 1, 4, 1, 97, 5)))).toBe('InvalidToken');
});

test('a token can name only spaces, and its rights in a space add up', () => {
  const claims = verifyToken(issueToken(key, { user: 'ann', spaces: SPACES }), key, valid);
  expect(claims).toMatchObject({ mode: 'read', prefixes: [], spaces: SPACES, spacesMax: 100 });
  expect(grantIn(claims, 'team:7')).toMatchObject({ user: 'ann', mode: 'read', prefixes: [''], writable: [] });
  expect(grantIn(claims, 'ann/old')).toMatchObject({ mode: 'write', prefixes: [''], writable: [''] });
  for (const name of ['team:70', 'team:', 'ann', 'bob/ann/']) expect(grantIn(claims, name)).toBeNull();
});

test('of the tokens that name no spaces, only an admin token covers them', () => {
  const listed = { id: '0'.repeat(16), prefixes: [''], expiresMs: null };
  expect(grantIn({ ...listed, mode: 'admin' }, 'team:7')?.mode).toBe('admin');
  expect(grantIn({ ...listed, mode: 'write' }, 'team:7')).toBeNull();
  expect(grantIn(FIXTURE_CLAIMS, 'team:7/')).toBeNull();
});

test("only a token with the app's own claims has version 3, and they are signed", () => {
  for (const claims of [undefined, {}, { role: undefined }])
    expect(parseToken(issueToken(key, { ...ANN, claims })).claimBytes[0]).toBe(2);
  const claims = { role: 'user', 7: [1.5, null, '\ud800'] };
  const text = issueToken(key, { ...ANN, spaces: SPACES, claims });
  expect(parseToken(text).claimBytes[0]).toBe(3);
  expect(grantIn(verifyToken(text, key, valid), 'team:7')?.claims).toEqual(claims);
  const edited = Buffer.from(text.slice(4), 'base64url').toString('latin1').replace('"user"', '"root"');
  const forged = `ht1_${Buffer.from(edited, 'latin1').toString('base64url')}`;
  expect(parseToken(forged).claims.claims).toMatchObject({ role: 'root' });
  expect(codeThrown(() => verifyToken(forged, key, valid))).toBe('InvalidToken');
});

test('a token without a user stays version 1, and cannot have version 2 claims', () => {
  const claims = { mode: 'write', prefixes: ['a', 'b'], expiresMs: null } as const;
  expect(createToken(key, claims).claimBytes[0]).toBe(1);
  expect(codeThrown(() => createToken(key, { ...claims, writable: ['a'] }))).toBe('InvalidToken');
});

test.each<[string, object]>([
  ['no user', { user: undefined }],
  ['an empty user', { user: '' }],
  ['a number as the user', { user: 7 }],
  ['a long user', { user: 'é'.repeat(128) }],
  ['a control character in the user', { user: 'a\0c' }],
  ['a lone surrogate in the user', { user: '\ud800' }],
  ['a string instead of a list', { write: 'user:ann/' }],
  ['a missing prefix', { write: [undefined] }],
  ['101 prefixes', { read: Array.from({ length: 100 }, (_, i) => `${i}`) }],
  ['no lifetime', { ttlMs: 0 }],
  ['an infinite lifetime', { ttlMs: null }],
  ['a lifetime of more than 30 days', { ttlMs: 30 * 86_400_000 + 1 }],
  ['a negative quota', { quotaBytes: -1 }],
  ['a fractional quota', { quotaBytes: 0.5 }],
  ['a space without a mode', { spaces: [{ name: 'a' }] }],
  ['a space without a name', { spaces: [{ name: undefined, mode: 'read' }] }],
  ['a space with a name and a prefix', { spaces: [{ name: 'a', prefix: 'a', mode: 'read' }] }],
  ['an invalid space name', { spaces: [{ name: '..', mode: 'read' }] }],
  ['a string as a space', { spaces: ['a'] }],
  ['101 spaces', { spaces: Array.from({ length: 101 }, () => SPACES[0]) }],
  ['a negative spacesMax', { spaces: SPACES, spacesMax: -1 }],
  ['claims that are not an object', { claims: ['admin'] }],
  ['null as the claims', { claims: null }],
  ['a claim that JSON would change', { claims: { since: new Date(0) } }],
  ['a claim that is too deep', { claims: { deep: [[[[[[[[1]]]]]]]] } }],
  ['claims that are too long', { claims: { text: 'x'.repeat(4096) } }],
  ['a misspelled option', { quota: 5 }],
])('a token cannot be issued with %s', (_, wrong) => {
  expect(codeThrown(() => issueToken(key, { ...ANN, ...wrong } as IssueOptions))).toBe('InvalidToken');
});
