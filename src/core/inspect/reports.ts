/**
 * The result types of the inspector: plain values that match the JSON in docs/reference/HTTP.md. They are separate from
 * the code that produces them because `hearsay/client` uses the types without loading that code.
 */
import type { ParsedPath, TypeName } from '../../../crdts/encoding/path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { DeviceNamed } from '../protocol/terms.ts';

/** `stock` stands for all records of a stock, in `explain` and `find`. */
export type RecordType = ParsedPath['type'] | 'stock' | 'system';

export interface RecordPlace {
  /** Null for a system record. */
  readonly key: string | null;
  /** The path through nested maps. Omitted if empty. */
  readonly fields?: readonly string[];
  readonly type: RecordType;
  /** For a set: the element. */
  readonly element?: Value;
  /** For a system record: what it describes. */
  readonly about?: string;
}

/** One page of results. `next` is the cursor for the following page, or null on the last page. */
export interface Page<Item> {
  readonly items: readonly Item[];
  readonly next: string | null;
}

export interface PageOptions {
  /** The `next` cursor of the previous page. */
  readonly after?: string | undefined;
  /** The maximum number of items. Default: 100. */
  readonly limit?: number | undefined;
}

/** A dot (event id) with its writer and time. */
export interface NamedDot extends DeviceNamed {
  /** The dot as `actor:n`. */
  readonly dot: string;
  readonly actor: string;
  readonly n: number;
  /** The id of the node that wrote it, or null if unknown. */
  readonly node: string | null;
  readonly name: string | null;
  /** The wall-clock part of its hybrid timestamp, according to the writer's clock. */
  readonly timeMs: number;
  /** Set if the timestamp is too far ahead of this node's wall clock for both clocks to be correct. */
  readonly isAhead?: true;
}

export type Outcome =
  /** Reads return this dot's value. */
  | 'wins'
  /** The dot is kept, but reads do not return it. */
  | 'loses'
  /** The dot belongs to a counter chain that contributes to the sum. */
  | 'counts'
  /** The record's time to live has elapsed. */
  | 'expired'
  /** The delete of a row hides the value. It stays stored until the row is restored or purged. */
  | 'hidden'
  /**
   * A tombstone, kept until every member has it. A reset tombstone also subtracts from the remaining counter chains.
   * The mark of a row's delete, in the field `~d`, has this outcome too.
   */
  | 'remembered';

export interface ExplainOptions extends PageOptions {
  /** The path through nested maps. */
  readonly fields?: readonly string[] | undefined;
  readonly type?: TypeName | undefined;
}

export interface Explanation extends Page<ExplainedRecord> {
  readonly key: string;
  /** When the journal was started and how many replaced values it holds. Null if the store has no journal. */
  readonly journal: { readonly sinceMs: number; readonly entries: number } | null;
}

export interface ExplainedRecord extends RecordPlace {
  readonly isPresent: boolean;
  /** The value that a read returns. Absent if `isPresent` is false. */
  readonly value?: Value;
  /** A description of the type's conflict rule. */
  readonly rule: string;
  /** The wall-clock time at which the record expires or expired. */
  readonly expiresMs?: number;
  /** The record's dots, starting with those that determine its value. At most 1,000, and fewer above 100 members. */
  readonly dots: readonly ExplainedDot[];
  /** The number of the record's dots. Set only if `dots` does not list them all. */
  readonly dotCount?: number;
  /**
   * The number of dots in the record's causal context that are not yet in the clock. They join it when an anti-entropy
   * round completes, so this is nearly always 0.
   */
  readonly residue: number;
  /** Earlier values from the journal, most recently replaced first. */
  readonly replaced: readonly ReplacedValue[];
  /** For a stock: what each holder has done. A stock has no `dots`. */
  readonly accounts?: readonly StockAccount[];
}

/** The totals of one holder of a stock, since the stock was created. */
export interface StockAccount extends DeviceNamed {
  readonly holder: string;
  readonly name: string | null;
  readonly added: number;
  readonly taken: number;
  /** What it has given to other holders, and received from them. */
  readonly given: number;
  readonly received: number;
  /** What it has reclaimed from lost holders, and what was reclaimed from it. */
  readonly reclaimed: number;
  readonly lost: number;
  /** What it has paid of other holders' overdrafts. */
  readonly paid: number;
  /** What it has spent beyond its share. */
  readonly overdrawn: number;
  readonly share: number;
  /** The wall-clock time of its last write, or null if it has only received. */
  readonly lastMs: number | null;
}

