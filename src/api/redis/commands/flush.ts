/**
 * `FLUSHDB`, which frameworks send to clear their cache. It must not take an app's data along, and not all of that can be recognised
 * (data/app-data.ts). So it needs keys that are set aside for the client: the prefixes of its token, or a named space.
 *
 * It first reads them all. If one holds an app's data, they are not set aside after all, and it deletes none.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { appDataError, isAppData } from '../data/app-data.ts';
import { OK } from '../replies.ts';
import { type Command, type Commands, KEYS, type Paged, syntaxError, writing } from './command.ts';
import { keysUnder } from './keys.ts';
import { whole } from './listings.ts';
import { removalInSlices } from './removal.ts';

const ADVICE =
  'Nothing was deleted. Give the cache a key prefix of its own, and a token for it: "hearsay token create cache --write --prefix cache:". ' +
  'Or delete its keys with SCAN MATCH and DEL.';

/** A connection has one database, so `FLUSHALL` is the same. `ASYNC` is ignored: later commands must not find the keys. */
const flush: Command = writing(
  -1,
  ({ keyspace }, options): Paged => {
    if (options.length > 1 || !options.every((option) => /^a?sync$/i.test(option))) throw syntaxError();
    const prefixes = keyspace.space.writablePrefixes();
    if (keyspace.space.name === '' && prefixes.includes(''))
      throw new HearsayError(
        'NotPermitted',
        `This client may write all keys, so a flush could delete an app's data. ${ADVICE}`,
      );
    const check = whole('count', function* ({ transaction }, after) {
      for (const [name, prefix] of keysUnder(transaction, prefixes, after as string | undefined)) {
        if (isAppData(keyspace, transaction, prefix)) throw appDataError(prefix, ADVICE);
        yield [name, []];
      }
    });
    const removal = removalInSlices<string>(
      function* ({ transaction }, after) {
        // An app may have written since the check.
        for (const [name, prefix] of keysUnder(transaction, prefixes, after))
          yield [name, isAppData(keyspace, transaction, prefix) ? undefined : prefix];
      },
      () => OK,
    );
    let isChecked = false;
    return {
      ...removal,
      step(call) {
        if (isChecked) return removal.step(call);
        isChecked = check.step(call) !== undefined;
        return undefined;
      },
    };
  },
  KEYS.none,
);

export const FLUSH_COMMANDS: Commands = { flushdb: flush, flushall: flush };
