/**
 * Tracks the losses that the oracle (oracle.ts) tolerates: those of a disk rollback, of corruption, and of a removed
 * node.
 *
 * The oracle tolerates only unavoidable losses. An event that was not durable when its node crashed must vanish without
 * a trace. A disk can also lose a durable event, through a restored backup or a power failure with `relaxed`
 * durability. That event may vanish, but only if no other replica had it at that moment. The values that it replaced
 * may stay removed even so, because a later event that replaced the lost one also carries its effect.
 *
 * Each kind of loss is a known fault. The methods named `excuses…` count it, so call them only for a result that is wrong.
 *
 * docs/reference/KNOWN-FAULTS.md lists the faults by id. A *chain* is the successive additions of one actor to a
 * counter (crdts/types/counter.ts). "Decision 11" is docs/internals/decisions/0011-members-are-records.md.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import { excuseOf, type FaultId } from '../kit/excuses.ts';
import type { SimulatedDisk } from './disk.ts';
import { clockOn } from './disk-clocks.ts';
import type { Corruption } from './corruption.ts';
import { isOn } from './disk-records.ts';
import { type DotId, idOf, type SimulatedEvent } from './event.ts';

export class Losses {
  readonly counts = new Map<string, number>();
  /** The oracle's events. */
  readonly #events: ReadonlyMap<DotId, SimulatedEvent>;
  /** Paths at which a disk rollback may have lost a durable event. */
  readonly #excused = new Set<Path>();
  /** The paths of corrupted records, and the dots that they held. */
  readonly #corruptPaths = new Set<Path>();
  readonly #corruptDots = new Set<DotId>();
  /** Of those dots: the ones whose row is missing instead of unreadable, and the ones that the dot index lost too. */
  readonly #vanished = new Set<DotId>();
  readonly #traceless = new Set<DotId>();
  /** Corrupted dots that no other member had. */
  readonly #lastCopies = new Set<DotId>();
  /** Vanished dots whose record a replica changed before it noticed the loss. Its peers then remove them too. */
  readonly #overwritten = new Set<DotId>();
  /** A full round has listed the live dots, and so reported the traceless ones as deleted. */
  hasListedLiveDots = false;
  /** Removed nodes, and the chains that they extended without any remaining member's knowledge (decision 11). */
  readonly #removed = new Set<number>();
  readonly #outsideChains = new Set<string>();

  constructor(events: ReadonlyMap<DotId, SimulatedEvent>) {
    this.#events = events;
  }

  // ---------------------------------------------------------------- recording

  happened({ chain, run }: SimulatedEvent): void {
    if (chain !== undefined && this.#removed.has(run.node)) this.#outsideChains.add(chain);
  }

  /** A record was written to `disk`. `before` are the dots that it held until then. */
  written(disk: SimulatedDisk, path: Path, before: ReadonlySet<DotId>, after: StoredRecord): void {
    if (!this.#corruptPaths.has(path)) return;
    for (const id of this.#vanished) {
      const event = this.#events.get(id) as SimulatedEvent;
      if (event.path !== path || before.has(id) || after.entries.some((entry) => idOf(entry) === id)) continue;
      if (clockOn(disk).has(event.actor, event.n)) this.#overwritten.add(id);
    }
  }

  /**
   * Records that a replica's clock was rolled back from `before` to `after`. `others` are the other replicas' clocks.
   */
  wentBack(before: Clock, after: Clock, others: readonly Clock[]): void {
    for (const event of this.#events.values()) {
      const { actor, n } = event;
      if (!before.has(actor, n) || after.has(actor, n) || others.some((clock) => clock.has(actor, n))) continue;
      event.mayBeLost = true;
      this.#excused.add(event.path);
    }
  }

  /**
   * Records that an operator removed a node. `others` are the other members' clocks. Members do not wait for a removed
   * node, so they may prune a counter's reset tombstone before the node returns with additions to a chain that the
   * tombstone named (decision 11).
   */
  removed(node: number, others: readonly Clock[]): void {
    this.#removed.add(node);
    for (const { run, chain, actor, n } of this.#events.values()) {
      if (run.node !== node || chain === undefined || others.some((clock) => clock.has(actor, n))) continue;
      this.#outsideChains.add(chain);
    }
  }

  cameBack(node: number): void {
    this.#removed.delete(node);
  }

  /**
   * Records a corrupted record. Its dots may be lost permanently if none of the `others` has them, and its deletes may
   * be undone.
   */
  corrupted({ kind, path, dots }: Corruption, others: readonly SimulatedDisk[]): void {
    this.#corruptPaths.add(path);
    for (const id of dots) {
      this.#corruptDots.add(id);
      if (kind !== 'garbled') this.#vanished.add(id);
      if (kind === 'whole') this.#traceless.add(id);
    }
    this.checkCorruptDots(others);
  }

  /**
   * Marks corrupted dots as permanently lost if none of `disks` has them, for example because a holder crashed before
   * they were durable.
   */
  checkCorruptDots(disks: readonly SimulatedDisk[]): void {
    for (const id of this.#corruptDots) {
      const event = this.#events.get(id) as SimulatedEvent;
      if (disks.some((disk) => isOn(disk, event))) continue;
      this.#lastCopies.add(id);
      event.mayBeLost = true;
      this.#excused.add(event.path);
    }
  }

  // ---------------------------------------------------------------- what is tolerated

  /** Whether a session may see this record go back: a disk may have lost an event of it that no other replica had. */
  excusesSession(path: Path): boolean {
    return this.#excused.has(path) && this.#excuse('F135');
  }

  /** Whether a replaced value may be back. The event that replaced it may have been lost with a corrupt record. */
  excusesReturn(path: Path): boolean {
    return this.#corruptPaths.has(path) && this.#excuse('F131');
  }

  /** Whether the dot belongs to a record that was corrupted on some disk. */
  isAtCorruptPath(id: DotId): boolean {
    return this.#corruptPaths.size > 0 && this.#corruptPaths.has(this.#events.get(id)?.path ?? '');
  }

  /** Whether the record was corrupted on some disk. */
  isCorrupt(path: Path): boolean {
    return this.#corruptPaths.has(path);
  }

  /** Whether this counter may differ from the sum of its events. */
  excusesCounter(path: Path): boolean {
    if (this.#excused.has(path)) return this.#excuse('F135');
    if (this.#mayHaveComeBack(path)) return this.#excuse('F127');
    return this.excusesReturn(path);
  }

  /** Whether a replica may lack this event, although no surviving event replaced it. */
  excusesAbsence({ id, path }: SimulatedEvent, isLeaf: boolean): boolean {
    if (this.#lastCopies.has(id)) return this.#excuse('F135');
    // The conditions under which a vanished record counts as deleted (docs/ARCHITECTURE.md).
    if (this.#overwritten.has(id)) return this.#excuse('F134');
    if (this.#traceless.has(id) && (isLeaf || this.hasListedLiveDots)) return this.#excuse('F134');
    // The event that removed this dot may itself have been lost, while a later event carried its effect.
    return (
      this.#excused.has(path) &&
      [...this.#events.values()].some((each) => each.mayBeLost && each.replaces.includes(id)) &&
      this.#excuse('F135')
    );
  }

  #excuse(id: FaultId): true {
    this.counts.set(excuseOf(id), (this.counts.get(excuseOf(id)) ?? 0) + 1);
    return true;
  }

  /**
   * True if a reset saw a chain that a removed node extended, so that the counter may include additions that were
   * reset.
   */
  #mayHaveComeBack(path: Path): boolean {
    if (this.#outsideChains.size === 0) return false;
    for (const { path: other, seen } of this.#events.values())
      if (other === path && seen?.some(({ chain }) => this.#outsideChains.has(chain)) === true) return true;
    return false;
  }
}