export interface ExplainedDot extends NamedDot {
  readonly kind: 'value' | 'ghost' | 'mark';
  /**
   * For a register, the value. For a flag or set element, whether the dot turns it on. For a counter chain, its
   * contribution to the sum.
   */
  readonly value?: Value;
  /** The value's size. Replaces `value` if the response has no room for it. */
  readonly valueBytes?: number;
  /** For a counter chain: its running totals. */
  readonly added?: number;
  readonly subtracted?: number;
  /** For a reset tombstone (`mark`): the chains that the reset had seen. */
  readonly seen?: readonly SeenChain[];
  /** The number of those chains. Set only if `seen` does not list them all. */
  readonly seenCount?: number;
  readonly expiresMs?: number;
  readonly outcome: Outcome;
  /** A human-readable explanation of `outcome`. */
  readonly why: string;
  /**
   * Member ids, by what each last advertised: `holders` have the dot durably, `missing` lack it, and `unknown` have not
   * been reached since this node started. All three are null for a read-only store.
   */
  readonly holders: readonly string[] | null;
  readonly missing: readonly string[] | null;
  readonly unknown: readonly string[] | null;
}

export interface SeenChain extends DeviceNamed {
  readonly actor: string;
  readonly node: string | null;
  readonly name: string | null;
  readonly added: number;
  readonly subtracted: number;
}

export interface ReplacedValue extends DeviceNamed {
  readonly dot: string;
  readonly node: string | null;
  readonly name: string | null;
  readonly timeMs: number;
  readonly value?: Value;
  readonly valueBytes?: number;
  /** The dot that replaced the value, or null if no trace of that dot remains locally. */
  readonly replacedBy: string | null;
  readonly replacedByName: string | null;
  readonly replacedByDeviceName?: string;
  /** The wall-clock time at which the value was replaced on this node. */
  readonly atMs: number;
}

export interface PendingDelete extends RecordPlace, NamedDot {
  readonly kind: 'delete' | 'reset';
  /**
   * What the tombstone is waiting for. If empty, the next sweep drops it. Null for a read-only store, which cannot
   * know. It lists the members that lack the tombstone, and up to 100 other conditions.
   */
  readonly waitsFor: readonly WaitsFor[] | null;
  readonly hasResidue: boolean;
}

export interface WaitsFor extends DeviceNamed {
  /** The kind of condition. `residue` refers to the record's causal context. */
  readonly for: 'member' | 'residue' | 'chain' | 'actor' | 'clock' | 'leaf' | 'turn' | 'word' | 'feed';
  /** The id of the node concerned, or null if there is none or it is unknown. */
  readonly node: string | null;
  readonly name: string | null;
  /** A human-readable explanation. */
  readonly why: string;
}

export interface PendingDeletes extends Page<PendingDelete> {
  /** The number of local tombstones, including reset tombstones. Counting stops at 1,000; see `isMore`. */
  readonly count: number;
  readonly isMore: boolean;
}

export interface ClockReport extends Page<ActorReport> {
  /** A hash of the clock, 16 hexadecimal digits. Equal clocks have equal hashes. */
  readonly hash: string;
  readonly actors: number;
  readonly events: number;
  /**
   * The number of dots that are in per-record causal contexts but not yet in the clock. They join it as anti-entropy
   * rounds complete.
   */
  readonly residue: number;
}

/**
 * A clock report plus the encoded clock, which you can pass to `differences` on another node or as a watch's `since`.
 */
export interface ClockAnswer extends ClockReport {
  readonly clock: string;
}

export interface ActorReport extends DeviceNamed {
  readonly actor: string;
  /** The id of the node that writes or wrote as this actor, or null if unknown. */
  readonly node: string | null;
  readonly name: string | null;
  readonly events: number;
  /** The event numbers seen, as at most 100 inclusive ranges. A single range means that there are no gaps. */
  readonly ranges: readonly (readonly [from: number, to: number])[];
  /** True if the actor is known to have stopped writing. */
  readonly isEnded: boolean;
}

