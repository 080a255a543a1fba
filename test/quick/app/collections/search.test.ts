/** The order of a ranked search, and the text that an input holds while an input method composes. */
import { expect, test } from 'vitest';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { indexed } from '../../../support/features/indexes.ts';
import { afterEachTidy, codeThrown, openStore } from '../../../support/stores.ts';

afterEachTidy();

const items = defineCollection('items', { title: '', text: '' }, { search: ['title', 'text'] });

/** Each row is `title|text`. The ids run against the order of the list. */
async function withRows(lines: readonly string[], definition = items) {
  const store = await openStore({ storage: 'memory' });
  const rows = collection(store, definition);
  const ids = lines.map((_, at) => `${99 - at}`);
  for (const [at, line] of lines.entries()) {
    const [title = '', text = ''] = line.split('|');
    void rows.insert({ id: ids[at]!, title, text });
  }
  await indexed(store);
  return { rows, ids };
}

test.each([
  ['C-1', ['c-1', '|C-1', 'C 1', 'Spare C-1', 'Spare C/1', 'C-12', 'C-123', 'A C-12', 'Cable, 10 mm', 'Cable|1 m']],
  ['C++', ['C++', 'C#', 'Learn C++', 'Learn C', 'Cable']],
  ['tea gre', ['Green tea', 'A green tea', 'Green teapot', '|Green tea', 'Tea|green']],
  ['invo', ['Send the invoice', 'Minutes|Invoice numbers came up']],
  ['budget 2027', ['|Budget 2027', 'Budget for 2027', 'Minutes|The budget 2027 is late']],
  ['京都', ['京都', '京都府', '東京都']],
  ['갑', ['갑', '갑자기', '가방']],
  ['東京t', ['東京Tower', '東京都']],
])('the best match of %s comes first, but only with isRanked', async (search, lines) => {
  const { rows, ids } = await withRows(lines);
  expect(rows.query({ search, isRanked: true }).ids.get()).toEqual(ids);
  expect(rows.query({ search }).ids.get()).toEqual(ids.toReversed());
  expect(rows.query({ search: ' ', isRanked: true }).ids.get()).toEqual(ids.toReversed());
});

test.each([
  [{ text: 2 }, ['|The invoice', '|An old invoice', 'Invoices']],
  [{}, ['The invoice', '|An old invoice', 'Invoices']],
])('the weights %j decide which field comes first', async (searchWeights, lines) => {
  const weighted = defineCollection('items', items.fields, { search: ['title', 'text'], searchWeights });
  const { rows, ids } = await withRows(lines, weighted.under('a/'));
  expect(rows.query({ search: 'invoice', isRanked: true }).ids.get()).toEqual(ids);
});

test.each([{ text: 2 }, { title: '2' }, { title: Number.NaN }, null, 2])('the weights %j are refused', (weights) => {
  const options = { search: ['title'], searchWeights: weights as never } as const;
  expect(codeThrown(() => defineCollection('items', items.fields, options))).toBe('InvalidOption');
});

test('a ranked query follows changes, and its cursor outlives its row but not its search', async () => {
  const { rows } = await withRows(['tea', 'tea', 'teapot']);
  const options = { search: 'tea', isRanked: true, orderBy: ['id', 'desc'], limit: 1 } as const;
  const { ids } = rows.query(options);
  const after = rows.page(options).get().next;
  expect(ids.get()).toEqual(['99']);
  await rows.delete('99');
  expect(rows.query({ ...options, after }).ids.get()).toEqual(['98']);
  await rows.update('98', { title: 'teaspoons' });
  expect(ids.get()).toEqual(['97']);
  for (const other of [{ search: 'te' }, { isRanked: false }, { isRanked: 1 as never }])
    expect(codeThrown(() => rows.page({ ...options, ...other, after }))).toBe('InvalidOption');
});

test.each([
  ['큰 가방', ['ㄱ', 'ㄱㆍ', '가', '갑', '가바', '가방', '큰 갑'], ['ㄴ', '간', '갑 ', '갑 큰', '방']],
  ['닭고기', ['다', '달', '닭', '닭ㄱ', '닭곡'], ['닮']],
  ['달걀'.normalize('NFD'), ['닭', '달갸'], ['닭ㄱ']],
  ['사과 의자', ['삭', '사고', '으', '읮'], ['사구']],
  ['とうきょう', ['とうk', 'とうｋｙ', 'ﾄｳk'], ['とうK', 'とう k', 'とうきょうk', 'とうkey']],
  ['マッチング', ['まtt', 'まtch', 'まxts', 'まっちｎ'], ['みt']],
  ['ビタミンC', ['びたみn', 'ビタミンc'], ['ビタミンd']],
  ['北京大学', ['北京d', "北京da'x", '北京da xue', '北京da\u2006xue', '北京ㄉㄚˋㄒ'], ['北京hotel', '南京d']],
  ['Acme™Widget №5 1½ 2㎏', ['widget', 'acme™', 'Acme™Wid', 'acme tm', '5', '1½', '2kg'], ['acmetmw', '11']],
  ['Crêpe café', ['crˆ', 'cr^', 'crˇ', 'caf´', '´', 'ＣＲ\u3000ｃａ'], ['coˆ']],
])('%s is found at each keystroke', async (title, found, missed) => {
  const { rows } = await withRows([title]);
  expect([...found, ...missed].filter((search) => rows.count({ search }).get() === 1)).toEqual(found);
});
