/**
 * Simulated clients that wait for other nodes: for a quorum, or for a replica to catch up with a session. Their results
 * are checked against the disks (quorums.ts, sessions.ts).
 */
import type { Outcome } from '../../core/protocol/terms.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, keyPrefix } from '../../../crdts/encoding/path.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { Disasters } from './disasters.ts';
import { clockOn, hasDurable } from './disk-clocks.ts';
import type { Membership } from './membership.ts';
import { isHeld, isPathHeld } from './operations.ts';
import { dotId } from './event.ts';
import type { Oracle } from './oracle.ts';
import type { Processes } from './processes.ts';
import { Quorums } from './quorums.ts';
import { Sessions } from './sessions.ts';
import type { SimulatedNode } from './simulated-node.ts';
import type { Writes } from './writes.ts';

/** The timeout for a quorum. */
const QUORUM_MS = 400;

/** 0 stands for a majority. */
const levelOf = (copies: number): Level => (copies === 0 ? 'quorum' : copies);

export interface ClientsParts {
  readonly disasters: Disasters;
  readonly membership: Membership;
  readonly oracle: Oracle;
  readonly processes: Processes;
  readonly writes: Writes;
}

export class Clients {
  readonly #membership: Membership;
  readonly #oracle: Oracle;
  readonly #processes: Processes;
  readonly #writes: Writes;
  readonly #quorums: Quorums;
  readonly #sessions: Sessions;

  constructor({ disasters, membership, oracle, processes, writes }: ClientsParts) {
    this.#membership = membership;
    this.#oracle = oracle;
    this.#processes = processes;
    this.#writes = writes;
    const hasDurableAt = (id: string, { actor, n }: Dot): boolean => {
      const node = processes.nodes.find((each) => each.ids.has(id));
      return node !== undefined && hasDurable(node.disk, actor, n);
    };
    this.#quorums = new Quorums({
      isPromised: () => !disasters.hasGoneBack && !disasters.hasCloned,
      hasDurable: hasDurableAt,
      nameOf: ({ actor, n }) => oracle.nameOf(dotId(actor, n)),
      isDelete: ({ actor, n }) => oracle.isDelete(dotId(actor, n)),
      replacedBy: ({ actor, n }) => oracle.replacedBy(dotId(actor, n)),
      replacersOf: ({ actor, n }) => oracle.replacersOf(dotId(actor, n)),
    });
    this.#sessions = new Sessions({
      isPromised: () => !disasters.hasLostRecords && !disasters.hasCloned,
      excuses: (path) => oracle.losses.excusesSession(path),
      nameOf: ({ actor, n }) => oracle.nameOf(dotId(actor, n)),
      isReplacedAt: ({ actor, n }, ids) =>
        oracle.replacersOf(dotId(actor, n)).some((later) => ids.some((id) => hasDurableAt(id, later))),
    });
  }

  /** Writes and waits for `copies` members. 0 means a majority. */
  write(node: SimulatedNode, edits: readonly Edit[], copies: number): boolean {
    const { core } = node;
    const dots = this.#writes.write(node, edits);
    if (core === null || node.core !== core || dots.length === 0) return false;
    // Dots do not match edits one to one. An edit that changes nothing has none, and a leaf's delete may have several.
    const written = dots.map((dot) => ({ ...dot, path: this.#oracle.eventOf(dotId(dot.actor, dot.n)).path }));
    const request = this.#processes.call(node, (now) =>
      core.awaitCopies(dots, levelOf(copies), now.monoMs + QUORUM_MS, now),
    );
    this.#quorums.writing(node.name, request, written, this.#membership.membersFor(node), copies);
    this.#processes.after(node);
    return true;
  }

  read(node: SimulatedNode, key: string, copies: number): boolean {
    const { core } = node;
    if (core === null || node.isLeaving || this.#processes.isPaused(node) || !isHeld(node.interests, key)) return false;
    const start = keyPrefix(key);
    const range = { start, end: endOfPrefix(start) };
    const request = this.#processes.call(node, (now) => core.read(range, levelOf(copies), now.monoMs + QUORUM_MS, now));
    this.#quorums.reading(node.name, request, range, this.#membership.membersFor(node), copies);
    this.#processes.after(node);
    return true;
  }

  /** Moves a session that has read everything on `from` to `to`, and a watch with it. */
  carrySession(from: SimulatedNode, to: SimulatedNode): boolean {
    if (from === to || from.core === null || to.core === null) return false;
    if (this.#processes.isPaused(from) || this.#processes.isPaused(to)) return false;
    if (from.role !== 'member' || from.isDiskHeld) return false;
    this.#processes.syncAll(from);
    const { core } = to;
    const token = from.core.sessionClock();
    const position = from.core.bases.position();
    const request = this.#processes.call(to, (now) => core.awaitClock(token, true, now.monoMs + QUORUM_MS, now));
    const missing = this.#processes.call(to, () => core.bases.missing(position));
    if (!to.core.isDirty) this.#sessions.resumed(to.name, missing, clockOn(from.disk), clockOn(to.disk));
    this.#sessions.goingOn(to.name, request, from.disk.backup());
    this.#processes.after(to);
    return true;
  }

  /** Checks the outcome of a request that succeeded or timed out. */
  outcome(node: SimulatedNode, outcome: Outcome): void {
    const { disk, interests, name } = node;
    if (!this.#sessions.outcome(name, outcome, (path) => isPathHeld(interests, path), disk))
      this.#quorums.outcome(name, outcome, this.#membership.membersFor(node), disk);
  }

  /** Forgets the pending requests of a process that has ended. */
  ended({ name }: SimulatedNode): void {
    this.#quorums.ended(name);
    this.#sessions.ended(name);
  }

  /** How often requests succeeded and failed. */
  get counts(): readonly (readonly [string, number])[] {
    return [...this.#quorums.counts, ...this.#sessions.counts];
  }
}
