/**
 * Checks that live values show batches whole and causes first. Each process has a view (src/app/live/consistent-view.ts),
 * which takes its steps when a batch closes, as in a store.
 *
 * The *causes* of an event are its writer's clock at the end of its batch, so they include the rest of the batch. After
 * each batch, the view must show the effect of every cause of every event that it shows. Exempt are a view that is
 * loading or has abandoned a cause, the events of the node itself, and causes outside a leaf's prefixes.
 *
 * Limitations: a node whose disk was rolled back, corrupted or cloned is not checked (F135), and neither is a leaf whose
 * token has changed. The same goes for the causes of their events. A corrupted record is no cause, because a node that
 * syncs with that disk may never get it (F134).
 */
import { TOMBSTONE } from '../../../crdts/records/record.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { keyRange, type Path, parsePath, SYSTEM, typeOf, keyPrefixOf } from '../../../crdts/encoding/path.ts';
import { isOff } from '../../../crdts/types/toggle.ts';
import { ConsistentView, NOBODY } from '../../app/live/consistent-view.ts';
import { isEvictionPending } from '../../core/replica/leaves/saved-holding.ts';
import type { Replica } from '../../core/replica/replica.ts';
import { failure } from '../kit/failure.ts';
import { isPathHeld } from './operations.ts';
import { type DotId, dotId, type SimulatedEvent } from './event.ts';
import type { Oracle } from './oracle.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { storedOf } from '../../../crdts/deletes/cover.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';

const KEYS = keyRange('');

interface Viewer {
  readonly view: ConsistentView;
  isWriting: boolean;
  /** The keys that the node has deleted or restored while the view held changes back. It shows those as they are stored. */
  readonly marked: Set<Path>;
}

export class Views {
  /** The number of checks, and the number of batches after which a view held changes back. */
  readonly counts = new Map<string, number>();
  readonly #oracle: Oracle;
  readonly #isExempt: (node: SimulatedNode) => boolean;
  readonly #mayBeMissing: (event: SimulatedEvent) => boolean;
  readonly #viewers = new WeakMap<object, Viewer>();
  readonly #causes = new Map<DotId, { readonly node: SimulatedNode; readonly clock: Clock }>();

  /** `isExempt` says whether a fault has voided the guarantee for a node. An event that `mayBeMissing` causes nothing. */
  constructor(
    oracle: Oracle,
    isExempt: (node: SimulatedNode) => boolean,
    mayBeMissing: (event: SimulatedEvent) => boolean,
  ) {
    this.#oracle = oracle;
    this.#mayBeMissing = mayBeMissing;
    this.#isExempt = isExempt;
  }

  /** Gives a process that has just started its view. */
  started(node: SimulatedNode, nowMs: number): void {
    const { engine, removals } = node.core as Replica;
    // A test may simulate something other than a replica.
    if (engine === undefined) return;
    const view = new ConsistentView({
      entries: (path) => removals.notes.seen(path, engine.read(path).entries),
      *scan(start, end) {
        for (const [path, { entries }] of engine.records(start, end)) yield [path, removals.notes.seen(path, entries)];
      },
    });
    const viewer = { view, isWriting: false, marked: new Set<Path>() };
    // A view that reads a corrupt record would start its repair, and so change the schedule.
    engine.changing = (path, isPrefix) => viewer.isWriting || this.#isExempt(node) || view.changing(path, isPrefix);
    view.takeStep(engine, isEvictionPending(engine), true, nowMs);
    this.#viewers.set(node.core as Replica, viewer);
  }

