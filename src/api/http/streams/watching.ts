/**
 * Converts the store's change feed to the events of a watch: one per changed path, with its latest state.
 *
 * *Resuming.* An event's id is a clock. A reader that passes it as the parameter `since` or the header Last-Event-ID
 * receives what it has not seen, even after the node restarts. Events carry states, not deltas, so a duplicate is
 * harmless. The store's feed is bounded: for a slow reader, it keeps only the latest state of each path.
 *
 * If `since` is the word `start`, or a clock too old to resume from, all existing data is sent between the events
 * `listing-begins` and `listing-ends`. Anything missing from that listing has been removed.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { ListingBegins, ListingEnds, WatchChange, WatchItem } from '../../types/data.ts';
import type { ApiStore, ApiWatchOptions } from '../../types/api-store.ts';
import { type Json, toJson } from '../json.ts';
import { POSITION, type ServerEvent } from '../route.ts';
import { coversKey, holdsAll, type Prefixes } from '../../../core/cluster/prefixes.ts';

/** Ends when the signal is aborted. Errors from starting the store's watch are thrown immediately, before iteration. */
export function watchEvents(
  store: ApiStore,
  prefix: string,
  options: ApiWatchOptions,
  readable: Prefixes = null,
): AsyncIterable<ServerEvent> {
  const items = store.watch(prefix, options);
  return eventsOf(
    items,
    options.since === undefined ? items.clock : undefined,
    holdsAll(readable, [prefix]) ? null : readable,
  );
}

/**
 * `begin` is the start of a watch without `since`. It lets a client resume if it disconnects before the first change.
 */
async function* eventsOf(
  items: AsyncIterable<WatchItem>,
  begin: string | undefined,
  readable: Prefixes,
): AsyncGenerator<ServerEvent> {
  if (begin !== undefined) yield { event: POSITION, data: {}, id: begin };
  for await (const item of items) {
    if (isMark(item)) yield { event: item.type, data: {}, id: item.clock };
    else if (readable === null || coversKey(readable, item.key)) yield eventOf(item);
  }
}

/** Uses lazy getters, because a stream that finds the frame in the cache does not need the data. */
const eventOf = (change: WatchChange): ServerEvent => ({
  event: 'change',
  state: change.state,
  get data() {
    return changeJson(change);
  },
  get id() {
    return change.clock;
  },
});

const isMark = (item: WatchItem): item is ListingBegins | ListingEnds =>
  item.type === 'listing-begins' || item.type === 'listing-ends';

function changeJson(change: WatchChange): Json {
  const { key, fields, type, element, isPresent } = change;
  return {
    key,
    ...(fields.length > 0 && { fields }),
    type,
    ...(element !== undefined && { element: toJson(element) }),
    isPresent,
    ...(element === undefined && valueIn(change)),
  };
}

/** Marks an unreadable value as corrupt instead of throwing, so that the stream continues. */
function valueIn(change: WatchChange): { value?: Json; isDamaged?: true } {
  try {
    const { value } = change;
    return value === undefined ? {} : { value: toJson(value) };
  } catch (error) {
    if (!(error instanceof HearsayError) || error.code !== 'RecordDamaged') throw error;
    return { isDamaged: true };
  }
}
