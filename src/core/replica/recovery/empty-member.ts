/**
 * Protects devices from a member that has lost its data and was started anyway, as by a service at boot.
 *
 * Such a member would validate all that its devices hold as new writes, against an empty store. They would revert what it refuses,
 * and a later restore would take those reverts for saved work. So it turns a leaf away if all of these hold:
 *
 *   - it has rules, and no recovery window admits the leaf
 *   - its own backup directory has a backup of another node, of which it has no event
 *   - that backup has more events than the member. Otherwise the backup is the mistake, and not the member
 *   - the leaf has events of that backup
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';

/** The code does not describe the cause. It is used because released leaves dial again after it, with a backoff. */
const CODE = 'ClockTooLarge';
const REASON =
  'This member has none of the data in its backup directory. If no other member is left to catch up with, stop it, and run "hearsay restore --lost-cluster". To start anew, move those backups away.';

export class EmptyMember {
  /** The clocks of those backups. It stays empty on a member without rules. */
  readonly backups: Clock[] = [];
  readonly #core: Core;
  readonly #hangUp: (link: Link, code: string, reason: string) => void;
  #hasLogged = false;

  constructor(core: Core, hangUp: (link: Link, code: string, reason: string) => void) {
    this.#core = core;
    this.#hangUp = hangUp;
  }

  /** Call when both clocks are known. */
  ready(link: Link): void {
    const { clock } = this.#core.engine;
    const isLost = (backup: Clock): boolean =>
      backup.overlaps(link.peer.ahead) && !backup.overlaps(clock) && backup.dotCount > clock.dotCount;
    if (link.rights === null || link.window !== null || !this.backups.some(isLost)) return;
    if (!this.#hasLogged) this.#core.log('error', 'turning devices away', { reason: REASON });
    this.#hasLogged = true;
    this.#hangUp(link, CODE, REASON);
  }
}
