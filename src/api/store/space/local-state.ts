/**
 * The state that a leaf keeps for itself, and never syncs. It outlives a restart, all tabs share it, and it goes with the space.
 *
 * Each item is stored as a refused record whose id begins with `~`, which no release lists (stored-refusals.ts). So one commit can
 * change both this state and the list of refusals, and a leader tab of any release can store it.
 *
 * Only `KINDS` knows which field of such a record holds what. Released tabs use the same ids and fields, so never change an
 * entry. A new kind needs a prefix that sorts after `g`, and `isDropped`. Otherwise those tabs would decode its value.
 * Releases up to 0.6.0 have also stored items with the prefixes `saved-`, `late-` and `chunks-`, which nothing reads any more.
 */
import { digestOf, hashOf } from '../../../../crdts/encoding/text-hashes.ts';
import { decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import { descriptionIn } from '../../../core/protocol/files.ts';
import { UNLISTED } from '../../../core/replica/outcomes/stored-refusals.ts';
import { BLANK, ROW_DELETED, type StoredRefusal } from '../../../core/cluster/notices.ts';
import type { Refusals, LocalItem, LocalItems, LocalState } from '../../access/local.ts';

interface Kind<T> {
  /** Follows the `~` of an id. The kinds without one have hexadecimal names, and `decode` tells them apart. */
  readonly prefix: string;
  /** Default: `digestOf`. */
  readonly hashOf?: (key: string) => string;
  /** Returns the fields that differ from `BLANK`. */
  readonly encode: (item: T) => Partial<StoredRefusal>;
  readonly decode: (stored: StoredRefusal) => T | undefined;
}

const hashOfCollection = (key: string): string => [1, 2].map((seed) => hashOf(key.slice(0, -1), seed)).join('-');

const KINDS: { readonly [K in keyof LocalItems]: Kind<LocalItems[K]> } = {
  titles: {
    prefix: 'titles-',
    hashOf: hashOfCollection,
    encode: ({ titles }) => ({ value: encodeValue(titles) }),
    decode: ({ key, value }) => ({ key, titles: decodeValue(value) as [string, string][] }),
  },
  moved: {
    prefix: 'moved-',
    encode: ({ bytes, isComplete, isReturned, atMs }) => {
      return { value: bytes, missingCount: Number(!isComplete), reason: isReturned ? 'returned' : '', atMs };
    },
    decode: ({ key, value, missingCount, reason, atMs }) => {
      return { key, bytes: value, isComplete: missingCount === 0, isReturned: reason === 'returned', atMs };
    },
  },
  undone: {
    prefix: 'undone-',
    // A released tab lists this record as it is.
    encode: ({ field, parent, atMs }) => {
      return {
        fields: [field],
        value: encodeValue(parent),
        isDropped: false,
        reason: ROW_DELETED,
        lacksRow: true,
        atMs,
      };
    },
    decode: ({ key, fields, value, atMs }) => ({ key, field: fields[0]!, parent: decodeValue(value) as string, atMs }),
  },
  lost: {
    prefix: 'lost-',
    encode: ({ field, text }) => ({ fields: [field], value: encodeValue(text) }),
    decode: ({ id, key, fields, value }) => {
      return { key, name: id.slice(`${UNLISTED}lost-`.length), field: fields[0]!, text: decodeValue(value) as string };
    },
  },
  orphan: {
    prefix: '',
    encode: ({ reason, digest }) => ({ reason, slot: digest }),
    decode: ({ id, key, reason, slot }) =>
      reason === '' ? undefined : { key, name: id.slice(UNLISTED.length), reason, digest: slot },
  },
  file: {
    prefix: '',
    encode: ({ description, atMs }) => ({ value: encodeValue({ ...description }), isDropped: false, atMs }),
    decode: ({ key, value, isDropped, atMs }) => {
      const description = isDropped ? undefined : descriptionIn(decodeValue(value));
      return description && { key, name: description.file, description, atMs };
    },
  },
};

export class StoredState<K extends keyof LocalItems> implements LocalState<K> {
  readonly #refusals: Refusals;
  readonly #kind: Kind<LocalItems[K]>;

  constructor(refusals: Refusals, kind: K) {
    this.#refusals = refusals;
    this.#kind = KINDS[kind];
  }

  get(key: string): LocalItems[K] | undefined {
    const id = this.idOf({ key });
    const [stored] = this.#refusals.between(id, `${id}\0`);
    return stored?.key === key ? this.#kind.decode(stored) : undefined;
  }

  /** Corrupt items have no key. */
  all(): LocalItems[K][] {
    const start = UNLISTED + this.#kind.prefix;
    const stored = this.#refusals.between(start, start + (start === UNLISTED ? 'g' : '~'));
    return stored.flatMap((each) => (each.key === '' ? [] : (this.#kind.decode(each) ?? [])));
  }

  change(removed: readonly LocalItem[], added: readonly LocalItems[K][] = []): Promise<void> {
    return this.#refusals.change(removed.map(this.idOf), added.map(this.recordOf));
  }

  readonly idOf = ({ key, name }: LocalItem): string =>
    UNLISTED + this.#kind.prefix + (name ?? (this.#kind.hashOf ?? digestOf)(key));

  readonly recordOf = (item: LocalItems[K]): StoredRefusal => {
    return { ...BLANK, id: this.idOf(item), key: item.key, atMs: Date.now(), ...this.#kind.encode(item) };
  };
}
