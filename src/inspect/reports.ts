/**
 * What the questions of this folder are answered with: plain values, as docs/reference/HTTP.md has them in JSON. They stand apart from
 * the code that makes them, since programs that never load it use them too (`hearsay/client`).
 */
import type { ParsedPath, TypeName } from '../../crdts/path.ts';
import type { Value } from '../../crdts/value.ts';

export type RecordType = ParsedPath['type'] | 'system';

export interface RecordPlace {
  /** null: a record of the store itself. */
  readonly key: string | null;
  /** Only where there are some. */
  readonly fields?: readonly string[];
  readonly type: RecordType;
  /** Of a set. */
  readonly element?: Value;
  /** Of the store's own records: what it is about. */
  readonly about?: string;
}

/** A page and where the next one begins; null on the last. */
export interface Page<Item> {
  readonly items: readonly Item[];
  readonly next: string | null;
}

export interface PageOptions {
  /** The `next` of the page before. */
  readonly after?: string | undefined;
  /** Items at most; default 100. */
  readonly limit?: number | undefined;
}

/** An event as it is named in answers. */
export interface NamedDot {
  /** `actor:n` */
  readonly dot: string;
  readonly actor: string;
  readonly n: number;
  /** The node that wrote it; null: nobody knows any more. */
  readonly node: string | null;
  readonly name: string | null;
  /** The wall time of its hybrid timestamp, as its writer's clock had it. */
  readonly timeMs: number;
  /** That is further ahead of this node's clock than clocks that are right ever are. */
  readonly isAhead?: true;
}

export type Outcome =
  /** What is read is what it says. */
  | 'wins'
  /** It is kept, and does not show. */
  | 'loses'
  /** Of a counter's chain: it is part of the sum. */
  | 'counts'
  /** The record's time to live has ended. */
  | 'expired'
  /** A delete, remembered until everyone who must know of it does; or a reset, that besides takes away from chains that are left. */
  | 'remembered';

export interface ExplainOptions extends PageOptions {
  /** The way through maps. */
  readonly fields?: readonly string[] | undefined;
  readonly type?: TypeName | undefined;
}

export interface Explanation extends Page<ExplainedRecord> {
  readonly key: string;
  /** Since when replaced values are noted, and how many are kept; null: this store keeps no journal. */
  readonly journal: { readonly sinceMs: number; readonly entries: number } | null;
}

export interface ExplainedRecord extends RecordPlace {
  readonly isPresent: boolean;
  /** As it is read; absent where nothing is present. */
  readonly value?: Value;
  /** How its type decides, in a sentence. */
  readonly rule: string;
  /** The wall time at which its time to live ends, or has ended. */
  readonly expiresMs?: number;
  /** Those that decide first. */
  readonly dots: readonly ExplainedDot[];
  /** Events that are known to be covered for this record alone, until a round completes; nearly always 0. */
  readonly residue: number;
  /** From the journal, the last replaced first. */
  readonly replaced: readonly ReplacedValue[];
}

export interface ExplainedDot extends NamedDot {
  readonly kind: 'value' | 'ghost' | 'mark';
  /** Of a register its value; of a flag or an element whether the event says on; of a counter's chain what it adds to the sum. */
  readonly value?: Value;
  /** In place of the value, where there is no room for it in this answer. */
  readonly valueBytes?: number;
  /** Of a counter's chain: its running totals. */
  readonly added?: number;
  readonly subtracted?: number;
  /** Of a mark: what the reset had seen. */
  readonly seen?: readonly SeenChain[];
  readonly expiresMs?: number;
  readonly outcome: Outcome;
  /** A sentence. */
  readonly why: string;
  /** Ids of members that have it, durable, as they told; of those that told that they lack it; of those not met in this run. null: no node runs here. */
  readonly holders: readonly string[] | null;
  readonly missing: readonly string[] | null;
  readonly unknown: readonly string[] | null;
}

export interface SeenChain {
  readonly actor: string;
  readonly node: string | null;
  readonly name: string | null;
  readonly added: number;
  readonly subtracted: number;
}

