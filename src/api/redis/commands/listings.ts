/** Reads the keys of a space, the fields of a hash or the members of a set, page by page: to list them, count them or `SCAN` them. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { PAGE_ITEMS, PAGE_WORK, REPLY_BYTES_MAX } from '../limits.ts';
import { type Bytes, encodeBulk, type Reply, type Shape } from '../replies.ts';
import { type Call, numberOf, type Paged, syntaxError } from './command.ts';
import { Pattern } from './pattern.ts';

/** Yields each position after `after`, with its part of the reply. That is empty for one that is left out. */
export type Listing = (
  call: Call,
  after: Value | undefined,
) => Iterable<readonly [position: Value, words: readonly Bytes[]]>;

interface Page {
  readonly words: Bytes[];
  /** Undefined on the last page. */
  readonly last: Value | undefined;
}

function readPage(call: Call, listing: Listing, after: Value | undefined, countMax: number): Page {
  const workMax = call.transaction.work + PAGE_WORK;
  const words: Bytes[] = [];
  let count = 0;
  for (const [position, more] of listing(call, after)) {
    words.push(...more);
    count++;
    if (count >= countMax || call.transaction.work > workMax) return { words, last: position };
  }
  return { words, last: undefined };
}

/** Replies with all words of the listing, or with their number. */
export function whole(shape: Shape | 'count', listing: Listing): Paged {
  let after: Value | undefined;
  let count = 0;
  let bytes = '';
  return {
    type: 'paged',
    heldBytes: () => bytes.length,
    step(call) {
      const { words, last } = readPage(call, listing, after, PAGE_ITEMS);
      const more = shape === 'count' ? '' : words.map(encodeBulk).join('');
      if (bytes.length + more.length > REPLY_BYTES_MAX)
        throw new HearsayError('AnswerTooLarge', `The reply exceeds ${REPLY_BYTES_MAX} bytes. Use a SCAN command.`);
      after = last;
      count += words.length;
      bytes += more;
      if (last !== undefined) return undefined;
      return shape === 'count' ? count : { type: 'encoded', shape, count, bytes };
    },
  };
}

export interface Filter {
  pattern?: Pattern;
  /** Only for `SCAN`. */
  type?: string;
}

/** Redis returns a small key whole, whatever `COUNT` says, and some programs rely on that. */
const COUNT_MIN_IN_KEY = 513;

/** `key` is undefined for `SCAN`. `args` are the cursor and the options. */
export function scan(
  call: Call,
  key: Bytes | undefined,
  args: readonly Bytes[],
  listingOf: (filter: Filter) => Listing,
): Reply {
  const filter: Filter = {};
  let count = 10;
  for (let at = 1; at < args.length; at += 2) {
    const [option, value] = [args[at]!.toLowerCase(), args[at + 1]];
    if (value === undefined) throw syntaxError();
    if (option === 'match') filter.pattern = new Pattern(value, call.transaction);
    else if (option === 'count') count = numberOf(value);
    else if (option === 'type' && key === undefined) filter.type = value.toLowerCase();
    else throw syntaxError();
  }
  if (count < 1) throw syntaxError();
  const countMax = Math.min(PAGE_ITEMS, key === undefined ? count : Math.max(count, COUNT_MIN_IN_KEY));
  const scanner = { user: call.keyspace.space.user, subject: `${call.name} ${key ?? ''}` };
  const { words, last } = readPage(call, listingOf(filter), call.cursors.lastOf(scanner, args[0]!), countMax);
  return [last === undefined ? '0' : call.cursors.create(scanner, last), words];
}
