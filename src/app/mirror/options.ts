/** The options of `mirror`, and their checks. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Definition } from '../collections/schema/definition.ts';
import type { Schema } from '../collections/schema/schema.ts';
import type { ColumnType } from './cells.ts';
import { isIdentifier } from './names.ts';
import type { FeedScope, OpenFeed, Logger } from '../../index.ts';

/** A member's store, or a client. */
export interface MirrorSource {
  readonly feed: OpenFeed;
}

export interface MirrorOptions {
  /** A `postgres://` URL. What it omits comes from `PGPASSWORD` and the other `PG*` variables. */
  readonly to: string;
  /**
   * Each collection gets a table, also those of a schema. A name without a definition gets a column for each field that
   * occurs. Default: none.
   */
  readonly collections?: Schema | readonly (Schema | Definition | string)[] | undefined;
  /** Overrides the types of columns, as in `{ 'tasks.due': 'timestamptz' }`. */
  readonly types?: Readonly<Record<string, ColumnType>> | undefined;
  /** The prefix of the spaces' names. Default: all spaces. */
  readonly spaces?: string | undefined;
  /** Whether the default space is included. Default: only if `spaces` is omitted. */
  readonly defaultSpace?: boolean | undefined;
  /** The Postgres schema of the tables. Default: 'hearsay'. */
  readonly schema?: string | undefined;
  /** The name of the feed. Each database or schema needs its own. Default: 'mirror'. */
  readonly name?: string | undefined;
  /** Copies all data again, also from another cluster. Default: only if the collections or the tables have changed. */
  readonly reload?: boolean | undefined;
  /**
   * Deletes the rows that the options no longer cover even if `spaces` or the name of a collection matches nothing. By
   * default, the mirror then stops with `MirrorConflict`.
   */
  readonly allowEmpty?: boolean | undefined;
  /** Resolves when the mirror has caught up, and rejects at an outage or if it is stopped before. Default: false. */
  readonly once?: boolean | undefined;
  /** Stops the mirror. */
  readonly signal?: AbortSignal | undefined;
  /** Default: warnings go to the console. */
  readonly logger?: Logger | undefined;
}

export interface Settings {
  readonly to: string;
  readonly schema: string;
  readonly name: string;
  readonly scope: FeedScope;
  readonly allowEmpty: boolean;
}

export const invalidOption = (text: string): HearsayError => new HearsayError('InvalidOption', text);

export function settingsOf(options: MirrorOptions): Settings {
  const { to, schema = 'hearsay', name = 'mirror', spaces, defaultSpace, allowEmpty = false } = options;
  // The message must not quote the URL, which may hold a password.
  if (typeof to !== 'string' || !/^postgres(ql)?:\/\//.test(to))
    throw invalidOption('The mirror needs a URL such as postgres://user@host/database.');
  if (typeof schema !== 'string' || !isIdentifier(schema) || schema.startsWith('pg_'))
    throw invalidOption('The name of a Postgres schema must have 1–63 bytes, and must not start with "pg_".');
  return {
    to,
    schema,
    name,
    allowEmpty,
    scope: { spaces: spaces ?? '', defaultSpace: defaultSpace ?? spaces === undefined },
  };
}
