/**
 * Follows each batch of a follower tab to the leader that gives it its dots, and checks law 10 there. It reads the
 * messages and the leader's records, so it does not depend on what the tabs believe about a batch.
 *
 * laws.ts lists the laws, and ledger.ts explains the ledger with its `Batch` and `Write`. A tab's *term* is its time as
 * the leader.
 */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Entry, namesOf, ofKind } from '../../../crdts/records/record.ts';
import type { ForwardedWrite } from '../../browser/tabs/tabs.ts';
import type { ForwardedWriteWatcher } from './browser/browser.ts';
import { violation } from './laws.ts';
import { addedTo, type Ledger } from './ledger.ts';
import type { Process } from './scheduler.ts';
import { isCounter, isDocument, nameOf } from './values.ts';
import type { Batch, Write } from './batch.ts';

export class Forwarded implements ForwardedWriteWatcher {
  readonly #ledger: Ledger;
  readonly #applied: (batch: Batch, leader: Process) => void;
  /** Oldest first. */
  readonly #unsent = new Set<Batch>();
  readonly #withId = new Set<Batch>();
  readonly #byOrder = new Map<string, Batch | undefined>();

  constructor(ledger: Ledger, applied: (batch: Batch, leader: Process) => void) {
    this.#ledger = ledger;
    this.#applied = applied;
  }

  /** A leader's own batch counts too, because it is forwarded if its tab loses the store. */
  written(batch: Batch): void {
    this.#unsent.add(batch);
  }

  settled(batch: Batch): void {
    this.#unsent.delete(batch);
  }

  sent(id: string, { what, operationId }: ForwardedWrite, tab: Process): void {
    if (this.#byOrder.has(id)) return;
    const isListed = ({ path }: Write): boolean =>
      'removeUnder' in what ? path.startsWith(what.removeUnder) : what.some((intent) => intent.path === path);
    const batch = [...this.#unsent].find((each) => each.tab === tab && each.intended.every(isListed));
    this.#byOrder.set(id, batch);
    if (batch === undefined) return;
    this.#unsent.delete(batch);
    if (operationId !== undefined) this.#withId.add(batch);
  }

  /** An operation with an id is applied only once. */
  mayBeRepeat(batch: Batch): boolean {
    return this.#withId.has(batch);
  }

  arrives(id: string, leader: Process, engines: readonly Engine[], deliver: () => void): void {
    const batch = this.#byOrder.get(id);
    if (batch === undefined) return deliver();
    const states = engines.map((engine) => ({ engine, before: recordsOf(batch, engine) }));
    deliver();
    for (const { engine, before } of states) {
      const after = recordsOf(batch, engine);
      const added = new Map(Array.from(after, ([path, entries]) => [path, addedTo(before.get(path) ?? [], entries)]));
      if ([...added.values()].every(({ length }) => length === 0)) continue;
      for (const write of batch.intended) this.#check(write, before.get(write.path) ?? [], after.get(write.path) ?? []);
      this.#ledger.bind(batch, added);
      this.#applied(batch, leader);
    }
  }

  /** Counters are left to the reference, because one entry holds many additions. */
  #check({ batch, path, seen }: Write, before: readonly Entry[], after: readonly Entry[]): void {
    if (isCounter(path) || isDocument(path)) return;
    const kept = namesOf(ofKind(after, 'live'));
    for (const entry of ofKind(before, 'live')) {
      const other = this.#ledger.writeOf(entry);
      if (other === undefined || kept.has(entry.actor + entry.n) || seen.has(other)) continue;
      const text = `${batch.name} replaces ${nameOf(path)} = ${other.after} of ${other.batch.name}, which its tab never had.`;
      throw violation(10, text);
    }
  }
}

function recordsOf({ intended }: Batch, engine: Engine): Map<Path, readonly Entry[]> {
  try {
    return new Map(intended.map(({ path }) => [path, engine.read(path).entries]));
  } catch (error) {
    // The engine belongs to an earlier term, or to a space that has been unloaded.
    if (hasCode(error, ['StorageClosed'])) return new Map();
    throw error;
  }
}
