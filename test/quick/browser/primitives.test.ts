/** A page's cryptography matches Node's byte for byte: each decrypts what the other has encrypted. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { portablePrimitives as page } from '../../../src/platform/auth/portable-primitives.ts';
import { nodePrimitives as node } from '../../../src/platform/auth/node-primitives.ts';

const bytes = (minLength: number, maxLength = minLength): fc.Arbitrary<Uint8Array> =>
  fc.uint8Array({ minLength, maxLength });
const hexOf = (all: Uint8Array | undefined): string | undefined => all && Buffer.from(all).toString('hex');

/** Below and above what either treats in another way: blocks of 64 bytes, and 4 KiB. */
const content = fc.oneof(bytes(0, 200), bytes(4_000, 4_200));

describe('both implementations', () => {
  test('give the same hashes and derived keys', () => {
    fc.assert(
      fc.property(fc.array(bytes(0, 100), { maxLength: 3 }), bytes(0, 100), fc.string(), (parts, secret, label) => {
        expect(hexOf(page.sha256(...parts))).toBe(hexOf(node.sha256(...parts)));
        const [first = secret] = parts;
        expect(hexOf(page.hmac(secret, first))).toBe(hexOf(node.hmac(secret, first)));
        expect(hexOf(page.hkdf(secret, first, label, 96))).toBe(hexOf(node.hkdf(secret, first, label, 96)));
      }),
    );
  });

  test('HKDF matches RFC 5869 (test case 3: no salt, no info)', () => {
    const [secret, none] = [new Uint8Array(22).fill(0x0b), new Uint8Array(0)];
    for (const { hkdf } of [page, node]) {
      expect(hexOf(hkdf(secret, none, '', 42))).toBe(
        '8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8',
      );
    }
  });

  test('derive the same public key and the same shared secret', () => {
    fc.assert(
      fc.property(bytes(32), bytes(32), bytes(32), (ours, theirs, anything) => {
        const [here, there] = [page.keyPair(ours), node.keyPair(theirs)];
        expect(hexOf(here.publicBytes)).toBe(hexOf(node.keyPair(ours).publicBytes));
        expect(hexOf(here.sharedWith(there.publicBytes))).toBe(hexOf(there.sharedWith(here.publicBytes)));
        // Also with what nobody has made from a private key.
        expect(hexOf(here.sharedWith(anything))).toBe(hexOf(node.keyPair(ours).sharedWith(anything)));
      }),
      { numRuns: 20 },
    );
  });

  test('refuse low-order and malformed public keys', () => {
    const P = 2n ** 255n - 19n;
    const little = (value: bigint): Uint8Array => Buffer.from(value.toString(16).padStart(64, '0'), 'hex').reverse();
    const zeros = [0n, 1n, P - 1n, P, P + 1n].map(little);
    for (const theirs of [...zeros, new Uint8Array(31), new Uint8Array(33)]) {
      for (const { keyPair } of [page, node]) expect(keyPair().sharedWith(theirs)).toBeUndefined();
    }
  });

  test('encrypt identically however the input is split, and decrypt the result', () => {
    fc.assert(
      fc.property(
        bytes(32),
        bytes(12),
        fc.array(content, { maxLength: 3 }),
        fc.option(bytes(0, 40), { nil: undefined }),
        (key, nonce, parts, covered) => {
          const [here, there] = [page.seal(key, nonce, parts, covered), node.seal(key, nonce, parts, covered)];
          expect(hexOf(here)).toBe(hexOf(there));
          for (const { open } of [page, node])
            expect(hexOf(open(key, nonce, here, covered))).toBe(hexOf(Buffer.concat(parts)));
        },
      ),
    );
  });

  test('refuse to decrypt data that is modified, truncated or encrypted with other parameters', () => {
    fc.assert(
      fc.property(bytes(32), bytes(12), bytes(0, 100), fc.nat(), (key, nonce, text, at) => {
        const sealed = node.seal(key, nonce, [text], key);
        const changed = Uint8Array.from(sealed);
        changed[at % sealed.length]! ^= 1;
        for (const { open } of [page, node]) {
          expect(open(key, nonce, changed, key)).toBeUndefined();
          expect(open(key, nonce, sealed.subarray(0, at % sealed.length), key)).toBeUndefined();
          expect(open(key, nonce, sealed, nonce)).toBeUndefined();
          expect(open(key, nonce, sealed)).toBeUndefined();
        }
      }),
    );
  });

  test('compare bytes correctly, and generate random bytes and keys', () => {
    fc.assert(
      fc.property(bytes(0, 4), bytes(0, 4), (a, b) => {
        for (const { isEqual } of [page, node]) expect(isEqual(a, b)).toBe(hexOf(a) === hexOf(b));
      }),
    );
    for (const { randomBytes, keyPair } of [page, node]) {
      expect([randomBytes(0).length, randomBytes(33).length]).toEqual([0, 33]);
      expect(hexOf(randomBytes(16))).not.toBe(hexOf(randomBytes(16)));
      expect(hexOf(keyPair().publicBytes)).not.toBe(hexOf(keyPair().publicBytes));
    }
  });
});
