/** Chooses among the names of a node, for the diagnosis, the command line and the console. */
import type { DeviceNamed } from '../../core/protocol/terms.ts';

/** An invited device is shown under the name in its invitation. */
export const shownName = <Name extends string | null>(node: DeviceNamed & { readonly name: Name }): string | Name =>
  node.deviceName ?? node.name;
