/**
 * A *description* is an app's schema as plain data. With it, a member reads and writes rows as the app does, for HTTP,
 * commands, imports and the console. src/app/collections/schema-description makes one from the app's definitions.
 *
 * Validators are code, so a description has only what their library exposes: kinds, choices, bounds and patterns. It
 * accepts every value that the validator accepts, and says if it may accept more. A member whose rules have the
 * collection runs the validators themselves (`FieldCode`).
 *
 * The comments below use these terms:
 *
 * - A field has a *stored* value, and the app *shows* what the field's validator returns for that value. A *converted*
 *   field also has a function from the shown value back to the stored one (src/app/collections/schema/conversion.ts).
 * - A *backfill* writes a value into the rows in which a field is empty (src/app/collections/writing/backfill.ts).
 * - *Rules* are the write rules of a member. With `isStrict`, they refuse a field that the collection does not declare.
 *   With `isClosed`, they refuse a key that the app's schema does not declare.
 *
 * `CollectionDescription` and the types in it are public, and a stored format (published.ts). Add only optional
 * properties, because earlier releases ignore them, and add a check for each to well-formed.ts. A new item in
 * `FIELD_TYPES` or `VALUE_KINDS`, or a new `onDelete`, is not ignored: an earlier release leaves out the whole
 * collection that uses it. `Reading`, `FieldCode` and `KnownCollection` are never stored.
 */
import type { Value } from '../../../crdts/encoding/value.ts';

export const FIELD_TYPES = ['register', 'counter', 'stock', 'set'] as const;
export const VALUE_KINDS = [
  'string',
  'number',
  'bigint',
  'boolean',
  'date',
  'bytes',
  'array',
  'object',
  'null',
] as const;

export type ValueKind = (typeof VALUE_KINDS)[number];

/** A value fits if it fits one of the variants. */
export type ValueType = 'any' | readonly Variant[];

/** The values of one kind. The bounds apply to a number, and to the length of a string or array. */
export type Variant = {
  readonly kind: ValueKind;
  readonly choices?: readonly (string | number | bigint | boolean)[];
  readonly isInteger?: true;
  readonly isFinite?: true;
  /** The length of a string counts code points, not UTF-16 units. */
  readonly isInCodePoints?: true;
  readonly min?: number;
  readonly max?: number;
  readonly above?: number;
  readonly below?: number;
  /** Regular expressions that a string must all match. */
  readonly patterns?: readonly { readonly source: string; readonly flags: string }[];
  readonly items?: ValueType;
  readonly properties?: readonly { readonly name: string; readonly accepts: ValueType; readonly isRequired: boolean }[];
};

export type FieldDescription = {
  /** The name in the app. */
  readonly name: string;
  readonly storedName: string;
  readonly type: (typeof FIELD_TYPES)[number];
  /** What may be stored. For a set, this is about each element. */
  readonly accepts: ValueType;
  /** The validator may refuse a value that fits `accepts`, as with a refinement. */
  readonly isPartial?: true;
  /** Present if the app may show another value than the stored one. Only the validator can compute that value. */
  readonly shows?: ValueType;
  /** The app also writes what it shows, and converts that back. */
  readonly isConverted?: true;
  /** The stored form of a converted field is required, so the app stores a value even where it shows none. */
  readonly isAlwaysStored?: true;
  /** A stored null reads as no value, and keeps a backfill from filling the field. */
  readonly isClearable?: true;
  /** The app hides a row without a valid value. */
  readonly isRequired?: true;
  /** What the app shows for a register without a value. */
  readonly defaultValue?: Value;
  /** The default differs each time, such as the current time. The app's `insert` stores it. */
  readonly hasVaryingDefault?: true;
  /** `collection` is under the same prefix as the row. */
  readonly reference?: { readonly collection: string; readonly onDelete: 'cascade' | 'clear' };
};

export type CollectionDescription = {
  readonly name: string;
  /** The prefix of the names of the spaces that have it. If absent, it is for all others, and the default space. */
  readonly spaces?: string;
  /** It also describes `<prefix>/<name>`, as made by `definition.under`. */
  readonly isUnderAnyPrefix?: true;
  /** Rules refuse the fields that it lacks. */
  readonly isStrict?: true;
  /** Its rules come from `defineRules`, which refuses the keys that the schema lacks. */
  readonly isClosed?: true;
  readonly isOrdered?: true;
  /** A delete moves a row to the trash, and members purge it after this time. */
  readonly trash?: { readonly retentionMs: number };
  readonly fields: readonly FieldDescription[];
  /** Each item lists fields whose values no two rows share, by their names in the app. */
  readonly uniques: readonly (readonly string[])[];
  readonly documents: readonly string[];
  readonly files: readonly string[];
};

/** The result of validating or converting a value: the value (undefined for an empty field), or why it is invalid. */
export type Reading =
  { readonly value: unknown; readonly issue?: undefined } | { readonly value?: undefined; readonly issue: string };

/** The app's own code for one field. No function throws. */
export interface FieldCode {
  /** Returns what the app shows for a stored value or element. */
  readonly toShown: (stored: Value | undefined) => Reading;
  /** Only for a converted field: returns what the app stores for a value that it shows. */
  readonly toStored?: ((shown: unknown) => Reading) | undefined;
  /** Returns what the app's `insert` stores if the field is left out. */
  readonly storedDefault?: (() => Value | undefined) | undefined;
}

/** A description in memory, with the app's code for its fields if this process has that code. */
export interface KnownCollection {
  readonly description: CollectionDescription;
  /** By the name of the field in the app. Absent for a description that was stored or sent. */
  readonly code?: ReadonlyMap<string, FieldCode> | undefined;
  /** True if this member's rules refuse a reference to a missing row, and a unique value that another row has. */
  readonly hasRowRules?: boolean | undefined;
}
