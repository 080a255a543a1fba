/**
 * What a write rule is given and may answer, and how the change of one record is put to it.
 */
import { documentsAt } from '../../../../../crdts/documents/chunk-path.ts';
import { corruptRecordError, readStored } from '../../../../../crdts/errors/corruption.ts';
import { hasCode } from '../../../../../crdts/errors/error.ts';
import { parsePath, type ParsedPath, type Path } from '../../../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, liveEntries } from '../../../../../crdts/records/record.ts';
import { counterValue, isCounterPresent } from '../../../../../crdts/types/counter.ts';
import { decodeValue, registerValue } from '../../../../../crdts/types/register.ts';
import { isOn } from '../../../../../crdts/types/toggle.ts';
import { type Value } from '../../../../../crdts/encoding/value.ts';
import { type AppClaims, type Grant } from '../../../cluster/grants.ts';
import type { RuleIndexes, SpaceReader } from './reader.ts';
import { checkNumber, hasNumber, numbered } from '../../../../../crdts/handles/interface-number.ts';

/** A change of one register, counter, flag or set element, or of a document or a stock. */
export interface ProposedWrite {
  /** The writer's token, with its `user` and the app's own `claims`. Null if the writer has none. */
  readonly token: Grant | null;
  /** The name of the space. Absent in the default space. */
  readonly space?: string;
  readonly key: string;
  /** The path through nested maps, outermost field first. Empty unless the key holds a map. */
  readonly fields: readonly string[];
  readonly type: ParsedPath['type'] | 'document' | 'stock';
  /** The element that is added or removed. Sets only. */
  readonly element?: Value;
  /**
   * The value on this member: a register's value, a counter's sum, a stock's amount, or true for a flag or element that is on. Undefined
   * if there is none, and for a document.
   */
  readonly oldValue: Value | undefined;
  /** The value written. Undefined for a delete, and for a document. */
  readonly newValue: Value | undefined;
  /** Stocks only: what the batch adds and takes. Rules are not asked about moving shares. */
  readonly added?: number;
  readonly taken?: number;
  /** Stocks only: the batch has a take that is marked as having already happened. */
  readonly hasHappened?: true;
  /** Stocks only: after the batch, the stock allows such takes. */
  readonly allowsShortfall?: true;
  /** The wall clock time at which the value expires, if it has a time to live or its key has a deadline. */
  readonly expiresMs?: number;
  /**
   * The member has verified that the batch brings back exactly what this user last deleted under this key. For a key
   * that is no row, it is never set unless a rule has `needsRestores`.
   */
  readonly isRestore?: true;
  /** The value returns from the trash with its row. It was stored all the time. */
  readonly isReturning?: true;
}

type RecordWrite = ProposedWrite & { readonly type: ParsedPath['type'] | 'document' };

/** Returns true to allow the write. Returns false, or the reason as text, to refuse it. It must be synchronous. */
export type Rule = {
  (write: ProposedWrite): boolean | string;
  /** Set it to true to get `isRestore`. Members then keep a note about each delete. */
  needsRestores?: boolean;
};

/** A rule that also reads the space that it validates, as it is before the write's batch. */
export type ReadingRule = {
  (write: ProposedWrite, reader: SpaceReader): boolean | string;
  needsRestores?: boolean;
  /** Internal: see `BatchRule`. */
  readonly describeCollections?: BatchRule['describeCollections'];
};

/** A rule that validates several records together. `rowRules` in `hearsay/collections` returns one. */
export interface BatchRule {
  /** Internal. Yields questions about the batch. The first answer that is not `true` refuses it. */
  questionsAbout(batch: ProposedBatch): Iterable<Question>;
  readonly needsRestores?: boolean;
  /** Internal: the definitions of the collections that it validates. The member keeps their indexes in every space. */
  readonly definitions?: readonly object[];
  /** Internal: the code that keeps them, so that only a member with such a rule loads it. See rule-options.ts. */
  readonly keepIndexes?: (...parts: never) => RuleIndexes;
  /** Internal: returns a `KnownCollection` for each collection that it validates. That type is too deep for `OpenOptions`. */
  readonly describeCollections?: () => readonly object[];
  /** Internal: the function of `allowAgreement`. */
  readonly allowsCall?: (call: AgreementCall) => unknown;
}

