/**
 * Checks that a node that was marked down deserved it. It compares the failure detector's decision
 * (src/core/cluster/detector.ts) with what the simulator knows: which nodes were really up, and whose messages could get
 * through.
 */
import type { DetectorOptions } from '../../core/cluster/detector.ts';
import type { Disasters } from './disasters.ts';
import { failure } from '../kit/failure.ts';
import type { Membership } from './membership.ts';
import type { Processes } from './processes.ts';
import type { SimulatedNode } from './simulated-node.ts';
import type { Directions } from './directions.ts';

export interface WitnessesParts {
  readonly detector: DetectorOptions;
  readonly disasters: Disasters;
  readonly membership: Membership;
  readonly processes: Processes;
  readonly directions: Directions;
}

export class Witnesses {
  readonly #parts: WitnessesParts;

  constructor(parts: WitnessesParts) {
    this.#parts = parts;
  }

  /**
   * Checks that `observer` was right to mark node `id` down.
   *
   * ⚑ down-grounds: a responsive node is never marked down if the observer could hear it the whole time. Nor is it if
   * another member could hear it, and fewer than `confirmationsMin` other members could not. If enough other members
   * cannot hear it either, as in a partition, marking it down is correct.
   */
  checkDown(observer: SimulatedNode, id: string, reason: string): void {
    const { detector, disasters, membership, processes } = this.#parts;
    const sinceMs = processes.nowMs - 1_000 * (detector.downAfterS - detector.pauseS);
    const node = processes.nodes.find((each) => each.id === id);
    if (node === undefined || disasters.hasCloned || observer.isDiskHeld) return;
    // Its peers' heartbeats may wait behind other messages.
    if (observer.starvedUntilMs > sinceMs) return;
    if (membership.isOut(node) || membership.isOut(observer) || node.isLeaving) return;
    if (!this.#hasAnswered(node, sinceMs)) return;
    const others = membership.currentMembers().filter((other) => other !== node && other !== observer);
    // A leaving member stops being a witness at some unknown moment.
    const hearing = others.filter(
      (other) =>
        !other.isLeaving &&
        this.#hasAnswered(other, sinceMs) &&
        this.#couldHear(other, node, sinceMs) &&
        this.#couldHear(other, observer, sinceMs),
    );
    const isHeardEnough = hearing.length > 0 && others.length - hearing.length < detector.confirmationsMin;
    if (this.#couldHear(node, observer, sinceMs) || isHeardEnough)
      failure('WronglyDown', `${observer.name} marked ${node.name} down although it responds: ${reason}`);
  }

  #couldHear(a: SimulatedNode, b: SimulatedNode, sinceMs: number): boolean {
    return this.#parts.directions.isOpen(a.index, b.index, sinceMs);
  }

  /** Whether the node has been up since `sinceMs`, with no more than the acceptable pause. */
  #hasAnswered({ core, upSinceMs, pauses, isDiskHeld, starvedUntilMs }: SimulatedNode, sinceMs: number): boolean {
    const { detector, processes } = this.#parts;
    const pausedMs = pauses.reduce(
      (sum, { fromMs, toMs }) => sum + Math.max(0, Math.min(toMs, processes.nowMs) - Math.max(fromMs, sinceMs)),
      0,
    );
    if (starvedUntilMs > sinceMs) return false;
    return core !== null && !isDiskHeld && upSinceMs <= sinceMs && pausedMs <= 1_000 * detector.pauseS;
  }
}
