/** Gives a member's leaves the names of their invitations, and stores those (src/core/cluster/device-names.ts). */
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { DEVICE_NAMES, deviceNameIn, setDeviceName } from '../../cluster/device-names.ts';
import { deviceNameOfToken } from '../../cluster/tokens.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';

export class DeviceNaming {
  readonly #core: Core;
  readonly #write: (edit: Edit) => void;
  /** The node id for which each link's name is stored. A leaf may change its id (writer-ids.ts). */
  readonly #stored = new WeakMap<Link, string>();

  /** `write` makes an event of this member. */
  constructor(core: Core, write: (edit: Edit) => void) {
    this.#core = core;
    this.#write = write;
  }

  /** Sets the link's name. A token that another member has just issued may not be listed here yet. */
  name(link: Link): void {
    const { engine, space } = this.#core;
    const grant = link.rights?.grant;
    if (link.info === null || link.info.deviceName !== undefined || !grant || grant.user !== undefined) return;
    const deviceName = space ? space.deviceNameOf(grant.id) : deviceNameOfToken(engine, grant.id);
    if (deviceName !== undefined) link.info = { ...link.info, deviceName };
  }

  /** Call when a link is ready, and after its records were joined. */
  store(link: Link): void {
    this.name(link);
    if (link.info?.deviceName === undefined || this.#stored.get(link) === link.info.node) return;
    const { engine, identity } = this.#core;
    const { node, deviceName } = link.info;
    if (this.#core.isSilent() || identity.nodes().get(node)?.entry.role !== 'leaf') return;
    this.#stored.set(link, node);
    const isCorrupt = engine.storedRecord(DEVICE_NAMES + node) === null;
    if (!isCorrupt && deviceNameIn(engine, node).deviceName !== deviceName)
      this.#write(setDeviceName(node, deviceName));
  }
}
