/** What the errors of Postgres, of a pooler and of `pg` mean for the mirror. No error quotes the URL. */
import { HearsayError } from '../../../crdts/errors/error.ts';

export const NO_DATABASE = '3D000';
export const LOCK_TIMEOUT = '55P03';

/**
 * SQLSTATEs that may pass: connections, a read-only standby, deadlocks, a full disk, locks, shutdowns and I/O. The last
 * three mean that a schema, table or column was dropped, which the next connection repairs.
 */
const PASSING = /^(08|25006|25P03|40|53|55P03|57|58|3F000|42P01|42703)/;
/** While connecting, it means that the database allows no connections for now. */
const NOT_ALLOWED_NOW = '55000';
/** SQLSTATEs that one row can cause: its data, a user's constraint, index or trigger. */
const CAUSED_BY_ROW = /^(22|23|54|P0)/;
/** Those that another row shares the blame for: a unique index or an exclusion constraint. */
const COLLISION = /^(23505|23P01)/;

/** PgBouncer gives all its errors the SQLSTATE of a protocol violation, and `pg` gives its own none. */
const UNSPECIFIC = '08P01';
const STATES_BY_TEXT: readonly (readonly [RegExp, string])[] = [
  [/no such database|database ".*" does not exist/, NO_DATABASE],
  [/password|authentication failed|no such user|login rejected|no authentication method/, '28P01'],
  [/SSL required|unsupported startup parameter/, '22023'],
];

const TLS_FAILURE = /not support SSL|certificate/i;
const TLS_ADVICE =
  "Give Postgres a certificate for its host name, and name its issuer's file with ?sslrootcert=. To send the data in clear text, add ?sslmode=disable to the URL.";

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^28/, 'Check the user and the password, in the URL or in PGPASSWORD.'],
  [/^3D000/, 'Create the database.'],
  [/^42501/, "The user needs CREATE on the database, or must own the mirror's schema and tables."],
  [/^0A000/, 'Drop the views that use the column, start the mirror, and create them again.'],
];

export const conflict = (text: string): HearsayError => new HearsayError('MirrorConflict', text);

export function unavailable(database: string, reason: string, sqlState?: string): HearsayError {
  const text = `Postgres at ${database} is unavailable: ${reason}.`;
  return new HearsayError('MirrorUnavailable', text, { database, sqlState, reason });
}

/** Returns `MirrorUnavailable` if a later attempt may succeed, and otherwise `MirrorRefused`. */
export function explained(error: unknown, database: string, isConnected: boolean): HearsayError {
  if (error instanceof HearsayError) return error;
  const { code = '', message, severity } = error as NodeJS.ErrnoException & { severity?: string };
  const reason = message || code;
  const given = severity === undefined ? undefined : code;
  const isNetwork = /^E(?!RR_)[A-Z_]+$/.test(code) || /terminated|timeout|socket disconnected/i.test(message);
  if (given === undefined && (isConnected || isNetwork)) return unavailable(database, reason);
  const meant = (given ?? UNSPECIFIC) === UNSPECIFIC ? lookUp(STATES_BY_TEXT, message) : undefined;
  const sqlState = meant ?? given;
  if (PASSING.test(sqlState ?? '') || (sqlState === NOT_ALLOWED_NOW && !isConnected))
    return unavailable(database, reason, sqlState);
  const advice = given === undefined && TLS_FAILURE.test(message) ? TLS_ADVICE : lookUp(ADVICE, sqlState ?? '');
  const text = `Postgres at ${database} refused the mirror: ${reason}. ${advice ?? ''}`;
  return new HearsayError('MirrorRefused', text.trim(), { database, sqlState, reason });
}

const lookUp = (table: typeof ADVICE, text: string): string | undefined =>
  table.find(([pattern]) => pattern.test(text))?.[1];

/** Returns '' if the error has none. */
export const sqlStateOf = (error: unknown): string =>
  error instanceof HearsayError ? ((error.facts as { sqlState?: string }).sqlState ?? '') : '';

export interface RowFault {
  /** Postgres's message. */
  readonly reason: string;
  readonly isCollision: boolean;
}

/** Returns undefined unless the content of a row may have caused the error. */
export function rowFaultOf(error: unknown): RowFault | undefined {
  const sqlState = sqlStateOf(error);
  if (!CAUSED_BY_ROW.test(sqlState)) return undefined;
  const { reason } = (error as HearsayError).facts as { reason: string };
  return { reason, isCollision: COLLISION.test(sqlState) };
}
