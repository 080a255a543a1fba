/**
 * Detects that a peer has events that were written in this node's name but are missing here. A node cannot notice this
 * without a peer. There are two possible causes:
 *
 * - This node's disk was lost or restored from an older copy. The peer then has events from an earlier run of this
 *   node, or a version of this node's membership record, that this node lacks. They sync back like any other events,
 *   and `status` reports `wentBack`.
 * - Another process is writing under the actor that this process uses. This process then switches to a new actor, so
 *   that no two events share a dot.
 */
import { type Actor, type Dot, formatActor } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { namesOf, type StoredRecord } from '../../../../crdts/records/record.ts';
import { notPermitted } from '../../cluster/grants.ts';
import { pathOfNode } from '../../cluster/node-record.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { isLeaf } from '../leaves/leaves.ts';

export interface OwnEventsParts {
  readonly core: Core;
  /** Closes the link of a peer that sent something forbidden. */
  readonly refuse: (link: Link, error: unknown) => void;
  /** Called whenever a peer turns out to have events of this node that are missing here. */
  readonly lost: () => void;
}

export class OwnEvents {
  readonly #parts: OwnEventsParts;
  readonly #core: Core;
  /** The number of the last event written here under this run's actor. */
  #last: number;
  #wentBack = false;

  constructor(parts: OwnEventsParts) {
    this.#parts = parts;
    this.#core = parts.core;
    const { actor, clock } = parts.core.engine;
    this.#last = actor === null ? 0 : clock.max(actor);
  }

  /** Whether a peer had events of this node that were lost here. */
  get wentBack(): boolean {
    return this.#wentBack;
  }

  written({ n }: Dot): void {
    this.#last = n;
  }

  /** Call when the peer's clock is known. If it has events of this node that are missing here, they were lost. */
  compared({ peer }: Link): void {
    for (const actor of peer.ahead.actors()) if (this.#core.identity.isOwn(actor)) this.#noteWentBack(actor);
  }

  /**
   * Call for a system record from a peer. Only this node writes its own node record, so a new dot in it belongs to a
   * run that was lost here entirely.
   */
  received(path: Path, before: StoredRecord, after: StoredRecord): void {
    if (path !== pathOfNode(this.#core.identity.node)) return;
    const known = namesOf(before.entries);
    for (const { kind, actor, n } of after.entries)
      if (kind === 'live' && !known.has(actor + n)) this.#noteWentBack(actor);
  }

  #noteWentBack(actor: Actor): void {
    this.#parts.lost();
    // A member erases its copy of a space, and may fetch it again with its own earlier events.
    if (this.#core.space !== undefined && this.#core.role === 'member') return;
    if (!this.#wentBack)
      this.#core.log(
        'warn',
        'peers have events of this node that it lacks: its store was rolled back, or a copy ran elsewhere',
        { actor: formatActor(actor) },
      );
    this.#wentBack = true;
  }

  /** Checks after each message whether another process writes under this run's actor. */
  checkActor(link: Link): void {
    const { engine } = this.#core;
    const { actor, clock } = engine;
    // Check both clocks: a dot that arrived in a record is already in the local clock, and so is not in `ahead`.
    if (actor === null || (link.peer.ahead.max(actor) === 0 && clock.max(actor) === this.#last)) return;
    if (isLeaf(link)) return this.#parts.refuse(link, notPermitted("events under this node's actor"));
    this.#core.count('actor: used by another');
    this.#core.log('error', "another process uses this node's actor; switching to a new one", {
      actor: formatActor(actor),
    });
    engine.end();
  }
}