export interface ReplacedValue {
  readonly dot: string;
  readonly node: string | null;
  readonly name: string | null;
  readonly timeMs: number;
  readonly value?: Value;
  readonly valueBytes?: number;
  /** null: an event of which nothing is left here. */
  readonly replacedBy: string | null;
  readonly replacedByName: string | null;
  /** The wall time at which that came about on this node. */
  readonly atMs: number;
}

export interface PendingDelete extends RecordPlace, NamedDot {
  readonly kind: 'delete' | 'reset';
  /** Empty: the next look drops it. null: no node runs here, and nobody else knows. */
  readonly waitsFor: readonly WaitsFor[] | null;
  readonly hasResidue: boolean;
}

export interface WaitsFor {
  /** What kind of thing: the names of `Wait`. */
  readonly for: 'member' | 'residue' | 'chain' | 'actor' | 'clock' | 'leaf' | 'turn' | 'word';
  /** The node that it is about; null where it is about none, or it is not known. */
  readonly node: string | null;
  readonly name: string | null;
  /** A sentence. */
  readonly why: string;
}

export interface PendingDeletes extends Page<PendingDelete> {
  /** Deletes and resets that are remembered here, counted up to a bound. */
  readonly count: number;
  readonly isMore: boolean;
}

export interface ClockReport extends Page<ActorReport> {
  /** 16 hexadecimal digits: equal for equal clocks. */
  readonly hash: string;
  readonly actors: number;
  readonly events: number;
  /** Events that are covered for some records and not for all: until rounds complete. */
  readonly residue: number;
}

/** With the clock itself as text: what `differences` of another node takes, and `since` of a watch. */
export interface ClockAnswer extends ClockReport {
  readonly clock: string;
}

export interface ActorReport {
  readonly actor: string;
  /** The node that writes, or wrote, under it; null: nobody knows any more. */
  readonly node: string | null;
  readonly name: string | null;
  readonly events: number;
  /** What was seen of it, both bounds included; one range where nothing is missing. At most 100. */
  readonly ranges: readonly (readonly [from: number, to: number])[];
  /** It writes no more, for all that is known here. */
  readonly isEnded: boolean;
}

export interface Differences extends Page<DifferingRecord> {
  /** Events seen here and not there; those of which nothing is held were replaced by others. */
  readonly events: number;
  /** Deletes that the other has not seen may have been forgotten here. */
  readonly mayMissDeletes: boolean;
}

export interface DifferingRecord extends RecordPlace {
  /** Names the record, as text, and sorts as records do: what the two sides' answers are merged by. */
  readonly path: string;
  /** Nothing is left of it here: it was deleted. */
  readonly isDeleted: boolean;
  /** The dots of the record that the other has not seen. */
  readonly dots: readonly DifferingDot[];
}

export interface DifferingDot extends NamedDot {
  readonly kind: 'value' | 'ghost' | 'mark';
  /** As in an explanation, but of a chain its own sum; absent for records of the store itself. */
  readonly value?: Value;
  /** In place of the value, where there is no room for it in this answer. */
  readonly valueBytes?: number;
}

export interface BucketDigests {
  /** 32 hexadecimal digits for each of the 256 buckets. */
  readonly buckets: readonly string[];
  /** The clock's hash when the reading began, and when it ended: where they differ, it was written to meanwhile. */
  readonly before: string;
  readonly after: string;
}

export interface RecordDigest extends RecordPlace {
  readonly path: string;
  /** 32 hexadecimal digits. */
  readonly digest: string;
  /** Of how many live dots. */
  readonly dots: number;
}

export interface RecordDigests extends Page<RecordDigest> {
  /** Records that were read for this page. */
  readonly scanned: number;
}

export type Findable = 'conflicts' | 'large' | 'expiring';

