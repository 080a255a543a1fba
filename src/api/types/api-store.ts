/**
 * The part of a store that the HTTP API uses. This layer is below the store and must not import it. The store returned
 * by `open()` satisfies these interfaces structurally.
 */
import type { Place, ScanOptions } from '../../../crdts/handles.ts';
import type { TypeName } from '../../../crdts/path.ts';
import type { Value } from '../../../crdts/value.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { AgreementOperator } from '../../runtime/coordination/operator.ts';

/** The result of a write. Resolves when the write is durable, with its dots and the members that acknowledged it. */
export interface Writes extends PromiseLike<Written> {
  /** For a large, slow removal: resolves once the removal is certain to complete. */
  readonly noted?: (() => Promise<void>) | undefined;
}

export interface Written {
  readonly dots: readonly string[];
  readonly acknowledged: readonly string[];
  /** Whether members that are not holders of the space counted towards the quorum. */
  readonly isSloppy?: boolean | undefined;
  /** Returns only the last `count` dots. A large removal can have a million. */
  readonly latest?: (count: number) => readonly string[];
}

export type Level = 'one' | 'two' | 'three' | 'quorum' | 'all' | number;

export interface Waiting {
  /** For logs and traces, and the caller's token for the write rules. */
  readonly scope?:
    | { readonly requestId?: string; readonly traceparent?: string | undefined; readonly token?: Grant | null }
    | undefined;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ApiPlaces {
  /** Returns a handle for everything under one key. Throws `PathTooLong`, `InvalidValue`. */
  key(key: string): Place<Writes>;
}

export interface ApiSession {
  /** Throws `SessionTooLarge`. */
  token(): Promise<string>;
}

export interface ApiStatus {
  readonly node: string;
  readonly role?: string;
  readonly state: string;
  /** True once the node has compared clocks with another member since it started, or if it is alone. */
  readonly isReady: boolean;
  readonly isRemoved: boolean;
  readonly members: readonly object[];
}

interface Paging {
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
}

interface Range {
  readonly limit: number;
  readonly reverse: boolean;
}

interface Typed {
  readonly fields: readonly string[];
  readonly type: TypeName;
}

/** One entry of a listing: a name with one type. */
interface ApiThing {
  readonly name: string;
  readonly type: TypeName;
  readonly value?: Value;
  readonly records?: number;
  readonly bytes?: number;
  readonly isMore?: boolean;
}

interface Slow {
  readonly signal?: AbortSignal | undefined;
}

/** Results are the plain values of the library's `Inspector`. docs/reference/HTTP.md lists their fields. */
export interface ApiInspector {
  explain(
    key: string,
    options: Paging & { readonly fields: readonly string[]; readonly type: TypeName | undefined },
  ): Promise<object>;
  topology(): Promise<object>;
  pending(options: Paging): Promise<object>;
  clock(options: Paging): Promise<object>;
  differences(clock: string, options: Paging): Promise<object>;
  compare(from: string, to: string, options: Paging): Promise<object>;
  digests(options: Slow): Promise<object>;
  recordDigests(buckets: readonly number[], options: Paging & Slow): Promise<object>;
  find(
    options: Paging &
      Slow & {
        readonly what: 'conflicts' | 'large' | 'expiring';
        readonly prefix: string | undefined;
        readonly bytes: number | undefined;
        readonly withinMs: number | undefined;
      },
  ): Promise<object>;
  verify(
    options: Slow & { readonly repair: boolean },
  ): AsyncIterable<{ readonly event: string; readonly data: object }>;
  list(
    options: Range &
      Slow & {
        readonly key?: string | undefined;
        readonly fields?: readonly string[] | undefined;
        readonly prefix?: string | undefined;
        readonly after?: string | undefined;
        readonly hasValues: boolean;
        readonly hasSizes?: boolean;
      },
  ): Promise<{ readonly items: readonly ApiThing[]; readonly next: string | null }>;
  elements(
    key: string,
    options: Typed & Range & Slow & { readonly after: Value | undefined },
  ): Promise<{ readonly items: readonly Value[]; readonly isMore: boolean }>;
  things(
    key: string,
    options: Pick<Typed, 'fields'> & Slow,
  ): Promise<readonly { readonly type: TypeName; readonly value?: Value }[]>;
  whole(key: string, options: Typed & Slow): Promise<Value | undefined>;
}

/** One item of an export. */
export interface ApiItem {
  readonly key: string;
  readonly fields?: readonly string[] | undefined;
  readonly type: Exclude<TypeName, 'map'>;
  readonly element?: Value | undefined;
  readonly value?: Value | undefined;
  readonly expiresMs?: number | undefined;
}

export interface ApiStore extends ApiPlaces {
  readonly agreement?: AgreementOperator;
  readonly spaces?: object;
  inspect(): ApiInspector;
  /**
   * Streams a backup file of what was durable at one instant. `since` names an earlier backup, for an incremental one.
   */
  backup(options: Slow & { readonly since: string | undefined }): AsyncIterable<Uint8Array>;
  export(options: Slow & { readonly prefix: string }): AsyncIterable<ApiItem>;
  /** Writes the items in one batch. */
  import(items: readonly ApiItem[]): Promise<object>;
  /** Returns a view of the store whose writes use these options. */
  with(
    options: Waiting & {
      readonly w?: Level | undefined;
      readonly operationId?: string | undefined;
      readonly sloppy?: boolean | undefined;
    },
  ): ApiPlaces;
  /** Pulls what `r` members have under the key into this store. */
  refresh(key: string, options: Waiting & { readonly r: Level }): Promise<unknown>;
  /** Resolves once this store has everything that the token's session has seen. */
  session(options: Waiting & { readonly token?: string | undefined }): Promise<ApiSession>;
  /** Reports which members hold everything under the key. */
  copies(key: string): {
    readonly events: number;
    readonly holders: readonly string[];
    readonly missing: readonly string[];
  };
  remove(node: string, options: { readonly isForced: boolean }): Promise<void>;
  tokens(): readonly object[];
  createToken(options: {
    readonly name: string;
    readonly mode: 'read' | 'write' | 'admin';
    readonly prefixes: readonly string[];
    readonly expiresMs: number | null;
  }): Promise<string>;
  revokeToken(id: string): Promise<void>;
  keys(prefix: string, options: ScanOptions): Iterable<string>;
  /** Ends when the signal is aborted or the store closes. Throws `InvalidClock` if `since` is malformed. */
  watch(prefix: string, options: WatchOptions): ApiWatch;
  /** Returns the node's status as plain JSON values. */
  status(): ApiStatus;
}

export interface WatchOptions {
  /** The `clock` of an item to resume after, or `start` to list all existing data first. Default: from now on. */
  readonly since?: string;
  readonly signal: AbortSignal;
}

export interface ApiWatch extends AsyncIterable<ApiWatchItem> {
  /** The starting position. Pass it as `since` to resume before the first item has arrived. */
  readonly clock: string;
}

export type ApiWatchItem = ApiChange | ApiMark;

/** The latest state of one path. */
export interface ApiChange {
  readonly key: string;
  /** The path through nested maps, outermost field first. */
  readonly fields: readonly string[];
  readonly type: Exclude<TypeName, 'map'>;
  /** The element that changed. Sets only. */
  readonly element?: Value | undefined;
  /** False if the value was deleted, removed or expired. */
  readonly isPresent: boolean;
  /** An identifier that is equal for equal states of one path. */
  readonly state?: string;
  /**
   * A register's value, a counter's sum, or true for a flag or element that is on. Absent if nothing is present.
   * Reading it may throw `RecordDamaged`.
   */
  readonly value?: Value | undefined;
  /** Pass it as `since` to resume after this item. */
  readonly clock: string;
}

/** The two markers enclose a full listing. Anything missing from the listing has been removed. */
export interface ApiMark {
  readonly type: 'listing-begins' | 'listing-ends';
  readonly clock: string;
}

/** The part of the core's logger used here. Each call takes variable fields and a constant message. */
export interface Logger {
  debug(fields: Readonly<Record<string, unknown>>, message: string): void;
  error(fields: Readonly<Record<string, unknown>>, message: string): void;
}
