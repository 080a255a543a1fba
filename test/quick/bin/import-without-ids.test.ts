/** How `hearsay import` reads files whose rows have no ids, and what it says about formats that it does not read. */
import { describe, expect, test } from 'vitest';
import { readTable } from '../../../bin/import/load.ts';
import type { TableOptions } from '../../../bin/import/table.ts';
import type { Failure } from '../../../bin/output/failure.ts';

const tableOf = (content: string | Buffer, options: TableOptions) => readTable('-', Buffer.from(content), options);

const idsOf = (content: string | Buffer, options?: TableOptions): string[] =>
  Array.from(tableOf(content, { makeIds: true, ...options }).rows(), ({ key }) => key);

function refusalOf(content: string | Buffer, options: TableOptions = {}): string {
  try {
    tableOf(content, options);
  } catch (error) {
    return `${(error as Failure).message} ${(error as Failure).hint}`;
  }
  return 'accepted';
}

const HEADER = 'Date,Payee,Amount\n';
const TEA = '04.01.2027,Café,-4.50\n';
const RENT = '05.01.2027,Rent,-700.00\n';

describe('--make-ids', () => {
  test('gives the ids that stored rows have, and keeps equal rows', () => {
    expect(idsOf(HEADER + TEA + RENT + TEA)).toMatchInlineSnapshot(`
      [
        "68de387ff0a1086e41b6",
        "905ee3f5284092b7f122",
        "68de387ff0a1086e41b6-2",
      ]
    `);
  });

  test.each<[string, string | Buffer, TableOptions?]>([
    ['semicolons and decimal commas', 'Date;Payee;Amount\r\n04.01.2027;"Café";-4,50\r\n'],
    ['Windows-1252', Buffer.from(HEADER + TEA, 'latin1'), { encoding: 'windows-1252' }],
    ['decomposed letters', (HEADER + TEA).normalize('NFD')],
    ['the zeros that a spreadsheet drops', `${HEADER}4.1.2027, Café ,-4.5\n`],
    ['another order and case of columns', 'AMOUNT,payee,Date\n-4.50,Café,04.01.2027\n'],
    ['an empty column', 'Date,Payee,Note,Amount\n04.01.2027,Café,,-4.50\n'],
    ['a preamble', `Account,Current\nBalance,38.06\n\n${HEADER}${TEA}`],
    ['JSON', '[{"Date":"04.01.2027","Payee":"Café","Amount":-4.5,"Note":null}]'],
    ['flags that choose and convert columns', HEADER + TEA, { ignore: ['Payee'], number: ['Amount'] }],
    [
      'a column that --key leaves out',
      'Date,Payee,Amount,Status\n04.01.2027,Café,-4.50,pending\n',
      { key: ['date', 'payee', 'amount'] },
    ],
  ])('gives the same id with %s', (_, content, options) => {
    expect(idsOf(content, options)).toEqual(idsOf(HEADER + TEA));
  });

  test.each([
    ['2027-01-14', '14.1.27', '1/14/2027', '14/01/27', '14-01-2027', '2027/01/14', '14-Jan-27', 'January 14, 2027'],
    ['2027-01-14 09:30', '14.01.2027 9:30'],
    ['-1200.50', '-1,200.5', '-1.200,50 €', '−1\u00a0200,50', '($1,200.50)', '1200.50-'],
    ['7', '007', '+7,00'],
  ])('gives one id to %s in any format', (...cells) => {
    expect(new Set(cells.flatMap((cell) => idsOf(`a\tb\nx\t${cell}\n`))).size).toBe(1);
  });

  test('gives different ids to different values', () => {
    const cells = ['1.2.2027', '2.1.2027', '1.200', '1.20', '1200', '-1200', '1.02', '20-11-34', '20-11-35'];
    expect(idsOf(`a;b\n${cells.map((cell) => `x;${cell}\n`).join('')}`).join()).not.toContain('-');
  });

  test('takes the order of day and month from another row, or from a flag', () => {
    const [id] = idsOf(HEADER + TEA);
    const tea = `${HEADER}1/4/2027,Café,-4.5\n`;
    expect(idsOf(`${tea}1/15/2027,Rent,-700\n`)[0]).toBe(id);
    expect(refusalOf(tea, { makeIds: true })).toContain('--date-order mdy');
    expect(idsOf(tea, { dateOrder: 'mdy' })).toEqual([id]);
  });

  test('gives another id to a refund, and to another account', () => {
    const [debit, credit] = idsOf('Payee,Debit,Credit\nShop,5,\nShop,,5\n');
    expect(credit).not.toContain(debit);
    expect(idsOf(HEADER + TEA, { idPrefix: 'savings-' })).toEqual([`savings-${idsOf(HEADER + TEA)[0]}`]);
  });

  test.each<[string, RegExp, TableOptions?]>([
    [TEA + RENT, /Line 1 has "04.01.2027", so it looks like a row/],
    ['index,Payee\n0,a\n1,b\n2,c\n', /"index" numbers the rows/, { key: 'Payee' }],
    ['No,Payee\n1,a\n2,b\n3,c\n', /"No" numbers the rows.*add --key Payee$/, { key: 'Payee' }],
    [`${HEADER}${TEA}31.01.2027,Closing balance,9\n`, /Line 3 .* balance.*--totals skip/, { totals: 'skip' }],
    [`${HEADER}${TEA}Page 1 of 1\n`, /Line 3 has 1 cell.*--last-line 2/, { lastLine: 2 }],
    [`${HEADER}${TEA}Errors excepted,,\n`, /a row or a footer.*--last-line 2/, { lastRow: 'keep' }],
    [`${HEADER}${TEA}${HEADER}${TEA}`, /Line 3 repeats the header/],
    [`Account,Current\n${HEADER}${TEA}`, /Line 2 has 3 cells.*--header-line 2/, { headerLine: 2 }],
  ])('refuses %j', (content, message, settling) => {
    expect(refusalOf(content, { makeIds: true })).toMatch(message);
    if (settling !== undefined) expect(refusalOf(content, { makeIds: true, ...settling })).toBe('accepted');
  });

  test('keeps a payment whose text only starts like a balance', () => {
    const rows = `${TEA}05.01.2027,Kontostandsabfrage,-1\n06.01.2027,Solde automne,-9\n31.01.2027,Kontostand,9\n`;
    expect(idsOf(HEADER + rows, { totals: 'skip' })).toHaveLength(3);
  });

  test('takes a row with only a name for no footer', () => {
    expect(idsOf('Name,Due,Done\nBuy tea,2027-02-01,no\nCall Ann,,\n')).toHaveLength(2);
  });

  test('gives the same id whether a cell is read as missing or as text', () => {
    const file = `${HEADER}04.01.2027,NULL,-4.50\n`;
    expect(idsOf(file, { missing: ['NULL'] })).toEqual(idsOf(file, { text: ['Payee'] }));
  });
});

