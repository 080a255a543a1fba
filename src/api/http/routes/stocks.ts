/** The shares of stocks, and reclaiming those of a lost replica. The key, row and batch routes add and take. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { StockPage, StockReport } from '../../../core/inspect/stock/stocks.ts';
import { limitOf, PAGE_PARAMETERS } from '../data/listing.ts';
import {
  DEMAND_CODES,
  READ_HEADERS,
  READ_PARAMETERS,
  reading,
  SESSION_ANSWER,
  TIMEOUT_PARAMETER,
} from '../consistency-options.ts';
import { type Answer, type Call, type Caller, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, DEVICE_NAME, list, NUMBER, object, oneOf, orNull, type Schema, TEXT } from '../schema.ts';
import { mayRead } from '../server/callers.ts';
import { PLACE_PARAMETERS, pageOf } from './keys.ts';

const PREFIX = 'Only keys that begin with this prefix.';

const HOLDER: Schema = { type: 'string', pattern: '^[0-9a-f]{1,32}$', description: 'the id of a holder' };

const SHARE = object({
  holder: HOLDER,
  name: orNull(TEXT),
  'deviceName?': DEVICE_NAME,
  role: orNull(oneOf('member', 'leaf')),
  state: {
    ...oneOf('self', 'reachable', 'unreachable', 'left', 'removed', 'moving'),
    description: '`moving`: an unfinished move into another space holds the share. It cannot be reclaimed.',
  },
  share: NUMBER,
  overdraft: { ...NUMBER, description: 'What it has spent beyond its share.' },
  unpaid: { ...NUMBER, description: 'The part of `overdraft` that other shares have not covered yet.' },
});

const AMOUNT = { key: TEXT, fields: list(TEXT), amount: NUMBER };

const TAKE = object({
  atMs: NUMBER,
  holder: HOLDER,
  'name?': orNull(TEXT),
  'deviceName?': DEVICE_NAME,
  amount: NUMBER,
  keys: list(TEXT),
});

const SHORTFALL = object(
  { amount: NUMBER, takes: list(TAKE) },
  { description: 'How much more was taken than added, and the latest takes, with the other keys of their batches.' },
);

const STOCK = object(
  { ...AMOUNT, shares: list(SHARE), 'allowsShortfall?': BOOLEAN, 'shortfall?': SHORTFALL },
  { title: 'Stock', description: 'A stock, with the holders that have a share or an overdraft.' },
);

const READ_CODES = ['InvalidValue', 'PathTooLong', 'RecordDamaged'];

export const STOCK_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/stocks',
    /**
     * It reads all records under the prefix until the page is full. A leaf that is connected to another member has the
     * `state` `unreachable`. To add and take, use `POST /v1/keys/{key}?type=stock`, a row or a batch.
     */
    summary: 'List a page of stocks, with their shares',
    needs: 'read',
    query: { prefix: { schema: TEXT, description: PREFIX }, ...PAGE_PARAMETERS },
    answer: json(pageOf(STOCK)),
    codes: [...READ_CODES, 'InvalidCursor'],
    handle: listStocks,
  },
  {
    method: 'GET',
    path: '/v1/stocks/{key}',
    summary: 'Read a stock, with its shares',
    needs: 'read',
    query: { field: PLACE_PARAMETERS.field, ...READ_PARAMETERS },
    headers: READ_HEADERS,
    answer: json(STOCK, SESSION_ANSWER),
    codes: [...DEMAND_CODES, ...READ_CODES, 'NotFound', 'OutsideInterests'],
    handle: read,
  },
  {
    method: 'POST',
    path: '/v1/reclaim',
    /**
     * Whatever the holder has taken without telling a member, or takes later, is sold twice and becomes an overdraft.
     * It fails with `MemberAlive` if a member is connected to the holder, and with `QuorumNotReached` if another member
     * does not answer. A name must be that of exactly one holder of a share, or it fails with `InvalidOption`. `stocks`
     * lists the first 1,000.
     */
    summary: 'Take over the shares of a lost replica',
    needs: 'admin',
    query: TIMEOUT_PARAMETER,
    body: object(
      {
        holder: { ...TEXT, description: 'Its node id, its name, or the name in its invitation.' },
        'prefix?': { ...TEXT, description: PREFIX },
        'dryRun?': { ...BOOLEAN, description: 'Report what would move, and change nothing.' },
      },
      { examples: [{ holder: '5d1c'.repeat(8), dryRun: true }] },
    ),
    answer: json(
      object({ holder: HOLDER, amount: NUMBER, stockCount: COUNT, stocks: list(object(AMOUNT)), isDryRun: BOOLEAN }),
    ),
    codes: [
      ...READ_CODES,
      'InvalidOption',
      'Leaving',
      'MemberAlive',
      'QuorumNotReached',
      'StorageFull',
      'StorageReadOnly',
    ],
    handle: reclaim,
  },
];

/**
 * A take lists other keys of its batch, such as that of a customer's order. This hides those that the caller may not
 * read.
 */
function shownTo(caller: Caller, stock: StockReport): StockReport {
  if (stock.shortfall === undefined) return stock;
  const takes = stock.shortfall.takes.map((take) => ({
    ...take,
    keys: take.keys.filter((key) => mayRead(caller, key)),
  }));
  return { ...stock, shortfall: { ...stock.shortfall, takes } };
}

async function listStocks({ store, query, caller, signal }: Call): Promise<Answer> {
  const range = { prefix: query.text('prefix'), after: query.text('after'), limit: limitOf(query) };
  const { items, next } = (await store.inspect().stocks({ ...range, signal: signal() })) as StockPage;
  return { json: { items: items.map((stock) => shownTo(caller, stock)), next } };
}

function read(call: Call): Promise<Answer> {
  const { store, part: key, query } = call;
  const fields = query.all('field');
  return reading(call, key, async () => {
    const stock = await store.inspect().stock(key, { fields });
    if (stock !== undefined) return shownTo(call.caller, stock as StockReport);
    const place = [key, ...fields].map((part) => JSON.stringify(part)).join(' → ');
    throw new HearsayError('NotFound', `There is no stock at ${place}.`);
  });
}

async function reclaim({ store, body, query, signal }: Call): Promise<Answer> {
  const { holder, ...options } = body as { holder: string; prefix?: string; dryRun?: boolean };
  const wait = { timeoutMs: query.number('timeoutMs'), signal: signal() };
  return { json: await store.reclaimStock(holder, { ...options, ...wait }) };
}