export interface Differences extends Page<DifferingRecord> {
  /**
   * The number of events that this replica has seen and the other has not. It includes overwritten events, which
   * `items` does not list.
   */
  readonly events: number;
  /** True if this replica may have garbage-collected tombstones that the other has not seen. */
  readonly mayMissDeletes: boolean;
}

/** What the member `from` has and the member `to` lacks, as far as this replica knows. */
export interface Comparison extends Page<DifferingRecord> {
  readonly from: ComparedMember;
  readonly to: ComparedMember;
  /** The number of events, including overwritten ones. Null if the clock of either member is unknown. */
  readonly events: number | null;
  /** How many of `events` this replica lacks too. `items` cannot list their records. */
  readonly eventsNotHere: number | null;
  /** True if this replica may have garbage-collected tombstones that `to` has not seen. */
  readonly mayMissDeletes: boolean;
}

export interface ComparedMember {
  readonly node: string;
  readonly name: string | null;
  /**
   * What this replica knows of the member's clock. `own`: it is this replica. `live`: it is connected and reports its
   * changes. `stale`: the clock is that of the last contact. `none`: no contact since this node started.
   */
  readonly knowledge: 'own' | 'live' | 'stale' | 'none';
  /** Seconds since the member's last sign of life, or null if unknown. A stale clock is at least this old. */
  readonly silenceS: number | null;
}

export interface DifferingRecord extends RecordPlace {
  /** The record's path as text. It sorts in record order, so it can be used to merge the results of two nodes. */
  readonly path: string;
  /** True if the record has been deleted on this replica. */
  readonly isDeleted: boolean;
  /** The value of a counter on this replica. Each of its dots has only one writer's part. */
  readonly total?: number | bigint;
  /** The record's dots that the other replica has not seen. */
  readonly dots: readonly DifferingDot[];
}

export interface DifferingDot extends NamedDot {
  readonly kind: 'value' | 'ghost' | 'mark';
  /**
   * Like `ExplainedDot.value`, except that a counter chain reports its own sum, ignoring resets. Absent for system
   * records.
   */
  readonly value?: Value;
  /** The value's size. Replaces `value` if the response has no room for it. */
  readonly valueBytes?: number;
}

export interface BucketDigests {
  /** One digest of 32 hexadecimal digits for each of the 256 buckets. */
  readonly buckets: readonly string[];
  /** The clock's hash at the start and at the end of the scan. They differ if the store changed during the scan. */
  readonly before: string;
  readonly after: string;
}

export interface RecordDigest extends RecordPlace {
  readonly path: string;
  /** 32 hexadecimal digits. */
  readonly digest: string;
  /** The number of live dots in the digest. */
  readonly dots: number;
}

export interface RecordDigests extends Page<RecordDigest> {
  /** The number of records scanned for this page. */
  readonly scanned: number;
}

export type Findable = 'conflicts' | 'large' | 'expiring';

export interface FindOptions extends PageOptions {
  /**
   * What to search for.
   * - `conflicts`: registers with concurrent values that differ, and disable-wins flags and remove-wins set elements that
   *   were concurrently turned on and off. Internal fields and rows in the trash are left out.
   * - `large`: records of at least `bytes`.
   * - `expiring`: records that expire within `withinMs`.
   */
  readonly what: Findable;
  /** Searches only keys that start with this prefix. Default: all keys. */
  readonly prefix?: string | undefined;
  /** For `large`: the minimum size. Default: 64 KiB. */
  readonly bytes?: number | undefined;
  /** For `expiring`: how far to look ahead. Default: one hour. */
  readonly withinMs?: number | undefined;
}

export interface FoundRecord extends RecordPlace {
  /** The record's approximate stored size. */
  readonly bytes: number;
  /** For `conflicts`: the concurrent values, winner first, as many as fit in the response. */
  readonly values?: readonly Value[];
  /** For `conflicts`: the total number of different concurrent values. */
  readonly versions?: number;
  /** For `conflicts`: the dots of the first 1,000 concurrent values, in the order of `values`. */
  readonly dots?: readonly (NamedDot & { readonly expiresMs?: number })[];
  readonly expiresMs?: number;
  /** Set if the record is corrupt, so that it is unknown whether it matches. */
  readonly isDamaged?: true;
}

export interface Found extends Page<FoundRecord> {
  /** The number of records scanned for this page. */
  readonly scanned: number;
}

