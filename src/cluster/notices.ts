/**
 * Where the notices of refused writes are stored (src/replica/rules/notices.ts). They lie among the operation records,
 * which leaves of all versions hold and expire, after a byte that no operation id contains.
 */
import { type ParsedPath, type Path, SYSTEM } from '../../crdts/path.ts';
import type { Value } from '../../crdts/value.ts';

export const NOTICES: Path = `${SYSTEM}o\xfe`;

/** Returns the prefix of the notices for one leaf. */
export const noticesOf = (node: string): Path => NOTICES + node;

/** The value of a notice. */
export interface Notice {
  readonly key: string;
  /** The names of the enclosing map fields, outermost first. */
  readonly fields: readonly string[];
  readonly type: ParsedPath['type'] | 'document';
  /** The element that was added or removed. Sets only. */
  readonly element?: Value;
  /**
   * A register's value, the amount added to a counter, or true for a flag or element that was turned on. Absent for a
   * delete and for a document.
   */
  readonly value?: Value;
  /** The value is absent because it was too large to keep. */
  readonly isTooLarge?: true;
  /** Why the batch was refused. */
  readonly reason: string;
  /** The member's wall clock time at the refusal. */
  readonly atMs: number;
  /** The number of records in the refused batch. */
  readonly batchSize: number;
}

export interface StoredNotice extends Notice {
  /** Whose share of the limit on notices it uses (fair-share.ts). Absent if an older member wrote it. */
  readonly user?: string;
}
