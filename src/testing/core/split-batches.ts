/**
 * What the oracle expects of a batch that a lost right has *split*: the leaf withholds one part, and a member refuses the
 * rest (src/core/replica/rules/receiving/gate.ts).
 *
 * Only a split batch may be refused, and a member may correct only its records. A compensating write copies a value unchanged,
 * or removes such a copy. A counter must have the value that it would have without the refused events and compensating writes.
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

const batchOf = ({ actor, entry }: SimulatedEvent): string => actor + entry.time;

export class SplitBatches {
  readonly #processes: Processes;
  readonly #oracle: Oracle;
  readonly #batches = new Set<string>();
  readonly #compensations = new Set<DotId>();

  constructor(processes: Processes, oracle: Oracle) {
    this.#processes = processes;
    this.#oracle = oracle;
  }

  /** Call for each event that a new token does not allow. */
  forbidden(event: SimulatedEvent): void {
    if (!event.path.startsWith(SYSTEM)) this.#batches.add(batchOf(event));
  }

  /** Whether a token has forbidden any event of this one's batch. */
  has(event: SimulatedEvent): boolean {
    return this.#batches.has(batchOf(event)) && !event.path.startsWith(SYSTEM);
  }

  /** Call for an event that no operation has requested. Returns whether it is a valid compensating write. */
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
    if (isValid || isCounter(path)) this.#compensations.add(id);
    return this.#compensations.has(id);
  }

  /** After settling: returns the events of the batches that leaves list as refused. */
  checkRefused(): Clock {
    const refused = new Clock();
    for (const { disk } of this.#processes.nodes) refused.addAll(refusedDotsOf(stateIn(disk)));
    const events = [...this.#oracle.events()];
    const listed = events.filter(({ actor, n }) => refused.has(actor, n));
    for (const event of listed)
      if (!this.has(event))
        failure('AllowedRefused', `${this.#oracle.nameOf(event.id)} was refused, but its whole batch was allowed.`);
    // A notice omits the events that their own batch has replaced.
    const records = new Set(listed.map((event) => batchOf(event) + event.path));
    for (const event of events) if (records.has(batchOf(event) + event.path)) refused.add(event.actor, event.n);
    return refused;
  }

  /** Returns the expected result of the events in `clock`. */
  expect(clock: Clock): Expected {
    if (this.#compensations.size === 0) return this.#oracle.expect(clock);
    const refused = this.checkRefused();
    const events = [...this.#oracle.events()];
    const isRefused = ({ actor, n }: SimulatedEvent): boolean => refused.has(actor, n);
    // A counter keeps a refused dot, and its member ends the chains that a refused reset has ended.
    const { live } = expectedOf(
      events.filter((event) => !isRefused(event) || isCounter(event.path)),
      clock,
    );
    const counted = events.map((event) => {
      if (event.chain === undefined && event.seen === undefined) return event;
      if (isRefused(event) || this.#compensations.has(event.id)) return { ...event, delta: 0n, seen: [] };
      return event;
    });
    return { live, counters: expectedOf(counted, clock).counters };
  }
}
