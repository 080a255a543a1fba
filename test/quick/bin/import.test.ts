/** How `hearsay import` reads CSV and JSON, and that it reads back what `hearsay export` writes as CSV. */
import { parse } from 'csv-parse/sync';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Failure } from '../../../bin/output/failure.ts';
import { readTable } from '../../../bin/import/load.ts';
import { itemsOf } from '../../../bin/import/requests.ts';
import { Sheet, type SheetItem } from '../../../src/api/text/sheet.ts';
import type { TableOptions } from '../../../bin/import/table.ts';
import { toJson } from '../../../src/api/client/index.ts';
import type { Value } from '../../../src/index.ts';

type Content = string | Buffer;

const tableOf = (content: Content, options: TableOptions = {}) => readTable('-', Buffer.from(content), options);

/** The rows by key. A plain value is under the field ''. */
const read = (content: Content, options?: TableOptions): Record<string, Record<string, unknown>> =>
  Object.fromEntries(
    Array.from(tableOf(content, options).rows(), ({ key, cells }) => [
      key,
      Object.fromEntries(cells.map(({ fields, value }) => [fields?.[0] ?? '', value])),
    ]),
  );

function refusalOf(content: Content, options?: TableOptions): string {
  try {
    tableOf(content, options);
  } catch (error) {
    return `${(error as Failure).message} ${(error as Failure).hint}`;
  }
  return 'accepted';
}

describe('stocks and counters', () => {
  const typesOf = (content: string, options: TableOptions = {}): string[] =>
    Array.from(tableOf(content, options).rows()).flatMap(({ cells }) =>
      cells.flatMap(({ type, value }) => (type === 'register' ? [] : `${type} ${value as number}`)),
    );

  test.each<[string, TableOptions, string[]]>([
    ['id,left,sold\na,3,-1\nb,,0\n', { stock: ['left'], counter: ['sold'] }, ['stock 3', 'counter -1', 'counter 0']],
    ['id;left\r\na; 12 \r\nb;4,00\r\nc;007\r\n', { stock: ['left'] }, ['stock 12', 'stock 4', 'stock 7']],
    ['id;left\na;1.200\n', { stock: ['left'], decimal: 'comma' }, ['stock 1200']],
    ['key,value\nteapot,3\n', { stock: ['value'] }, ['stock 3']],
    ['[{"id":1,"left":3},{"id":2,"left":null}]', { stock: ['left'] }, ['stock 3']],
    ['~key,left (~stock),Units (stock)\na,3,4\n', {}, ['stock 3']],
  ])('%j is read', (content, options, expected) => expect(typesOf(content, options)).toEqual(expected));

  test.each([
    ['id,left\na,-1\n', /Line 2: -1 in column "left" is not a whole number from 0/],
    ['id,left\na,2.5\n', /Line 2: 2.5 in column "left" is not a whole number/],
    ['id,left\na,1.000\n', /Line 2: .* either a decimal or a thousands separator/],
    ['id,left\na,3 pcs\n', /Line 2: .* without a unit/],
    ['id,stock\na,3\n', /no column is called "left".*Check --stock/],
    ['[{"id":1,"stock":3}]', /No row has the field "left"/],
  ])('%j is refused', (content, message) => expect(refusalOf(content, { stock: ['left'] })).toMatch(message));

  test('a stock survives a CSV export', () => {
    const sheet = new Sheet((message) => new Error(message));
    sheet.add({ key: 'a', fields: ['left'], type: 'stock', value: 3 });
    sheet.add({ key: 'b', type: 'stock', value: 0 });
    expect(typesOf(sheet.finish().text)).toEqual(['stock 3', 'stock 0']);
  });
});

