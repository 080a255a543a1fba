/**
 * Hashes a write of the library that has an operation id, so that another write under that id is refused instead of
 * dropped. src/api/http/request-digest.ts does the same for HTTP.
 *
 * A retry need not have the same edits. So the digest leaves out what the library computes anew for each attempt:
 * generated row ids, defaults, positions, expiry times, the marks of deletes, and the lines of a stock's ledger.
 *
 * Additions and new list items are `fixed`, because members revert them if both attempts were applied. The other edits
 * are `optional`, because a retry skips what is already stored.
 *
 * Digests are stored and replicated, and a retry may reach another release. So the digest of a write must not change.
 */
import type { Actor } from '../../../crdts/causality/dot.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { endOfName, endOfPrefix, type Path, TYPE_BYTES, typeOf } from '../../../crdts/encoding/path.ts';
import { hashOf } from '../../../crdts/encoding/text-hashes.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { AT, TO } from '../../../crdts/lists/list-fields.ts';
import { ID_SUFFIX, ORDER_SUFFIX, suffixOf } from '../../../crdts/rows/row-layout.ts';
import { isHappened, isTransfer, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { chainOf } from '../../../crdts/types/counter.ts';
import { NO_ADDITIONS, type RequestDigest } from '../../core/quorum/attempt-notes.ts';
import { itemsAround } from '../../core/quorum/effect-recorder.ts';
import { timeOfId } from '../../platform/system/row-ids.ts';

const PROBE = { actor: '\0\0\0\0\0\0\0\0' as Actor, n: 1 };

/** The maps in which a list records its moves. */
const MOVES_BY_PLACE = TYPE_BYTES.map + suffixOf(AT, 'map');
const MOVES_BY_ITEM = TYPE_BYTES.map + suffixOf(TO, 'map');

/** Returns 48 bits. */
const hash = (text: string): number => hashOf(text, 1) * 2 ** 16 + (hashOf(text, 2) >>> 16);

const takeOf = (map: Path, amount: number): string => `${map} take ${amount}`;

/** For the delete of a key or field. Its edits depend on what is stored, so a retry may have more of them. */
export const digestOfDelete = (prefix: Path): RequestDigest => ({ fixed: NO_ADDITIONS, optional: [hash(prefix)] });

/** For a write that has ended at a take, because too little is left. It repeats an attempt that has made that take. */
export const digestOfTake = (map: Path, amount: number): RequestDigest => ({
  fixed: NO_ADDITIONS,
  optional: [hash(takeOf(map, amount))],
});

/** Call before the edits are applied to `engine`. It runs their `decide`, which must have no side effects. */
export function digestOfEdits(edits: readonly Edit[], engine: Pick<Engine, 'hasRecords'>): RequestDigest {
  const isNew = (prefix: Path): boolean => !engine.hasRecords(prefix, endOfPrefix(prefix));
  const withoutIds = maskOfGeneratedIds(edits, isNew);
  const fixed: string[] = [];
  const optional: string[] = [];
  const amounts = new Map<string, number>();
  const add = (name: string, amount: number): unknown => amounts.set(name, (amounts.get(name) ?? 0) + amount);
  for (const { path, decide, origin } of edits) {
    if (origin === 'default' || path.includes(MOVES_BY_PLACE)) continue;
    const decision = decide([], PROBE);
    const body = decision?.kind === 'live' ? decision.body : undefined;
    const item = body && itemsAround(path).find(isNew);
    const name = withoutIds(
      item ? item.slice(0, item.lastIndexOf('\0', item.length - 2)) + path.slice(item.length) : path,
    );
    const stock = stockRecordAt(name);
    if (body === undefined) optional.push(`${stock?.map ?? name} remove`);
    else if (typeOf(path) === 'counter') {
      const { plus, minus } = chainOf({ actor: PROBE.actor, body });
      if (!stock?.line) add(name, plus - minus);
      else if (!isHappened(stock.line)) {
        const { sign, other, writer } = stock.line;
        add(`${stock.map} ${sign}${isTransfer(stock.line) && other !== writer ? other : ''}`, plus);
        if (sign === '-') optional.push(takeOf(stock.map, plus));
      }
    } else {
      const isComputed = isMarkPath(path) || path.endsWith(ORDER_SUFFIX) || path.includes(MOVES_BY_ITEM);
      const value = isComputed ? '' : withoutIds(toByteString(body));
      (item ? fixed : optional).push(`${stock?.map ?? name} ${decision?.expires === 0} ${value}`);
    }
  }
  for (const [name, amount] of amounts) fixed.push(`${name} ${amount}`);
  return {
    fixed:
      fixed.length === 0
        ? NO_ADDITIONS
        : hash(
            fixed
              .map(hash)
              .sort((a, b) => a - b)
              .join(),
          ),
    optional: [...new Set(optional.map(hash))],
  };
}

/** Returns a function that replaces the generated id of each row that `edits` insert with the number of that insert. */
function maskOfGeneratedIds(edits: readonly Edit[], isNew: (prefix: Path) => boolean): (text: string) => string {
  const numbers = new Map<string, string>();
  for (const { path } of edits) {
    const key = path.slice(0, endOfName(path, 0));
    if (path !== key + TYPE_BYTES.map + ID_SUFFIX) continue;
    const id = key.slice(key.lastIndexOf('/') + 1, -1);
    if (timeOfId(id) !== undefined && isNew(key)) numbers.set(id, `#${numbers.size}`);
  }
  if (numbers.size === 0) return (text) => text;
  // In an encoded value, the bytes before an id may look like its digits.
  return (text) => text.replace(/[0-9a-v]{22}(?![0-9a-v])/g, (id) => numbers.get(id) ?? id);
}
