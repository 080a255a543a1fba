/**
 * What the oracle (oracle.ts) expects of a *split* batch. A leaf's batch is split if the leaf gets a new token that
 * forbids some of its writes (rights.ts). The leaf withholds those writes, and a member may refuse the rest, because it
 * validates only whole batches (src/core/replica/rules/receiving/gate.ts). The member reverts what it refuses with
 * compensating writes (src/core/replica/rules/compensation/).
 *
 * This file checks these rules:
 *
 * - Only a split batch may be refused, and a member may make compensating writes only to the records of such a batch.
 * - Except in a counter, a compensating write copies an earlier value unchanged, or removes such a copy.
 * - A counter must have the value that it would have without the refused events and the compensating writes.
 *
 * System records are never part of a split batch. expected.ts explains *live* dots and the *chains* of a counter.
 */
import { TOMBSTONE } from '../../../crdts/records/record.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { SYSTEM } from '../../../crdts/encoding/path.ts';
import { isCounter } from '../../core/replica/rules/validation/rule.ts';
import { COMPENSATION_TIME } from '../../core/replica/rules/compensation/values.ts';
import { refusedDotsOf, stateIn } from '../../core/replica/outcomes/stored-refusals.ts';
import { failure } from '../kit/failure.ts';
import { isSame } from './disk-records.ts';
import type { DotId, SimulatedEvent } from './event.ts';
import { type Expected, expectedOf } from './expected.ts';
import type { Oracle } from './oracle.ts';
import type { Processes } from './processes.ts';

/** Identifies a batch as a member does: by the actor and the timestamp that all its events share. */
const batchOf = ({ actor, entry }: SimulatedEvent): string => actor + entry.time;

export class SplitBatches {
  readonly #processes: Processes;
  readonly #oracle: Oracle;
  /** The split batches, by `batchOf`. */
  readonly #batches = new Set<string>();
  /** The events that `admits` has accepted as compensating writes. */
  readonly #compensations = new Set<DotId>();

  constructor(processes: Processes, oracle: Oracle) {
    this.#processes = processes;
    this.#oracle = oracle;
  }

  /** Call for each event that a new token does not allow. */
  forbidden(event: SimulatedEvent): void {
    if (!event.path.startsWith(SYSTEM)) this.#batches.add(batchOf(event));
  }

  /** Whether the event belongs to a split batch. */
  has(event: SimulatedEvent): boolean {
    return this.#batches.has(batchOf(event)) && !event.path.startsWith(SYSTEM);
  }

  /**
   * Call for an event that no simulated operation has requested. Returns whether it is a valid compensating write, and
   * if so remembers it for `expect`.
   */
  admits(event: SimulatedEvent): boolean {
    const { id, run, path } = event;
    if (this.#batches.size === 0 || this.#processes.nodes[run.node]?.role !== 'member') return false;
    const events = [...this.#oracle.events()].filter((each) => each.path === path);
    if (!events.some((each) => this.has(each))) return false;
    const replaced = events.filter((each) => each.entry.kind === 'live' && event.replaces.includes(each.id));
    const { kind, time, expires, body } = event.entry;
    const isValid =
      kind === TOMBSTONE
        ? time === COMPENSATION_TIME && replaced.every((each) => this.#compensations.has(each.id))
        : replaced.some(({ entry }) => entry.time === time && entry.expires === expires && isSame(entry.body, body));
    // Any write to a counter is accepted here, because the counter's final value is compared with that of `expect`.
    if (isValid || isCounter(path)) this.#compensations.add(id);
    return this.#compensations.has(id);
  }

  /**
   * Returns the events that leaves have stored as refused, and fails if one is not in a split batch. Call it after the
   * cluster has settled, when the leaves have received all notices of refusal.
   */
  checkRefused(): Clock {
    const refused = new Clock();
    for (const { disk } of this.#processes.nodes) refused.addAll(refusedDotsOf(stateIn(disk)));
    const events = [...this.#oracle.events()];
    const listed = events.filter(({ actor, n }) => refused.has(actor, n));
    for (const event of listed)
      if (!this.has(event))
        failure('AllowedRefused', `${this.#oracle.nameOf(event.id)} was refused, but its whole batch was allowed.`);
    // A notice of refusal omits an event that a later event of the same batch has replaced. So all of the batch's
    // events at a listed path count as refused.
    const records = new Set(listed.map((event) => batchOf(event) + event.path));
    for (const event of events) if (records.has(batchOf(event) + event.path)) refused.add(event.actor, event.n);
    return refused;
  }

  /** Returns the expected result of the events in `clock`, allowing for refused events and compensating writes. */
  expect(clock: Clock): Expected {
    if (this.#compensations.size === 0) return this.#oracle.expect(clock);
    const refused = this.checkRefused();
    const events = [...this.#oracle.events()];
    const isRefused = ({ actor, n }: SimulatedEvent): boolean => refused.has(actor, n);
    // A counter's refused events still decide which dots are live: the member stores a refused addition, and removes
    // the chains that a refused reset has removed on the leaf (compensation/counters.ts).
    const { live } = expectedOf(
      events.filter((event) => !isRefused(event) || isCounter(event.path)),
      clock,
    );
    // For the values of counters, refused events and compensating writes add nothing and reset nothing.
    const counted = events.map((event) => {
      if (event.chain === undefined && event.seen === undefined) return event;
      if (isRefused(event) || this.#compensations.has(event.id)) return { ...event, delta: 0n, seen: [] };
      return event;
    });
    return { live, counters: expectedOf(counted, clock).counters };
  }
}
