/**
 * Performs and checks the writes on simulated nodes. Most go through handles, as an app's writes do. A replica also
 * writes by itself, and each such write is checked as it happens. It must be part of a requested removal (emptying.ts),
 * be a compensating write for a split batch (split-batches.ts), or be maintenance: writing a system record, moving a
 * share of a stock, or deleting an expired record.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import { type Edit, Engine, isCorruptionError } from '../../../crdts/engine/engine.ts';
import type { Host } from '../../../crdts/handles/handles.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { Positions } from '../../../crdts/lists/positions.ts';
import type { Removed } from '../../core/protocol/terms.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Disasters } from './disasters.ts';
import { hasDurable } from './disk-clocks.ts';
import { DocumentReaders } from './document-readers.ts';
import { Emptyings } from './emptying.ts';
import { failure } from '../kit/failure.ts';
import type { SimulatedEvent } from './event.ts';
import type { Oracle } from './oracle.ts';
import type { Processes } from './processes.ts';
import type { SimulatedNode } from './simulated-node.ts';
import type { SplitBatches } from './split-batches.ts';
import type { Views } from './views.ts';

/** The trace context of a traced write. The simulator ignores its contents. */
const TRACE = Uint8Array.of(1, 2, 3);

export interface WritesParts {
  readonly disasters: Disasters;
  readonly oracle: Oracle;
  readonly processes: Processes;
  readonly splitBatches: SplitBatches;
  readonly views: Views;
  readonly isTraced: boolean;
  /** A batch is closed right after each write, so the disk shows the replica's whole state. */
  readonly isBatchClosedAtOnce: boolean;
  readonly tell: ((line: string) => void) | undefined;
}

export class Writes {
  readonly #parts: WritesParts;
  readonly #oracle: Oracle;
  readonly #processes: Processes;
  readonly #emptyings: Emptyings;
  readonly documents = new DocumentReaders();
  #isWriting = false;

  /** Subscribes to the oracle's events. */
  constructor(parts: WritesParts) {
    this.#parts = parts;
    this.#oracle = parts.oracle;
    this.#processes = parts.processes;
    this.#emptyings = new Emptyings(parts.oracle);
    parts.oracle.onEvent = (event) => this.#happened(event);
    parts.oracle.onDrop = (run, event) => this.#dropped(this.#processes.nodes[run.node] as SimulatedNode, event);
  }

  // ---------------------------------------------------------------- by handles

  /** Reads and writes at a node as the handles of crdts/handles/handles.ts do. */
  hostOf(node: SimulatedNode): Host<void> {
    node.host ??= this.#makeHost(node);
    return node.host;
  }

