/**
 * What a change feed delivers. This file has only types, so that the client's declarations can use them.
 *
 * The types are public. Members also send the changes to each other with these field names
 * (src/runtime/feed/tunnel.ts).
 */
import type { TypeName } from '../../../crdts/encoding/path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { DeviceNamed } from '../protocol/terms.ts';

/** Who made a write, and when. */
export interface FeedWriter extends DeviceNamed {
  /** The user in the writer's token. Null if it had none. */
  readonly user: string | null;
  /** The id and the name of the node. Null if this member does not know them yet. */
  readonly node: string | null;
  readonly name: string | null;
  /** The writer's wall-clock time. */
  readonly timeMs: number;
}

interface AtKey {
  /** Null for the default space. */
  readonly space: string | null;
  readonly key: string;
}

export interface KeySet extends AtKey {
  readonly type: 'set';
  readonly valueType: TypeName | 'stock';
  /** The whole value. A map is an object, a set or a list is an array, and a stock is its amount. */
  readonly value: Value;
  /**
   * For a map: the types of each field that holds anything but one register. `value` has the first under the field's
   * name, and each other under `name (type)`. A list or a stock in a field has the type `map`.
   */
  readonly fieldTypes?: Readonly<Record<string, readonly TypeName[]>>;
  /** Present if the key holds several types. A map comes first, and the others are here. */
  readonly otherValues?: Readonly<Partial<Record<TypeName, Value>>>;
  /** Who made the latest write to any part of the key. */
  readonly writer: FeedWriter;
}

export interface KeyDeleted extends AtKey {
  readonly type: 'delete';
  readonly writer: FeedWriter;
}

/** The key exists, but its value is too large, or is not a valid row of the collection. */
export interface KeyUnreadable extends AtKey {
  readonly type: 'unreadable';
  readonly reason: string;
  readonly writer: FeedWriter;
}

export type FeedMarker =
  /** The feed starts from nothing. Forget all that it has delivered: every space will be listed. */
  | { readonly type: 'reset' }
  /**
   * All keys of the space are delivered between these two. A key that is not among them is deleted. Other spaces may come
   * in between, and a listing may begin again before it has ended, or never end.
   */
  | { readonly type: 'listing-begins' | 'listing-ends'; readonly space: string | null }
  /** The last change of a space. */
  | { readonly type: 'space-deleted'; readonly space: string };

export type FeedChange = KeySet | KeyDeleted | KeyUnreadable | FeedMarker;