describe('CSV', () => {
  const CLEAN = 'id,name,zip,age\n007,"Zoë\n€ 5",01234,31\n8,Bob,99501,-4.5\n';
  const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');

  test.each<[string, Content]>([
    ['commas', CLEAN],
    ['semicolons', CLEAN.replaceAll(',', ';')],
    ['tabs', CLEAN.replaceAll(',', '\t')],
    ['a sep= line', `sep=:\r\n${CLEAN.replaceAll(',', ':')}`],
    ['a byte order mark and CRLF', `\ufeff${CLEAN.replaceAll('\n', '\r\n')}`],
    ['CR', CLEAN.replaceAll('\n', '\r')],
    ['UTF-16', utf16(`\ufeff${CLEAN}`)],
    ['padding', `${CLEAN}\0\0\u001a`],
    ['blank rows', `\n,,,\n${CLEAN.replace('\n8', '\n\n , ,,\n8')},,,\n\u001a`],
    ['a title', `Staff, all sites\nMarch;;;\n\n${CLEAN.replaceAll(',', ';')}`],
    ['empty columns', CLEAN.replace(/(age|31|4\.5)\n/g, '$1,,\n')],
    ['spaces around cells', CLEAN.replaceAll(',', ' , ')],
  ])('with %s gives the same rows', (_, content) => {
    expect(read(content)).toEqual({
      '007': { id: '007', name: 'Zoë\n€ 5', zip: '01234', age: 31 },
      8: { id: '8', name: 'Bob', zip: '99501', age: -4.5 },
    });
  });

  test.each<[string, Buffer, RegExp]>([
    ['utf-16le', utf16(CLEAN), /Line 1 .*UTF-16 without a byte order mark.*--encoding/],
    ['utf-16be', utf16(CLEAN).swap16(), /Line 1 .*UTF-16 without a byte order mark.*--encoding/],
    ['windows-1252', Buffer.from(CLEAN.replace('€', '\u0080'), 'latin1'), /Line 2 is not valid UTF-8.*--encoding/],
  ])('in unmarked %s is refused, and gives the same rows with --encoding', (encoding, content, message) => {
    expect(refusalOf(content)).toMatch(message);
    expect(read(content, { encoding })).toEqual(read(CLEAN));
  });

  test('a column holds numbers or booleans only if every cell does', () => {
    const text = 'id,n,long,price,ok,mixed,__proto__\na,1,1234567890123456,9.50,TRUE,true,5" disk\nb,,2,3,false,1,\n';
    expect(read(text)).toEqual({
      a: { id: 'a', n: 1, long: '1234567890123456', price: '9.50', ok: true, mixed: 'true', ['__proto__']: '5" disk' },
      b: { id: 'b', long: '2', price: '3', ok: false, mixed: '1' },
    });
    expect(read(text, { text: ['n'], number: ['price'] })['a']).toMatchObject({ n: '1', price: 9.5 });
    expect(read('id;a;b\nx;1.234;9,5\n', { number: ['b'] })).toEqual({ x: { id: 'x', a: '1.234', b: 9.5 } });
  });

  test('a column of mostly numbers that stays text is reported, and --number does not guess', () => {
    const text = 'id;zip;n\na;01234;5\nb;99501;1.234\n';
    expect(tableOf(text).warnings).toEqual([expect.stringMatching(/"n" is text, because line 3 has "1.234"/)]);
    expect(refusalOf(text, { number: ['n'] })).toMatch(/Line 3.*decimal or a thousands separator/);
  });

  test.each(['\t', '|', ','])('1.234 is not read as a fraction beside a decimal comma, with the delimiter %j', (at) => {
    const text = 'id;n;price;rate\n1;1.234;"9,50";1.234\n2;567;"12,00";0.5\n'.replaceAll(';', at);
    expect(read(text)[1]).toEqual({ id: '1', n: '1.234', price: '9,50', rate: 1.234 });
    expect(tableOf(text).warnings[0]).toMatch(/"n" is text, because line 2 has "1.234"/);
  });

  test.each(['$6.5', '6.5 €', '12%'])('a column of amounts such as %s stays text, and is reported', (cell) => {
    expect(tableOf(`id,n\na,${cell}\n`).warnings).toEqual([expect.stringMatching(/"n" is text.*use --number n/)]);
  });

  test.each(['id\tn\na\t567\nb\t1.234\n', 'id,n,day\na,567,04.01.2027\nb,1.234,\n'])(
    '1.234 needs --decimal in %j',
    (text) => {
      for (const options of [{}, { number: ['n'] }]) expect(refusalOf(text, options)).toMatch(/Line 3.*--decimal/);
      expect(read(text, { decimal: 'point' })['b']).toEqual({ id: 'b', n: 1.234 });
      expect(read(text, { decimal: 'comma' })['b']).toEqual({ id: 'b', n: 1_234 });
    },
  );

  test('a file that is cut off anywhere in its last line is refused', () => {
    const text = 'id,name,n\na,x,1\nb,"y, z",-900.25\n';
    for (let end = text.indexOf('b,') + 1; end < text.length; end++)
      expect(refusalOf(text.slice(0, end))).toMatch(/line 3/i);
    for (const whole of ['id,n\n"a","1"', 'id,ok\na,TRUE', 'id,n\na,1\n,']) expect(refusalOf(whole)).toBe('accepted');
  });

  test('--missing empties a cell, and its column keeps its type', () => {
    expect(refusalOf('id,n\na,NA\n', { number: ['n'] })).toContain('--missing=NA');
    expect(read('id,n\na,1\nb,NULL\n', { missing: ['NULL'] })).toEqual({ a: { id: 'a', n: 1 }, b: { id: 'b' } });
  });

  test('--decimal reads grouped digits, and refuses a number in the other style', () => {
    const text = 'id;n;price\na;1.200;1.234,50\nb;15;-3,00\n';
    const number = ['n', 'price'];
    expect(refusalOf(text, { number })).toMatch(/Line 2.*--decimal comma/);
    expect(read(text, { number, decimal: 'comma' })).toEqual({
      a: { id: 'a', n: 1_200, price: 1_234.5 },
      b: { id: 'b', n: 15, price: -3 },
    });
    expect(refusalOf(text, { number, decimal: 'point' })).toMatch(/"1.234,50".*not a number with a decimal point/);
    expect(read('id,n\na,"1,234.5"\n', { number: ['n'], decimal: 'point' })['a']).toEqual({ id: 'a', n: 1_234.5 });
    expect(refusalOf('id;n\na;1.5\n', { number: ['n'], decimal: 'comma' })).toMatch(
      /not a number with a decimal comma/,
    );
  });

  test.each([
    ['1 234.567', 'point', 'comma'],
    ["1'234,567", 'comma', 'point'],
  ] as const)('%s has a decimal %s, and is refused with the other mark', (cell, own, other) => {
    const text = `id;n\na;${cell}\n`;
    expect(read(text, { number: ['n'], decimal: own })['a']).toEqual({ id: 'a', n: 1_234.567 });
    expect(refusalOf(text, { number: ['n'], decimal: other })).toContain(`not a number with a decimal ${other}`);
  });

  test('the row numbers that pandas writes are left out, with a notice', () => {
    const text = ',id,qty\n0,tea,3\n1,milk,2\n';
    expect(read(text)).toEqual({ tea: { id: 'tea', qty: 3 }, milk: { id: 'milk', qty: 2 } });
    expect(tableOf(text).warnings).toEqual([expect.stringContaining('first column is left out')]);
  });

  test('--totals skip leaves out subtotals and the grand total, and says how many', () => {
    const text = [
      'id;count;price',
      'a;1;1.000,50 €',
      'b;2;2,00 €',
      'Nord Ergebnis;3;1.002,50 €',
      'c;4;1,00 €',
      'Süd Ergebnis;;1,00 €',
      'Gesamtergebnis;7;1.003,50 €',
    ].join('\n');
    expect(Object.keys(read(text, { totals: 'skip' }))).toEqual(['a', 'b', 'c']);
    expect(tableOf(text, { totals: 'skip' }).warnings).toContain('Rows of totals left out: 3.');
  });

  test.each([
    'id,title\n1,Alien\n2,Heat\n3,Total\n',
    'key,en\nid,ID\ntotal,Total\nen,English\n',
    'key,en\ncart,Cart\npay,Pay\ntotal,Total\n',
    'id,rating,rooms\n1,Good,1\n2,Poor,1\n3,Average,2\n',
    'id,level,year,note\n1,High,2024,\n2,Average,2024,\n3,Low,2024,late\n',
    'id,year,note\nTop Gun,1986,\nAbove Average,1986,\nHeat,1995,long\n',
    'id,year\nAlien,1979\nHeat,1995\nTotal Recall,1990\n',
    'Sales\n2023,2024,id\n1,2,a\n3,4,b\n5,6,c\n',
    ',Staff,\n,id,name\n,1,Ann\n,2,Bob\n,3,Cem\n',
  ])('rows that only resemble totals or a header are data: %j', (text) => {
    expect(tableOf(text).rowCount).toBe(3);
  });

  test.each([
    ['another header', '\nsupplier,city\nacme,Rome\n', 5],
    ['a row of empty cells', ',\nsupplier,Q1\nacme,3\n', 5],
    ['a title', '\n\nSuppliers,\nsupplier,city\nacme,Rome\n', 7],
    ['more columns', '\nsupplier,city,2024\nacme,Rome,1\n', 5],
  ])('a second table with %s is refused, and the message tells how to read each', (_, second, headerLine) => {
    const text = `id,price\ncup,6\npot,9\n${second}`;
    expect(refusalOf(text)).toMatch(new RegExp(`second table.*--last-line 3, then --header-line ${headerLine}`));
    expect(read(text, { lastLine: 3 })).toEqual({ cup: { id: 'cup', price: 6 }, pot: { id: 'pot', price: 9 } });
    expect(Object.keys(read(text, { headerLine, key: 'supplier' }))).toEqual(['acme']);
  });

  test('below a table of words, a second one is refused, and --last-line says that there is none', () => {
    const first = 'id,name\nann,Ann\nbob,Bob\n\n';
    for (const second of ['city,size\nRome,3\n', 'id,city\nx,Rome\n'])
      expect(refusalOf(first + second)).toContain('Line 5 looks like the header');
    expect(refusalOf(`${first}city,country\nRome,Italy\n`)).toMatch(/second table.*--last-line 6$/);
    expect(tableOf(`${first}cem,Cem\n`, { lastLine: 5 }).rowCount).toBe(3);
  });

  test.each(['id,n\na,1\nb,2\n\nc,3\n', 'id,n\na,1\nb,2\n\nc,n/a\n', 'id,n\n\na,1\n\nb,2\n\nc,many\n'])(
    'blank lines between rows start no table: %j',
    (text) => expect(tableOf(text).rowCount).toBe(3),
  );

  test('the columns key and value give plain values', () => {
    expect(read('key,value\na,1\n')).toEqual({ a: { '': 1 } });
  });

  test.each<[Content, RegExp, TableOptions?]>([
    ['id,a\n1,"x\ny"\n\n1,z\n', /Line 5 repeats the key "1" of line 2.*--key/, { key: 'a' }],
    ['id,a\n,x\n', /Line 2 has no value in the key column.*--key/, { key: 'a' }],
    ['sku,a\n1,x\n', /Line 1: no column is called.*--key sku/, { key: 'sku' }],
    ['id,a\n1,-90', /"-90", may be truncated.*--allow-open-end/, { allowOpenEnd: true }],
    ['~key,a\nk,-90', /may be truncated/, { lastRow: 'skip' }],
    ['id,a\n1,#N/A\n', /missing value.*--missing .*--text a/, { text: ['a'] }],
    ['id,key\n1,x\n', /both "id" and "key"/, { key: 'key' }],
    ['id,a,b\n1,x\n', /Line 2 has 2 cells.*--allow-short-rows/, { allowShortRows: true }],
    ['id,a;id\n1,2;3\n', /Line 1: both "," and ";".*--delimiter/, { delimiter: ';' }],
    ['Staff,March\nid,a\n1,x\n', /Both line 1 and line 2.*--header-line 2/, { headerLine: 2 }],
    [Buffer.from('id\n\u00c8\u00e2\u00e0\u00ed\n', 'latin1'), /Line 2 .*--encoding/, { encoding: 'windows-1251' }],
    ['id,a,b\n1,x,2\nTotal,,2\n', /Line 3 could be a row of totals.*--totals/, { lastRow: 'skip' }],
    ['id,a\n1,10\n2,20\nTotal,30\n', /Line 4 could be a row of totals/, { lastRow: 'keep' }],
    ['id,a\n1,10\n2,20\nAverage,15\n', /Line 4 could be a row of totals/, { totals: 'skip' }],
    ['id,a,b\n1,x,2\nSubtotal:,,2\n2,y,3\n', /Line 3 could be a row of totals/, { totals: 'keep' }],
    ['id,a,b\n1,x,2\n2,y,3\n3,TOTAL,5\n', /Line 4 could be a row of totals/, { totals: 'skip' }],
    [',name,country\n0,Budi,ID\n1,Ann,US\n', /Line 1: no column is called "id" or "key"/, { key: 'name' }],
    [',name,n\n4,a,1\n7,b,2\n', /Line 2 has a value in column 1, which has no name on line 1/],
    ['id,a,b\nx,1,2\ny,3,4\nAll,4,6\n', /Line 4 could be a row of totals/, { totals: 'skip' }],
    [',country\n0,ID\n1,US\n', /Both line 1 and line 2 could be the header/],
    ['name,country\n1,Budi,ID\n2,Ann,US\n', /Line 2 has 3 cells, but the header on line 1 has 2/],
    [',name,country\nx,Budi,ID\ny,Ann,US\n', /Both line 1 and line 2 could be the header/, { headerLine: 2 }],
    ['"id","a"\n1,x\n\ufeff"id","a"\n2,y\n', /Line 3 repeats the header/],
    ['id,a,b\n1,x,y\nA,ID,c\n', /Line 3 repeats the header/],
    ['id\n1\nid\n', /Line 3 repeats the header/],
    ['~key,a\nk,1\n\ufeff~key,a\n', /Line 3 repeats the header/],
    ['~key\tn\nk\t9,5\n', /Line 2.*decimal point/],
    ['id,a, a\n1,2,3\n', /Line 1: two columns are called "a"/],
    ['id,a,b\n1,x,y\n2,Lee, Ann,\n', /Line 3 has 4 cells/],
    ['id,,b\n1,x,y\n', /Line 2 has a value in column 2/],
    ['id,a\n1,x\nid,a\n', /Line 3 repeats the header/],
    ['id,a\n\n1,"x\n2,y\n', /Line 3: a quoted cell is not closed/],
    ['id,a\n0,5" disk\n1,"x\n2,"y"\n', /Line 3: a quoted cell is not closed/],
    [`id,a\n${'k'.repeat(1_018)},x\n`, /Line 2.*longer than 1 KiB/],
    [`id,a\n1,${'é'.repeat(2 ** 19)}\n`, /Line 2.*larger than 1 MiB/],
    ['PK\u0003\u0004\u0014\0', /\.xlsx.*Save As/],
    [Buffer.of(0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a, 0, 0, 0, 0x0d), /binary/],
    ['~key,n (counter)\na,1.5\n', /Line 2.*must be an integer/],
  ])('refusal %# names the cause, and its flag resolves it', (content, message, settling) => {
    expect(refusalOf(content)).toMatch(message);
    if (settling !== undefined) expect(refusalOf(content, settling)).toBe('accepted');
  });
});

