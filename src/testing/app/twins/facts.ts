/**
 * What the two runs of a story are compared by: named texts, which say what replicas hold and what users see.
 *
 * twins.ts explains why a story is run twice.
 */
import { parsePath } from '../../../../crdts/encoding/path.ts';
import { isTransferPath } from '../../../../crdts/stocks/stock-path.ts';
import type { Space } from '../../../api/store/space/space-api.ts';
import type { Store } from '../../../api/store/store.ts';
import type { RefusedWrite } from '../../../app/accounts/refused.ts';
import { withheldWrites } from '../../../app/accounts/withheld.ts';
import { dataOf, isDocument, nameOf, NOTHING, printed } from '../values.ts';
import { type View, whereOf } from './leaf.ts';
import { isUnder } from './story.ts';

/** A name that is absent stands for `NOTHING`. */
export type Facts = Map<string, string>;

/** A failure shows this many differences. */
const SHOWN_MAX = 6;
const VALUE_CHARS_MAX = 40;

/** The records under `prefixes`. Shares of stocks are left out, because a restore moves them. */
export function recordsOf(data: Store | Space, prefixes: readonly string[], where: string): Facts {
  const facts: Facts = new Map();
  for (const [path, text] of dataOf(data)) {
    const { key, fields } = parsePath(path);
    if (!isUnder(key, prefixes) || isTransferPath(path)) continue;
    facts.set(`${isDocument(path) ? [key, ...fields].join('.') : nameOf(path)}${where}`, text);
  }
  return facts;
}

/** The rows that a tab shows, and its withheld writes. */
export function shownIn({ name, space, process, data, collections }: View, prefixes: readonly string[]): Facts {
  const facts: Facts = new Map();
  process.run(() => {
    for (const rows of Object.values(collections))
      for (const row of rows.query().get()) {
        const key = `${rows.definition.name}/${row.id}`;
        if (isUnder(key, prefixes)) facts.set(`the row ${key}${whereOf(space)} on ${name}`, printed(row));
      }
    for (const { key, fields, value } of withheldWrites(data).get())
      facts.set(`the withheld write of ${[key, ...fields].join('.')}${whereOf(space)} on ${name}`, printed(value));
  });
  return facts;
}

/** The stocks that a member has, each with what nobody can sell of it. */
export async function stocksOf(data: Store | Space, prefixes: readonly string[], where: string): Promise<Facts> {
  const facts: Facts = new Map();
  for (const { key, fields, amount, shares, shortfall } of (await data.inspect().stocks({ limit: 1_000 })).items) {
    const gone = shares.filter(({ state }) => state === 'removed' || state === 'left');
    const sumOf = (numbers: number[]): number => numbers.reduce((sum, each) => sum + each, 0);
    const stock = {
      amount,
      shortfall: shortfall?.amount ?? 0,
      heldByLostMembers: sumOf(gone.map(({ share }) => share)),
      unpaid: sumOf(shares.map(({ unpaid }) => unpaid)),
    };
    if (isUnder(key, prefixes)) facts.set(`the stock ${[key, ...fields].join('.')}${where}`, printed(stock));
  }
  return facts;
}

/** Names a refusal by its content. Its id has a time, and an actor that a device may take only after its return. */
export const nameOfRefusal = (user: string, space: string | undefined, item: RefusedWrite): string =>
  `${startOfRefusal(user, space, item)} (${printed(item.reason)})`;

/** The name without the reason. */
export function startOfRefusal(
  user: string,
  space: string | undefined,
  { key, fields, value }: Pick<RefusedWrite, 'key' | 'fields' | 'value'>,
): string {
  const write = `${[key, ...fields].join('.')} = ${printed(value).slice(0, VALUE_CHARS_MAX)}${whereOf(space)}`;
  return `the refusal of ${write} that ${user} sees`;
}

export const differing = (a: Facts, b: Facts): string[] =>
  [...new Set([...a.keys(), ...b.keys()])].filter((name) => a.get(name) !== b.get(name));

/** Returns one line for each of the first differences, or undefined if there is none. */
export function differenceOf(actual: Facts, expected: Facts, source: string): string | undefined {
  const names = differing(actual, expected);
  const lines = names
    .slice(0, SHOWN_MAX)
    .map((name) => `\n  ${name} is ${actual.get(name) ?? NOTHING}, but ${expected.get(name) ?? NOTHING} ${source}`);
  if (names.length > SHOWN_MAX) lines.push(`\n  and ${names.length - SHOWN_MAX} more`);
  return names.length === 0 ? undefined : lines.join('');
}
