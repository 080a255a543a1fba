/**
 * What the HTTP API needs of a store, and no more. The edge stands below the store and may not import it; the store that
 * `open()` gives satisfies this by its shape.
 */
import type { Place, ScanOptions } from '../../crdts/handles.ts';
import type { TypeName } from '../../crdts/path.ts';
import type { Value } from '../../crdts/value.ts';

/** What a write returns: resolves once it is durable, to the names of its events, and of the members that were waited for. */
export interface Writes extends PromiseLike<Written> {
  /** Of a removal of much, which takes a while: resolves once nothing can stop it. */
  readonly noted?: (() => Promise<void>) | undefined;
}

export interface Written {
  readonly dots: readonly string[];
  readonly acknowledged: readonly string[];
  /** Where there may be a million events: the last of them alone. */
  readonly latest?: (count: number) => readonly string[];
}

export type Level = 'one' | 'two' | 'three' | 'quorum' | 'all' | number;

export interface Waiting {
  /** For logs and traces. */
  readonly scope?: { readonly requestId: string; readonly traceparent: string | undefined } | undefined;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ApiPlaces {
  /** Everything under one key. Throws `PathTooLong`, `InvalidValue`. */
  key(key: string): Place<Writes>;
}

export interface ApiSession {
  /** Throws `SessionTooLarge`. */
  token(): Promise<string>;
}

export interface ApiStatus {
  readonly node: string;
  readonly state: string;
  /** It answers with more than what it held when it started. */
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

/** What lives under a name, as one type. */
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

/** Answers are plain values, as the library's `Inspector` has them; docs/reference/HTTP.md tells their fields. */
export interface ApiInspector {
  explain(
    key: string,
    options: Paging & { readonly fields: readonly string[]; readonly type: TypeName | undefined },
  ): Promise<object>;
  pending(options: Paging): Promise<object>;
  clock(options: Paging): Promise<object>;
  differences(clock: string, options: Paging): Promise<object>;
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

/** One thing of an export. */
export interface ApiItem {
  readonly key: string;
  readonly fields?: readonly string[] | undefined;
  readonly type: Exclude<TypeName, 'map'>;
  readonly element?: Value | undefined;
  readonly value?: Value | undefined;
  readonly expiresMs?: number | undefined;
}

export interface ApiStore extends ApiPlaces {
  inspect(): ApiInspector;
  /** What was durable at one instant, as a backup file. `since`: of an earlier one. */
  backup(options: Slow & { readonly since: string | undefined }): AsyncIterable<Uint8Array>;
  export(options: Slow & { readonly prefix: string }): AsyncIterable<ApiItem>;
  /** Makes things be so, in one batch. */
  import(items: readonly ApiItem[]): Promise<object>;
  /** The same store, whose writes ask for more. */
  with(options: Waiting & { readonly w?: Level | undefined; readonly operationId?: string | undefined }): ApiPlaces;
  /** Brings what `r` members have under the key here. */
  refresh(key: string, options: Waiting & { readonly r: Level }): Promise<unknown>;
  /** Resolves once this store has what the token's session had seen. */
  session(options: Waiting & { readonly token?: string | undefined }): Promise<ApiSession>;
  /** On which members what is under the key is. */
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
  /** Ends when the signal is aborted and when the store is closed. Throws `InvalidClock` for a `since` that is none. */
  watch(prefix: string, options: WatchOptions): ApiWatch;
  /** For people and programs; plain JSON values. */
  status(): ApiStatus;
}

export interface WatchOptions {
  /** The `clock` of an item that was seen, or `start` for all there is first; absent: from now on. */
  readonly since?: string;
  readonly signal: AbortSignal;
}

export interface ApiWatch extends AsyncIterable<ApiWatchItem> {
  /** Where it begins: as `since`, to begin there again before the first item has come. */
  readonly clock: string;
}

export type ApiWatchItem = ApiChange | ApiMark;

/** The newest state of one path. */
export interface ApiChange {
  readonly key: string;
  /** The fields on the way through maps, outermost first. */
  readonly fields: readonly string[];
  readonly type: Exclude<TypeName, 'map'>;
  /** Only for sets: which element. */
  readonly element?: Value | undefined;
  /** False where it was deleted, removed or expired. */
  readonly isPresent: boolean;
  /** Equal for equal states of one path. */
  readonly state?: string;
  /** A register's value, a counter's sum, true for what is on; absent where nothing is present. To read it may throw `RecordDamaged`. */
  readonly value?: Value | undefined;
  /** Pass it as `since`, and what comes is what this item's reader has not seen. */
  readonly clock: string;
}

/** Between the two, everything that is there; what is not among it is not there any more. */
export interface ApiMark {
  readonly type: 'listing-begins' | 'listing-ends';
  readonly clock: string;
}

/** The core's logger, as far as it is used here: what varies, and constant text. */
export interface Logger {
  debug(fields: Readonly<Record<string, unknown>>, message: string): void;
  error(fields: Readonly<Record<string, unknown>>, message: string): void;
}
