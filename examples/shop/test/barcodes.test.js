/** Which product a scan finds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { open } from 'hearsay';
import { collection } from 'hearsay/collections';
import { PRODUCTS, productsWith } from '../app/shop.js';

const store = await open({ storage: 'memory' });
const products = collection(store, PRODUCTS);

/** Returns the barcodes of the products that the scan finds in this list. */
function found(list, scanned) {
  for (const { id } of products.query().get()) products.delete(id);
  for (const barcode of list) products.insert({ barcode });
  return productsWith(store, scanned).map(({ barcode }) => barcode);
}

const SAME = [
  ['042100005264', '0042100005264', '00042100005264', '42100005264', '04252614', '4252614'],
  // The other three places at which a UPC-E omits zeros.
  ['012300000451', '01234531'],
  ['012340000053', '01234543'],
  ['012345000065', '01234565'],
  ['4006381333931', '04006381333931'],
  ['96385074', '0000096385074', '00000096385074'],
];

await test('each form of a barcode finds each other form, and no other product', () => {
  for (const forms of SAME) {
    const others = SAME.filter((each) => each !== forms).flat();
    for (const listed of forms) for (const scan of forms) assert.deepEqual(found([listed, ...others], scan), [listed]);
  }
});

await test('a scan may have a symbology identifier or GS1 element strings', () => {
  const scans = [']E04006381333931', '(01)04006381333931(10)A7', '010400638133393117300131', ']d2010400638133393110A7'];
  for (const scan of scans) assert.deepEqual(found(['4006381333931'], scan), ['4006381333931']);
  assert.deepEqual(found(['TEA-7'], ']C0TEA-7'), ['TEA-7']);
});

await test('an exact match wins, and otherwise the cashier chooses', () => {
  const list = ['042100005264', '0042100005264'];
  for (const scan of list) assert.deepEqual(found(list, scan), [scan]);
  assert.deepEqual(found(list, ']E00042100005264'), ['0042100005264']);
  assert.deepEqual(found(list, '04252614').sort(), list.toSorted());
});

await test('short codes, wrong check digits and cartons are not confused', () => {
  const pairs = [
    ['17', '0017'],
    ['17', '0000000000017'],
    ['123457', '00123457'],
    ['4006381333932', '04006381333932'],
    ['4006381333931', '14006381333938'],
    ['04252614', '0000004252614'],
  ];
  for (const [one, other] of pairs) assert.deepEqual([...found([one], other), ...found([other], one)], []);
});

await store.close();
