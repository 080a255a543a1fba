/**
 * Tunnels: channels between members that carry forwarded HTTP requests or a relayed leaf. The first byte of a tunnel's
 * header is its kind.
 *
 * Their callbacks run inside the state machine. An error in one closes that tunnel, and must not fail the store.
 */
import type { Channel } from '../../core/spaces/contract.ts';
import type { Logger } from '../node/logger.ts';

/**
 * What a tunnel carries: forwarded HTTP requests, a relayed leaf, the question which spaces were deleted, a leaf's file
 * connection, a poll about the contents of files, a change feed's requests, the question whether a holder has a leaf's events, the
 * versions of the spaces that a leaf keeps up to date, or the permits of Redis ports.
 */
export type TunnelKind =
  'http' | 'leaf' | 'deleted' | 'files' | 'file-poll' | 'feed' | 'history' | 'changes' | 'permits';

export type AcceptTunnel = (channel: Channel, header: Uint8Array) => void;

/** A kind's index is transmitted as the first byte of the header. Add new kinds at the end, and remove none. */
const KINDS: readonly TunnelKind[] = [
  'http',
  'leaf',
  'deleted',
  'files',
  'file-poll',
  'feed',
  'history',
  'changes',
  'permits',
];

export const headerOf = (kind: TunnelKind, header: Uint8Array): Uint8Array =>
  Buffer.concat([Uint8Array.of(KINDS.indexOf(kind)), header]);

/** Whether the tunnel with this header is refused until spaces are enabled. */
export const needsSpaces = (header: Uint8Array): boolean => KINDS[header[0] ?? -1] !== 'permits';

export class Tunnels {
  readonly handlers = new Map<TunnelKind | undefined, AcceptTunnel>();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Takes a tunnel that a member has opened. */
  accept(channel: Channel, header: Uint8Array): void {
    const accept = this.handlers.get(KINDS[header[0] ?? -1]);
    if (accept === undefined) channel.close('Refused', 'This member does not serve that kind of tunnel.');
    else this.#guard(channel, () => accept(this.guarded(channel), header.subarray(1)));
  }

  /** Returns the end of the channel that its user gets. */
  guarded(channel: Channel): Channel {
    const end: Channel = {
      remote: channel.remote,
      get bufferedBytes() {
        return channel.bufferedBytes;
      },
      onMessage: () => {},
      onClose: () => {},
      send: (bytes) => channel.send(bytes),
      close: (code, reason) => channel.close(code, reason),
    };
    channel.onMessage = (bytes) => this.#guard(channel, () => end.onMessage(bytes));
    channel.onClose = (code, reason) => this.#guard(channel, () => end.onClose(code, reason));
    return end;
  }

  #guard(channel: Channel, action: () => void): void {
    try {
      action();
    } catch (cause) {
      this.#logger.error({ node: channel.remote, cause }, 'cannot handle a tunnel; closing it');
      channel.close('InternalError', 'A message could not be handled.');
    }
  }
}