test('a column is suggested as the key only if it is named like one, and has a different value in each row', () => {
  expect(refusalOf('Name,List ID,Card ID\na,1,7\nb,1,8\n')).toContain("--key 'Card ID'");
  for (const content of [HEADER + TEA + RENT, 'Paid,Order ID\na,1\nb,\n'])
    expect(refusalOf(content)).toMatch(/add --make-ids.*with --key\.$/);
});

test.each(['id,password\n1,x\n', '[{"id":1,"password":"x"}]', '{"ann":{"password":"x"}}'])(
  '--ignore must name a column of %j',
  (content) => {
    expect(refusalOf(content, { ignore: ['pasword'] })).toMatch(/no column is called "pasword".*Check --ignore/);
    expect(refusalOf(content, { ignore: ['Password'] })).toBe('accepted');
  },
);

test('--rows reads a nested array, and keeps the lines of its rows', () => {
  const file = '{"total":2,"data":{"items":[\n{"id":1},\n{"id":1}],"none":[]}}';
  expect(refusalOf(file, { rows: 'data.items' })).toContain('Line 3 repeats the key "1" of line 2');
  expect(tableOf(file, { rows: 'data.none' }).rowCount).toBe(0);
  for (const rows of ['items', 'total']) expect(refusalOf(file, { rows })).toMatch(/no array.*--rows data.items/);
  expect(refusalOf(file + file, { rows: 'data.items' })).toContain('a second JSON value');
  expect(refusalOf('{"values":[["id"],[1]]}', { rows: 'values' })).toContain(`jq -r '."values"[] | @csv'`);
});

test.each<[string | Buffer, RegExp]>([
  ['OFXHEADER:100\nDATA:OFXSGML\n\n<OFX>', /OFX.*as CSV.*--make-ids/],
  ['<?xml version="1.0"?>\n<?OFX OFXHEADER="200"?>\n<OFX>', /OFX.*as CSV/],
  ['!Type:Bank\nD01/04/2027\nT-4.50\n^\n', /QIF.*as CSV/],
  [Buffer.from('\ufeff!Type:Bank\r\nT-4.50\r\n', 'utf16le'), /QIF/],
  ['<?xml version="1.0"?><Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.08">', /CAMT.*as CSV/],
  ['\r\n:20:STARTUMS\r\n:25:00000000/000\r\n', /MT940.*as CSV/],
  ['PK\u0003\u0004\u0014\0[Content_Types].xml', /workbook.*Save As/],
  ['PK\u0003\u0004\u0014\0Tasks_all.csv', /ZIP.*Unpack/],
  ['<meta charset="utf-8"><table><tr><td>1', /HTML.*Save As/],
  ['<?xml version="1.0"?><rss>', /XML.*CSV or JSON/],
  ['BEGIN:VCALENDAR\n', /iCalendar/],
])('the foreign format %j is named, with the way to its rows', (content, message) => {
  expect(refusalOf(content, { makeIds: true })).toMatch(message);
});
