/**
 * Protects devices from a member that has lost its data and was started anyway, as by a service at boot.
 *
 * Such a member would judge all that its devices hold as new writes, against an empty store. They would revert what it refuses,
 * and a later restore would take those reverts for saved work. So it turns a leaf away if all of these hold:
 *
 *   - it has rules, and no recovery window admits the leaf
 *   - it has never stored a write of another node
 *   - the leaf has events that it lacks, and that are in another node's backup in its own backup directory
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { endOfPrefix } from '../../../../crdts/encoding/path.ts';
import { NODES, pathOfNode } from '../../cluster/node-record.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';

/** Released leaves dial again after this code, with a backoff. */
const CODE = 'ClockTooLarge';
const REASON =
  'This member is empty, but its backup directory has the data of this cluster. Stop it, and run "hearsay restore --lost-cluster". To start anew, move those backups away.';

export class EmptyMember {
  /** The events in those backups. It stays empty on a member without rules. */
  readonly backedUp = new Clock();
  readonly #core: Core;
  readonly #hangUp: (link: Link, code: string, reason: string) => void;
  #hasLogged = false;

  constructor(core: Core, hangUp: (link: Link, code: string, reason: string) => void) {
    this.#core = core;
    this.#hangUp = hangUp;
  }

  /** Call when both clocks are known. */
  ready(link: Link): void {
    if (link.rights === null || link.window !== null || !this.backedUp.overlaps(link.peer.ahead)) return;
    const { engine, identity } = this.#core;
    for (const [path] of engine.storedRows(NODES, endOfPrefix(NODES))) if (path !== pathOfNode(identity.node)) return;
    if (!this.#hasLogged) this.#core.log('error', 'turning devices away', { reason: REASON });
    this.#hasLogged = true;
    this.#hangUp(link, CODE, REASON);
  }
}
