/**
 * Limits what one HTTP batch reads. A batch is one synchronous step, and each of its operations may compare or scan a
 * large map without writing anything. The limit on its writes therefore does not bound how long it blocks the node.
 */
import { overLimit } from '../../../../crdts/errors/error.ts';
import { Handles } from '../../../../crdts/handles/handles.ts';
import { endOfPrefix } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { BatchingHost, Writes } from '../../types/hosts.ts';
import type { BatchingPlaces } from '../../types/api-store.ts';

/** Ten for each record that a batch may write. */
const READS_MAX = 100_000;
/** A record counts once more for each of these in its values. */
const READ_BYTES = 1_024;

/** Returns the places of `host`. They throw `BatchTooLarge` once they have read too much. */
export function withReadBudget(host: BatchingHost): BatchingPlaces {
  let count = 0;
  const counted = (entries: readonly Entry[]): readonly Entry[] => {
    count += entries.reduce((sum, { body }) => sum + Math.floor(body.length / READ_BYTES), 1);
    if (count <= READS_MAX) return entries;
    throw overLimit('BatchTooLarge', 'The number of records that the batch reads', READS_MAX, 'split the batch');
  };
  const limited: typeof host = {
    entries: (path) => counted(host.entries(path)),
    *scan(...range) {
      for (const [path, entries] of host.scan(...range)) yield [path, counted(entries)];
    },
    removeUnder(prefix) {
      for (const _ of limited.scan(prefix, endOfPrefix(prefix)));
      return host.removeUnder!(prefix);
    },
    write: (edits) => host.write(edits),
    batch: (compose, options) => host.batch(compose, options),
    askRules: () => host.askRules(),
    nowMs: () => host.nowMs(),
    check: (options, name) => host.check?.(options, name),
    positions: host.positions!,
    stocks: host.stocks,
    context: host.context,
    get lists() {
      return host.lists;
    },
  };
  return new Handles<Writes, BatchingHost>(limited);
}