/** What a user wants to do with an agreed key, a lock or a queue. */
export interface AgreementCall {
  /**
   * `set` changes or deletes an agreed key. `lock` takes, renews or releases a lock or lease. `add` adds a job. `work` is
   * any other use of a queue: reading, taking, finishing, requeueing or discarding its jobs.
   */
  readonly action: 'set' | 'lock' | 'add' | 'work';
  /** The name of the key, lock or queue. */
  readonly name: string;
  /** The new value for `set` and `add`. Undefined for a delete, and for other actions. */
  readonly value: Value | undefined;
  /** Undefined in the default space. */
  readonly space: string | undefined;
  readonly user: string;
  /** The custom claims in the user's token, or an empty object. */
  readonly claims: AppClaims;
}

/** What the option `validate` takes. */
export type AnyRule = ReadingRule | BatchRule;

/** Call with each rule that has internal members. */
export const numberedRule = <R extends AnyRule>(rule: R): R => numbered(rule, 'A write rule', 'judgeBatch', 'describe');

/** Throws `VersionMismatch` for a rule from a copy of hearsay with another interface. The app's own functions have no number. */
export function isRule(rule: unknown): rule is AnyRule {
  const object = Object(rule) as Partial<BatchRule>;
  if (hasNumber(object) || 'judgeBatch' in object || (typeof rule === 'function' && 'describe' in object))
    checkNumber(object, 'A write rule');
  return typeof rule === 'function' || typeof object.questionsAbout === 'function';
}

export interface ProposedBatch {
  readonly token: Grant | null;
  /** Undefined in the default space. */
  readonly space: string | undefined;
  readonly changes: readonly Change[];
  readonly reader: SpaceReader;
  /** Whether the leaf that sends the batch wrote this stored value. False for an HTTP client. */
  readonly isOwn: (entry: Entry) => boolean;
  /** Undefined unless a rule has `needsRestores`. */
  readonly isRestored?: IsRestored | undefined;
  /**
   * If the batch is accepted, the member removes what these changes have added, in the same commit. They must replace no
   * value, except a row's `~edited`. All rules are then asked again, without these changes.
   * Undefined for an HTTP client, and for a batch that is validated in parts.
   */
  readonly discard?: ((changes: readonly Change[]) => void) | undefined;
  /** All rules of the member. */
  readonly rules: readonly AnyRule[];
}

/** Whether the change at `path` is part of a restore. See restores.ts. */
export type IsRestored = (path: Path) => boolean;

export interface Question {
  /** The record that a refusal names. */
  readonly path: Path;
  /** Answers like a `Rule`. It is called before the next question is taken. */
  readonly ask: () => unknown;
  /** It is called after a refusal, and returns whether the cause is that the row is gone. */
  readonly lacksRow?: () => boolean;
}

/** What a write would do to one record. */
export interface Change {
  readonly path: Path;
  readonly before: readonly Entry[];
  readonly after: readonly Entry[];
  /** The dots that it adds. */
  readonly added: readonly Entry[];
  /** The deadline that the record's key has after the batch, if that is still to come. */
  readonly keyExpiresMs?: number;
  /** It changes a deadline, and is the replica's own or has been validated as a delete of that key. Rules are not asked about it. */
  readonly isAllowed?: true;
  /** Set if the record has the marks of deletes. The other changes of the key then show their effect. */
  readonly marking?: Marking;
  /** Set if the values return because a delete is undone: the marks of that. */
  readonly undone?: readonly Entry[];
}

/** What a batch does to the marks of one key (crdts/deletes/mark.ts). */
export interface Marking {
  /** What it does to the row by itself. */
  readonly actions: readonly ('trash' | 'restore' | 'erase')[];
  /** The keys of the parents with whose delete or restore the key goes or returns. The writer names them. */
  readonly follows: readonly string[];
  /** It undoes a delete that is purged, or that it knows to be closed. */
  readonly isTooLate: boolean;
  /** It purges a row that somebody has restored meanwhile. */
  readonly hasMetRestore: boolean;
  /** One mark of each delete that it undoes. */
  readonly undone: readonly Entry[];
}

