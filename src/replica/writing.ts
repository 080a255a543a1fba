/**
 * How edits become events of this replica. Each gets the next dot of this run's actor, and a timestamp later than all that were
 * seen here.
 *
 * A run has no actor before its first write. That write begins with an event that says whose actor it is
 * (src/cluster/identity.ts), so every dot belongs to a node that is known. It is a new actor, so no dot is ever used twice. Only a leaf may go
 * on under one that was left to it (own-writer-id.ts).
 */
import type { Actor, Dot } from '../../crdts/dot.ts';
import type { Edit } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import { pushed } from '../../crdts/record.ts';
import { HybridTime } from '../../crdts/timestamp.ts';
import type { WriterId } from '../cluster/identity.ts';
import type { Core, Now } from '../sync/core.ts';

export interface WritingParts {
  readonly core: Core;
  readonly now: () => Now;
  /** Of a leaf: the seat that a member has given it, once; null: it has none. */
  readonly takeWriterId: () => WriterId | null;
  /** An event was made here. */
  readonly written: (path: Path, dot: Dot) => void;
}

export class Writing {
  readonly #parts: WritingParts;
  readonly #time = new HybridTime();

  constructor(parts: WritingParts) {
    this.#parts = parts;
  }

  /** Carries out one edit; null: it decided that there is nothing to do. There has to be an actor. */
  apply(edit: Edit): Dot | null {
    const { core, now, written } = this.#parts;
    const dot = core.engine.apply(edit, this.#time.next(now().wallMs));
    if (dot !== null) written(edit.path, dot);
    return dot;
  }

  /** Carries out all of them or none. `before`: what has to be done first, and fails with them. */
  applyWhole(edits: readonly Edit[], before?: () => void): Dot[] {
    if (edits.length <= 1) return this.#applyAll(edits, before);
    return this.#parts.core.engine.whole(edits, () => this.#applyAll(edits, before));
  }

  #applyAll(edits: readonly Edit[], before?: () => void): Dot[] {
    before?.();
    let dots: Dot[] = [];
    for (const edit of edits) {
      this.ensureActor();
      const dot = this.apply(edit);
      if (dot !== null) dots = pushed(dots, dot);
    }
    return dots;
  }

  /** Begins a run, if none has begun. */
  ensureActor(): void {
    const { core, now, takeWriterId } = this.#parts;
    if (core.engine.actor !== null) return;
    const writerId = takeWriterId();
    if (writerId === null) core.identity.begin((edit) => this.apply(edit), now().wallMs);
    else core.identity.goOn(writerId, (edit) => this.apply(edit), now().wallMs);
    core.count(writerId === null ? 'actor: begun' : 'actor: gone on');
  }

  /** Says again who this node is, as an event of its own. */
  declare(): Dot {
    const { engine, identity } = this.#parts.core;
    this.ensureActor();
    identity.declare((edit) => this.apply(edit));
    const actor = engine.actor as Actor;
    return { actor, n: engine.clock.max(actor) };
  }

  /** An event from elsewhere has this timestamp: what is written from now on is later. False when it is too far ahead. */
  observe(time: number): boolean {
    return this.#time.observe(time, this.#parts.now().wallMs);
  }
}
