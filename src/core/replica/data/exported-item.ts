/**
 * The items that src/runtime/backup/export.ts writes and import-items.ts reads.
 *
 * Their field names and the values of `type` are public, and must not change. Export files have them too, except for
 * `lacksContents` (docs/reference/FORMATS.md).
 */
import type { ParsedPath } from '../../../../crdts/encoding/path.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { descriptionIn } from '../../protocol/files.ts';

/** One line of an export: a register, a counter, a stock, a flag, one element of a set, or a part of a file's contents. */
export interface ExportedItem {
  readonly key: string;
  /** The field names that lead to the value through nested maps. */
  readonly fields?: readonly string[] | undefined;
  readonly type: ParsedPath['type'] | 'stock' | 'file-hashes' | 'file-chunk';
  /** The element, if the type is a set. */
  readonly element?: Value | undefined;
  /** The value of a register, a counter, a stock or a part of a file. Flags and set elements need none. */
  readonly value?: Value | undefined;
  /** When the item expires, in milliseconds since the Unix epoch. */
  readonly expiresMs?: number | undefined;
  /** The deadline of the whole key. An import sets it, or skips the item if it has passed. */
  readonly keyExpiresMs?: number | undefined;
  /** True for a stock that allows takes that have already happened. */
  readonly allowsShortfall?: boolean | undefined;
  /** How much more was taken from a stock than added. Its value is then 0. */
  readonly shortfall?: number | undefined;
  /** True if the value describes a file, and the export does not have its contents. */
  readonly lacksContents?: boolean | undefined;
}

export const isContents = ({ type }: ExportedItem): boolean => type === 'file-hashes' || type === 'file-chunk';

/** Whether the item is the last one of a file that has lost to a concurrent value. */
export const endsLoser = ({ type, value }: ExportedItem): boolean =>
  type === 'file-hashes' && descriptionIn(value) !== undefined && (value as { isLoser?: unknown }).isLoser === true;

/** Whether the item is the description of a file. A `FileInfo` that an app has stored under another key is not. */
export const isFileItem = ({ key, type, fields, value }: ExportedItem): boolean =>
  type === 'register' &&
  !fields?.length &&
  descriptionIn(value) !== undefined &&
  ((value as { key?: Value }).key ?? key) === key;
