/**
 * Change feeds as events: one for each changed path, with its newest state.
 *
 * Where what came before cannot be told as changes (the `since` is too old, or is `start`), everything there is comes
 * between the events `listing-begins` and `listing-ends`; what is not in it is not there any more.
 *
 * *Resuming.* The id is a clock: with it as `since`, or as Last-Event-ID as browsers send it, a later stream tells what
 * this one's reader has not seen, on this node or after its restart. Events are states, not differences: seeing one twice
 * does no harm. The store's feed is bounded: it keeps the newest state of each path for a slow reader.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { ApiChange, ApiMark, ApiStore, ApiWatchItem, WatchOptions } from './api-store.ts';
import { type Json, toJson } from './json.ts';
import { POSITION, type ServerEvent } from './route.ts';

/** Ends when the signal is aborted. Throws at once, before the first is asked for, what the store's watch throws. */
export function watchEvents(store: ApiStore, prefix: string, options: WatchOptions): AsyncIterable<ServerEvent> {
  const items = store.watch(prefix, options);
  return eventsOf(items, options.since === undefined ? items.clock : undefined);
}

/** `begin`: of a watch from now on, so that a connection that breaks before the first change is resumed from there. */
async function* eventsOf(items: AsyncIterable<ApiWatchItem>, begin: string | undefined): AsyncGenerator<ServerEvent> {
  if (begin !== undefined) yield { event: POSITION, data: {}, id: begin };
  for await (const item of items) yield isMark(item) ? { event: item.type, data: {}, id: item.clock } : eventOf(item);
}

/** Its parts are made when somebody asks for them: a stream that finds the state written out already asks for none. */
const eventOf = (change: ApiChange): ServerEvent => ({
  event: 'change',
  state: change.state,
  get data() {
    return changeJson(change);
  },
  get id() {
    return change.clock;
  },
});

const isMark = (item: ApiWatchItem): item is ApiMark => item.type === 'listing-begins' || item.type === 'listing-ends';

function changeJson(change: ApiChange): Json {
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

/** One that cannot be read is no reason to break off: others follow it. */
function valueIn(change: ApiChange): { value?: Json; isDamaged?: true } {
  try {
    const { value } = change;
    return value === undefined ? {} : { value: toJson(value) };
  } catch (error) {
    if (!(error instanceof HearsayError) || error.code !== 'RecordDamaged') throw error;
    return { isDamaged: true };
  }
}
