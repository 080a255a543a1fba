/**
 * Changes the tokens of simulated leaves, and checks what becomes of their writes (src/core/replica/outcomes/withholding.ts).
 *
 * A write is *delivered* once another replica has stored it durably. The last write of a leaf to each record must be
 * delivered, refused (split-batches.ts) or listed as withheld. Only a write that a token forbade may be listed. It has no
 * effect, and neither have the undelivered writes that it replaced. The oracle checks the contents without them.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { keyRange, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Grant, permits, prefixesOf } from '../../core/cluster/grants.ts';
import { bothOf } from '../../core/cluster/prefixes.ts';
import { isEvictionPending } from '../../core/replica/leaves/saved-holding.ts';
import { UNCONFIRMED, FINAL, WITHHELD, WITHHELD_END } from '../../core/replica/outcomes/withholding.ts';
import { failure } from '../kit/failure.ts';
import { isPathHeld } from './operations.ts';
import { type DotId, dotId, type ProcessRun, type SimulatedEvent } from './event.ts';
import type { Oracle } from './oracle.ts';
import type { Processes } from './processes.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { SplitBatches } from './split-batches.ts';

/** Whether a leaf has events that it must still discard. */
export function hasUnconfirmed({ disk }: SimulatedNode): boolean {
  const stored = disk.get(UNCONFIRMED);
  return stored !== undefined && !Clock.read(new Reader(stored)).isEmpty;
}

export class Rights {
  /** The leaves whose token has changed. */
  readonly changed = new Set<SimulatedNode>();
  readonly splitBatches: SplitBatches;
  readonly #processes: Processes;
  readonly #oracle: Oracle;
  /** The batches in which other runs stored each event. */
  readonly #arrivals = new Map<DotId, { readonly run: ProcessRun; readonly batch: number }[]>();
  /** The events that a later token of their leaf did not allow. */
  readonly #forbidden = new WeakSet<SimulatedEvent>();

  constructor(processes: Processes, oracle: Oracle) {
    this.#processes = processes;
    this.#oracle = oracle;
    this.splitBatches = new SplitBatches(processes, oracle);
    oracle.onHeard = (run, { id, run: author }) => {
      if (processes.nodes[author.node]?.role !== 'leaf') return;
      this.#arrivals.set(id, [...(this.#arrivals.get(id) ?? []), { run, batch: run.batchClosed + 1 }]);
    };
  }

  /** Gives a leaf a token that may write under `write`, and read there and under `read`. */
  regrant(node: SimulatedNode, write: readonly string[], read: readonly string[]): boolean {
    const processes = this.#processes;
    if (node.role !== 'leaf' || node.isEphemeral || processes.isPaused(node)) return false;
    const id = node.index.toString(16).padStart(16, '0');
    const grant: Grant = {
      id,
      mode: 'write',
      prefixes: [...write, ...read],
      writable: write,
      expiresMs: null,
      isPlain: true,
    };
    this.changed.add(node);
    node.grant = grant;
    node.interests = bothOf(node.asked, prefixesOf(grant));
    for (const event of this.#oracle.events()) {
      if (event.run.node !== node.index || permits(grant, event.path)) continue;
      this.#forbidden.add(event);
      this.splitBatches.forbidden(event);
    }
    const { core } = node;
    // A stopped leaf gets its token when it starts.
    if (core === null) return true;
    // An eviction that the app has begun continues in slices. The final check covers it.
    const isEvicting = isEvictionPending(new Engine(node.disk));
    processes.call(node, (now) => core.regrant(grant, now));
    processes.after(node);
    if (isEvicting) return true;
    const { start, end } = keyRange('');
    for (const [path] of new Engine(node.disk).records(start, end))
      if (!isPathHeld(grant.prefixes, path))
        failure('NotItsShare', `${node.name} keeps a record that it may not read.`);
    return true;
  }

  /** Whether a lost right has kept this event from all other replicas. Their clocks may still contain it. */
  isKeptBack(event: SimulatedEvent): boolean {
    return this.splitBatches.has(event) && !this.#isDelivered(event.id);
  }

  #isDelivered(id: DotId): boolean {
    return this.#arrivals.get(id)?.some(({ run, batch }) => run.durable >= batch) === true;
  }

  /** After settling: checks the lists of withheld writes, and returns the dots of the events that have no effect. */
  checkWithheld(): Clock {
    const withoutEffect = new Clock();
    if (this.changed.size === 0) return withoutEffect;
    const listed = this.#listed();
    const refused = this.splitBatches.checkRefused();
    const replaced = new Set<DotId>();
    const replacedByWithheld = new Set<DotId>();
    // Later events come first, so that an event is visited after all that replaced it.
    for (const event of [...this.#oracle.events()].reverse()) {
      const { id, run, path, replaces } = event;
      for (const each of replaces) replaced.add(each);
      if (this.#processes.nodes[run.node]?.grant === undefined || path.startsWith(SYSTEM)) continue;
      const name = this.#oracle.nameOf(id);
      const isDelivered = this.#isDelivered(id);
      if (listed.has(id)) {
        if (!this.#forbidden.has(event))
          failure('AllowedWithheld', `${run.name} withholds ${name}, which it may send.`);
        if (isDelivered)
          failure('DeliveredWithheld', `${run.name} lists ${name} as withheld, but a member has had it.`);
      } else if (!isDelivered && !replaced.has(id) && !refused.has(event.actor, event.n)) {
        failure('NotListed', `${name} has reached no member, and ${run.name} does not list it as withheld.`);
      }
      if (isDelivered || !(listed.has(id) || replacedByWithheld.has(id))) continue;
      withoutEffect.add(event.actor, event.n);
      for (const each of replaces) replacedByWithheld.add(each);
      // A delete with several tombstones is listed once, by its last.
      if (this.#oracle.firstTombstoneOf(event) === undefined) continue;
      const previous = dotId(event.actor, event.n - 1);
      replaced.add(previous);
      replacedByWithheld.add(previous);
    }
    return withoutEffect;
  }

  #listed(): Set<DotId> {
    const listed = new Set<DotId>();
    for (const { disk, name } of this.#processes.nodes) {
      for (const [key, [state]] of disk.range(WITHHELD, WITHHELD_END)) {
        const id = key.slice(WITHHELD.length);
        if (state !== FINAL) failure('NotFinal', `${name} has not settled the withheld ${this.#oracle.nameOf(id)}.`);
        listed.add(id);
      }
    }
    return listed;
  }
}
