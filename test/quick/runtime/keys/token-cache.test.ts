/** The cache of authentic tokens accepts nothing that `verifyToken` refuses. */
import { expect, test } from 'vitest';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import { generateKey } from '../../../../src/platform/auth/key.ts';
import { CACHED_TOKENS_MAX, TokenCache } from '../../../../src/runtime/keys/token-cache.ts';

const [key, otherKey] = [generateKey(), generateKey()];
const CLAIMS = { mode: 'write', prefixes: [''], expiresMs: 5_000 } as const;
const CHECK = { isRevoked: () => false, nowMs: 0 };
const token = createToken(key, CLAIMS);
const text = token.text();

test.each([
  ['after its expiry', text, key, { ...CHECK, nowMs: 5_000 }, 'TokenExpired'],
  ['after its revocation', text, key, { ...CHECK, isRevoked: () => true }, 'TokenRevoked'],
  ['under another key', text, otherKey, CHECK, 'InvalidToken'],
  ['with another secret', createToken(otherKey, CLAIMS, token.claims.id).text(), key, CHECK, 'InvalidToken'],
])('a cached token is refused %s', (_, sent, current, check, code) => {
  const cache = new TokenCache();
  expect(cache.verify(text, key, CHECK)).toEqual(token.claims);
  for (let i = 0; i < 2; i++)
    expect(() => cache.verify(sent, current, check)).toThrow(expect.objectContaining({ code }));
});

test('at the limit, the oldest token is dropped and verified again', () => {
  const cache = new TokenCache();
  const claims = cache.verify(text, key, CHECK);
  for (let i = 0; i < CACHED_TOKENS_MAX; i++) {
    expect(cache.verify(text, key, CHECK)).toBe(claims);
    cache.verify(createToken(key, CLAIMS).text(), key, CHECK);
  }
  const again = cache.verify(text, key, CHECK);
  expect(again).not.toBe(claims);
  expect(again).toEqual(claims);
});