/** Selects what to list: keys or, if `key` is given, the fields of that map. */
export interface ListOptions {
  readonly key?: string | undefined;
  /** The path to a nested map under `key`. */
  readonly fields?: readonly string[] | undefined;
  /** Lists only keys that start with this prefix. */
  readonly prefix?: string | undefined;
  /** Starts after this name, or before it with `reverse`. The name need not exist. */
  readonly after?: string | undefined;
  /** Stops at this name, and leaves it out. The name need not exist. */
  readonly until?: string | undefined;
  /** The maximum number of names. Default: 100. */
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
  /** Includes values, except those too large for one response. */
  readonly hasValues?: boolean | undefined;
  /** Includes each item's record count and size. */
  readonly hasSizes?: boolean | undefined;
}

export interface TypedValue {
  readonly type: TypeName;
  /** Absent if values were not requested or this one is too large for one response. */
  readonly value?: Value;
}

/** The value of one type under one key or field. */
export interface ListedThing extends TypedValue, Partial<Contents> {
  readonly name: string;
  /** Set if some of the item's records are corrupt. Its value is then unknown, and it may have been deleted. */
  readonly isDamaged?: true;
}

export type ThingPage = Page<ListedThing>;

export interface WholeOptions {
  readonly fields?: readonly string[] | undefined;
  readonly type: TypeName;
}

export interface ElementOptions extends WholeOptions {
  readonly after?: Value | undefined;
  readonly until?: Value | undefined;
  /** The maximum number of elements. Default: 100. */
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
}

export interface ElementPage {
  readonly items: readonly Value[];
  readonly isMore: boolean;
}

export interface Contents {
  readonly records: number;
  /** The approximate stored size, including paths, values and dots. */
  readonly bytes: number;
  /** True if counting stopped at the limit. */
  readonly isMore: boolean;
}

export interface VerifyProgress {
  readonly phase: 'records' | 'indexes';
  /** The number of records read so far. `entries` counts index entries. */
  readonly records: number;
  readonly entries: number;
  readonly findings: number;
}

/** One problem that verification found. */
export interface VerifyFinding extends Partial<RecordPlace> {
  /** The kind of problem: one of the names in docs/reference/CLI.md. */
  readonly what: string;
  /** A human-readable explanation. */
  readonly means: string;
  /** The space concerned. Absent for the default space. */
  readonly space?: string;
  /** The dot concerned, as `actor:n`. */
  readonly dot?: string;
  /** The raw path in hexadecimal, if the key cannot be decoded. */
  readonly bytes?: string;
}

/** A file whose key lists it, but whose contents the member lacks. */
export interface MissingFile {
  /** Absent for the default space. */
  readonly space?: string;
  readonly key: string;
  /** These three are from its description. */
  readonly file: string;
  readonly name: string;
  readonly size: number;
}

export interface MissingFiles {
  readonly count: number;
  /** The first 1,000. */
  readonly files: readonly MissingFile[];
}

export interface VerifyReport {
  /** True if no corruption was found. `missingFiles` do not count. */
  readonly isGood: boolean;
  readonly records: number;
  /** The number of stored dots, including tombstones. `ghosts` counts only the tombstones. */
  readonly dots: number;
  readonly ghosts: number;
  /** The total size of paths and values. */
  readonly bytes: number;
  /** The number of spaces checked, if the store has any. The totals include them, but the fingerprints do not. */
  readonly spaces?: number;
  /** The fingerprint computed from the records, 32 hexadecimal digits. It should equal `storedFingerprint`. */
  readonly fingerprint: string;
  readonly storedFingerprint: string | null;
  /** The first 1,000 findings. */
  readonly findings: readonly VerifyFinding[];
  /** The number of findings of each kind. */
  readonly counts: Readonly<Record<string, number>>;
  /** Why the problems were not repaired, if that needs explaining. */
  readonly notRepaired?: string;
  /** Present if a member without corruption lists files whose contents it lacks, as after a restore from a backup. */
  readonly missingFiles?: MissingFiles;
}

export type VerifyEvent =
  | { readonly event: 'progress'; readonly data: VerifyProgress }
  /** The report from before a repair. A second report follows. */
  | { readonly event: 'repaired'; readonly data: VerifyReport }
  /** The final event. */
  | { readonly event: 'report'; readonly data: VerifyReport };
