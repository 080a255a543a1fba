import fc from 'fast-check';
import { Packr, Unpackr } from 'msgpackr/index-no-eval';
import { expect, it } from 'vitest';
import * as small from '../../../src/browser/platform/msgpack.ts';
import { runs } from '../../support/effort.ts';

const count = fc.oneof(fc.constantFrom(0, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32), fc.maxSafeNat());
const text = fc.oneof(fc.string({ unit: 'binary', maxLength: 40 }), fc.string({ unit: 'binary', maxLength: 1_024 }));
const long = fc.integer({ min: 65_530, max: 65_540 }).map((length) => new Uint8Array(length).fill(7));
const bytes = fc.oneof(fc.uint8Array({ maxLength: 300 }), long);
const tuples = fc.array(fc.oneof(count, text, bytes, fc.boolean(), fc.constant(null)), { minLength: 1, maxLength: 15 });

/** As protocol/codec.ts makes them. */
const packr = new Packr({ useRecords: false, variableMapSize: true });
const unpackr = new Unpackr({ useRecords: false, copyBuffers: true, int64AsType: 'number' });

const plain = (items: readonly unknown[]) =>
  items.map((item) => (item instanceof Uint8Array ? Buffer.from(item).toString('hex') : item));

/** No message has a place for other numbers: they are refused, whatever they are. */
const known = (items: readonly unknown[]) => items.map((item) => (Number.isSafeInteger(item) ? item : 'refused'));

it('writes the bytes that msgpackr writes, and reads them', () => {
  fc.assert(
    fc.property(tuples, (items) => {
      const packed = new small.Packr().pack(items);
      expect(Buffer.from(packed).equals(packr.pack(items))).toBe(true);
      expect(plain(new small.Unpackr().unpack(packed))).toEqual(plain(items));
    }),
    { numRuns: runs(200) },
  );
});

it('reads every form of a number as msgpackr does', () => {
  // Around 2 ** 53 and its negative, where a number is just still exact, as well.
  const edge = fc.tuple(fc.constantFrom(0x00_1f, 0x00_20, 0xff_df, 0xff_e0), fc.constantFrom(0, 0xff), fc.nat(0xff));
  const wide = fc.oneof(
    fc.uint8Array({ minLength: 8, maxLength: 8 }),
    edge.map(([first, middle, last]) => Uint8Array.of(first >> 8, first, ...Array<number>(5).fill(middle), last)),
  );
  const forms = { 0xca: 4, 0xcb: 8, 0xcc: 1, 0xcd: 2, 0xce: 4, 0xcf: 8, 0xd0: 1, 0xd1: 2, 0xd2: 4, 0xd3: 8 };
  fc.assert(
    fc.property(
      fc.constantFrom(...Object.entries(forms)),
      wide,
      fc.integer({ min: 0xe0, max: 0xff }),
      (form, some, negative) => {
        const [tag, length] = form;
        const packed = Uint8Array.from([0x92, Number(tag), ...some.subarray(0, length), negative]);
        expect(known(new small.Unpackr().unpack(packed))).toEqual(known(unpackr.unpack(packed)));
      },
    ),
    { numRuns: runs(200) },
  );
});
