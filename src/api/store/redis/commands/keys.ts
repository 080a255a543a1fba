/** The commands for keys of any type. */
import { endOfPrefix, keyPrefix, keyPrefixOf, keysPrefix, nameAt } from '../../../../../crdts/encoding/path.ts';
import { bothOf } from '../../../../core/cluster/prefixes.ts';
import { outermost } from '../../../../core/cluster/space-grants.ts';
import { Key } from '../data/key.ts';
import { bytesOfText, status } from '../replies.ts';
import { type Command, type Commands, KEYS, reading, writing } from './command.ts';
import { type Filter, type Listing, scan, whole } from './listings.ts';
import { Pattern } from './pattern.ts';

/** Lists the keys that the client may read. An expired key is a position too, so that a page ends among any number of those. */
const keysWith = ({ pattern, type }: Filter): Listing =>
  function* ({ transaction, keyspace }, after) {
    const prefixes = outermost(bothOf([pattern?.prefix ?? ''], keyspace.parts.caller.prefixes) ?? ['']);
    let from = after === undefined ? '' : endOfPrefix(keyPrefix(after as string));
    for (const start of prefixes.map(keysPrefix).sort()) {
      for (;;) {
        const [record] = transaction.scan(from > start ? from : start, endOfPrefix(start));
        if (record === undefined) break;
        const prefix = keyPrefixOf(record[0]);
        const name = nameAt(prefix, 0);
        const bytes = bytesOfText(name);
        const key = new Key(transaction, prefix);
        const isListed =
          pattern?.matches(bytes, transaction) !== false && (type === undefined ? key.has() : key.type === type);
        yield [name, isListed ? [bytes] : []];
        from = endOfPrefix(prefix);
      }
    }
  };

const del: Command = writing(
  -2,
  (call, names) => {
    const keys = Array.from(new Set(names), (name) => call.key(name));
    const count = keys.filter((key) => key.has()).length;
    for (const key of keys) key.remove(keys.length === 1 && call.isAlone && !call.keyspace.isJudged);
    return count;
  },
  KEYS.all,
);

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
