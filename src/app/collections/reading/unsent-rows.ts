/** The rows of a collection of which the members lack something. src/app/live/unsent/ finds the keys. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { AppStore } from '../../../api/store/app-store.ts';
import { hubOf } from '../../live/hub.ts';
import { type Live, LiveValue, reportErrors } from '../../live/live.ts';
import { type UnsentKeys, unsentKeysOf } from '../../live/unsent/unsent-keys.ts';
import { type Definition, isDefinition } from '../schema/definition.ts';
import type { Fields } from '../schema/fields.ts';

/** What decides which keys belong to a row. */
type RowKeys = Pick<Definition, 'name' | 'documents' | 'files'>;

/**
 * Returns the live ids of the rows that have changes on this device which no member is known to have: in a field, or in a
 * declared document or file. A deleted row is included until a member has the delete. A refused write is not, once it is
 * reverted. On a member, the set is empty.
 *
 * The result is the same object for the same arguments. Its cost follows the unsent rows. Throws `InvalidOption`, also for a
 * `Client`, which has no unsent writes.
 */
export function unsentRows<F extends Fields>(store: AppStore, definition: Definition<F>): Live<ReadonlySet<string>> {
  const hub = hubOf(store);
  if (!isDefinition(definition))
    throw new HearsayError('InvalidOption', 'unsentRows() takes a store and the result of defineCollection().');
  const { name, documents, files } = definition;
  const layout: RowKeys = { name, documents, files };
  return hub.values.get(`unsent ${JSON.stringify(layout)}`, () => liveIds(unsentKeysOf(hub), layout));
}

function liveIds(unsent: UnsentKeys, layout: RowKeys): Live<ReadonlySet<string>> {
  if (layout.files.length > 0) unsent.includeOutbox();
  let keys: ReadonlySet<string> | undefined;
  let ids: ReadonlySet<string> = new Set();
  const get = (): ReadonlySet<string> => {
    const current = unsent.get();
    if (current !== keys) ids = sharedSet(ids, new Set([...current].flatMap((key) => ownerOf(layout, key) ?? [])));
    keys = current;
    return ids;
  };
  return new LiveValue(get, (wake) => {
    // Each row of a list may subscribe, and most wake-ups change nothing.
    let announced = ids;
    return unsent.follow(() =>
      reportErrors(() => {
        if (get() === announced) return;
        announced = ids;
        wake();
      }),
    );
  });
}

/** Returns `before` if it has the same items as `after`, and otherwise `after`. */
const sharedSet = (before: ReadonlySet<string>, after: ReadonlySet<string>): ReadonlySet<string> =>
  before.size === after.size && [...after].every((item) => before.has(item)) ? before : after;

/** Returns the id of the row that `key` is, or whose document or file it is. */
function ownerOf({ name, documents, files }: RowKeys, key: string): string | undefined {
  if (!key.startsWith(`${name}/`)) return undefined;
  const [id, part, ...rest] = key.slice(name.length + 1).split('/');
  return part === undefined || (rest.length === 0 ? documents : files).includes(part) ? id : undefined;
}
