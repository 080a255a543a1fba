/**
 * Whether this node knows who counts. A quorum is more than half of all members, so nobody can say what it is who knows
 * only some of them: a node that is new, or was away while others came.
 *
 * ⚑ known-members: N is unknown at every start, until this node has the table of somebody who belongs to the cluster, or stands alone.
 * What is on its own disk may be old: from before others joined, or from a backup.
 *
 *     link ready, clocks equal ────────────────────────────┐
 *     link ready, clocks differ ──fetch the table──fetched─┼──▶ told ──it is in, or all are new──▶ known
 *     a round is complete ─────────────────────────────────┘
 *
 * The table is asked for by itself, since everything else may take minutes to come. A leaf is answered about its keys alone;
 * it waits for a round.
 */
import { endOfPrefix, type Path } from '../../crdts/path.ts';
import type { Core } from '../sync/core.ts';
import { NODES, REMOVALS } from '../cluster/identity.ts';
import type { Link } from '../sync/link.ts';
import { bytesOf } from '../sync/answers.ts';

/** The id of requests that are no caller's. Those of callers begin at 1. */
export const TABLE_REQUEST = 0;

/** Two ranges, since what lies between is not about members, and may be much. */
const TABLE: readonly Path[] = [REMOVALS, NODES];

interface Question {
  /** Ranges that are not answered yet. */
  left: number;
  /** The peer's last message of which something was refused, when it was asked. */
  readonly refused: number;
}

export class Roster {
  readonly #core: Core;
  readonly #questions = new Map<Link, Question>();
  /** Links whose peer's table is here. */
  readonly #told = new Set<Link>();
  #isAlone = false;
  #hasBeenTold = false;

  constructor(core: Core) {
    this.#core = core;
  }

  /** All members that count are known, but for those who have come since. */
  get isKnown(): boolean {
    return this.#hasBeenTold || (this.#isAlone && this.#areAllKnown());
  }

  /** This node is what there is of the cluster, until it meets somebody else. */
  standAlone(): void {
    this.#isAlone = true;
  }

  /** This node has a new id, and nobody knows it: as after a start. */
  forget(): void {
    this.#hasBeenTold = false;
    this.#told.clear();
  }

  /** Clocks were compared with the peer. */
  ready(link: Link, nowMs: number): void {
    const core = this.#core;
    if (this.#hasBeenTold || core.role === 'leaf' || link.info?.role !== 'member' || this.#questions.has(link)) return;
    this.#questions.set(link, { left: TABLE.length, refused: link.refused });
    for (const prefix of TABLE) {
      const told = link.takeUnadvertised(nowMs);
      const [start, end] = [bytesOf(prefix), bytesOf(endOfPrefix(prefix))];
      link.say({ type: 'fetch', shard: core.engine.shard, told, request: TABLE_REQUEST, start, end }, core.batch());
    }
    core.count('members: table asked for');
  }

  /** One range of what was asked for is here. */
  answered(link: Link): void {
    const question = this.#questions.get(link);
    if (question === undefined || --question.left > 0) return;
    // Whatever was refused may have been of the table: a round brings it.
    if (question.refused === link.refused) this.told(link);
  }

  /** All that the peer has of the table is here. */
  told(link: Link): void {
    if (this.#hasBeenTold || link.info?.role !== 'member') return;
    this.#told.add(link);
    this.look();
  }

  /** Looks whether somebody who told his table belongs to the cluster. Cheap once that is so. */
  look(): void {
    if (this.#hasBeenTold) return;
    for (const link of this.#told) if (this.isIn(link)) this.#hasBeenTold = true;
  }

  closed(link: Link): void {
    this.#questions.delete(link);
    this.#told.delete(link);
  }

  /** The peer knows what there is: it is established, or, where all are new, as good as any. */
  isIn({ info }: Link): boolean {
    if (info?.role !== 'member') return false;
    const { established } = this.#core.identity;
    return established.size === 0 ? this.#areAllKnown() : established.has(info.node);
  }

  /** False while somebody is connected of whom nothing has come yet, not even who it is. */
  #areAllKnown(): boolean {
    const nodes = this.#core.identity.nodes();
    for (const { info } of this.#core.links.values())
      if (info?.role === 'member' && !nodes.has(info.node)) return false;
    return true;
  }
}
