/** The commands for keys of any type. */
import { endOfPrefix, keyPrefix, keyPrefixOf, keysPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { bothOf, eitherOf } from '../../../core/cluster/prefixes.ts';
import type { Catalog } from '../../../core/schema/catalog.ts';
import { Key } from '../data/key.ts';
import type { Transaction } from '../data/transaction.ts';
import { nameOf } from '../data/values.ts';
import { bytesOfText, OK, status } from '../replies.ts';
import { type Command, type Commands, KEYS, reading, syntaxError, writing } from './command.ts';
import { type Filter, type Listing, scan, whole } from './listings.ts';
import { Pattern } from './pattern.ts';
import { removalInSlices } from './removal.ts';

/** Yields the name and the prefix of each key after `after` that has a stored value, even an expired one. */
export function* keysUnder(
  transaction: Transaction,
  prefixes: readonly string[],
  after: string | undefined,
): Generator<readonly [string, Path]> {
  let from = after === undefined ? '' : endOfPrefix(keyPrefix(after));
  for (const start of (eitherOf(prefixes, []) ?? ['']).map(keysPrefix).sort()) {
    for (;;) {
      const [record] = transaction.scan(from > start ? from : start, endOfPrefix(start));
      if (record === undefined) break;
      const prefix = keyPrefixOf(record[0]);
      yield [nameAt(prefix, 0), prefix];
      from = endOfPrefix(prefix);
    }
  }
}

/** Lists the keys that the client may read. An expired key is a position too, so that a page ends among any number of those. */
const keysWith = ({ pattern, type }: Filter): Listing =>
  function* ({ transaction, keyspace }, after) {
    const prefixes = bothOf([pattern?.prefix ?? ''], keyspace.parts.caller.prefixes) ?? [''];
    for (const [name, prefix] of keysUnder(transaction, prefixes, after as string | undefined)) {
      const bytes = bytesOfText(name);
      const key = new Key(transaction, prefix);
      const isListed =
        pattern?.matches(bytes, transaction) !== false && (type === undefined ? key.has() : key.type === type);
      yield [name, isListed ? [bytes] : []];
    }
  };

const del: Command = {
  ...writing(
    -2,
    (call, names) => {
      const keys = Array.from(new Set(names), (name) => call.key(name));
      const count = keys.filter((key) => key.has()).length;
      for (const key of keys) key.remove(keys.length === 1 && call.isAlone && !call.keyspace.isValidated);
      return count;
    },
    KEYS.all,
  ),
  runInSlices(call, names) {
    // The right to every key is checked before the first is deleted.
    for (const name of names) call.key(name);
    const prefixes = Array.from(new Set(names), (name) => keyPrefix(nameOf(name)));
    return removalInSlices<number>(
      function* (_, after = -1) {
        for (let at = after + 1; at < prefixes.length; at++) yield [at, prefixes[at]];
      },
      (count) => count,
    );
  },
};

/** A connection has one database, so `FLUSHALL` is the same. `ASYNC` is ignored: later commands must not find the keys. */
const flush: Command = writing(
  -1,
  ({ keyspace }, options) => {
    if (options.length > 1 || !options.every((option) => /^a?sync$/i.test(option))) throw syntaxError();
    const prefixes = keyspace.writablePrefixes();
    return removalInSlices<string>(
      function* ({ transaction }, after) {
        const catalog = keyspace.parts.catalog();
        for (const [name, prefix] of keysUnder(transaction, prefixes, after))
          yield [name, isOfCollection(catalog, name) ? undefined : prefix];
      },
      () => OK,
    );
  },
  KEYS.none,
);

/** True for a row, such as `tasks/1`, and for its documents and files, whose keys begin with `tasks/1/`. */
function isOfCollection(catalog: Catalog, name: string): boolean {
  for (let slash = name.indexOf('/'); slash >= 0; slash = name.indexOf('/', slash + 1))
    if (catalog.collection(name.slice(0, slash)) !== undefined) return true;
  return false;
}

export const KEY_COMMANDS: Commands = {
  del,
  unlink: del,
  flushdb: flush,
  flushall: flush,
  exists: reading(-2, (call, names) => names.filter((name) => call.key(name).has()).length, KEYS.all),
  type: reading(2, (call, [name]) => status(call.key(name).type ?? 'none')),
  scan: reading(-2, (call, args) => scan(call, undefined, args, keysWith), KEYS.none),
  keys: reading(
    2,
    (call, [text]) => whole('array', keysWith({ pattern: new Pattern(text, call.transaction) })),
    KEYS.none,
  ),
  dbsize: reading(1, () => whole('count', keysWith({})), KEYS.none),
};