describe('files of a business', () => {
  test('a key of several columns gives different rows different ids', () => {
    const key = ['handle', 'Size'];
    const csv = 'Handle,Size\napron,S/M\napron,S%2FM\na:b,c\na,b:c\ncup,\n';
    expect(Object.keys(read(csv, { key }))).toEqual(['apron:S%2FM', 'apron:S%252FM', 'a%3Ab:c', 'a:b%3Ac', 'cup:']);
    expect(read('[{"handle":"a","Size":1}]', { key })).toEqual({ 'a:1': { id: 'a:1', handle: 'a', Size: 1 } });
    expect(refusalOf(`${csv},L\n`, { key })).toContain('Line 7 has no value in the key column "Handle"');
    expect(refusalOf(csv, { key: 'Size,Handle' })).toContain('its own --key');
  });

  test('an id with a slash is reported, or replaced without merging two rows', () => {
    const csv = 'id,n\ncup,1\nS/M,2\n';
    expect(tableOf(csv, { prefix: 'products/' }).warnings).toEqual([expect.stringContaining('Line 3: the id "S/M"')]);
    expect(read(csv, { replaceSlash: '_' })['S_M']).toEqual({ id: 'S_M', n: 2 });
    expect(refusalOf(`${csv}S_M,3\n`, { replaceSlash: '_' })).toContain('Line 4 repeats the key');
  });

  test.each(['4.00638E+12', '4,00638E+12', '4E+012'])('the rounded barcode %s is no key', (cell) => {
    const csv = `id;ean\na;${cell}\n`;
    expect(refusalOf(csv, { key: 'ean' })).toMatch(/Line 2: .* "ean" .* rounded.*--text ean/);
    expect(refusalOf(csv, { key: 'ean', text: ['ean'] })).toBe('accepted');
    expect(refusalOf(csv)).toContain('rounded');
  });

  const pricesFile = (cells: readonly string[]): string =>
    `id,p\n${cells.map((cell, at) => `${at},"${cell}"\n`).join('')}`;
  const prices = (cells: readonly string[]): unknown[] =>
    Object.values(read(pricesFile(cells), { number: ['p'] })).map(({ p }) => p);

  test.each(
    'en-US:USD en-GB:USD de-DE:EUR de-CH:CHF fr-FR:EUR fr-CA:USD nl-NL:EUR pt-BR:BRL pl-PL:PLN sv-SE:SEK da-DK:DKK cs-CZ:CZK en-IN:INR en-ZA:ZAR he-IL:ILS tr-TR:TRY'.split(
      ' ',
    ),
  )('money is read as %s writes it', (place) => {
    const [locale, currency] = place.split(':');
    const amounts = [1_234_567.5, -1_200, 0.99];
    for (const style of [{}, { currencySign: 'accounting' }, { currencyDisplay: 'code' }] as const) {
      const format = new Intl.NumberFormat(locale, { style: 'currency', currency, ...style });
      expect(prices(amounts.map((amount) => format.format(amount)))).toEqual(amounts);
    }
  });

  test('a column of money may have dashes, and shows its own decimal mark', () => {
    expect(prices([' $ -   ', ' $ (5.00)', '$1,200', '7'])).toEqual([0, -5, 1_200, 7]);
    expect(prices(['5,- €', '€ 5,00-', '1.200 €'])).toEqual([5, -5, 1_200]);
  });

  test.each([
    ['5 €', 'another currency'],
    ['$1,200', 'either a decimal or a thousands'],
    ...['$.50', '$5k', '5 M$', '5 PCS', '5%', '-$-5', '$'].map((cell) => [cell, 'not a plain number']),
  ])('%s in a column of dollars is refused', (cell, problem) => {
    const message = refusalOf(pricesFile(['$3', cell]), { number: ['p'] });
    expect(message).toContain(`Line 3: "${cell}" in column "p"`);
    expect(message).toContain(problem);
  });

  test('a flag finds its column in any case, and gives the field its spelling', () => {
    for (const file of ['id,LEFT\na,3\n', '[{"id":"a","Left":3}]'])
      expect(read(file, { stock: ['left'] })).toEqual({ a: { id: 'a', left: 3 } });
    expect(refusalOf('id,Left,LEFT\na,1,2\n', { stock: ['left'] })).toContain('both "Left" and "LEFT"');
  });
});

