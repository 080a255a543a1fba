/**
 * Checks lists after concurrent changes: every live item appears exactly once, and all members show the same order.
 * This implies that one of two concurrent moves wins, and that no item is missing unless it was deleted.
 */
import { type Host, Place } from '../../../crdts/handles/handles.ts';
import { ITEM } from '../../../crdts/lists/list-fields.ts';
import { type Path, parsePath, SYSTEM } from '../../../crdts/encoding/path.ts';
import { failure } from '../kit/failure.ts';
import { prefixOf } from './operations.ts';

/** The items of each list, by its place. */
type Items = ReadonlyMap<string, ReadonlySet<string>>;

/** Returns the items of each list, given the paths of all live events. */
export function itemsAt(paths: readonly Path[]): Items {
  const lists = new Map<string, Set<string>>();
  for (const path of paths) {
    if (path.startsWith(SYSTEM)) continue;
    const { key, fields } = parsePath(path);
    const depth = fields.findIndex((field) => field.startsWith(ITEM));
    if (depth < 0) continue;
    const at = [key, ...fields.slice(0, depth)].join('/');
    const items = lists.get(at) ?? new Set();
    lists.set(at, items.add((fields[depth] as string).slice(ITEM.length)));
  }
  return lists;
}

/** Checks the lists that `host` reads. Returns their order, which must be the same on all members. */
export function checkLists(name: string, host: Host<void>, lists: Items): string {
  const orders: string[] = [];
  for (const [at, items] of lists) {
    const list = new Place(host, prefixOf(at)).list();
    const ids = Array.from(list.items(), ({ id }) => id);
    const missing = [...items].filter((id) => !ids.includes(id));
    if (missing.length > 0) failure('ItemMissing', `${name} does not show ${missing.join(', ')} in list ${at}.`);
    if (ids.length !== items.size || list.length !== items.size)
      failure(
        'ItemsDiffer',
        `${name} shows ${ids.length} items in list ${at} and reports length ${list.length}, but it has ${items.size}.`,
      );
    orders.push(ids.join());
  }
  return orders.join(' ');
}
