/**
 * Checks that a watch which resumes from its cursor misses no change. A *watcher* keeps a copy of all records, built
 * only from the items of its change feed (src/core/replica/data/feed.ts). After each resume, the copy must equal the replica.
 *
 * One watcher moves between the members, like an HTTP client behind a load balancer. Each leaf has its own.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { PATHS_END } from '../../../crdts/engine/engine.ts';
import { type Path, parsePath, typeOf } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { Feed } from '../../core/replica/data/feed.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Cluster } from './cluster.ts';
import { failure } from '../kit/failure.ts';
import { dotId } from './event.ts';
import type { SimulatedNode } from './simulated-node.ts';

/** User paths sort after system paths. */
const FIRST_PATH: Path = '\x02';
const PAGE_ITEMS = 16;

interface Watcher {
  cursor: Clock | 'start';
  readonly copy: Map<Path, string>;
}

/** By cluster for the members' watcher. By disk for a leaf's, because a cursor is void on a new store. */
const watchers = new WeakMap<object, Watcher>();

/** Resumes a watcher on `node` and checks its copy. Returns false if the node's state allows no exact check. */
export function resumeWatch(cluster: Cluster, node: SimulatedNode): boolean {
  const { processes, disasters } = cluster;
  if (node.core === null || node.isDiskHeld || processes.isPaused(node) || disasters.hasGoneBack) return false;
  processes.syncAll(node);
  const { engine } = node.core as Replica;
  const owner = node.role === 'member' ? cluster : node.disk;
  const watcher = watchers.get(owner) ?? { cursor: 'start', copy: new Map<Path, string>() };
  watchers.set(owner, watcher);
  const { cursor, copy } = watcher;
  // A feed reports some removals only after all causal context is gone, and a member may be behind the cursor.
  if (engine.hasCausalContext || (cursor !== 'start' && !engine.clock.contains(cursor))) return false;
  processes.call(node, () => {
    const feed = new Feed(engine, { start: FIRST_PATH, end: PATHS_END, since: cursor, bufferMax: PAGE_ITEMS });
    while (feed.hasMore) {
      for (const item of feed.read(PAGE_ITEMS)?.items ?? []) {
        if (item.type === 'listing-begins') copy.clear();
        if (item.type === 'state') copy.set(item.path, stateOf(item.path, item.entries));
      }
    }
    watcher.cursor = feed.position;
  });
  const actual = new Map<Path, string>();
  for (const [path, { entries }] of engine.records(FIRST_PATH, PATHS_END))
    actual.set(path, stateOf(path, engine.marks.coverAt(path)?.show(path, entries) ?? entries));
  for (const path of new Set([...actual.keys(), ...copy.keys()])) {
    if ((copy.get(path) ?? '') !== (actual.get(path) ?? ''))
      failure('WatchMissed', `A watch that resumed on ${node.name} missed a change of ${parsePath(path).key}.`);
  }
  return true;
}

/** What a reader sees of a record, as text. It is empty for an absent record and for a counter at zero. */
function stateOf(path: Path, entries: readonly Entry[]): string {
  if (typeOf(path) === 'counter') return String(counterValue(entries) || '');
  return entries
    .flatMap(({ kind, actor, n }) => (kind === 'live' ? [dotId(actor, n)] : []))
    .sort()
    .join();
}