describe('JSON', () => {
  const ROW = '"zip":007,"long":1541815603606036481,"n":1.50,"$ref":{"__proto__":[null]}';

  test.each([`[\n{"id":1,${ROW}},\n{"id":"b"}]`, `{"id":1,${ROW}}\n\n{"id":"b"}\n`, `{"1":{${ROW}},"b":{}}`])(
    'an array, lines and an object give the same rows: %#',
    (text) => {
      expect(read(text)).toEqual({
        1: { id: '1', zip: '007', long: '1541815603606036481', n: 1.5, $ref: { ['__proto__']: [null] } },
        b: { id: 'b' },
      });
    },
  );

  test('members that are not objects are plain values', () => {
    expect(read('{"a":1,"b":["x"]}')).toEqual({ a: { '': 1 }, b: { '': ['x'] } });
  });

  test.each<[string, RegExp, TableOptions?]>([
    ['{"id":1,"a":2}', /one row or a value per key/, { key: 'id' }],
    ['{"users":[{"id":1}]}', /"users" is an array of objects/, { format: 'json' }],
    ['{"a":1,\n"a":2}', /Line 2: an object has the name "a" twice/],
    ['[{"id":1},\n{"id":"1"}]', /Line 2 repeats the key/],
    ['[{"id":1},\n{"id":null}]', /Line 2 has no value in the key column/],
    ['[{"id":1},\n2]', /Line 2 is not a JSON object/],
    ['[{"id":1},\n]', /Line 2 is not valid JSON/],
    ['[{"id":1},\n{"id"', /Line 2: the JSON is truncated/],
    ['[{"id":"\\ud800"}]', /surrogate/],
    ['['.repeat(100_000), /nested more than 32/],
  ])('refusal %# names the cause, and its flag resolves it', (text, message, settling) => {
    expect(refusalOf(text)).toMatch(message);
    if (settling !== undefined) expect(refusalOf(text, settling)).toBe('accepted');
  });
});