  #makeHost(node: SimulatedNode): Host<void> {
    // Rows are always read from the disk. Only this engine's clocks become stale, and they are not used.
    const engine = new Engine(node.disk);
    return {
      positions: positionsOf(node),
      // Use the running replica's list cache, because it is updated on every change.
      get lists() {
        return (node.core as Replica | null)?.engine.lists;
      },
      get stocks() {
        const manager = (node.core as Replica | null)?.stocks;
        return { holder: manager?.shareholder ?? node.id, isFenced: (map: Path) => manager?.isFenced(map) === true };
      },
      entries: (path) => engine.read(path).entries,
      *scan(start, end, reverse) {
        for (const [path, { entries }] of engine.records(start, end, reverse)) yield [path, entries];
      },
      write: (edits) => {
        this.write(node, edits);
      },
      nowMs: () => this.#processes.wallMs(node),
    };
  }

  /** Writes a batch on a running node and checks that its events are new. Throws `RecordDamaged`. */
  write(node: SimulatedNode, edits: readonly Edit[]): readonly Dot[] {
    const { core } = node;
    if (core === null || edits.length === 0) return [];
    const count = this.#oracle.eventCount;
    let dots: readonly Dot[] = [];
    let corruption: unknown;
    this.#isWriting = true;
    this.#parts.views.write(node, edits, () =>
      this.#processes.call(node, (now) => {
        try {
          dots = core.write(edits, now, this.#parts.isTraced ? TRACE : undefined);
        } catch (error) {
          if (!isCorruptionError(error)) throw error;
          corruption = error;
        }
        return dots;
      }),
    );
    this.#isWriting = false;
    for (const { actor, n } of dots) this.#oracle.answered(node.run, actor, n, count);
    if (corruption !== undefined) this.#checkRefused(node, edits, count);
    this.#processes.after(node);
    if (corruption !== undefined) throw corruption;
    return dots;
  }

  /** ⚑ whole-batch: no part of a rejected batch is written. `from` is the event count before the batch. */
  #checkRefused(node: SimulatedNode, edits: readonly Edit[], from: number): void {
    const written = [...this.#oracle.events()]
      .slice(from)
      .find((event) => edits.some(({ path }) => path === event.path));
    if (written !== undefined)
      failure('HalfWritten', `${node.name} wrote ${this.#oracle.nameOf(written.id)} from a batch that it rejected.`);
  }

  /** Removes everything under a prefix, in slices. */
  empty(node: SimulatedNode, prefix: Path): boolean {
    const { core } = node;
    if (core === null || node.isLeaving || this.#processes.isPaused(node)) return false;
    const emptying = this.#emptyings.begin(prefix, node.disk);
    const removal = this.#processes.call(node, (now) => core.removeUnder(prefix, now));
    this.#emptyings.begun(node.name, removal, emptying);
    this.#processes.after(node);
    return true;
  }

  /** Checks a removal that the node reports as complete. */
  emptied(node: SimulatedNode, { removal, damagedCount }: Removed): void {
    if (damagedCount === 0) this.#emptyings.over(node.name, removal, node.disk);
  }

  // ---------------------------------------------------------------- by replicas

  #happened(event: SimulatedEvent): void {
    const { tell } = this.#parts;
    const node = this.#processes.nodes[event.run.node] as SimulatedNode;
    if (!this.#isWriting && !this.#emptyings.isPart(event) && !this.#parts.splitBatches.admits(event))
      this.#oracle.checkOwnWork(event, node.disk, this.#processes.safeWallMs(node));
    if (tell === undefined) return;
    const replaced = event.replaces.map((id) => this.#oracle.nameOf(id)).join(', ');
    const what = this.#isWriting ? 'event' : 'internal event';
    tell(`   ${what} ${this.#oracle.nameOf(event.id)}${replaced === '' ? '' : ` replaces ${replaced}`}`);
  }

  /**
   * ⚑ tombstone-known: a member prunes a tombstone only if every member it knows has it durably, and its record has no
   * per-record causal context.
   */
  #dropped(node: SimulatedNode, event: SimulatedEvent): void {
    if (node.role !== 'member' || node.core === null || this.#parts.disasters.hasGoneBack) return;
    const members = node.core.memberIds();
    const { actor, n } = event;
    for (const other of this.#processes.nodes) {
      if (other === node || other.role !== 'member' || other.isClone || other.core === null) continue;
      if (!members.has(other.id) || hasDurable(other.disk, actor, n)) continue;
      const tombstone = this.#oracle.nameOf(event.id);
      failure('DroppedTooEarly', `${node.name} pruned tombstone ${tombstone}, which ${other.name} does not have.`);
    }
    const row = this.#oracle.rowBefore(node.disk, event.path);
    // With an open batch, the disk does not show the replica's whole state.
    if (row.causalContext === null || !this.#parts.isBatchClosedAtOnce) return;
    if (new Engine(node.disk).ownCausalContextOf(row) !== null)
      failure(
        'DroppedTooEarly',
        `${node.name} pruned ${this.#oracle.nameOf(event.id)} from a record that has causal context.`,
      );
  }
}

/**
 * Creates a list position source that is unique to this run, because a run does not know the positions of earlier ones.
 */
const positionsOf = ({ index, runCount }: SimulatedNode): Positions =>
  new Positions(Uint8Array.of(index, Math.floor(runCount / 50), runCount % 50, 0, 0, 0, 0, 0));
