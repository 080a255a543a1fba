/**
 * Runs the failure detector (src/core/cluster/detector.ts) for liveness.ts. It passes on what arrives from members. Each
 * change of a member's state yields an effect and a log line, and *down* closes the member's silent links. suspicion.ts
 * tells the members that do not watch a suspect.
 */
import { FailureDetector } from '../../cluster/detector.ts';
import { readIds } from '../../protocol/ids.ts';
import type { Effect, Now } from '../../protocol/terms.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { Suspicion } from './suspicion.ts';

export interface MonitorParts {
  readonly core: Core;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  readonly effect: (effect: Effect) => void;
}

/** It holds for the id that the node has when it is created. */
export class Monitor {
  readonly detector: FailureDetector;
  readonly #parts: MonitorParts;
  readonly #core: Core;
  readonly #suspicion: Suspicion;
  readonly #isSwitchedOff: (node: string) => boolean;

  /** `isSwitchedOff` tells whether a member's absence needs no attention. */
  constructor(parts: MonitorParts, isSwitchedOff: (node: string) => boolean = () => false) {
    this.#isSwitchedOff = isSwitchedOff;
    this.#parts = parts;
    this.#core = parts.core;
    this.detector = new FailureDetector(parts.core.identity.node, parts.core.detector);
    this.#suspicion = new Suspicion(parts.core, this.detector);
  }

  recordActivity(link: Link, now: Now): void {
    if (link.isReady && link.info?.role === 'member') this.detector.recordActivity(link.info.node, now.monoMs);
  }

  heartbeat(node: string, suspects: Uint8Array, now: Now): void {
    this.detector.heartbeat(node, now.monoMs);
    this.#suspicion.reported(this.detector.suspectedBy(node, readIds(suspects), now.monoMs), now);
  }

  tick(now: Now): void {
    for (const { peer: node, state, before, reason } of this.detector.tick(now)) {
      const name = this.#core.identity.nodes().get(node)?.entry.name;
      this.#core.count(`verdict: ${state}`);
      const level = state === 'down' && !this.#isSwitchedOff(node) ? 'warn' : 'info';
      this.#core.log(level, `member is ${state}`, { node, name, before, reason });
      this.#parts.effect({ type: 'liveness', node, state, reason });
      if (state === 'down') this.#endLinks(node, reason, now);
      if (state === 'suspect') this.#suspicion.suspected(node);
    }
    this.#suspicion.tick(now);
  }

  /** Closes only silent links. A link that has just opened is about to show that the member is up. */
  #endLinks(node: string, reason: string, { monoMs }: Now): void {
    for (const link of this.#core.linksTo(node)) {
      const isSilent = monoMs - link.lastReceivedMs >= 1_000 * this.#core.detector.downAfterS;
      if (isSilent) this.#parts.hangUp(link, 'Down', reason);
    }
  }
}
