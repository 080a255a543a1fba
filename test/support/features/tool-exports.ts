/** Files in the shapes that task boards, online tables and banks export. The data is invented. */

const json = (value: unknown): string => JSON.stringify(value, null, 1);

export const TOOL_EXPORTS = {
  'trello.json': json({
    id: 'b1',
    name: 'Garden',
    prefs: { voting: 'disabled' },
    actions: [{ id: 'a1', type: 'createCard' }],
    cards: [
      { id: 'c1', name: 'Buy tea', due: '2027-02-01T09:30:00.000Z', idList: 'l1', closed: false },
      { id: 'c2', name: 'Call Ann', due: null, idList: 'l1', closed: false },
    ],
    lists: [{ id: 'l1', name: 'To do' }],
  }),
  'trello.csv': `Card ID,Name,Card URL,Labels,Due
c1,Buy tea,https://example.com/c/1,"Shop (green), Soon (red)",2027-02-01T09:30:00.000Z
c2,Call Ann,https://example.com/c/2,,
`,
  'jira.csv': `Name,Issue key,Issue id,Due,Labels,Labels,Comment,Comment
Buy tea,GAR-1,10001,01/Feb/27 9:30 AM,shop,soon,"01/Jan/27 9:00 AM;ann;Green, please",
Call Ann,GAR-2,10002,,,,,
`,
  'asana.csv': `\ufeffTask ID,Created At,Name,Section/Column,Assignee Email,Due,Labels,Notes
1209876543210001,2027-01-04,Buy tea,To do,ann@example.com,2027-02-01,"shop,soon","Green
or black"
1209876543210002,2027-01-04,Call Ann,To do,bo@example.com,,,
`,
  'asana.json': json({
    data: [
      { gid: '11', name: 'Buy tea', resource_type: 'task' },
      { gid: '12', name: 'Call Ann', resource_type: 'task' },
    ],
  }),
  'todoist.csv': `TYPE,NAME,DESCRIPTION,PRIORITY,INDENT,AUTHOR,DATE,DATE_LANG
task,Buy tea,,4,1,Ann (17),every day,en
,,,,,,,
task,Call Ann,,1,1,Ann (17),,en
,,,,,,,
`,
  'airtable.csv': `\ufeffName,Labels,Due,Done\nBuy tea,"shop,""soon, please""",2/1/2027 9:30am,checked\nCall Ann,,,`,
  'airtable.json': json({
    records: [
      { id: 'rec1', createdTime: '2027-01-04T10:00:00.000Z', fields: { Name: 'Buy tea', Labels: ['shop'] } },
      { id: 'rec2', createdTime: '2027-01-04T10:00:00.000Z', fields: { Name: 'Call Ann' } },
    ],
  }),
  'notion.csv': `\ufeffName,Due,Labels,Done\nBuy tea,"February 1, 2027 9:30 AM (GMT+1)","shop, soon",Yes\nCall Ann,,,No\n`,
  'notion.md': `# Tasks\n\n| Name | Labels |\n| --- | :-: |\n| Buy tea | shop, soon |\n| Call Ann | |\n`,
  'sheets.csv': 'Garden tasks,,\r\n,,\r\nName,Done,Labels\r\nBuy tea,TRUE,"shop, soon"\r\nCall Ann,FALSE,\r\n,,\r\n',
  'bank-preamble.csv': `"Girokonto";"DE00 0000 0000 0000 0000 00"
"Zeitraum:";"01.01.2027 - 31.01.2027"
"Kontostand vom 31.01.2027:";"1.234,56 €"
""
"Date";"Name";"Amount"
"04.01.27";"Tea shop";"-4,50"
"05.01.27";"Wages, January";"1.200,00"
`,
  'bank-footer.csv': `Umsätze Girokonto;;;Kundennummer: 000 0000000
01.01.2027 - 31.01.2027
Letzter Kontostand;;;;38,06;EUR
Date;Wert;Name;IBAN;Debit;Credit;Währung
04.01.2027;04.01.2027;Tea shop;;-4,50;;EUR
05.01.2027;05.01.2027;Wages;;;1.200,00;EUR
Kontostand;31.01.2027;;;1.233,56;EUR
`,
  'bank-summary.csv': `Description,,Summary Amt.
Beginning balance as of 01/01/2027,,"38.06"
Total credits,,"1,200.00"
Total debits,,"-4.50"
Ending balance as of 01/31/2027,,"1,233.56"

Date,Name,Amount,Running Bal.
01/01/2027,Beginning balance as of 01/01/2027,,"38.06"
01/04/2027,"Tea shop","-4.50","33.56"
01/05/2027,"Wages","1,200.00","1,233.56"
`,
  'bank-trailing-comma.csv': `Details,Date,Name,Amount,Balance,Check or Slip #
DEBIT,01/04/2027,"Tea shop",-4.50,33.56,,
CREDIT,01/15/2027,"Wages",1200.00,1233.56,,
`,
  'bank-note.csv': `Date,Name,Debit,Credit
04 Jan 2027,Tea shop,£4.50,
05 Jan 2027,Wages,,"£1,200.00"

This statement was made by a computer and needs no signature.
`,
  'bank.json': json({
    transactions: {
      booked: [
        { date: '2027-01-04', name: 'Tea shop', amount: '-4.50' },
        { date: '2027-01-05', name: 'Wages', amount: '1200.00' },
      ],
      pending: [],
    },
  }),
} as const;
