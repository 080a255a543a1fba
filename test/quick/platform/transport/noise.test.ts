/** The handshake's cryptography, against the published test vectors. */
import { describe, expect, test } from 'vitest';
import { portablePrimitives } from '../../../../src/platform/auth/portable-primitives.ts';
import { FRAMES_MAX, Initiator, Opener, Responder, Sealer } from '../../../../src/platform/transport/noise.ts';
import { nodePrimitives } from '../../../../src/platform/auth/node-primitives.ts';

const hex = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'hex'));
const hexOf = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString('hex');

/** From the vectors that are published with the Rust implementation `snow` (tests/vectors/snow.txt, "NNpsk0"). */
const VECTOR = {
  prologue: '4a6f686e2047616c74',
  psk: '54686973206973206d7920417573747269616e20706572737065637469766521',
  initiator: '893e28b9dc6ca8d611ab664754b8ceb7bac5117349a4439a6b0569da977c464a',
  responder: 'bbdb4cdbd309f1a1f2e1456967fe288cadd6f712d65dc7b7793d5e63da6b375b',
  hash: 'f4d03dc34495c95729ea6de9e1b59004b59733102488b3e24bc441e0be208eaf',
  first: {
    payload: '4c756477696720766f6e204d69736573',
    message:
      'ca35def5ae56cec33dc2036731ab14896bc4c75dbb07a61f879f8e3afa4c794479b962b8aff8485742ac32f905ba45369e2465fb59e138a93d67a0d1266b6a54',
  },
  second: {
    payload: '4d757272617920526f746862617264',
    message:
      '95ebc60d2b1fa672c1f46a8aa265ef51bfe38e7ccb39ec5be34069f144808843d6062704d5a9c422a8e834423f8c1feada7e8d0d910a1a2cd030fb584221e3',
  },
  /** The initiator's and the responder's in turns. */
  frames: [
    ['462e20412e20486179656b', 'e632c3763d7669067383433197a3baddf146e9e70ad4b4e9e59e0f'],
    ['4361726c204d656e676572', '64c6bee32ea91c8474bb4c21d7a700109ad45af77b29764ba5eb1e'],
    ['4a65616e2d426170746973746520536179', 'e2fa0bed0603b62d3ccac2ecabbf3fe33f3e86514909b323361626266cb2471cc8'],
    [
      '457567656e2042f6686d20766f6e2042617765726b',
      '0c01dc9cec1fe4ddd692e8dd32188aa351088dc91183639a53b57aa4692b5ebdef8b8ca111',
    ],
  ] as const,
};

describe.each([
  ['Node', nodePrimitives],
  ['a page', portablePrimitives],
])('with the primitives of %s', (_, primitives) => {
  describe('NNpsk0', () => {
    test('matches the published test vectors byte for byte', () => {
      const initiator = new Initiator(
        primitives,
        hex(VECTOR.psk),
        hex(VECTOR.prologue),
        primitives.keyPair(hex(VECTOR.initiator)),
      );
      const responder = new Responder(primitives, hex(VECTOR.psk), hex(VECTOR.prologue));
      const first = initiator.write(hex(VECTOR.first.payload));
      expect(hexOf(first)).toBe(VECTOR.first.message);
      expect(hexOf(responder.read(first))).toBe(VECTOR.first.payload);
      const answer = responder.write(hex(VECTOR.second.payload), primitives.keyPair(hex(VECTOR.responder)))!;
      expect(hexOf(answer.message)).toBe(VECTOR.second.message);
      const { payload, keys } = initiator.read(answer.message)!;
      expect(hexOf(payload)).toBe(VECTOR.second.payload);
      expect([hexOf(keys.hash), hexOf(answer.keys.hash)]).toEqual([VECTOR.hash, VECTOR.hash]);
      for (const [i, [plain, sealed]] of VECTOR.frames.entries()) {
        const [from, to] = i % 2 === 0 ? [keys, answer.keys] : [answer.keys, keys];
        const frame = from.sealer.seal([hex(plain)]);
        expect(hexOf(frame)).toBe(sealed);
        expect(hexOf(to.opener.open(frame))).toBe(plain);
      }
    });

    test('a low-order public key is refused by both sides', () => {
      const [psk, nothing, zeroPoint] = [new Uint8Array(32).fill(7), new Uint8Array(0), new Uint8Array(32)];
      const initiator = new Initiator(primitives, psk, nothing);
      initiator.write(nothing);
      expect(initiator.read(Buffer.concat([zeroPoint, new Uint8Array(16)]))).toBeUndefined();
      const evil = new Initiator(primitives, psk, nothing, { ...primitives.keyPair(psk), publicBytes: zeroPoint });
      const responder = new Responder(primitives, psk, nothing);
      expect(responder.read(evil.write(nothing))).toBeDefined();
      expect(responder.write(nothing)).toBeUndefined();
    });
  });

  describe('the frames of one direction', () => {
    const key = new Uint8Array(32).fill(9);
    const text = (value: string): Uint8Array => new Uint8Array(Buffer.from(value));

    test('decrypt only in order, and a frame that fails to decrypt changes no state', () => {
      const sealer = new Sealer(primitives, key);
      const frames = ['a', 'b', 'c'].map((each) => sealer.seal([text(each)]));
      const opener = new Opener(primitives, key);
      expect(opener.open(frames[1]!)).toBeUndefined();
      expect(hexOf(opener.open(frames[0]!))).toBe('61');
      expect(opener.open(frames[0]!)).toBeUndefined();
      expect(opener.open(frames[2]!)).toBeUndefined();
      expect(opener.open(new Uint8Array(15))).toBeUndefined();
      expect(hexOf(opener.open(frames[1]!))).toBe('62');
    });

    test('are the same however their content was split', () => {
      const seal = (...pieces: string[]): string => hexOf(new Sealer(primitives, key).seal(pieces.map(text)));
      expect(seal('he', '', 'arsay')).toBe(seal('hearsay'));
      expect(seal()).toBe(seal(''));
    });

    test('only the final frame decrypts as final', () => {
      const sealer = new Sealer(primitives, key);
      const [first, last] = [sealer.seal([text('a')]), sealer.seal([text('b')], true)];
      const opener = new Opener(primitives, key);
      expect(opener.open(first, true)).toBeUndefined();
      expect(opener.open(first)).toBeDefined();
      expect(opener.open(last)).toBeUndefined();
      expect(hexOf(opener.open(last, true))).toBe('62');
    });

    test('frame numbers beyond 32 bits are distinct, and the key is exhausted after 2^48 frames', () => {
      const sealer = new Sealer(primitives, key, FRAMES_MAX - 1);
      expect(sealer.isSpent).toBe(false);
      const frame = sealer.seal([text('a')]);
      expect(sealer.isSpent).toBe(true);
      expect(new Opener(primitives, key, (FRAMES_MAX - 1) % 2 ** 32).open(frame)).toBeUndefined();
      expect(hexOf(new Opener(primitives, key, FRAMES_MAX - 1).open(frame))).toBe('61');
    });
  });
});