export interface FindOptions extends PageOptions {
  /**
   * `conflicts`: registers with several concurrent values, flags and elements that are on and off concurrently (where off
   * wins). `large`: from `bytes` on. `expiring`: within `withinMs`.
   */
  readonly what: Findable;
  /** Of keys; default: all. */
  readonly prefix?: string | undefined;
  /** Default 64 KiB. */
  readonly bytes?: number | undefined;
  /** Default an hour. */
  readonly withinMs?: number | undefined;
}

export interface FoundRecord extends RecordPlace {
  /** About what the record takes here. */
  readonly bytes: number;
  /** Of conflicts: every concurrent value, the winner first; as many as there is room for. */
  readonly values?: readonly Value[];
  /** Of conflicts: how many values there are. */
  readonly versions?: number;
  readonly expiresMs?: number;
  /** The disk has damaged it: whether it is what was sought is not known. */
  readonly isDamaged?: true;
}

export interface Found extends Page<FoundRecord> {
  /** Records that were read for this page. */
  readonly scanned: number;
}

/** What to list: keys, or, with a key, the fields of a map. */
export interface ListOptions {
  readonly key?: string | undefined;
  /** The way to a map within the one under the key. */
  readonly fields?: readonly string[] | undefined;
  /** Of keys. */
  readonly prefix?: string | undefined;
  /** Behind this name (before it, with `reverse`); it need not exist. */
  readonly after?: string | undefined;
  /** Names at most; default 100. */
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
  /** With values, as far as they are not too large for one answer. */
  readonly hasValues?: boolean | undefined;
  /** With how much there is of each. */
  readonly hasSizes?: boolean | undefined;
}

export interface TypedValue {
  readonly type: TypeName;
  /** Absent where it was not asked for, and where it is too large for one answer. */
  readonly value?: Value;
}

/** What lives under one name, as one type. */
export interface ListedThing extends TypedValue, Partial<Contents> {
  readonly name: string;
  /** The disk has damaged some of it: what that was is not known, nor whether it is still there. */
  readonly isDamaged?: true;
}

export type ThingPage = Page<ListedThing>;

export interface WholeOptions {
  readonly fields?: readonly string[] | undefined;
  readonly type: TypeName;
}

export interface ElementOptions extends WholeOptions {
  readonly after?: Value | undefined;
  /** Default 100. */
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
}

export interface ElementPage {
  readonly items: readonly Value[];
  readonly isMore: boolean;
}

export interface Contents {
  readonly records: number;
  /** About what they take here: paths, values, the names of events. */
  readonly bytes: number;
  /** There are more than were counted. */
  readonly isMore: boolean;
}

export interface VerifyProgress {
  readonly phase: 'records' | 'indexes';
  /** Read so far; entries of indexes are counted apart. */
  readonly records: number;
  readonly entries: number;
  readonly findings: number;
}

/** What is wrong at one place of a store. */
export interface VerifyFinding extends Partial<RecordPlace> {
  /** One of the names in docs/reference/CLI.md. */
  readonly what: string;
  /** A sentence. */
  readonly means: string;
  /** `actor:n` */
  readonly dot?: string;
  /** In the place of a key that cannot be read: its bytes, hexadecimal. */
  readonly bytes?: string;
}

export interface VerifyReport {
  /** Nothing was found. */
  readonly isGood: boolean;
  readonly records: number;
  /** Events held, deletes among them. */
  readonly dots: number;
  readonly ghosts: number;
  /** Of names and values. */
  readonly bytes: number;
  /** What the records sum up to, and what is kept with them: 32 hexadecimal digits. */
  readonly fingerprint: string;
  readonly storedFingerprint: string | null;
  /** The first 1,000. */
  readonly findings: readonly VerifyFinding[];
  /** Of each kind. */
  readonly counts: Readonly<Record<string, number>>;
  /** Why there was no repair, where one was asked for. */
  readonly notRepaired?: string;
}

export type VerifyEvent =
  | { readonly event: 'progress'; readonly data: VerifyProgress }
  /** What was found before a repair; the report after it follows. */
  | { readonly event: 'repaired'; readonly data: VerifyReport }
  /** The last one. */
  | { readonly event: 'report'; readonly data: VerifyReport };
