/**
 * Result pages, and the cursors between them. A cursor holds the values by which the last row of a page was sorted. It
 * therefore stays valid when that row changes or goes, and on every device. It is safe in a URL, but not secret.
 *
 * Apps keep cursors and pass them to other releases. So the format must stay readable. That includes the result of
 * `nameOfOrder` and the letters of `textOf`.
 */
import { fromBase64url, toBase64url } from '@exodus/bytes/base64.js';
import { isSameArray } from '../../live/sharing.ts';
import { type ValidRow, rowOfValues, shownIn, valueIn } from './row-list.ts';
import type { AnyRow } from '../reading/rows.ts';
import type { Search } from '../search/typed-text.ts';
import { invalidOption, rankOf, RANKS, RELEVANCE, type Sorts } from './sorting.ts';

export interface Page<R> {
  readonly rows: readonly R[];
  /** Pass it as `after` to get the next page. Undefined on the last page. */
  readonly next: string | undefined;
}

interface Order {
  readonly sorts: Sorts | undefined;
  readonly locale: string;
  readonly search: Search | undefined;
}

/** `found` has up to `limit` rows, which is one more than a page. Returns `previous` if it is equal. */
export function pageOf(
  found: readonly ValidRow[],
  order: Order & { readonly limit: number },
  previous?: Page<AnyRow>,
): Page<AnyRow> {
  const items = found.slice(0, order.limit - 1);
  const next = found.length > items.length ? cursorOf(items.at(-1)!, order) : undefined;
  const rows = items.map(shownIn);
  const isSame = previous !== undefined && isSameArray(previous.rows, rows);
  if (isSame && previous.next === next) return previous;
  return Object.freeze({ rows: isSame ? previous.rows : Object.freeze(rows), next });
}

/** A rank means nothing in a search for other text. */
const nameOfOrder = ({ sorts = [], locale, search }: Order): string =>
  [locale, ...sorts.flat().map((part) => (part === RELEVANCE ? part + search!.text : part))].join();

function cursorOf(last: ValidRow, order: Order): string {
  const { sorts = [], search } = order;
  const values = sorts.map(([name]) => (name === RELEVANCE ? search!.rankOf(last.row) : valueIn(last, name)));
  const parts = [nameOfOrder(order), ...values.map(textOf)];
  // Under jsdom, `encode` returns an array of another realm, which the library refuses.
  return toBase64url(new Uint8Array(new TextEncoder().encode(JSON.stringify(parts))));
}

/** Returns a row that sorts like the last one of the cursor's page. Throws `InvalidOption`. */
export function rowOfCursor(cursor: string, order: Order): ValidRow {
  const { sorts = [] } = order;
  try {
    const [name, ...texts] = JSON.parse(new TextDecoder().decode(fromBase64url(cursor))) as string[];
    if (name === nameOfOrder(order) && texts.length === sorts.length) return rowOfValues(sorts, texts.map(valueOf));
  } catch {
    // The error below covers every way in which the text is not a cursor.
  }
  throw invalidOption(
    'Invalid cursor. Pass the `next` of a page with the same orderBy and locale as `after`. With isRanked, search must be the same too.',
  );
}

/** Keeps only what decides the order. */
function textOf(value: unknown): string {
  const rank = rankOf(value);
  if (rank === RANKS.text) return `t${value as string}`;
  if (typeof value === 'bigint') return `b${value}`;
  if (rank === RANKS.number || rank === RANKS.date) return `${rank === RANKS.date ? 'd' : 'n'}${Number(value)}`;
  return rank === RANKS.absent ? 'a' : 'o';
}

const READERS: Readonly<Record<string, (text: string) => unknown>> = {
  t: (text) => text,
  b: BigInt,
  d: (text) => new Date(Number(text)),
  n: Number,
  a: () => undefined,
  o: () => ({}),
};

const valueOf = (text: string): unknown => READERS[text.charAt(0)]!(text.slice(1));