  /** The view of a running node. */
  of(node: SimulatedNode): ConsistentView {
    return (this.#viewers.get(node.core as Replica) as Viewer).view;
  }

  /** Runs `write`, which applies `edits` as one batch and returns their dots. */
  write(node: SimulatedNode, edits: readonly Edit[], write: () => readonly Dot[]): void {
    const viewer = this.#viewers.get(node.core as Replica);
    if (viewer === undefined) return void write();
    viewer.isWriting = true;
    const dots = write();
    viewer.isWriting = false;
    if (this.#isExempt(node)) return;
    for (const { path } of edits) if (isMarkPath(path)) viewer.marked.add(keyPrefixOf(path));
    viewer.view.edit(edits);
    viewer.view.endWrite(true);
    const causes = { node, clock: (node.core as Replica).engine.clock.clone() };
    for (const { actor, n } of dots) this.#causes.set(dotId(actor, n), causes);
  }

  batchClosed(node: SimulatedNode, nowMs: number): void {
    const viewer = this.#viewers.get(node.core as Replica);
    if (viewer === undefined || this.#isExempt(node)) return;
    const { view, marked } = viewer;
    const { engine } = node.core as Replica;
    const wasLoading = view.wait.isLoading;
    const paths = view.takeStep(engine, isEvictionPending(engine), false, nowMs);
    if (view.hasUnreported) this.#count('view: held back');
    else marked.clear();
    const mayHaveChanged = paths?.length !== 0 || wasLoading || engine.hasCausalContext;
    if (!mayHaveChanged || view.wait.isLoading || view.wait.hasAbandoned) return;
    this.#count('view: checked');
    this.#check(node, viewer);
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  #check(node: SimulatedNode, { view, marked }: Viewer): void {
    const { engine, removals, interests } = node.core as Replica;
    const shown = new Set<DotId>();
    const needed = new Clock();
    const clocks = new Set<Clock>();
    /** Images that a local write has edited. Their dots are stand-ins. */
    const edited = new Set<Path>();
    for (const [path, entries] of view.scan(KEYS.start, KEYS.end)) {
      // A delete's mark hides values without replacing them.
      for (const { actor, n } of storedOf(entries)) {
        if (actor === NOBODY) edited.add(path);
        const id = dotId(actor, n);
        shown.add(id);
        const causes = marked.has(keyPrefixOf(path)) ? undefined : this.#causes.get(id);
        if (causes !== undefined && causes.node !== node && !this.#isExempt(causes.node)) clocks.add(causes.clock);
      }
    }
    for (const clock of clocks) needed.addAll(clock);
    // Later events come first, so that an event is visited after all that replaced it.
    const replaced = new Set<DotId>();
    for (const event of [...this.#oracle.events()].reverse()) {
      const { id, actor, n, path, entry, replaces } = event;
      if (path.startsWith(SYSTEM) || !isPathHeld(interests, path)) continue;
      if (edited.has(path) || removals.notes.isAbout(path)) continue;
      // A tombstone may have been dropped, or replaced by one that was.
      const isDropped = entry.kind === TOMBSTONE && engine.clock.has(actor, n);
      const isApplied = shown.has(id) || replaced.has(id) || isDropped || showsOwnOff(node, view, event);
      if (isApplied) for (const each of replaces) replaced.add(each);
      if (!needed.has(actor, n) || this.#mayBeMissing(event)) continue;
      if (!isApplied || replaces.some((each) => this.#isLive(each, shown))) this.#fail(node, event, path);
    }
  }

  #isLive(id: DotId, shown: ReadonlySet<DotId>): boolean {
    return shown.has(id) && !this.#oracle.isDelete(id);
  }

  #fail(node: SimulatedNode, { id }: SimulatedEvent, path: Path): never {
    return failure(
      'CauseNotShown',
      `The view on ${node.name} lacks ${this.#oracle.nameOf(id)} at ${parsePath(path).key}, but shows an event of the same batch or a later one that depends on it.`,
    );
  }
}

/**
 * A large removal hides a record before it writes a winning *off* there. An image from that time is empty, which reads
 * like the *off*.
 */
function showsOwnOff(node: SimulatedNode, view: ConsistentView, event: SimulatedEvent): boolean {
  const { run, actor, n, path, entry } = event;
  if (run.name !== node.name || !view.hasImage(path) || !typeOf(path).endsWith('wins')) return false;
  const isStored = (node.core as Replica).engine.clock.has(actor, n);
  return isStored && entry.kind === 'live' && isOff(entry) && view.entries(path).length === 0;
}
