/** The JSON forms of a feed's batches and status. Values are tagged as everywhere in the API (json.ts). */
import type { FeedChange } from '../../../core/feed/change.ts';
import type { SessionBatch } from '../../../runtime/feed/contract.ts';
import { toJson } from '../json.ts';
import { BOOLEAN, COUNT, ID, list, NUMBER, object, oneOf, orNull, table, TEXT } from '../schema.ts';

const CHANGE = object(
  {
    type: oneOf('set', 'delete', 'unreadable', 'reset', 'listing-begins', 'listing-ends', 'space-deleted'),
    'space?': { ...orNull(TEXT), description: 'Null for the default space.' },
    'key?': TEXT,
    'valueType?': TEXT,
    'value?': { description: 'The whole value of the key.' },
    'fieldTypes?': {
      ...table(list(TEXT)),
      description: 'The types of each field of a map that is not just a register.',
    },
    'otherValues?': { ...table({}), description: 'By type, if the key holds several types.' },
    'reason?': { ...TEXT, description: 'Why the key is unreadable.' },
    'writer?': object({ user: orNull(TEXT), node: orNull(ID), name: orNull(TEXT), timeMs: NUMBER }),
  },
  { title: 'FeedChange' },
);

export const BATCH = object(
  {
    sequence: { ...COUNT, description: 'Counts from 1 in each session. Pass it to `ack`, and as `after`.' },
    changes: list(CHANGE),
    isCaughtUp: BOOLEAN,
    position: { ...TEXT, description: 'The value of `from` that continues after this batch.' },
  },
  { title: 'FeedBatch' },
);

export const FEED_STATUS = object(
  {
    name: TEXT,
    spaces: orNull(TEXT),
    defaultSpace: BOOLEAN,
    prefix: TEXT,
    node: { ...orNull(ID), description: 'The member at which a consumer is connected.' },
    lagMs: NUMBER,
    pendingSpaces: COUNT,
    error: orNull(TEXT),
    updatedMs: NUMBER,
  },
  { title: 'FeedStatus', description: '`FeedStatus` in the library.' },
);

export const batchJson = ({ sequence, changes, isCaughtUp, position }: SessionBatch): object => ({
  sequence,
  changes: changes.map(changeJson),
  isCaughtUp,
  position,
});

function changeJson(change: FeedChange): object {
  if (change.type !== 'set') return change;
  const { value, otherValues } = change;
  return { ...change, value: toJson(value), ...(otherValues && { otherValues: toJson(otherValues) }) };
}
