/** Lists of node ids as messages encode them: 16 bytes each, concatenated. */
import { NODE_ID_BYTES } from './messages.ts';
import { hex, unhex } from './terms.ts';

/** Encodes the first `countMax` ids. */
export const writeIds = (nodes: readonly string[], countMax: number): Uint8Array =>
  unhex(nodes.slice(0, countMax).join(''));

export function readIds(bytes: Uint8Array): ReadonlySet<string> {
  const nodes = new Set<string>();
  for (let at = 0; at < bytes.length; at += NODE_ID_BYTES) nodes.add(hex(bytes.subarray(at, at + NODE_ID_BYTES)));
  return nodes;
}
