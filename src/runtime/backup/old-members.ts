/**
 * Finds out whether a member of a cluster that is taken for lost still runs. It dials the member's addresses and reads the first
 * message, which shows the cluster. It sends nothing, so it works with any key, and leaves no trace in that cluster's data.
 *
 * In doubt, a node that answers counts as a member. A member that has moved, or is cut off from this machine, is not found.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { MemberEntry } from '../../core/cluster/membership.ts';
import { decodeFrame } from '../../core/protocol/codec.ts';
import { hex, unhex } from '../../core/protocol/terms.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import { nodePrimitives } from '../../platform/auth/node-primitives.ts';
import {
  CHALLENGE,
  HEAD_BYTES,
  HINT_BYTES,
  hint,
  isPart,
  NONCE_BYTES,
} from '../../platform/transport/handshake-messages.ts';
import { syncUrls } from '../../platform/transport/sync-url.ts';
import { dialWebSocket } from '../../platform/transport/ws.ts';

/** For a connection, and again for its first message. A machine that is off usually takes this long. */
const ANSWER_MS = 3_000;
/** Addresses that are dialled at once. */
const DIALS_MAX = 64;

export interface LostCluster {
  readonly cluster: string | null;
  readonly members: readonly Pick<MemberEntry, 'node' | 'name' | 'addresses'>[];
}

/** Throws `MemberAlive`, or the signal's reason. */
export async function refuseRunning(lost: LostCluster, key?: ClusterKey, signal?: AbortSignal): Promise<void> {
  const todo = lost.members.flatMap(({ node, name, addresses }) =>
    addresses.flatMap((address) => urlsOf(address).map((url) => ({ node, name, address, url }))),
  );
  while (todo.length > 0) {
    signal?.throwIfAborted();
    const asked = todo.splice(0, DIALS_MAX);
    const answers = await Promise.all(asked.map(({ url }) => firstMessageAt(url)));
    for (const [i, { node, name, address }] of asked.entries()) {
      const answer = answers[i];
      if (answer === undefined || (answer instanceof Uint8Array && isStranger(answer, lost, key))) continue;
      const text =
        answer instanceof Uint8Array
          ? `A member of this cluster answers at ${address}, the address of ${name}. Nothing was changed. If its data is good, let new machines join it instead. Otherwise stop it for good, and restore again.`
          : `Something answers at ${address}, the address of ${name}, and may be a member (${answer}). Nothing was changed. Stop it, and restore again.`;
      throw new HearsayError('MemberAlive', text, { node, name, address });
    }
  }
}

function urlsOf(address: string): string[] {
  try {
    return syncUrls(address);
  } catch {
    return [];
  }
}

/** Resolves to undefined if no node is there, and to the reason if one may be there but cannot be read. */
function firstMessageAt(url: string): Promise<Uint8Array | string | undefined> {
  return new Promise((resolve) => {
    dialWebSocket(
      url,
      (connection) => {
        const end = (answer: Uint8Array | string): void => {
          clearTimeout(timer);
          connection.close('Closing', 'A restore has checked whether this node runs.');
          resolve(answer);
        };
        const timer = setTimeout(() => end('it sends nothing'), ANSWER_MS);
        connection.onMessage = end;
        connection.onClose = () => end('it has closed the connection');
      },
      ({ cause }) => {
        const isUntrusted = /CERT|UNABLE_TO_VERIFY/.test((cause as NodeJS.ErrnoException | undefined)?.code ?? '');
        resolve(isUntrusted ? 'its certificate is not trusted here' : undefined);
      },
      { handshakeTimeoutMs: ANSWER_MS, otherHosts: 'any' },
    );
  });
}

/** Whether the message, which is a challenge (seal.ts) or a hello, is from a node of another cluster or of none. */
function isStranger(bytes: Uint8Array, { cluster, members }: LostCluster, key: ClusterKey | undefined): boolean {
  if (isPart(bytes, CHALLENGE)) {
    const nonce = bytes.subarray(HEAD_BYTES + 2, HEAD_BYTES + 2 + NONCE_BYTES);
    const hints = [bytes.subarray(-2 * HINT_BYTES, -HINT_BYTES), bytes.subarray(-HINT_BYTES)].map(hex);
    // Without a cluster id, only the key tells.
    const own = cluster === null ? key?.discoveryTag : unhex(cluster);
    return own !== undefined && !hints.includes(hex(hint(nodePrimitives, own, nonce)));
  }
  try {
    const { message } = decodeFrame(bytes);
    if (message?.type !== 'hello') return false;
    return hex(message.cluster) !== cluster && members.every(({ node }) => node !== hex(message.node));
  } catch {
    return false;
  }
}
