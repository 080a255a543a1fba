/**
 * The names of invited devices. All pages of an app have the same node name, so lists show the name of the invitation.
 *
 * That name is in the list of tokens (tokens.ts). A member that verifies a leaf's token copies it into a system record of
 * the space that the leaf syncs. All holders then know it, also while the device is away, and for each of its node ids.
 *
 *     Wn<node id>   [the name]
 *
 * Only a leaf that has a node record (node-record.ts) gets a name, so the node records bound the number of names. A
 * name is only displayed, and need not be unique.
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { ofKind } from '../../../crdts/records/record.ts';
import { setRegister } from '../../../crdts/types/register.ts';
import { NAME_CHARS_MAX } from '../protocol/messages.ts';
import type { DeviceNamed } from '../protocol/terms.ts';
import { itemsOf } from './recovery-window.ts';

export const DEVICE_NAMES: Path = `${SYSTEM}Wn`;

/** Returns no name if the record is malformed or corrupt. Of concurrent names, all members choose the same. */
export function deviceNameIn(engine: Engine, node: string | null): DeviceNamed {
  const row = node === null ? undefined : engine.storedRecord(DEVICE_NAMES + node);
  const latest = ofKind(row?.entries ?? [], 'live').toSorted((a, b) => b.time - a.time)[0];
  const [name] = latest === undefined ? [] : itemsOf(latest.body);
  return typeof name === 'string' ? { deviceName: name.slice(0, NAME_CHARS_MAX) } : {};
}

export const setDeviceName = (node: string, name: string): Edit => setRegister(DEVICE_NAMES + node, [name], 0);
