/**
 * `hearsay mirror`: keeps a copy of the cluster's data in Postgres. It runs `hearsay/mirror` with an HTTP client, until
 * a signal stops it or, with `--once`, until the copy has caught up. bin/definitions/mirror.ts defines the flags.
 */
import { type ColumnType, mirror } from '../../src/app/mirror/index.ts';
import { connect, type NodeAddress } from '../access/client.ts';
import { usageFailure } from '../output/failure.ts';
import { createLogger, type LogLevel } from '../output/logging.ts';
import { oneLine } from '../output/output.ts';
import { onStopSignal } from '../system/stop-signal.ts';
import { collectionsIn } from '../input/rules-file.ts';
import { wildcardHint } from '../input/wildcards.ts';

export interface MirrorCommandOptions extends NodeAddress {
  readonly to: string;
  readonly collections?: string;
  readonly collection?: readonly string[];
  readonly type?: readonly string[];
  readonly spaces?: string;
  readonly defaultSpace?: boolean;
  readonly schema: string;
  readonly name: string;
  readonly reload?: boolean;
  readonly allowEmpty?: boolean;
  readonly once?: boolean;
  readonly logLevel: LogLevel;
  readonly json?: boolean;
}

export async function runMirror(options: MirrorCommandOptions): Promise<void> {
  // The options in `rest` reach `mirror` unchanged, so their names must match those of its `MirrorOptions`.
  const { collections: file, collection: names = [], type = [], logLevel, json, ...rest } = options;
  const types = Object.fromEntries(type.map(typeOf));
  const collections = [...(file === undefined ? [] : await collectionsIn(file)), ...names];
  const logger = json === true ? createLogger(logLevel, false) : createLogger(logLevel);
  const { spaces = '' } = options;
  // A pattern that begins with a wildcard leaves no prefix to suggest, so the hint spells out the empty prefix.
  const hint = wildcardHint(spaces, /^[*%]/.test(spaces) ? "--spaces ''" : '--spaces');
  if (hint !== undefined) logger.warn({}, hint);
  const stopping = new AbortController();
  using _ = onStopSignal(() => stopping.abort());
  await mirror(connect(options), { ...rest, collections, types, signal: stopping.signal, logger });
}

function typeOf(text: string): [string, ColumnType] {
  const at = text.lastIndexOf('=');
  if (at < 0) throw usageFailure(`--type ${oneLine(text)} has no type.`, 'Example: --type tasks.due=timestamptz');
  return [text.slice(0, at), text.slice(at + 1) as ColumnType];
}
