/**
 * Decides when a query stops showing the rows that a server has rendered, and shows those of the device. The device's rows may be
 * older at first, so a page that switched at once would show 10 rows, then 5, then 10. It hands over at the first of these:
 *
 *     the device has caught up
 *     it is offline, but has synced before   the page may come from a cache, and be older than the device
 *     this tab writes to the rows            the user must see that write
 *
 * Invariant: after that, a query does not return to the rows of the server.
 *
 * The server's rows answer only the options that they came with. With others, an open store answers at once.
 */
import { nameAt } from '../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { Write } from '../../runtime/node/write.ts';
import { type Collection, localCollection } from '../collections/collection.ts';
import { keyOfQuery } from '../collections/queries/query-key.ts';
import type { Definition } from '../collections/schema/definition.ts';
import type { Fields } from '../collections/schema/fields.ts';
import { liveCatchUp } from '../live/catch-up.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { sourceOf } from '../live/source.ts';
import { isUnrecorded } from '../live/unrecorded.ts';

export interface WithServerRows<R> {
  /**
   * The result of the same query on the server that has rendered the page. The query returns these rows until the device has caught
   * up, is offline after an earlier sync, or writes to the collection. The store need not be open for that. If the other
   * options change and the rows do not, an open store answers.
   */
  readonly serverRows?: readonly R[] | undefined;
}

/** Returns the server's rows and the other options. Options that are no object are left for the query to refuse. */
export function withoutServerRows<R, Options extends object>(
  options: (Options & WithServerRows<R>) | undefined,
): [serverRows: readonly R[] | undefined, options: Options | undefined] {
  if (typeof options !== 'object' || options === null || !('serverRows' in options)) return [undefined, options];
  const { serverRows, ...rest } = options;
  if (serverRows === undefined || Array.isArray(serverRows)) return [serverRows, rest as Options];
  throw new HearsayError('InvalidOption', 'serverRows must be an array of rows. Await the query on the server.');
}

const firstOptions = new WeakMap<object, string>();

/** Returns true if the rows came with other options. Functions are not compared, because an inline one is new in each render. */
export function areStale(serverRows: readonly unknown[], options: object = {}): boolean {
  const compared = Object.entries(options).filter(([, value]) => value !== undefined && typeof value !== 'function');
  const key = keyOfQuery(Object.fromEntries(compared));
  if (!firstOptions.has(serverRows)) firstOptions.set(serverRows, key);
  return firstOptions.get(serverRows) !== key;
}

const known = new WeakMap<object, Live<boolean>>();

export function liveIsHandedOver<F extends Fields>(data: AppStore<Write>, definition: Definition<F>): Live<boolean> {
  const rows = localCollection(data, definition);
  if (!known.has(rows)) known.set(rows, handOverOf(data, rows));
  return known.get(rows) as Live<boolean>;
}

function handOverOf<F extends Fields>(data: AppStore<Write>, rows: Collection<F>): Live<boolean> {
  const catchUp = liveCatchUp(data);
  const source = sourceOf(data);
  const prefix = `${rows.definition.name}/`;
  let isHandedOver = false;
  const isDue = (): boolean => {
    const { state, asOfMs } = catchUp.get();
    return state === 'caught up' || (state === 'offline' && asOfMs !== null);
  };
  return new LiveValue(
    () => (isHandedOver ||= isDue()),
    (wake) => {
      const stops: (() => void)[] = [];
      const stop = (): void => stops.splice(0).forEach((each) => each());
      const check = (): void => {
        wake();
        // A listener of writes makes each write slower.
        if (isHandedOver) stop();
      };
      stops.push(
        source.onWrite((before) => {
          // A seed or housekeeping is not the user's write.
          if (isUnrecorded(source) || ![...before.keys()].some((path) => nameAt(path, 0).startsWith(prefix))) return;
          isHandedOver = true;
          check();
        }),
        catchUp.subscribe(check),
      );
      if (isHandedOver) stop();
      return stop;
    },
  );
}