/** Why a batch was refused, and the first record that was not allowed. */
export interface Refusal {
  readonly path: Path;
  readonly key: string;
  readonly reason: string;
  readonly lacksRow?: boolean | undefined;
  /** The leaf has only passed the change on, so it gets no notice. */
  readonly isForeign?: boolean;
}

export const isCounter = (path: Path): boolean => path.endsWith('\0c') && parsePath(path).type === 'counter';

/** Returns one write for each added value, because a value that loses against a concurrent one can be read too. */
export function writesOf(change: Change, token: Grant | null, nowMs: number): RecordWrite[] {
  const { path, before, after, added, keyExpiresMs = Infinity } = change;
  const place = { token, ...parsePath(path) };
  /** `ownMs` is the value's own expiry time, or 0 for never. */
  const expiryWith = (ownMs: number): Pick<RecordWrite, 'expiresMs'> => {
    const expiresMs = Math.min(ownMs || Infinity, keyExpiresMs);
    return expiresMs === Infinity ? {} : { expiresMs };
  };
  if (documentsAt(path) !== null && place.fields.length > 0)
    return [
      { ...place, fields: place.fields.slice(0, -1), type: 'document', oldValue: undefined, newValue: undefined },
    ];
  if (place.type === 'counter') {
    const newValue = sumOf(after);
    return [{ ...place, oldValue: sumOf(before), newValue, ...(newValue !== undefined && expiryWith(0)) }];
  }
  const isRegister = place.type === 'register';
  const oldValue = isRegister ? registerValue(before, nowMs) : isOn(before, nowMs) || undefined;
  const values = liveEntries(added, 0);
  const writes: RecordWrite[] = values.map((entry) => ({
    ...place,
    oldValue,
    newValue: isRegister ? decodeValue(entry.body) : isOn([entry], 0) || undefined,
    ...expiryWith(entry.expires),
  }));
  if (writes.length > 0) return writes;
  // Removing the *off* of a flag or set in which off wins may turn it on.
  const isTurnedOn = !isRegister && oldValue === undefined && isOn(after, nowMs);
  return [{ ...place, oldValue, newValue: isTurnedOn || undefined }];
}

/**
 * Like `writesOf`, for rules. Throws `RecordDamaged`. A write that replaces a corrupt value heals it, so then only reading
 * its `oldValue` throws.
 */
export function proposedWrites(
  change: Change,
  { token, space, reader, isRestored, isOwn }: ProposedBatch,
): ProposedWrite[] {
  const { path, before, after, undone } = change;
  const facts = {
    ...(space !== undefined && { space }),
    ...((isRestored?.(path) || undone?.every(isOwn)) && { isRestore: true as const }),
    ...(undone && { isReturning: true as const }),
  };
  const read = (each: Change): ProposedWrite[] =>
    readStored(path, () => writesOf(each, token, reader.recordHost.nowMs())).map((write) =>
      Object.assign(write, facts),
    );
  try {
    return read(change);
  } catch (error) {
    const isHealing = !isCounter(path) && liveEntries(before, 0).every((entry) => !after.includes(entry));
    if (!isHealing || !hasCode(error, ['RecordDamaged'])) throw error;
    return read({ ...change, before: [] }).map((write) => ({
      ...write,
      get oldValue(): never {
        throw corruptRecordError(path);
      },
    }));
  }
}

/** Whether the change makes an existing value expire sooner. That is a delayed delete, so rules validate it as one too. */
export function shortensLife({ path, before, after, added }: Change, nowMs: number): boolean {
  if (!added.some(({ expires }) => expires !== 0)) return false;
  if ((expiryOf(after) || Infinity) >= (expiryOf(before) || Infinity)) return false;
  return parsePath(path).type === 'register' ? liveEntries(before, nowMs).length > 0 : isOn(before, nowMs);
}

const sumOf = (entries: readonly Entry[]): number | undefined =>
  isCounterPresent(entries) ? Number(counterValue(entries)) : undefined;
