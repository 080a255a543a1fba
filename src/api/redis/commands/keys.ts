/** The commands for keys of any type. */
import { endOfPrefix, keyPrefix, keyPrefixOf, keysPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { bothOf, eitherOf } from '../../../core/cluster/prefixes.ts';
import { appDataError, isAppData } from '../data/app-data.ts';
import { Key } from '../data/key.ts';
import type { Transaction } from '../data/transaction.ts';
import { nameOf } from '../data/values.ts';
import { bytesOfText, status } from '../replies.ts';
import { type Call, type Command, type Commands, KEYS, reading, writing } from './command.ts';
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
    const prefixes = bothOf([pattern?.prefix ?? ''], keyspace.space.prefixes) ?? [''];
    for (const [name, prefix] of keysUnder(transaction, prefixes, after as string | undefined)) {
      const bytes = bytesOfText(name);
      const key = new Key(transaction, prefix);
      const isListed =
        pattern?.matches(bytes, transaction) !== false && (type === undefined ? key.has() : key.type === type);
      yield [name, isListed ? [bytes] : []];
    }
  };

/** Cache libraries delete whatever `KEYS` or `SCAN` has listed. Returns `prefix`. */
function checkDeletable({ keyspace, transaction }: Call, prefix: Path): Path {
  if (!isAppData(keyspace, transaction, prefix)) return prefix;
  throw appDataError(
    prefix,
    'Give a cache a key prefix of its own. To delete this key on purpose, use "hearsay del" or EXPIRE with 0.',
  );
}

const del: Command = {
  ...writing(
    -2,
    (call, names) => {
      const keys = Array.from(new Set(names), (name) => call.key(name));
      for (const name of names) checkDeletable(call, keyPrefix(nameOf(name)));
      const count = keys.filter((key) => key.has()).length;
      for (const key of keys) key.remove(keys.length === 1 && call.isAlone && !call.keyspace.space.isValidated);
      return count;
    },
    KEYS.all,
  ),
  runInSlices(call, names) {
    // The right to every key is checked before the first is deleted.
    for (const name of names) call.key(name);
    const prefixes = Array.from(new Set(names), (name) => keyPrefix(nameOf(name)));
    return removalInSlices<number>(
      function* (slice, after = -1) {
        for (let at = after + 1; at < prefixes.length; at++) yield [at, checkDeletable(slice, prefixes[at]!)];
      },
      (count) => count,
    );
  },
};

export const KEY_COMMANDS: Commands = {
  del,
  unlink: del,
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
