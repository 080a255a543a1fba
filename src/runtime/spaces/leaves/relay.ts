/**
 * Relays a leaf's connection to a holder of its space, through a tunnel on the link between the two members. The relay
 * reads none of the messages. It does not redirect, because a page often reaches only one address.
 *
 * Limits: the leaf's connection bounds what is queued for the leaf, and `BUFFER_BYTES_MAX` what is queued for the holder.
 */
import { decodeUtf8, encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import type { Grant } from '../../../core/cluster/grants.ts';
import { isSpaceName } from '../../../core/cluster/space-name.ts';
import { FRAME_BYTES_MAX } from '../../../core/protocol/messages.ts';
import type { Channel } from '../../../core/spaces/contract.ts';
import { BUFFER_BYTES_MAX, type Connection } from '../../../platform/transport/contract.ts';

/** A tunnel adds a header to each message, which must still fit the link between the members. */
const RELAYED_BYTES_MAX = FRAME_BYTES_MAX + 512;

/**
 * A leaf that a member has authenticated. It is sent as JSON in the header of a tunnel, to a member that may run
 * another release. So the names of its fields, and those of `Grant`, must not change.
 */
export interface Visitor {
  readonly space: string;
  readonly address: string;
  /** It serves only to list the device. The member that the leaf has dialled checks it. */
  readonly appVersion?: number | undefined;
  /** The node id of the device's store, if the leaf is one of its spaces. It serves only to list the device once. */
  readonly store?: string | undefined;
  /** The node id that it proved, and its rights inside the space. Absent in a cluster without a key. */
  readonly proof?: { readonly node: string; readonly grant: Grant } | undefined;
}

export const encodeVisitor = (visitor: Visitor): Uint8Array => encodeUtf8(JSON.stringify(visitor));

/** Returns null if the header is malformed. */
export function decodeVisitor(header: Uint8Array): Visitor | null {
  try {
    const visitor = JSON.parse(decodeUtf8(header)) as Visitor;
    const { space, address, appVersion = 0, store = '', proof } = visitor;
    const isProven = proof === undefined || (typeof proof.node === 'string' && isGrant(proof.grant));
    return isSpaceName(space) && isTexts([address, store]) && Number.isSafeInteger(appVersion) && isProven
      ? visitor
      : null;
  } catch {
    return null;
  }
}

const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every((each) => typeof each === 'string');

const isGrant = ({ id, mode, prefixes, writable = [], user = '', expiresMs, ...rest }: Grant): boolean =>
  isTexts([id, mode, user]) &&
  isTexts(prefixes) &&
  isTexts(writable) &&
  [expiresMs ?? 0, rest.issuedMs ?? 0, rest.quotaBytes ?? 0, rest.spacesMax ?? 0].every(Number.isSafeInteger);

/** Takes ownership of both. Calls `ended` once, when the leaf's connection has closed. */
export function relay(leaf: Connection, tunnel: Channel, ended: () => void): void {
  const close = (code: string, reason: string): void => {
    leaf.close(code, reason);
    tunnel.close(code, reason);
  };
  leaf.onMessage = (bytes) => {
    if (bytes.length > RELAYED_BYTES_MAX) return close('BadMessage', 'The message is too long.');
    tunnel.send(bytes);
    if (tunnel.bufferedBytes > BUFFER_BYTES_MAX) close('TooSlow', 'Too much is queued for the holder of the space.');
  };
  tunnel.onMessage = (bytes) => {
    if (bytes.length > RELAYED_BYTES_MAX) close('BadMessage', 'The message is too long.');
    else leaf.send(bytes);
  };
  tunnel.onClose = (code, reason) => leaf.close(/^[A-Za-z0-9]{1,40}$/.test(code) ? code : 'Lost', reason);
  leaf.onClose = () => {
    // The leaf's own code is not passed on, because members act on the codes of other members.
    tunnel.close('Lost', 'The relayed leaf has disconnected.');
    ended();
  };
}