describe('CSV export', () => {
  function exported(items: readonly SheetItem[]): string {
    const sheet = new Sheet(Error);
    for (const item of items) sheet.add(item);
    return sheet.finish().text;
  }

  const PIECES = [
    ...Array.from('=+-@\t\r\n\0 \u00a0\ufeff\'",;|[{\\.07eé😀'),
    'TRUE',
    'null',
    '~key',
    '~value',
    'id',
    ' (set)',
    '__proto__',
  ];
  const text = fc.array(fc.constantFrom(...PIECES), { maxLength: 4 }).map((pieces) => pieces.join(''));
  const value = fc
    .oneof(
      text,
      fc.double(),
      fc.bigInt(),
      fc.date({ noInvalidDate: true }),
      fc.uint8Array(),
      fc.jsonValue({ maxDepth: 2 }),
    )
    .map((each) => JSON.parse(JSON.stringify(toJson(each as Value))) as never);
  const content = fc.oneof(
    fc.record({ type: fc.constant('register' as const), value }),
    fc.record({ type: fc.constant('counter' as const), value: fc.integer() }),
    fc.record({ type: fc.constant('set' as const), element: text }),
    fc.record({ type: fc.constant('flag' as const) }),
  );
  const cells = fc.uniqueArray(
    fc
      .tuple(fc.option(text), content)
      .map(([field, rest]) => ({ ...(field !== null && { fields: [field] }), ...rest })),
    { minLength: 1, selector: (cell) => JSON.stringify([cell.fields, cell.type, 'element' in cell && cell.element]) },
  );
  const stores = fc
    .uniqueArray(fc.tuple(text, cells), { selector: ([key]) => key, maxLength: 5 })
    .map((rows) => rows.flatMap(([key, each]) => each.map((cell): SheetItem => ({ key, ...cell }))));

  test('imports as the same items, and no cell is a formula', () => {
    fc.assert(
      fc.property(stores, (items) => {
        const file = exported(items);
        const again = [...tableOf(file).rows()].flatMap((row) => itemsOf(row, ''));
        expect(again).toHaveLength(items.length);
        expect(again).toEqual(expect.arrayContaining(items));
        const splitElsewhere = file.split(/[;|\t]|(?<!\r)\n/).slice(1);
        for (const cell of splitElsewhere) expect(cell).not.toMatch(/^[\s"]*[=+\-@]/);
        for (const cell of parse(file, { bom: true }).flat())
          if (/^\s*[=+\-@]|^\s/.test(cell)) expect(cell).toMatch(/^-\d[\d.e+-]*$/);
      }),
      { seed: 1, numRuns: 300 },
    );
  });

  test.each([';', '\t', '|', '\n'])('a formula after %j is escaped, also in a key, a header and a set', (separator) => {
    const name = `a${separator} =1+1`;
    const items: SheetItem[] = [
      { key: name, fields: [name], type: 'register', value: name },
      { key: name, type: 'set', element: name },
    ];
    const file = exported(items);
    expect(file).not.toContain(`${separator} =`);
    expect([...tableOf(file).rows()].flatMap((row) => itemsOf(row, ''))).toEqual(items);
  });

  test('has a byte order mark, marks text, and leaves negative numbers alone', () => {
    const items = Object.entries({ '@a': '=1+1', b: -5, c: '-5', d: '007' });
    expect(exported(items.map(([name, each]) => ({ key: '+k', fields: [name], type: 'register', value: each })))).toBe(
      "\ufeff~key,'@a,b,c,d\r\n'+k,'=1+1,-5,'-5,'007\r\n",
    );
  });
});
