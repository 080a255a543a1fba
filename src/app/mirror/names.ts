/**
 * The names of tables and columns. A name is used as it is, in quotes, if Postgres allows that. Any other gets a name that
 * starts with `~`. Names that start with `~` are never used as they are, so two names never get the same one.
 *
 * These names exist in users' databases and queries. So neither the constants nor the way in which a name is derived
 * may change.
 */
import { createHash } from 'node:crypto';

export const OTHER_KEYS = 'other_keys';
export const PROBLEMS = 'mirror_problems';
export const STATE = 'mirror_state';
/** See related-rows.ts. No collection's table can have this name. */
export const RELATIONS = '~relations';

/** Tells which rows a listing has written. See plan.ts. */
export const GENERATION = '_generation';
/** The fields that have no column. */
export const MORE = '_more';
export const POSITION = '_position';
/** In `mirror_problems`. See collisions.ts. */
export const PARKED = '_parked';

/** Postgres silently cuts a longer name. */
const NAME_BYTES_MAX = 63;
const HASH_CHARS = 12;
const SYSTEM_COLUMNS = ['tableoid', 'xmin', 'cmin', 'xmax', 'cmax', 'ctid'];
const UNUSABLE = /[\p{Cc}\p{Cs}]/gu;

export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** For the statements that take no parameters. */
export const literal = (text: string): string => `E'${text.replaceAll(/['\\]/g, '$&$&')}'`;

export const qualified = (schema: string, table: string): string => `${quoted(schema)}.${quoted(table)}`;

export const isIdentifier = (name: string): boolean =>
  name !== '' && Buffer.byteLength(name) <= NAME_BYTES_MAX && name.search(UNUSABLE) < 0;

export const hashOf = (text: string): string => createHash('sha256').update(text, 'utf16le').digest('hex');

const isVerbatim = (name: string): boolean => isIdentifier(name) && !name.startsWith('~');

export function columnName(field: string, keys: readonly string[]): string {
  if ([...keys, ...SYSTEM_COLUMNS, GENERATION, MORE, POSITION].includes(field)) return `~${field}`;
  return isVerbatim(field) ? field : hashed(field);
}

/** A collection under a prefix gets a name that needs no quotes, such as `user_todos`, unless another would get it too. */
export function tableName(collection: string, all: readonly string[]): string {
  const name = simplified(collection);
  const isTaken = name !== collection && all.some((other) => other !== collection && simplified(other) === name);
  return isVerbatim(name) && !isTaken && ![OTHER_KEYS, PROBLEMS, STATE].includes(name) ? name : hashed(collection);
}

/** For the name of a collection with `*`, which matches and captures any text without a slash. */
export function patternOf(name: string): RegExp | undefined {
  const parts = name.split('*').map((part) => part.replaceAll(/[$()+.?[\\\]^{|}]/g, '\\$&'));
  return parts.length > 1 ? new RegExp(`^${parts.join('([^/]*)')}$`) : undefined;
}

/** Indexes share their names with tables, so the usual `tasks_pkey` could be that of a collection. */
export const primaryKeyName = (table: string): string => hashed(`pkey\0${table}`);

const simplified = (name: string): string =>
  /[*/]/.test(name) ? (name.match(/[\p{L}\p{N}_]+/gu) ?? []).join('_') : name;

function hashed(name: string): string {
  let start = '';
  for (const character of name.replaceAll(UNUSABLE, '_')) {
    if (Buffer.byteLength(start + character) > NAME_BYTES_MAX - HASH_CHARS - 2) break;
    start += character;
  }
  return `~${start}~${hashOf(name).slice(0, HASH_CHARS)}`;
}
