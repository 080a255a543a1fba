import { expect, test } from 'vitest';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { hashDot } from '../../../../src/core/repair/dot-hash.ts';
import { BLOCK_BYTES, murmur } from '../../../../src/core/repair/murmur.ts';

function murmurOf(bytes: ArrayLike<number>, seed: number): Int32Array {
  const [input, lanes] = [new Uint8Array(bytes.length + BLOCK_BYTES).fill(0xff), new Int32Array(4).fill(seed)];
  input.set(bytes);
  murmur(new DataView(input.buffer), bytes.length, lanes);
  return lanes;
}

const textOf = (lanes: Int32Array): string =>
  Array.from(lanes, (lane) => (lane >>> 0).toString(16).padStart(8, '0')).join('');

function hashOf(map: string, suffix: string, body: Uint8Array): string {
  const entry: Entry = {
    actor: 'aaaaaaaa' as Actor,
    n: 2 ** 40,
    time: 1_800_000_000_000,
    kind: 'live',
    expires: 0,
    body,
  };
  const lanes = new Int32Array(4).fill(7);
  hashDot(map, suffix, entry, lanes);
  return textOf(lanes);
}

test('MurmurHash3 has the verification value that SMHasher gives for x86_128', () => {
  const key = Uint8Array.from({ length: 256 }, (_, i) => i);
  const hashes = Int32Array.from([...key].flatMap((length) => [...murmurOf(key.subarray(0, length), 256 - length)]));
  expect(murmurOf(new Uint8Array(hashes.buffer), 0)[0]! >>> 0).toBe(0xb3ece62a);
});

test('the hash of a dot stays the same, because it is stored', () => {
  expect([
    hashOf('map', 'field', Uint8Array.of(1)),
    hashOf('map', 'field', new Uint8Array(40_000).fill(1)),
  ]).toMatchInlineSnapshot(`
    [
      "39a6c398cab861efbc306ae68baa7618",
      "0e7ddddd52f99faff8b45ec1fefb9161",
    ]
  `);
});

test('it does not matter where the path is split, but where it ends', () => {
  expect(hashOf('map', 'field', Uint8Array.of(1))).toBe(hashOf('mapfield', '', Uint8Array.of(1)));
  expect(hashOf('map', '\x01', new Uint8Array())).not.toBe(hashOf('map', '', Uint8Array.of(1)));
});

test('each byte of a value of several pieces counts, and so does its length', () => {
  const around = [0, 16_380, 32_760].flatMap((at) => Array.from({ length: 40 }, (_, i) => Math.max(i, at - i)));
  const bodies = [...new Set(around)].flatMap((at) => [new Uint8Array(at), new Uint8Array(32_761).with(at, 1)]);
  expect(new Set(bodies.map((body) => hashOf('path', '', body))).size).toBe(bodies.length);
});
